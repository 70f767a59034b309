//! Finds the names that an expression mentions by scanning its text. This is for expressions that do not compile, or
//! are not compiled yet.

use super::split::{Part, split};

/// Each `ID` of a `steps.ID` in the expressions of `text`. A condition is an expression also without `${}`.
pub(crate) fn named_steps(text: &str, is_condition: bool) -> Vec<&str> {
    let parts = split(text.trim()).unwrap_or_default();
    if is_condition && !matches!(parts[..], [Part::Expression(_)]) {
        return in_expression(text);
    }
    let named = parts.into_iter().flat_map(|part| match part {
        Part::Expression(source) => in_expression(source),
        Part::Literal(_) => Vec::new(),
    });
    named.collect()
}

/// Whether the JSON text of a plan may read `run.labels`, however that is spelled.
pub(crate) fn may_read_labels(plan: &str) -> bool {
    plan.match_indices("labels").any(|(at, _)| {
        let mut before = &plan[..at];
        let escaped = ["\\n", "\\r", "\\t"];
        loop {
            before = before.trim_end_matches([' ', '.', '[', '(', ')', '\'', '"', '\\']);
            match escaped.iter().find_map(|blank| before.strip_suffix(blank)) {
                Some(rest) => before = rest,
                None => {
                    return before.ends_with("run") && plan[before.len()..at].contains(['.', '[']);
                }
            }
        }
    })
}

fn in_expression(source: &str) -> Vec<&str> {
    let mut named = Vec::new();
    // The last three tokens, the newest at the end.
    let (mut before, mut rest) = ([""; 3], source.trim_start());
    while let Some(first) = rest.chars().next() {
        let is_word = |letter: char| letter == '_' || letter.is_ascii_alphanumeric();
        let length = match first {
            '"' | '\'' => string_length(rest, first),
            _ if is_word(first) => rest.find(|letter| !is_word(letter)).unwrap_or(rest.len()),
            _ => first.len_utf8(),
        };
        let (token, behind) = rest.split_at(length);
        if is_word(first) && matches!(before, [outer, "steps", "."] if outer != ".") {
            named.push(token);
        }
        (before, rest) = ([before[1], before[2], token], behind.trim_start());
    }
    named
}

/// The bytes of the string literal at the start of `text`, with its quotes.
fn string_length(text: &str, quote: char) -> usize {
    let mut letters = text.char_indices().skip(1);
    while let Some((at, letter)) = letters.next() {
        if letter == '\\' {
            letters.next();
        } else if letter == quote {
            return at + 1;
        }
    }
    text.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_labels_in_every_spelling() {
        let reads = |text: &str| may_read_labels(&serde_json::json!({ "a": text }).to_string());
        for text in [
            "${run.labels.a}",
            "run['labels']",
            "(run)[ \"labels\" ]",
            "run\n.labels",
        ] {
            assert!(reads(text), "{text}");
        }
        assert!(!reads("${input.labels}") && !reads("run labels") && !reads("${run.id}"));
    }

    #[test]
    fn finds_steps_outside_of_strings_and_attributes() {
        let text = r"steps.x ${steps.a.output ? 'it\'s steps.y' ~ input.steps.z} ü ${steps . b}";
        assert_eq!(named_steps(text, false), ["a", "b"]);
        assert_eq!(named_steps("steps.a.output ? 1", true), ["a"]);
        assert_eq!(named_steps(" ${steps.a.output ? 1}", true), ["a"]);
    }
}
