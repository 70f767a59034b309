//! Decides what happens to a run that waits in the queue of its thread.
//!
//! Usually the thread *admits* the run when the runs before it have ended. The run is then the thread's current *turn*,
//! and gets a `Handover` with the thread's state and the messages of interrupted turns. Alternatively, the current turn
//! wants the run's message for its inbox. The run then *joins* that turn, and later ends as the turn did, or is
//! released to wait in the queue again.
//!
//! These commands come from outside the run, and may be late or repeated. So each decision first checks that the run is
//! still waiting for it.

use std::sync::Arc;

use crate::concurrency::thread::{Handover, JoinEnd, Sent, Thread};
use crate::event::{AddedEvent, Event, FailureReason};
use crate::ids::{Round, RunId, StepIndex};
use crate::json::Json;
use crate::limits::{THREAD_STATE_BYTES, THREAD_STATE_WARNING_BYTES};
use crate::run::machine::context::Context;
use crate::run::{Decision, Phase, Rejected, Run};
use crate::warning::WarningKind;

impl Decision {
    /// Adds the events that make a new run a message for a thread. A run with a `state` only replaces the thread's
    /// state.
    pub(in crate::run) fn address_to(
        &mut self,
        thread: Thread,
        sent: Option<Sent>,
        state: Option<Json>,
    ) {
        self.note(Event::RunAddressed(Arc::new(thread)));
        if let Some(sent) = sent {
            self.note(Event::MessageSent(Arc::new(sent)));
        }
        if state.is_some() {
            self.note(Event::StateSet { state });
        }
    }

    /// Adds the events of an admission.
    pub(in crate::run) fn hand_over(&mut self, handover: Handover) {
        self.note(Event::TurnAdmitted {
            state: handover.state,
        });
        if let Some(messages) = handover.interrupted {
            let runs = handover.seen;
            self.note(Event::TurnInterrupted { messages, runs });
        }
        if !handover.earlier_turns.is_empty() {
            let runs = handover.earlier_turns;
            self.note(AddedEvent::EarlierTurnsNamed { runs });
        }
    }
}

impl Run {
    /// Makes the run the thread's current turn. `round` is the try of the run that the command is meant for, so a
    /// command from before a retry changes nothing. Nor does a repeated one.
    pub(in crate::run) fn admit_turn(
        &self,
        cx: &mut Context<'_>,
        round: Round,
        handover: Handover,
    ) {
        if round != self.round || self.queued_for_thread().is_none() {
            return;
        }
        // If the run had joined a turn, this admission may arrive before that turn's command to release the run.
        if self.joined().is_some() {
            cx.note(Event::RunReleased);
        }
        // A retried run keeps the handover of its first admission, and a run that only replaces the state needs none.
        if self.was_admitted() || self.replaces_state() {
            cx.decision.hand_over(Handover::default());
        } else {
            cx.decision.hand_over(handover);
        }
        self.start_with_slot(cx);
    }

    /// Records the state that a workflow's function, the step `code`, leaves to its thread, with a warning if it is
    /// large.
    pub(in crate::run) fn note_state(&self, cx: &mut Context<'_>, code: StepIndex, state: Json) {
        if state.size() > THREAD_STATE_WARNING_BYTES {
            let large = THREAD_STATE_WARNING_BYTES >> 20;
            let most = THREAD_STATE_BYTES >> 20;
            let message = format!(
                "the state of the thread is larger than {large} MiB, and its limit is {most} MiB; trim it, for example \
                 by removing old messages"
            );
            let warning = self.warning(code, WarningKind::LargeState, &message);
            cx.decision.events.extend(warning);
        }
        cx.note(Event::StateSet { state: Some(state) });
    }

    /// Joins the run to a turn that wants its message, if the run is an ordinary message that still waits.
    pub(in crate::run) fn join(&self, cx: &mut Context<'_>, turn: RunId) {
        let is_ordinary = self.round == Round(1) && !self.was_delayed() && !self.replaces_state();
        let is_available = self.joined().is_none() && !self.is_paused();
        if is_ordinary && is_available && self.queued_for_thread().is_some() {
            cx.note(Event::RunJoined { turn });
        }
    }

    /// Ends or releases a joined run, after its turn has ended. A repeated or late command changes nothing.
    pub(in crate::run) fn end_join(&self, cx: &mut Context<'_>, turn: RunId, end: JoinEnd) {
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

    /// Refuses a command for a joined run. Its sender has to address the turn instead.
    pub(in crate::run) fn check_not_joined(&self) -> Result<(), Rejected> {
        self.joined()
            .map_or(Ok(()), |turn| Err(Rejected::Joined(turn)))
    }
}
