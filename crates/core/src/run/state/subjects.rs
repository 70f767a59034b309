//! Tracks the *subjects* of a workflow's approvals and questions: the results of earlier calls that the function had
//! used when it asked. If new code replaces such a result, the old answer must not count for the new one, and the
//! question is asked again.
//!
//! A *note* is a fact that the node adds to the workflow's record of calls, such as that a result was not used.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::ids::{Seq, StepIndex};
use crate::workflow::Version;

/// The subjects of one workflow's questions. A question is about every result from before it, except where notes in the
/// record say otherwise.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct Subjects {
    /// The waits for a person, and the calls of workflows that may have such a wait.
    pub(in crate::run) questions: BTreeMap<StepIndex, Asked>,
    /// The ids of the calls in which a person is known to have been asked.
    pub(in crate::run) asking: BTreeSet<Arc<str>>,
    /// What the notes say about each call, by its id.
    pub(in crate::run) usage: BTreeMap<Arc<str>, Usage>,
    /// Maps a new call to the earlier call whose result it gets instead, because a person answered `keep`.
    pub(in crate::run) kept: BTreeMap<StepIndex, StepIndex>,
}

/// When a question was asked, and by which code.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Asked {
    /// The event at which it was first asked, which orders it among the other questions.
    pub(in crate::run) first: Seq,
    pub(in crate::run) last: Seq,
    /// The code version that has asked last; `None` if that was in the source of a fork.
    pub(in crate::run) by: Option<Version>,
    /// Why it was asked again.
    pub(in crate::run) reason: Option<Arc<str>>,
}

/// The notes about one call.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct Usage {
    /// If a replay made this call before it reached a recorded question, and the call may replace one of that
    /// question's subjects: the id of the first such question.
    pub(in crate::run) ahead_of: Option<Arc<str>>,
    /// The events at which the call's result became a subject of new questions (`true`), or ceased to be one (`false`).
    pub(in crate::run) changes: Vec<(Seq, bool)>,
}

impl Subjects {
    /// Whether the notes say that the function had not used the result of `call` when it asked a question at the event
    /// `at`.
    pub(in crate::run) fn was_unused(&self, call: &str, at: Seq) -> bool {
        let changes = self.usage.get(call).into_iter();
        let mut changes = changes.flat_map(|usage| &usage.changes);
        changes
            .rfind(|(seq, _)| *seq <= at)
            .is_some_and(|(_, is_used)| !is_used)
    }
}
