//! Remembers which results a person's answer was about.
//!
//! Suppose that a function writes a draft and asks for approval. The draft is then a *subject* of that question, like
//! every earlier result that the function had used when it asked. If new code later produces another draft, the old
//! approval must not count for it, and the question is asked again. `workflow/replaced.rs` makes that decision from the
//! state in this file.
//!
//! The exceptions to "every earlier result" come from *notes*, which are facts that the node adds to the workflow's
//! record of calls. One note says, for example, that a result was not used.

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
    /// The event at which it was last asked.
    pub(in crate::run) last: Seq,
    /// The code version that asked it last; `None` if the question was copied from the source of a fork.
    pub(in crate::run) by: Option<Version>,
    /// Why it was asked again.
    pub(in crate::run) reason: Option<Arc<str>>,
}

/// The notes about one call.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct Usage {
    /// The id of the first recorded question that a replay had not reached yet when it made this call. It is set only
    /// if the call may replace one of that question's subjects.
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
