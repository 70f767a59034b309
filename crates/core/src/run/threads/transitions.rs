//! Checks and folds the events that move a run through the queue of its thread (its *line*). `accepts` says whether
//! such an event may follow on the run's state, and `apply` folds it.
//!
//! An ordinary message is addressed to its thread, is admitted as the thread's next *turn*, and may set a new state. A
//! message that the current turn wants is *joined* to that turn instead, and is released if the turn does not take it
//! after all.

use std::sync::Arc;

use super::state::TurnFacts;
use crate::concurrency::thread::{Sent, Thread};
use crate::event::Event;
use crate::ids::RunId;
use crate::json::Json;
use crate::run::{Phase, Run};
use crate::time::Timestamp;

/// An event of a run that concerns its thread.
#[derive(Clone, Copy, Debug)]
enum TurnEvent<'a> {
    /// The run is a message for this thread.
    Addressed(&'a Arc<Thread>),
    /// A chat page sent the message.
    Sent(&'a Arc<Sent>),
    /// The run gets its turn, and this state of the thread.
    Admitted(Option<&'a Json>),
    /// The turn also gets the messages of interrupted turns.
    Interrupted {
        messages: &'a Json,
        runs: &'a [RunId],
    },
    /// The run sets the state that it leaves to the thread, or withdraws it.
    StateSet(Option<&'a Json>),
    /// This turn is about to take the run's message.
    Joined(RunId),
    /// That turn has not taken the message after all.
    Released,
}

impl<'a> TurnEvent<'a> {
    fn of(event: &'a Event) -> Option<Self> {
        Some(match event {
            Event::RunAddressed(thread) => Self::Addressed(thread),
            Event::MessageSent(sent) => Self::Sent(sent),
            Event::TurnAdmitted { state } => Self::Admitted(state.as_ref()),
            Event::TurnInterrupted { messages, runs } => Self::Interrupted { messages, runs },
            Event::StateSet { state } => Self::StateSet(state.as_ref()),
            Event::RunJoined { turn } => Self::Joined(*turn),
            Event::RunReleased => Self::Released,
            _ => return None,
        })
    }
}

/// Where a run is in relation to the line of a thread.
#[derive(Clone, Copy, Debug)]
enum Place {
    /// It has no thread.
    NoThread,
    /// It is a fork or a replay of a turn. It copies what its source got, and is in no line.
    Forked,
    /// It waits for nothing but its turn. A joined run still counts as queued.
    Queued,
    /// It has a thread but does not wait for its turn: it is not ready for it yet, has it, or is ending.
    NotQueued,
}

/// All that the transition table reads of a run.
#[derive(Clone, Copy, Debug)]
struct TurnStatus {
    place: Place,
    phase: Phase,
    is_sent: bool,
    is_joined: bool,
}

impl TurnStatus {
    fn of(run: &Run) -> Self {
        let place = if !run.has_thread_record() {
            Place::NoThread
        } else if run.thread().is_none() {
            Place::Forked
        } else if run.queued_for_thread().is_some() {
            Place::Queued
        } else {
            Place::NotQueued
        };
        Self {
            place,
            phase: run.phase,
            is_sent: run.sent().is_some(),
            is_joined: run.joined().is_some(),
        }
    }

    /// The transition table.
    fn accepts(self, event: TurnEvent<'_>) -> bool {
        use Place::{Forked, NoThread, NotQueued, Queued};
        use TurnEvent::{Addressed, Admitted, Interrupted, Joined, Released, Sent, StateSet};

        let is_pending = self.phase == Phase::Pending;
        let is_open = matches!(self.phase, Phase::Pending | Phase::Running | Phase::Failing);
        match (self.place, event) {
            (NoThread, Addressed(_)) => is_pending,
            (Queued | NotQueued, Sent(_)) => is_pending && !self.is_sent,
            (Queued | Forked, Admitted(_)) | (Queued, Joined(_)) => true,
            (Queued | NotQueued | Forked, Interrupted { .. } | StateSet(_)) => is_open,
            (Queued | NotQueued | Forked, Released) => is_pending && self.is_joined,

            (Queued | NotQueued | Forked, Addressed(_))
            | (NoThread | Forked, Sent(_))
            | (NoThread | NotQueued, Admitted(_))
            | (NoThread | NotQueued | Forked, Joined(_))
            | (NoThread, Interrupted { .. } | StateSet(_) | Released) => false,
        }
    }
}

/// Whether an event about the run's thread may follow. Any other event is refused.
pub(in crate::run) fn accepts(run: &Run, event: &Event) -> bool {
    TurnEvent::of(event).is_some_and(|event| TurnStatus::of(run).accepts(event))
}

/// The fold of an event about the run's thread.
pub(in crate::run) fn apply(run: &mut Run, event: &Event, at: Timestamp) {
    let Some(event) = TurnEvent::of(event) else {
        return;
    };
    match event {
        TurnEvent::Addressed(thread) => {
            run.facts.turn = Some(Box::new(TurnFacts::new(thread.clone())));
            // A fork or a replay copies this event, but has no line to wait in.
            run.facts.queuing.needs_turn = run.thread().is_some();
        }
        TurnEvent::Sent(sent) => run.change_turn(|turn| turn.sent = Some(sent.clone())),
        TurnEvent::Admitted(state) => {
            run.change_turn(|turn| {
                // A retry is admitted again, and keeps the state that its first round got.
                if !turn.is_admitted {
                    turn.handover.state = state.cloned();
                }
                turn.is_admitted = true;
            });
            run.facts.queuing.needs_turn = false;
            run.note_place(at);
        }
        TurnEvent::Interrupted { messages, runs } => run.change_turn(|turn| {
            turn.handover.interrupted = Some(messages.clone());
            turn.handover.seen = runs.to_vec();
        }),
        TurnEvent::StateSet(state) => {
            // No function has run yet in a pending run, so its state came with the request.
            let is_from_request = run.phase == Phase::Pending;
            run.change_turn(|turn| {
                turn.new_state = state.cloned();
                turn.replaces_state |= is_from_request;
            });
        }
        TurnEvent::Joined(holder) => run.change_turn(|turn| turn.joined = Some(holder)),
        TurnEvent::Released => run.change_turn(|turn| turn.joined = None),
    }
}

#[cfg(test)]
mod tests {
    use super::Place::{Forked, NoThread, NotQueued, Queued};
    use super::*;

    fn status(place: Place, phase: Phase) -> TurnStatus {
        TurnStatus {
            place,
            phase,
            is_sent: false,
            is_joined: false,
        }
    }

    /// Checks that exactly the `expected` events may follow.
    #[track_caller]
    fn check(status: TurnStatus, expected: &str) {
        let thread = Arc::new(Thread::named("chat", "key", None));
        let sent = Arc::new(Sent::new("id", "pass", 0, None));
        let messages = Json::null();
        let interrupted = TurnEvent::Interrupted {
            messages: &messages,
            runs: &[],
        };
        let events = [
            ("addressed", TurnEvent::Addressed(&thread)),
            ("sent", TurnEvent::Sent(&sent)),
            ("admitted", TurnEvent::Admitted(None)),
            ("interrupted", interrupted),
            ("state", TurnEvent::StateSet(None)),
            ("joined", TurnEvent::Joined(RunId::from_time(1, [0; 10]))),
            ("released", TurnEvent::Released),
        ];
        let accepted = events.iter().filter(|(_, event)| status.accepts(*event));
        let names = Vec::from_iter(accepted.map(|(name, _)| *name));
        assert_eq!(names.join(" "), expected);
    }

    #[test]
    fn each_place_accepts_its_events() {
        check(status(NoThread, Phase::Pending), "addressed");
        check(status(NoThread, Phase::Running), "");
        check(status(Forked, Phase::Pending), "admitted interrupted state");
        check(status(NotQueued, Phase::Pending), "sent interrupted state");
        check(status(NotQueued, Phase::Failing), "interrupted state");
        check(status(NotQueued, Phase::Cancelling), "");
        check(status(NotQueued, Phase::Completed), "");

        let queued = status(Queued, Phase::Pending);
        check(queued, "sent admitted interrupted state joined");
        let retried = status(Queued, Phase::Running);
        check(retried, "admitted interrupted state joined");
        let joined = TurnStatus {
            is_sent: true,
            is_joined: true,
            ..queued
        };
        check(joined, "admitted interrupted state joined released");
    }
}
