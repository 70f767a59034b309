//! Gives a race the same winner in a replay run as in the run that it executes again (its *source*), as an evaluation
//! does.
//!
//! Suppose that a function called `a` and `b` in parallel, and went on with `a` because that ended first. In the
//! replay, a call that is copied from the source ends before the function starts, while one that is itself replayed
//! ends later. If only `b` is copied, it would win. So each result is hidden from the function until all that ended
//! before it in the source have arrived.
//!
//! Hiding stops once the function is suspended or makes a call that the source did not make, since it may then be
//! waiting for a result that will never come.

use crate::ids::{Seq, StepIndex};
use crate::run::Run;
use crate::run::state::workflows::Stage;
use crate::time::Timestamp;

impl Run {
    /// The position of this call's end in the order in which the function gets its results; `None` while the end is
    /// hidden from it. Outside of a replay run, that is `ended`, the event that ended the call.
    pub(in crate::run) fn shown_end(&self, step: StepIndex, id: &str, ended: Seq) -> Option<Seq> {
        let workflow = self.parent_of(step).filter(|_| self.is_replay());
        let Some(order) = workflow.and_then(|workflow| self.end_order_of(workflow)) else {
            return Some(ended);
        };
        order.position(id, ended)
    }

    /// Stops hiding results if the function made a call that the source did not make.
    pub(super) fn follow_new_call(&mut self, workflow: StepIndex, id: &str, at: Timestamp) {
        // A call that was withdrawn in the source never ended there. It is missing from the order, but is not new.
        let is_withdrawn = || {
            self.facts
                .replay
                .iter()
                .any(|replay| replay.was_withdrawn(id))
        };
        let order = self.end_order_of(workflow);
        if order.is_some_and(|order| !order.contains(id) && !is_withdrawn()) {
            self.show_ends(workflow, true, at);
        }
    }

    /// Reveals the hidden results that are next in order, or all of them if `is_all`.
    pub(in crate::run) fn show_ends(&mut self, workflow: StepIndex, is_all: bool, at: Timestamp) {
        let Some((order, record)) = self.end_order_of(workflow).zip(self.record(workflow)) else {
            return;
        };
        // Go through the hidden calls in the source's order, and stop at the first that has not ended here. With
        // `is_all`, go past it, so that its end is shown as soon as it comes.
        let hidden = order.hidden().map(|id| {
            let ended = record
                .find(id)
                .filter(|(_, call)| call.stage == Stage::Ended);
            ended.map(|(step, _)| step)
        });
        let due = Vec::from_iter(hidden.take_while(|ended| is_all || ended.is_some()));
        let key = self.replay_key(workflow);
        if let Some(replay) = &mut self.facts.replay {
            replay.show_ends(&key, due.len());
        }
        // Count each revealed end as a change of the record, or no answer would bring it to the function.
        for step in due.into_iter().flatten() {
            self.announce(workflow, step, Stage::Ended, at);
        }
    }
}
