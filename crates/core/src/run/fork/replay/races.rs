//! Reads from a run how the races of its functions went, so that its replay has the same winners.
//!
//! A replay has the copied results at once, while the calls that it goes through again take time. So it gets the order
//! of the ends (see `workflow/fold/end_order.rs`). The loser of a race needs care: a function that sees the winner at
//! once drops the loser before it has sent it, and every later end would wait for a call that is never made.
//!
//! * A call that the source dropped is left out of the order. How far it gets depends on timing, so the calls inside it
//!   do not count when the two runs are compared.
//! * Any other call may have lost as well, for a drop that comes after its end leaves no trace. So such a call is also
//!   listed where it was made, and the replay goes through it before the function sees a later end.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::ids::StepIndex;
use crate::run::fork::source::Selection;
use crate::run::{Phase, Run};

impl Run {
    /// The ids of a workflow's calls in the order in which they ended. A call that the replay goes through again is
    /// listed twice. Without such a call, or without a second call, the record has the right order already, and this
    /// returns `None`.
    pub(super) fn end_order(
        &self,
        workflow: StepIndex,
        selection: &Selection,
    ) -> Option<(Arc<str>, Vec<Arc<str>>)> {
        let calls = self.record(workflow)?.calls.iter();
        let calls = Vec::from_iter(calls.filter(|(it, _)| self.executor(**it).is_matched_by_id()));
        let (mut places, mut is_needed) = (Vec::new(), false);
        for &(&step, call) in &calls {
            if !self.has_outcome(step) || !self.is_awaited_by_replay(step, selection) {
                continue;
            }
            places.push((call.ended, step));
            if selection.repeated.contains(&step) {
                // The body of a local call may need the ends that came while it ran.
                let is_inline = self.executor(step).is_inline();
                places.push((if is_inline { call.ended } else { call.added }, step));
                is_needed = calls.len() > 1;
            }
        }
        places.sort_unstable();
        let id = |(_, step)| Some(self.recorded_call(step)?.id.clone());
        let ids = places.into_iter().filter_map(id);
        is_needed.then(|| (self.replay_key(workflow), ids.collect()))
    }

    /// Whether a call that has an outcome is sure to have one in a replay of the same code.
    fn is_awaited_by_replay(&self, step: StepIndex, selection: &Selection) -> bool {
        let is_copied = |step: StepIndex| {
            self.is_inherited(step)
                && !selection.changed.contains(&step)
                && !selection.repeated.contains(&step)
        };
        let is_skipped = |caller: StepIndex| is_copied(caller) || self.is_dropped(caller);
        is_copied(step) || !self.is_dropped(step) && !self.callers(step).any(is_skipped)
    }

    /// Whether the run has completed without this step, because a function gave up a call around it. That also goes for
    /// a wait whose signal went back, and for a local call that was itself given up, if a replay enters it. `models` is
    /// [`Run::around_models`].
    pub(super) fn belongs_to_loser(&self, step: StepIndex, models: &BTreeSet<StepIndex>) -> bool {
        let is_loser = |call: StepIndex| {
            self.call_state(call).is_some()
                && (self.is_dropped(call)
                    || !self.has_outcome(call)
                    || self.was_cut_short(call).is_some())
        };
        let is_entered = self.executor(step).is_inline() && models.contains(&step);
        let around = self.outward_steps(step);
        let around = around.flat_map(|it| self.callers(it).chain([it]));
        let mut around = around.filter(|it| *it != step || is_entered);
        self.phase == Phase::Completed && (self.has_returned_signal(step) || around.any(is_loser))
    }
}
