//! Reads from a function's entries what `run/waits/one_by_one.rs` has to know: when the function is ready for its next
//! signal, and which signals it will not read.

use std::collections::BTreeSet;

use super::entry::{CutShort, Deciding};
use crate::event::{AddedEvent, Note};
use crate::ids::StepIndex;
use crate::run::StepStatus;
use crate::run::state::drops::{Blocked, KnownEnds};
use crate::warning::WarningKind;
use crate::workflow::{DROPPING_RULES, WorkflowEntry};

impl Deciding<'_, '_> {
    /// Notes whether the function is blocked, once the calls of its entry are added.
    pub(super) fn note_blocked(&mut self, entry: &WorkflowEntry) -> Result<(), CutShort> {
        let goes_on = entry.end.is_none() && !entry.suspend;
        let known = match entry.rules {
            ..DROPPING_RULES => KnownEnds::Assumed,
            // A stopped function cannot act on a signal, which therefore goes back when the function ends.
            _ if self.is_stopped() => return Ok(()),
            _ if entry.blocked || entry.end.is_some() => KnownEnds::UpTo(self.read()),
            _ => {
                // The function may be about to make further waits, which count as made together with these.
                if entry.calls.iter().any(|call| call.wait.is_some()) {
                    self.run.live.functions.blocked.remove(&self.workflow);
                }
                return Ok(());
            }
        };
        let attempt = self.reply.attempt;
        let blocked = &mut self.run.live.functions.blocked;
        blocked.insert(self.workflow, Blocked { attempt, known });
        // Usually a new call or the end of the attempt shows in the journal that the latest signal has arrived.
        let latest = self.record()?.latest_signal;
        if goes_on && latest.is_some_and(|it| !it.has_arrived && it.ended <= self.read()) {
            self.note(&Note::SignalArrived)?;
        }
        Ok(())
    }

    /// Records how the function's unread signals have changed. If it is stopped, it gets no chance to return them itself.
    pub(super) fn note_unread(&mut self, entry: &WorkflowEntry) -> Result<(), CutShort> {
        let record = self.record()?;
        let has_list =
            entry.blocked || entry.suspend || entry.end.is_some() || !entry.calls.is_empty();
        if !has_list
            || entry.unread.is_empty() && record.unread_signals.is_empty()
            || self.is_stopped()
        {
            return Ok(());
        }
        let listed = entry
            .unread
            .iter()
            .filter_map(|id| Some(record.find(id)?.0));
        let listed = BTreeSet::from_iter(listed.filter(|wait| self.run.may_return_signal(*wait)));
        if listed == record.unread_signals {
            return Ok(());
        }
        let unread = Vec::from_iter(listed.difference(&record.unread_signals).copied());
        let read = Vec::from_iter(record.unread_signals.difference(&listed).copied());
        self.note(&Note::SignalsUnread { unread, read })
    }

    /// Returns the latest signal if the function suspends or ends without having made its wait, as changed code may.
    pub(super) fn return_skipped_signal(&mut self, entry: &WorkflowEntry) -> Result<(), CutShort> {
        let record = self.record()?;
        let Some(latest) = record.latest_signal.filter(|it| !it.has_arrived) else {
            return Ok(());
        };
        let mut unreached = entry.unreached.iter().filter_map(|id| record.find(id));
        // A wait inside a local call is not skipped if the function has only left that call behind.
        let is_own = self.run.callers(latest.wait).next().is_none();
        match is_own && unreached.any(|(step, _)| step == latest.wait) {
            true => self.return_signal(latest.wait),
            false => Ok(()),
        }
    }

    /// Warns if this dropped call is a workflow that has answered a signal by returning. It has read the signal, which
    /// therefore cannot go back, and nobody will read its result.
    pub(super) fn warn_of_spent_signal(&mut self, call: StepIndex) -> Result<(), CutShort> {
        let latest = self.run.record(call).and_then(|it| it.latest_signal);
        let is_spent =
            latest.is_some_and(|it| !it.has_arrived && self.run.may_return_signal(it.wait));
        if !is_spent || self.run.status_of(call) != Some(StepStatus::Completed) {
            return Ok(());
        }
        let message = format!(
            "the workflow {} read a signal and returned after its caller had stopped waiting for it, so the caller \
             missed that signal. Send it again if it is still needed. To prevent this, wait for the signal in the \
             caller, or give that wait a timeout",
            self.run.name_of(call)
        );
        self.run
            .notice(call, WarningKind::AbandonedEffect, &message);
        self.commit()
    }

    /// Puts back the signal that has ended this wait, if there is one.
    pub(super) fn return_signal(&mut self, wait: StepIndex) -> Result<(), CutShort> {
        match self.run.may_return_signal(wait) {
            true => self.apply(self.run.added(wait, AddedEvent::SignalReturned {})),
            false => Ok(()),
        }
    }
}
