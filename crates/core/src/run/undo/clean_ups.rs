//! *Clean-ups*: undos that also run when the run completes, such as the release of a lock.
//!
//! ```text
//!   all steps are done ──> run_undoing ──> run_cleaning_up ──> step_undoing ──> lock:undo runs ──┬──> run_completed
//!                                                                   ^────────── the next ────────┘
//! ```
//!
//! A run that cleans up is one that undoes, with fewer entries on its stack and another end. A released client skips
//! `run_cleaning_up`. It sees a run that undoes some steps and then completes, which it can fold.

use crate::event::{AddedEvent, Event};
use crate::ids::{PartIndex, StepIndex};
use crate::run::Run;
use crate::run::machine::context::Context;

impl Run {
    /// Records the end of a run whose steps are all done, or begins its clean-ups if that is a completion.
    pub(in crate::run) fn clean_up_or_end(&self, cx: &mut Context<'_>, end: Event) {
        if matches!(end, Event::RunCompleted { .. }) && self.owes_clean_ups() {
            let (reason, error) = (None, None);
            cx.note(Event::RunUndoing { reason, error });
            cx.note(AddedEvent::RunCleaningUp {});
        } else {
            cx.note(end);
        }
    }

    /// Whether the run has begun to undo although its steps are all done and it has not failed. `run_cleaning_up` then
    /// follows, unless it was cancelled at the last moment.
    #[doc(hidden)]
    pub fn may_be_about_to_clean_up(&self) -> bool {
        let undoing = self.facts.undos.undoing.as_ref();
        undoing.is_some_and(|undoing| undoing.failure.is_none())
            && self.part(PartIndex(0)).open == 0
            && !self.facts.undos.clean_ups.is_empty()
    }

    /// The fold of `clean_up_set`.
    pub(in crate::run) fn fold_clean_up_set(&mut self, step: StepIndex) {
        self.facts.undos.clean_ups.insert(step);
    }

    /// The fold of `run_cleaning_up`: leaves the other undos out.
    pub(in crate::run) fn fold_run_cleaning_up(&mut self) {
        let undos = &mut *self.facts.undos;
        if let Some(undoing) = &mut undos.undoing {
            undoing.is_cleaning_up = true;
            (undoing.stack).retain(|(_, step)| undos.clean_ups.contains(step));
        }
    }
}
