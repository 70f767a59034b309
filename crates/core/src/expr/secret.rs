//! Finds references to secrets, written as `secret://NAME`, in the input of a step.
//!
//! Only references that the plan's author wrote count, which are those in the literal text between a template's
//! expressions. The result of an expression is never searched, whether it comes from the run's input, an answer or a
//! string in the expression. So a reference is a byte range in the resolved input, and the same characters elsewhere in
//! that input are ordinary text.
//!
//! ```text
//!   written    {"a": "Bearer secret://KEY", "b": "${input.x}"}
//!   resolved   {"a":"Bearer secret://KEY","b":"secret://KEY"}
//!                          └── the only reference
//! ```

use std::ops::Range;

use super::error::ExprError;
use super::scope::Scope;
use super::template::{Body, Part, Template};
use crate::json::Json;

/// What a reference begins with.
const SCHEME: &str = "secret://";

/// A place in the text of a resolved input that a secret replaces: all of `secret://NAME`, in bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretRef(pub Range<usize>);

impl SecretRef {
    /// The references in a text all of which a person has written.
    pub fn all(written: &Json) -> Vec<Self> {
        references(written.as_str()).map(Self).collect()
    }

    /// The name of the secret; `input` is the text that contains the reference.
    pub fn name<'i>(&self, input: &'i Json) -> &'i str {
        let text = input.as_str().get(self.0.clone()).unwrap_or_default();
        text.strip_prefix(SCHEME).unwrap_or_default()
    }
}

/// The references in a text.
fn references(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.match_indices(SCHEME).filter_map(|(start, _)| {
        let name = &text.as_bytes()[start + SCHEME.len()..];
        let is_part = |byte: &&u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
        let length = name.iter().take_while(is_part).count();
        (length > 0).then(|| start..start + SCHEME.len() + length)
    })
}

/// Whether the text ends in a reference, so that an expression behind it would change the name.
fn is_unfinished(text: &str) -> bool {
    text.rfind(SCHEME).is_some_and(|last| {
        let end = references(&text[last..]).next().map(|at| at.end);
        last + end.unwrap_or(SCHEME.len()) == text.len()
    })
}

impl Template {
    /// Whether it refers to secrets.
    pub(crate) fn has_secrets(&self) -> bool {
        self.literals().any(|text| text.contains(SCHEME))
    }

    /// The literal pieces of the template, which the plan's author wrote.
    fn literals(&self) -> impl Iterator<Item = &str> {
        let (whole, parts) = match &self.body {
            Body::Literal(json) => (Some(json.as_str()), &[][..]),
            Body::Parts(parts) => (None, &**parts),
        };
        whole
            .into_iter()
            .chain(parts.iter().filter_map(Part::literal))
    }

    /// The names of the secrets that the template refers to; `None` for a name that an expression
    /// would complete.
    pub(crate) fn secrets(&self) -> Vec<Option<&str>> {
        let names = self.literals().flat_map(|text| {
            let name = |at: Range<usize>| &text[at.start + SCHEME.len()..at.end];
            references(text).map(move |at| Some(name(at)))
        });
        let unfinished = self.literals().filter(|text| is_unfinished(text));
        unfinished.map(|_| None).chain(names).collect()
    }

    /// The references to secrets in `input`, which this template gave for a run.
    ///
    /// # Errors
    /// As [`Template::resolve_json`].
    pub(crate) fn secret_refs(
        &self,
        input: &Json,
        scope: &Scope<'_>,
    ) -> Result<Vec<SecretRef>, ExprError> {
        let mut found = Vec::new();
        let resolved = self.resolve_with(scope, |start, literal| {
            found.extend(references(literal).map(|at| SecretRef(start + at.start..start + at.end)));
        })?;
        // The same template gives the same text again. If it ever does not, nothing is a reference.
        if resolved != *input {
            found.clear();
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(text: &str) -> Vec<&str> {
        let name = |at: Range<usize>| &text[at.start + SCHEME.len()..at.end];
        references(text).map(name).collect()
    }

    #[test]
    fn finds_names_wherever_they_stand_in_a_text() {
        assert_eq!(names("secret://A"), ["A"]);
        assert_eq!(names("Bearer secret://api_key-2."), ["api_key-2"]);
        assert_eq!(names("?a=secret://A&b=secret://B/"), ["A", "B"]);
        assert_eq!(names("secret:// secret:/A Secret://A"), [""; 0]);
    }

    #[test]
    fn notices_a_name_that_is_not_finished() {
        for (text, wanted) in [
            ("secret://", true),
            ("x secret://A", true),
            ("", false),
            ("secret://A ", false),
            ("secret://A/", false),
        ] {
            assert_eq!(is_unfinished(text), wanted, "{text}");
        }
    }
}
