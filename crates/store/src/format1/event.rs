//! The events of format 1.

use std::sync::Arc;
use std::time::Duration;

use crane_core::event::{self, Fact, FailureReason, Labels};
use crane_core::tool::{ErrorKind, ToolError};
use crane_core::{Attempt, Json, Round, Seq, StepIndex, Timestamp};
use serde::Deserialize;

/// An event with its number and its time.
#[derive(Deserialize)]
pub(super) struct Record(u64, i64, Event);

/// The index of a step, and the attempt.
#[derive(Clone, Copy, Deserialize)]
struct About(u32, u32);

/// Times and durations are in microseconds.
#[derive(Deserialize)]
enum Event {
    RunAccepted(Accepted),
    RunPlanned(Json),
    RunStarted,
    StepStarted(About, Json),
    /// With the time of the next attempt, and the duration of this one.
    StepAttemptFailed(About, Error, i64, u64),
    StepAttemptLost(About),
    StepCompleted(About, Json, u64),
    StepFailed(About, Error, u64),
    StepSkipped(u32),
    StepCancelled(About, Option<Json>),
    RunCancelRequested,
    RunReopened(u32),
    RunCompleted(Json),
    /// The numbers of reasons, like those of kinds of errors, are the same in both formats.
    RunFailed(FailureReason, Arc<str>),
    RunCancelled,
}

#[derive(Deserialize)]
struct Accepted {
    prompt: Option<Arc<str>>,
    plan: Option<Json>,
    input: Json,
    labels: Labels,
    request_hash: Option<u128>,
    trace_id: Option<Arc<str>>,
}

#[derive(Deserialize)]
struct Error {
    kind: ErrorKind,
    message: Arc<str>,
    retry_after: Option<Duration>,
}

impl From<Record> for event::Record {
    fn from(Record(seq, at, event): Record) -> Self {
        Fact::from(event).record(Seq(seq), Timestamp(at))
    }
}

impl From<Event> for Fact {
    fn from(event: Event) -> Self {
        use event::Event as New;
        let of = |About(step, attempt), event: New| event.of(StepIndex(step), Attempt(attempt));
        match event {
            Event::RunAccepted(accepted) => New::RunAccepted(Box::new(accepted.into())).into(),
            Event::RunPlanned(plan) => New::RunPlanned { plan }.into(),
            Event::RunStarted => New::RunStarted.into(),
            Event::StepStarted(about, input) => of(about, New::StepStarted { input }),
            Event::StepAttemptFailed(about, error, retry_at, duration_us) => {
                let failed = New::StepAttemptFailed {
                    error: error.into(),
                    retry_at: Timestamp(retry_at),
                    duration_us,
                };
                of(about, failed)
            }
            // Format 1 does not record whether a step may have caused the crash.
            Event::StepAttemptLost(about) => of(about, New::StepAttemptLost { suspected: false }),
            Event::StepCompleted(about, output, duration_us) => {
                let completed = New::StepCompleted {
                    output,
                    duration_us,
                };
                of(about, completed)
            }
            Event::StepFailed(about, error, duration_us) => {
                let error = error.into();
                of(about, New::StepFailed { error, duration_us })
            }
            Event::StepSkipped(step) => of(About(step, 0), New::StepSkipped),
            Event::StepCancelled(about, late) => of(
                about,
                New::StepCancelled {
                    late,
                    withdrawn: false,
                },
            ),
            Event::RunCancelRequested => New::RunCancelRequested.into(),
            Event::RunReopened(round) => Self::from(New::RunReopened {
                round: Round(round),
                undo: false,
                restart: None,
            }),
            Event::RunCompleted(result) => New::RunCompleted { result }.into(),
            Event::RunFailed(reason, error) => New::run_failed(reason, error).into(),
            Event::RunCancelled => New::RunCancelled.into(),
        }
    }
}

impl From<Accepted> for event::Accepted {
    fn from(accepted: Accepted) -> Self {
        Self {
            prompt: accepted.prompt,
            plan: accepted.plan,
            input: accepted.input,
            labels: accepted.labels,
            request_hash: accepted.request_hash,
            trace_id: accepted.trace_id,
            parent_span: None,
            scheduled_at: None,
            claims: Vec::new(),
            worker_group: None,
            tenant: None,
            priority: crane_core::tenant::Priority::Normal,
        }
    }
}

impl From<Error> for ToolError {
    fn from(error: Error) -> Self {
        let mut converted = Self::new(error.kind, error.message);
        converted.retry_after = error.retry_after;
        converted
    }
}
