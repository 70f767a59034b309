//! Keeps a run from starting while it is delayed, or queued for a concurrency key. Such a run is pending.
//!
//! A key lets a limited number of runs execute at once. Each has one of its *places* (permits), and the others wait in
//! its *line* (queue). A `Claim` is a run's need for one place. The runtime decides which run gets a place, and the run
//! keeps it until its round ends. A *slot* is different: it counts against the node's limit on active runs.
//!
//! A *round* is the run's first execution or a later one, as after a retry. A run in a thread must also wait for its
//! *turn* there.

use crate::concurrency::Claim;
use crate::event::Event;
use crate::ids::{Round, RunId};
use crate::run::machine::context::Context;
use crate::run::{Phase, Run};
use crate::time::Timestamp;

impl Run {
    /// The places that the run needs in a round. A retry is not started by the schedule, so the schedule's `overlap`
    /// does not apply to it.
    pub fn claims(&self, round: Round) -> impl Iterator<Item = &Claim> {
        let claims = self.accepted.iter().flat_map(|accepted| &accepted.claims);
        claims.filter(move |claim| round == Round(1) || !claim.of_schedule)
    }

    /// The place that it waits for.
    pub fn queued_for(&self) -> Option<&Claim> {
        let accepted = self.accepted.as_ref().filter(|_| self.is_queued())?;
        let later = self.facts.queuing.open_claims.checked_sub(1)?;
        accepted.claims.iter().nth_back(later)
    }

    /// The time for which the run was scheduled, in the time zone of its plan's schedule, or its start if it was
    /// started by hand. `None` without a schedule, and before that start.
    pub fn scheduled_at(&self) -> Option<String> {
        let schedule = self.plan.as_ref()?.schedule.as_ref()?;
        let tick = self.accepted.as_ref()?.scheduled_at;
        Some(schedule.local(tick.or(self.started_at)?))
    }

    /// A round begins without any place, and waits for a delay that is not over.
    pub(super) fn begin_queuing(&mut self) {
        self.facts.queuing.open_claims = self.claims(self.round).count();
        self.facts.queuing.needs_turn = self.thread().is_some();
    }

    /// Sets the start time of a retried run when it gets a place, since such a run has no `run_started`.
    pub(in crate::run) fn note_place(&mut self, at: Timestamp) {
        if self.phase == Phase::Running {
            self.started_at = self.started_at.or(Some(at));
        }
    }

    /// Ends the delay, and starts the run if it needs no place.
    pub(in crate::run) fn end_delay(&self, cx: &mut Context<'_>) {
        cx.note(Event::RunDue);
        cx.decision.effects.extend(self.plan_owed());
        if self.facts.queuing.open_claims == 0 && !self.facts.queuing.needs_turn {
            self.start_with_slot(cx);
        }
    }

    /// Starts a run that nothing keeps back any more, if it has a slot.
    pub(in crate::run) fn start_with_slot(&self, cx: &mut Context<'_>) {
        if self.phase == Phase::Pending && self.live.slot {
            self.start(cx, self.plan.as_deref());
        }
    }

    /// Starts a run that got a slot, unless it is still delayed or queued.
    pub(super) fn start_unless_queued(&self, cx: &mut Context<'_>) {
        if !self.is_kept_back() {
            self.start(cx, self.plan.as_deref());
        }
    }

    /// The run has got a place in a line. A repeated or late message changes nothing.
    pub(in crate::run) fn admitted(&self, cx: &mut Context<'_>, line: RunId, round: Round) {
        let Some(claim) = self
            .queued_for()
            .filter(|claim| round == self.round && claim.line() == line)
        else {
            return;
        };
        cx.note(Event::RunAdmitted {
            key: claim.key.clone(),
        });
        if self.facts.queuing.open_claims == 1 && !self.facts.queuing.needs_turn {
            self.start_with_slot(cx);
        }
    }
}
