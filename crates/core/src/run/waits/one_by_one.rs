//! Gives a workflow's function its signals one at a time, and takes back those that it does not read.
//!
//! A function reacts to each signal, often by making new waits. Suppose that three `add` and then a `checkout` have
//! arrived, and the function waits for both names. If both waits ended at once, it would check out with one item. So
//! the function gets only the oldest signal that an open wait accepts, and the next one when it is *blocked* again: it
//! is suspended, or it has said in an entry that it has got all ends and made all its calls.
//!
//! ```text
//!   blocked ──> the oldest signal ends its wait ─┬─ the function gets it ──> blocked
//!                                                └─ it cancels the wait, or ends first ──> signal_returned
//! ```
//!
//! Its sleeps and the timeouts of its waits take their places in that order by their times. So signals that arrive in
//! time come before a deadline, even if no worker is there to take them until after it.
//!
//! The order is then in the record, and every replay has the same. A wait whose signal has gone back stays completed
//! there, since the function may have seen that it ended.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::names::key_of;
use crate::event::{AddedEvent, Fact, WaitKind};
use crate::ids::StepIndex;
use crate::run::machine::context::Context;
use crate::run::state::drops::LatestSignal;
use crate::run::state::workflows::Workflow;
use crate::run::{Run, StepState, StepStatus, WaitReason};
use crate::time::Timestamp;

impl Run {
    /// Gives each blocked function its next signal, if one is there. Returns whether that has added an event.
    pub(in crate::run) fn give_signals(&mut self, cx: &mut Context<'_>) -> bool {
        let before = self.seq;
        while cx.limits.parallel_steps > 0
            && !self.must_pause(&cx.turn)
            && let Some(step) = self.next_to_signal()
            && let Some((wait, state)) = self.wait(step).zip(self.step(step))
        {
            self.answered(cx, step, wait, state);
            if !self.commit(cx) {
                break;
            }
            self.settle(cx);
        }
        self.seq != before
    }

    /// The wait that the oldest signal for a blocked function would end.
    pub(in crate::run) fn next_to_signal(&self) -> Option<StepIndex> {
        let asking = &self.facts.agenda.asking;
        let may_have_one =
            !asking.is_empty() && self.facts.workflows.is_used() && self.facts.signals.has_any();
        if !may_have_one || !self.may_begin_work() {
            return None;
        }
        // A signal belongs to the oldest wait that accepts it, also if a later wait is in a function that is ready.
        let mut claimed = BTreeSet::new();
        let waits = asking.iter().filter(|(_, kind)| **kind == WaitKind::Signal);
        let claims = waits.filter_map(|(step, _)| {
            let is_open = self.takes_signals_one_by_one(*step) && !self.part_of(*step).is_stopped;
            let signal = is_open.then(|| self.signal_for(*step))??;
            claimed.insert(signal.seq).then_some((signal, *step))
        });
        let due = claims.filter(|(signal, step)| {
            self.parent_of(*step)
                .is_some_and(|it| self.is_blocked(it) && !self.has_deadline_before(it, signal.at))
        });
        let oldest = due.min_by_key(|(signal, _)| signal.seq);
        oldest.map(|(_, step)| step)
    }

    /// Whether this deadline of a wait must not pass yet, because its function has still to get a signal that came first.
    pub(in crate::run) fn is_behind_signal(&self, step: StepIndex, deadline: Timestamp) -> bool {
        if !self.facts.signals.has_any() || !self.keeps_order_with_signals(step) {
            return false;
        }
        let workflow = self.parent_of(step).filter(|it| !self.is_blocked(*it));
        let Some((workflow, record)) = workflow.and_then(|it| Some((it, self.record(it)?))) else {
            return false;
        };
        if self.signal_for(step).is_some() {
            true
        } else if self.signal_on_its_way(workflow, record).is_some() {
            // The function has yet to react to that one, and may then wait for any name.
            self.facts.signals.has_any_before(deadline)
        } else {
            let open = self.facts.agenda.asking.keys().copied();
            open.filter(|it| self.parent_of(*it) == Some(workflow))
                .filter(|it| self.takes_signals_one_by_one(*it))
                .any(|it| self.signal_for(it).is_some_and(|given| given.at < deadline))
        }
    }

    /// Whether a sleep or a timeout of this workflow's function was due before `time`, and has not ended its wait yet.
    fn has_deadline_before(&self, workflow: StepIndex, time: Timestamp) -> bool {
        let deadlines = self.facts.agenda.deadlines.iter();
        let mut earlier = deadlines.take_while(|(deadline, _)| *deadline < time);
        earlier.any(|(_, step)| {
            self.parent_of(*step) == Some(workflow)
                && self.keeps_order_with_signals(*step)
                && self.signal_for(*step).is_none()
                && !self.stands_still(*step)
        })
    }

    /// Whether the function of this workflow has dealt with its latest signal, and waits.
    fn is_blocked(&self, workflow: StepIndex) -> bool {
        let Some((record, code)) = self.record(workflow).zip(self.code_of(workflow)) else {
            return false;
        };
        if !record.is_running {
            return self.step(code).and_then(StepState::wait_reason) == Some(WaitReason::Suspended);
        }
        let said = self.live.functions.blocked.get(&workflow);
        said.is_some_and(|said| {
            let has_latest = |latest: LatestSignal| said.has_got(latest.ended);
            said.attempt == self.last_attempt(code) && record.latest_signal.is_none_or(has_latest)
        })
    }

    /// The facts that put back the signals which the function of this workflow has not read, for when it ends.
    pub(in crate::run) fn returns_of_unread_signals(&self, workflow: StepIndex) -> Vec<Fact> {
        let Some(record) = self.record(workflow) else {
            return Vec::new();
        };
        let mut waits = record.unread_signals.clone();
        waits.extend(self.signal_on_its_way(workflow, record));
        waits.retain(|wait| self.may_return_signal(*wait));
        let returned = |wait| self.added(wait, AddedEvent::SignalReturned {});
        Vec::from_iter(waits.into_iter().map(returned))
    }

    /// The wait with the latest signal of a function, unless that signal has arrived.
    fn signal_on_its_way(&self, workflow: StepIndex, record: &Workflow) -> Option<StepIndex> {
        let latest = record.latest_signal?;
        let said = self.live.functions.blocked.get(&workflow);
        let has_arrived = latest.has_arrived || said.is_some_and(|said| said.has_got(latest.ended));
        (!has_arrived).then_some(latest.wait)
    }

    /// In the fold of a wait's end, remembers the signal that has completed it. Returns whether one has.
    pub(super) fn lend_signal(&mut self, step: StepIndex, name: &Arc<str>) -> bool {
        let (wait, ended) = (self.planned_wait(step), self.seq);
        // A wait that a budget has failed takes no signal.
        let is_lent = self.status_of(step) == Some(StepStatus::Completed)
            && self.facts.signals.lend(step, name, wait);
        let workflow = self.parent_of(step).filter(|_| is_lent);
        if let Some(record) = workflow.and_then(|workflow| self.record_mut(workflow)) {
            record.latest_signal = Some(LatestSignal {
                wait: step,
                ended,
                has_arrived: false,
            });
        }
        is_lent
    }

    /// In the fold of a wait that ends without its signal, keeps a signal that was addressed to it for other waits.
    pub(in crate::run) fn release_signal(&mut self, step: StepIndex) {
        if self.facts.signals.sent_to(step).is_some()
            && self.takes_signals_one_by_one(step)
            && let Some(key) = self.awaited_name(step).map(key_of)
        {
            self.facts.signals.release(step, &key);
            self.note_waits(&key);
        }
    }

    /// Folds `signal_returned`.
    pub(in crate::run) fn fold_signal_returned(&mut self, step: StepIndex) {
        if let Some(name) = self.facts.signals.give_back(step) {
            self.note_waits(&name);
        }
        // The next attempt of a local call may come to this wait again, so the function's next answer has to say it.
        let seq = self.seq;
        if let Some(record) = self.parent_of(step).and_then(|it| self.record_mut(it)) {
            record.touch(step, seq);
        }
    }
}
