//! Name resolution for the expressions of a plan. At each location, an expression can refer to the steps of its own and
//! of enclosing lists, to loop variables such as `item`, and to the plan's signals and questions. Such a variable is a
//! `Word`, and a *turn* is one iteration of an `until` loop.
//!
//! ```text
//!   plan   approval, page                 <── steps of the groups inside may name them
//!     └── page, for each item   fetch     knows fetch, then approval; item, index
//! ```

use std::collections::BTreeSet;

use serde_json::Value;

use super::fields::given;
use super::findings::nearest;
use super::ids::Ids;
use crate::expr::{Known, StepRef, Word};

/// The names in scope at one location in a plan.
#[derive(Clone, Copy)]
pub(super) struct Here<'a> {
    pub(super) ids: &'a Ids,
    /// The list around; `None` for that of a plan.
    pub(super) around: Option<&'a Here<'a>>,
    pub(super) answers: &'a Answers,
    /// The loop that this list is an item or a turn of.
    pub(super) inside: Option<LoopKind>,
    /// Whether this is the condition of an `until`.
    pub(super) is_condition: bool,
    /// Whether this is an undo.
    pub(super) is_undo: bool,
}

impl<'a> Here<'a> {
    /// The scope of a plan's top-level steps.
    pub(super) fn root(ids: &'a Ids, answers: &'a Answers) -> Self {
        Self {
            ids,
            around: None,
            answers,
            inside: None,
            is_condition: false,
            is_undo: false,
        }
    }

    /// The scope of a list nested in one of these steps. `inside` is the kind of loop that repeats the list, if any.
    pub(super) fn within(&'a self, ids: &'a Ids, inside: Option<LoopKind>) -> Self {
        Self {
            ids,
            around: Some(self),
            answers: self.answers,
            inside,
            is_condition: false,
            is_undo: false,
        }
    }
}

/// How a step is repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LoopKind {
    Each,
    Until,
}

impl Known for Here<'_> {
    fn find(&self, id: &str) -> Option<StepRef> {
        if let Some(index) = self.ids.find(id) {
            return Some(StepRef { up: 0, index });
        }
        let found = self.around?.find(id)?;
        let up = found.up.checked_add(1)?;
        Some(StepRef { up, ..found })
    }

    fn nearest(&self, wrong: &str) -> String {
        match (self.ids.nearest(wrong), self.around) {
            (hint, Some(around)) if hint.is_empty() => around.nearest(wrong),
            (hint, _) => hint,
        }
    }

    fn knows(&self, word: Word) -> bool {
        let here = match word {
            Word::Item | Word::Index => self.inside == Some(LoopKind::Each),
            Word::Turn | Word::Last => self.inside == Some(LoopKind::Until),
            Word::Output => return self.is_condition || self.is_undo,
            Word::Key => return self.is_undo,
            Word::Body | Word::Headers => return false,
        };
        here || self.around.is_some_and(|around| around.knows(word))
    }

    fn signal(&self, name: &str) -> Result<(), String> {
        if self.answers.restricted.contains(name) {
            return Err(format!(
                "step {name} has approvers, so no link can answer it: send them the id of the run instead"
            ));
        }
        if self.answers.signals.contains(name) || self.answers.questions.contains(name) {
            return Ok(());
        }
        let known = self.answers.names();
        let hint = nearest(name, known.iter().copied());
        Err(match known.is_empty() {
            true => format!("no step waits for the signal \"{name}\": add a step with wait"),
            false => format!(
                "no step waits for the signal \"{name}\"{hint} (known are {})",
                known.join(", ")
            ),
        })
    }
}

/// The names of the signals and questions that a run can wait for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Answers {
    /// Signals that a step waits for.
    pub signals: BTreeSet<Box<str>>,
    /// Steps that ask a person, by id.
    pub questions: BTreeSet<Box<str>>,
    /// The ids of the questions that have approvers.
    restricted: BTreeSet<Box<str>>,
}

impl Answers {
    /// Reads the names in a plan; it looks no deeper than a plan may nest.
    pub(super) fn read(plan: &Value) -> Self {
        let mut answers = Self::default();
        answers.take(plan);
        answers
    }

    fn take(&mut self, plan: &Value) {
        for step in plan
            .get("steps")
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
        {
            let Some(fields) = step.as_object() else {
                continue;
            };
            if let Some(Value::Object(wait)) = given(fields, "wait") {
                if let Some(name) = wait.get("signal").and_then(Value::as_str) {
                    self.signals.insert(name.into());
                }
                if let Some(id) = fields.get("id").and_then(Value::as_str)
                    && (wait.contains_key("approval") || wait.contains_key("ask"))
                {
                    self.questions.insert(id.into());
                    self.restricted
                        .extend(given(wait, "approvers").map(|_| id.into()));
                }
            }
            self.take(step);
        }
        let plans = plan.get("plans").and_then(Value::as_object);
        for (_, plan) in plans.into_iter().flatten() {
            self.take(plan);
        }
    }

    /// All names, sorted.
    pub fn names(&self) -> Vec<&str> {
        let all = self.signals.union(&self.questions);
        all.map(|name| &**name).collect()
    }
}
