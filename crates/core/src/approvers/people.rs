//! Tracks the people who requested a run, directly or through the runs that led to it. An approval with `not_submitter`
//! may not be decided by any of them.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::identity;
use crate::ids::RunId;
use crate::limits::PERSON_CHARS;
use crate::payload::PayloadHash;

/// The people who requested a run. This struct is also the stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct People {
    /// The person for whom an application has started this very run.
    pub on_behalf_of: Option<Arc<str>>,
    /// The run whose code started this run with a key. This is not a label, because a label would keep others from
    /// repeating that request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_by: Option<RunId>,
    /// The callers that submitted the runs, each named as in the `by` of an event.
    submitters: BTreeSet<Arc<str>>,
    /// The values of `on_behalf_of` in the runs that have led to this one.
    persons: BTreeSet<Arc<str>>,
    /// Hashes of the submitters and persons that belong to another tenant, whose names this tenant must not see.
    hidden: BTreeSet<Arc<str>>,
}

/// Checks a value of `on_behalf_of`. With a stray blank, it would exclude nobody.
///
/// # Errors
/// What the value may consist of.
pub fn check_person(name: &str) -> Result<Arc<str>, String> {
    let is_plain = name.trim() == name && !name.contains(char::is_control);
    match is_plain && (1..=PERSON_CHARS).contains(&name.chars().count()) {
        true => Ok(name.into()),
        false => Err(format!(
            "must be a name such as \"ada@example.com\": one line of 1 to {PERSON_CHARS} characters, without blanks at its ends"
        )),
    }
}

fn caller_hash(by: &str) -> Arc<str> {
    hash(&format!("caller:{}", identity(by)))
}

fn person_hash(name: &str) -> Arc<str> {
    hash(&format!("person:{}", name.to_lowercase()))
}

fn hash(text: &str) -> Arc<str> {
    format!("{:.32}", PayloadHash::of(text.as_bytes()).to_string()).into()
}

impl People {
    /// How many names there are.
    pub fn len(&self) -> usize {
        self.named().count() + self.hidden.len()
    }

    /// Whether there is nobody, and no starting run.
    pub fn is_empty(&self) -> bool {
        self.len() == 0 && self.started_by.is_none()
    }

    /// Adds the people of another run.
    pub fn add(&mut self, other: &Self) {
        self.submitters.extend(other.submitters.iter().cloned());
        let is_new = |name: &&Arc<str>| self.on_behalf_of.as_ref() != Some(*name);
        self.persons.extend(other.persons().filter(is_new).cloned());
        self.hidden.extend(other.hidden.iter().cloned());
    }

    /// Adds the caller `by`, if there is one, to the submitters.
    #[must_use]
    pub fn with_submitter(mut self, by: Option<&Arc<str>>) -> Self {
        self.submitters.extend(by.cloned());
        self
    }

    /// The people who are not among `known`.
    #[must_use]
    pub fn without(&self, known: &Self) -> Self {
        let is_new = |name: &&Arc<str>| {
            known.on_behalf_of.as_ref() != Some(*name) && !known.persons.contains(*name)
        };
        Self {
            on_behalf_of: None,
            started_by: None,
            submitters: &self.submitters - &known.submitters,
            persons: self.persons().filter(is_new).cloned().collect(),
            hidden: &self.hidden - &known.hidden,
        }
    }

    /// A copy that has hashes in place of the people's names.
    #[must_use]
    pub fn hide(&self) -> Self {
        Self {
            hidden: self.hashes().collect(),
            ..Self::default()
        }
    }

    /// Whether the caller `by` is one of them. `aliases` are the name and the subject that its issuer gives it.
    pub fn include(&self, by: &str, aliases: &[Arc<str>]) -> bool {
        let names = aliases.iter().map(|name| &**name).chain([by]);
        let own = Vec::from_iter(names.map(person_hash).chain([caller_hash(by)]));
        self.hashes().any(|hash| own.contains(&hash))
    }

    /// The people's names, for display.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        let mut seen = BTreeSet::new();
        let others = (!self.hidden.is_empty()).then_some("people of another tenant");
        let names = self.named().map(|name| &**name).chain(others);
        names.filter(move |name| seen.insert(*name))
    }

    fn persons(&self) -> impl Iterator<Item = &Arc<str>> {
        self.on_behalf_of.iter().chain(&self.persons)
    }

    fn named(&self) -> impl Iterator<Item = &Arc<str>> {
        self.persons().chain(&self.submitters)
    }

    fn hashes(&self) -> impl Iterator<Item = Arc<str>> {
        let callers = self.submitters.iter().map(|by| caller_hash(by));
        let persons = self.persons().map(|name| person_hash(name));
        callers.chain(persons).chain(self.hidden.iter().cloned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::approvers::identified_name;

    #[test]
    fn a_person_is_known_by_name_and_a_caller_by_identity_also_when_hidden() {
        let mut people = People::default().with_submitter(Some(&identified_name("bo", 7)));
        people.on_behalf_of = Some("Émile".into());
        for people in [people.hide(), people] {
            assert!(people.include("éMILE", &[]));
            assert!(people.include(&identified_name("e", 1), &["émile".into()]));
            assert!(people.include(&identified_name("renamed", 7), &[]));
            assert!(!people.include(&identified_name("bo", 8), &["bo".into()]));
            assert!(people.without(&people).is_empty());
        }
    }
}
