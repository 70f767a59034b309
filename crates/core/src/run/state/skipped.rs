//! What a workflow's function has said about the clean-up calls that a cancel would skip. `workflow/skipped.rs` decides
//! by it.

use crate::event::SkippedCalls;
use crate::ids::Attempt;
use crate::warning::Warning;

/// The warnings that a run gets if a function is cancelled while it is not in the memory of a worker.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct IfCancelled {
    /// The latest attempt that is known to have reached a worker. What earlier ones say is out of date.
    pub(in crate::run) attempt: Attempt,
    /// The different warnings that the function has left so far, so that each is stored only once.
    pub(in crate::run) known: Vec<Warning>,
    /// The positions in `known` of those that apply now.
    pub(in crate::run) current: Vec<usize>,
}

impl IfCancelled {
    /// Folds `step_taken` of the function. This attempt will say for itself what a cancel skips.
    pub(in crate::run) fn begin(&mut self, attempt: Attempt) {
        self.attempt = attempt;
        self.current.clear();
    }

    /// Folds a note.
    pub(in crate::run) fn follow(&mut self, noted: SkippedCalls) {
        self.known.extend(noted.added);
        self.current = noted.current;
    }

    /// The warnings that apply now.
    pub(in crate::run) fn warnings(&self) -> Vec<Warning> {
        let current = self.current.iter();
        Vec::from_iter(current.filter_map(|position| self.known.get(*position).cloned()))
    }
}
