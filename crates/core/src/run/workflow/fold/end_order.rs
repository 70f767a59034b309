//! Gives the function of a replay the ends of its calls in the order of its source, so that a race has the same winner.
//!
//! A copied call ends before the function starts, and one that is replayed in turn ends later. So an end is hidden until
//! all before it have come. That stops once the function makes a call that the source has not made, or is suspended, since
//! it may then be waiting for an end that will never come.

use crate::ids::{Seq, StepIndex};
use crate::run::Run;
use crate::run::state::replay::EndOrder;
use crate::run::state::workflows::Stage;
use crate::time::Timestamp;

impl Run {
    fn end_order_of(&self, workflow: StepIndex) -> Option<&EndOrder> {
        let orders = &self.facts.replay.as_ref()?.end_orders;
        let orders = Some(orders).filter(|orders| !orders.is_empty())?;
        orders.get(&self.replay_key(workflow))
    }

    /// The place of a call in the order of ends as its function sees it; `None` while it does not see the end.
    pub(in crate::run) fn shown_end(&self, step: StepIndex, id: &str, ended: Seq) -> Option<Seq> {
        let workflow = self.parent_of(step).filter(|_| self.is_replay());
        let Some(order) = workflow.and_then(|workflow| self.end_order_of(workflow)) else {
            return Some(ended);
        };
        match order.ranks.get(id) {
            Some(rank) => (*rank < order.shown).then_some(Seq(*rank as u64 + 1)),
            None => Some(Seq(ended.0 + order.ids.len() as u64)),
        }
    }

    /// The fold of a call that a function has made.
    pub(super) fn follow_new_call(&mut self, workflow: StepIndex, id: &str, at: Timestamp) {
        let is_withdrawn = || {
            self.facts
                .replay
                .iter()
                .any(|replay| replay.cut_short.contains_key(id))
        };
        let order = self.end_order_of(workflow);
        if order.is_some_and(|order| !order.ranks.contains_key(id) && !is_withdrawn()) {
            self.show_ends(workflow, true, at);
        }
    }

    /// Lets a function see the ends whose turn has come, or all.
    pub(in crate::run) fn show_ends(&mut self, workflow: StepIndex, is_all: bool, at: Timestamp) {
        let Some((order, record)) = self.end_order_of(workflow).zip(self.record(workflow)) else {
            return;
        };
        let hidden = order.ids.iter().skip(order.shown).map(|id| {
            let ended = record
                .find(id)
                .filter(|(_, call)| call.stage == Stage::Ended);
            ended.map(|(step, _)| step)
        });
        let due = Vec::from_iter(hidden.take_while(|ended| is_all || ended.is_some()));
        let (key, mut replay) = (self.replay_key(workflow), self.facts.replay.iter_mut());
        if let Some(order) = replay.find_map(|replay| replay.end_orders.get_mut(&key)) {
            order.shown += due.len();
        }
        for step in due.into_iter().flatten() {
            self.announce(workflow, step, Stage::Ended, at);
        }
    }
}
