//! Gives the function of a replay the ends of its calls in the order of its source, so that a race has the same winner.
//!
//! A copied call ends before the function starts, and one that is replayed in turn ends later. So an end is hidden until
//! all before it have come. That stops once the function makes a call that the source has not made, or is suspended, since
//! it may then be waiting for an end that will never come.

use crate::ids::{Seq, StepIndex};
use crate::run::Run;
use crate::run::state::workflows::Stage;
use crate::time::Timestamp;

impl Run {
    /// The place of a call in the order of ends as its function sees it; `None` while it does not see the end.
    pub(in crate::run) fn shown_end(&self, step: StepIndex, id: &str, ended: Seq) -> Option<Seq> {
        let workflow = self.parent_of(step).filter(|_| self.is_replay());
        let Some(order) = workflow.and_then(|workflow| self.end_order_of(workflow)) else {
            return Some(ended);
        };
        order.position(id, ended)
    }

    /// The fold of a call that a function has made.
    pub(super) fn follow_new_call(&mut self, workflow: StepIndex, id: &str, at: Timestamp) {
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

    /// Lets a function see the ends whose turn has come, or all.
    pub(in crate::run) fn show_ends(&mut self, workflow: StepIndex, is_all: bool, at: Timestamp) {
        let Some((order, record)) = self.end_order_of(workflow).zip(self.record(workflow)) else {
            return;
        };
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
        for step in due.into_iter().flatten() {
            self.announce(workflow, step, Stage::Ended, at);
        }
    }
}
