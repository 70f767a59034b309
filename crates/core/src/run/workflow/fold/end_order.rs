//! Gives a race the same winner in a replay run as in the run that it executes again (its *source*), as an evaluation
//! does.
//!
//! Suppose that a function called `a` and `b` in parallel, and went on with `a` because that ended first. In the
//! replay, a call that is copied from the source ends before the function starts, while one that is itself replayed
//! ends later. If only `b` is copied, it would win. So each result is hidden from the function until all that ended
//! before it in the source have arrived. A call that never ended there, such as a timer that lost, comes last.
//!
//! Changed code may wait for a result behind one that will never come. So hiding stops once the function makes a call
//! that the source did not make, and a function that is suspended gets the results up to the first call in progress.

use crate::ids::{Seq, StepIndex};
use crate::run::Run;
use crate::run::replays::Reveal;
use crate::run::state::workflows::Stage;
use crate::time::Timestamp;

impl Run {
    /// The position of this call's end in the order in which the function gets its results; `None` while the end is
    /// hidden from it. Outside of a replay run, that is `ended`, the event that ended the call.
    pub(in crate::run) fn shown_end(&self, step: StepIndex, id: &str, ended: Seq) -> Option<Seq> {
        let workflow = self.parent_of(step).filter(|_| self.is_replay());
        match workflow.and_then(|workflow| self.end_order_of(workflow)) {
            Some(order) if order.is_strict() && self.waits_anew(step) => {
                order.position_of_unlisted(ended)
            }
            Some(order) => order.position(id, ended),
            None => Some(ended),
        }
    }

    /// Whether this is a wait that the source gave up. It may have the id of a copied one whose signal went back.
    fn waits_anew(&self, step: StepIndex) -> bool {
        self.is_wait(step) && !self.is_kept(step) && self.was_cut_short(step).is_some()
    }

    /// Stops hiding results if the function made a call that the source did not make.
    pub(super) fn follow_new_call(&mut self, step: StepIndex, id: &str, at: Timestamp) {
        let Some(workflow) = self.parent_of(step) else {
            return;
        };
        let Some(order) = self.end_order_of(workflow) else {
            return;
        };
        // A call that was withdrawn in the source is missing from the order, but is not new. Nor is a call inside it,
        // which the source may not have got to.
        let is_withdrawn = |step| self.was_cut_short(step).is_some();
        let is_known = order.contains(id)
            || is_withdrawn(step)
            || order.is_strict() && self.callers(step).any(is_withdrawn);
        if !is_known {
            self.show_ends(workflow, Reveal::All, at);
        }
    }

    /// Lets the function of this workflow see hidden results.
    pub(in crate::run) fn show_ends(&mut self, workflow: StepIndex, reveal: Reveal, at: Timestamp) {
        let Some((order, record)) = self.end_order_of(workflow).zip(self.record(workflow)) else {
            return;
        };
        let is_passed = |id: &str| match (reveal, record.find(id)) {
            (Reveal::All, _) | (Reveal::UpToOpenCall, None) => true,
            (Reveal::Due, None) => false,
            (Reveal::Due, Some((step, call))) => {
                call.stage == Stage::Ended || order.is_strict() && self.waits_anew(step)
            }
            (Reveal::UpToOpenCall, Some((step, call))) => {
                let goes_on = call.stage == Stage::Open && !self.is_local(step);
                !order.is_strict() || !goes_on || self.is_wait(step)
            }
        };
        let passed = Vec::from_iter(order.hidden().take_while(|id| is_passed(id)));
        let count = passed.len();
        let mut due = Vec::from_iter(passed.iter().filter_map(|id| Some(record.find(id)?.0)));
        if order.is_strict() && count > 0 && order.hidden().nth(count).is_none() {
            let is_unlisted = |step: &StepIndex| {
                let is_listed = self
                    .recorded_call(*step)
                    .is_some_and(|it| order.contains(&it.id));
                !self.is_proxied(*step) && (!is_listed || self.waits_anew(*step))
            };
            due.extend(record.calls.keys().copied().filter(is_unlisted));
        }
        due.retain(|step| {
            record
                .calls
                .get(step)
                .is_some_and(|it| it.stage == Stage::Ended)
        });
        let key = self.replay_key(workflow);
        if let Some(replay) = &mut self.facts.replay {
            replay.show_ends(&key, count);
        }
        // Count each revealed end as a change of the record, or no answer would bring it to the function.
        for step in due {
            self.announce(workflow, step, Stage::Ended, at);
        }
    }
}
