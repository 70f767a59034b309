//! A run as a message for a thread. The line decides whose turn it is; the run's own journal decides between being
//! joined and being cancelled.
//!
//! ```text
//!   queued ── AdmitTurn ──> a turn like any run, whose function may set a state
//!     │  ^
//!    Join └── Released ──┐
//!     └────> joined ─────┴── JoinEnded ──> ends as its turn has
//! ```

use std::sync::Arc;

use super::messages::{Decision, Rejected};
use crate::approvers::People;
use crate::concurrency::thread::{Handover, JoinEnd, Opening};
use crate::event::{Addition, Event, FailureReason};
use crate::ids::{Round, RunId, StepIndex};
use crate::json::Json;
use crate::limits::{THREAD_STATE_BYTES, THREAD_STATE_WARNING_BYTES};
use crate::run::machine::context::Context;
use crate::run::{Phase, Run};
use crate::warning::WarningKind;

impl Decision {
    /// Adds the events of an admission.
    pub(in crate::run) fn hand_over(&mut self, handover: Handover) {
        self.note(Event::TurnAdmitted {
            state: handover.state,
        });
        if let Some(messages) = handover.interrupted {
            let runs = handover.seen;
            self.note(Event::TurnInterrupted { messages, runs });
        }
    }

    /// Records that these people have asked for the run too.
    pub(in crate::run) fn name_people(&mut self, people: People) {
        if !people.is_empty() {
            self.note(Addition::PeopleNamed(people));
        }
    }

    /// Adds what a new run has beside its request.
    pub(super) fn open(&mut self, opening: Opening) {
        if let Some(rewound) = opening.rewound {
            self.note(Addition::RunRewound(rewound));
        }
        self.name_people(opening.people.unwrap_or_default());
        if let Some(until) = opening.at {
            self.note(Event::RunDelayed { until });
        }
        if let Some(thread) = opening.thread {
            self.note(Event::RunAddressed(Arc::new(thread)));
            if let Some(sent) = opening.sent {
                self.note(Event::MessageSent(Arc::new(sent)));
            }
            if let state @ Some(_) = opening.state {
                self.note(Event::StateSet { state });
            }
        }
    }
}

impl Run {
    /// The run has got its turn. A repeated or late message changes nothing.
    pub(super) fn admit_turn(&self, cx: &mut Context<'_>, round: Round, handover: Handover) {
        if round != self.round || self.queued_for_thread().is_none() {
            return;
        }
        // The order of a turn that has ended may arrive late.
        if self.joined().is_some() {
            cx.note(Event::RunReleased);
        }
        cx.decision
            .hand_over(match self.was_admitted() || self.replaces_state() {
                true => Handover::default(),
                false => handover,
            });
        self.start_with_slot(cx);
    }

    /// Notes the state that the function with this step leaves to its thread, with a warning if it is large.
    pub(in crate::run) fn note_state(&self, cx: &mut Context<'_>, code: StepIndex, state: Json) {
        if state.size() > THREAD_STATE_WARNING_BYTES {
            let (large, most) = (THREAD_STATE_WARNING_BYTES >> 20, THREAD_STATE_BYTES >> 20);
            let message = format!(
                "the state of the thread is larger than {large} MiB, and its limit is {most} MiB; trim it"
            );
            let warning = self.warning(code, WarningKind::LargeState, &message);
            cx.decision.events.extend(warning);
        }
        cx.note(Event::StateSet { state: Some(state) });
    }

    /// A turn wants the run's message.
    pub(super) fn join(&self, cx: &mut Context<'_>, turn: RunId) {
        let is_plain = self.round == Round(1) && !self.was_delayed() && !self.replaces_state();
        let is_free = self.joined().is_none() && !self.is_paused();
        if is_plain && is_free && self.queued_for_thread().is_some() {
            cx.note(Event::RunJoined { turn });
        }
    }

    /// The turn that the run has joined has ended.
    pub(super) fn end_join(&self, cx: &mut Context<'_>, turn: RunId, end: JoinEnd) {
        if self.phase != Phase::Pending || self.joined() != Some(turn) {
            return;
        }
        cx.note(match end {
            JoinEnd::Released => Event::RunReleased,
            JoinEnd::Completed(result) => Event::RunCompleted { result },
            JoinEnd::Failed(error) => Event::run_failed(FailureReason::Step, error),
            JoinEnd::Cancelled => Event::RunCancelRequested,
        });
    }

    /// Refuses an order that is for the turn which the run has joined.
    pub(super) fn check_not_joined(&self) -> Result<(), Rejected> {
        self.joined()
            .map_or(Ok(()), |turn| Err(Rejected::Joined(turn)))
    }
}
