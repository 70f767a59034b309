//! Keeps a run pending until its delay is over and its concurrency keys admit it.
//!
//! A concurrency key lets only a limited number of runs execute at once. The code calls its permits *places*, and its
//! queue a *line*. A run has one `Claim` for each place that it needs. The runtime grants them one after the other,
//! and the run records each with `run_admitted`. It keeps its places until it ends, so a retry, which begins a new
//! *round*, has to queue again.
//!
//! A run starts when it has all of its places, when it is next in its thread (it has its *turn*), and when the node
//! has given it a *slot*, which counts against the node's limit on active runs. Whichever comes last starts the run.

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

    /// The claim for which the run is queued now.
    pub fn queued_for(&self) -> Option<&Claim> {
        let accepted = self.accepted.as_ref().filter(|_| self.is_queued())?;
        // Claims are granted in order, so the open ones are at the end of the list. This finds the first of them.
        let claims_after_it = self.facts.queuing.open_claims.checked_sub(1)?;
        accepted.claims.iter().nth_back(claims_after_it)
    }

    /// The time for which the run was scheduled, in the time zone of its plan's schedule, or its start if it was
    /// started by hand. `None` without a schedule, and before that start.
    pub fn scheduled_at(&self) -> Option<String> {
        let schedule = self.plan.as_ref()?.schedule.as_ref()?;
        let tick = self.accepted.as_ref()?.scheduled_at;
        Some(schedule.local(tick.or(self.started_at)?))
    }

    /// Makes the run queue for all of its places, and for its turn in its thread, at the start of a round.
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

    /// Whether the run's delay is over, and it has not recorded that yet.
    pub(super) fn is_overdue(&self, now: Timestamp) -> bool {
        self.delayed_until().is_some_and(|until| until <= now)
    }

    /// Ends the delay, and starts the run if it needs no place.
    pub(in crate::run) fn end_delay(&self, cx: &mut Context<'_>) {
        cx.note(Event::RunDue);
        cx.decision.effects.extend(self.plan_owed());
        if self.facts.queuing.open_claims == 0 && !self.facts.queuing.needs_turn {
            self.start_with_slot(cx);
        }
    }

    /// Starts a pending run if it has a slot. The caller has checked that it is no longer delayed or queued.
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

    /// Records that the queue `line` has given the run a place. A repeated or late message changes nothing.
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
        // The event is not folded yet, so 1 means that this was the last open claim.
        if self.facts.queuing.open_claims == 1 && !self.facts.queuing.needs_turn {
            self.start_with_slot(cx);
        }
    }
}
