//! The *tray* is the state that a step actor shares with its run actor: the attempts that it was given, and the
//! outcomes (*reports*) of those that ended.
//!
//! The run actor can read the tray however the step actor ends. Messages would not work, since the termination of an
//! actor may arrive before a message that it has sent.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crane_core::{Attempt, StepIndex};
use tokio::time::Instant;

use super::{Report, Work};

/// An attempt of a step of the run.
pub(crate) type AttemptId = (StepIndex, Attempt);

/// The attempts of one step actor.
#[derive(Debug, Default)]
pub(super) struct Tray(Mutex<Attempts>);

/// Attempts by how far they are.
#[derive(Debug, Default)]
pub(crate) struct Attempts {
    /// The attempts that have not begun.
    pub(crate) queued: VecDeque<Box<Work>>,
    /// The one that has begun and not ended, and when it was started.
    pub(crate) current: Option<(AttemptId, Instant)>,
    /// The attempts that have ended, each with its report.
    pub(crate) reports: Vec<(AttemptId, Report)>,
    /// Whether the step actor must begin no more of the queued attempts.
    is_closed: bool,
}

/// Where an attempt was when it was to be aborted.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Found {
    /// It had not begun, and never will.
    Removed,
    /// It is in progress; no other attempt begins after it.
    Current,
    /// It has ended, and its report is there.
    Ended,
}

impl Tray {
    /// Gives an actor that has nothing to do these attempts.
    pub(super) fn fill(&self, queued: VecDeque<Box<Work>>) {
        *self.lock() = Attempts {
            queued,
            ..Attempts::default()
        };
    }

    /// Ends the current attempt with this report, and begins the next one.
    pub(super) fn advance(&self, report: Option<Report>) -> Option<Box<Work>> {
        let mut attempts = self.lock();
        let ended = attempts.current.take().map(|(id, _)| id).zip(report);
        attempts.reports.extend(ended);
        if attempts.is_closed {
            return None;
        }
        let next = attempts.queued.pop_front()?;
        attempts.current = Some((next.id(), next.scheduled));
        Some(next)
    }

    /// Lets no further attempt begin. Returns whether the tray has queued attempts or reports.
    pub(super) fn close(&self) -> bool {
        let mut attempts = self.lock();
        attempts.is_closed = true;
        !attempts.queued.is_empty() || !attempts.reports.is_empty()
    }

    /// Prepares the abort of an attempt; `None` if it is not here.
    pub(super) fn withdraw(&self, id: AttemptId) -> Option<Found> {
        let mut attempts = self.lock();
        if attempts.current.is_some_and(|(current, _)| current == id) {
            attempts.is_closed = true;
            return Some(Found::Current);
        }
        if let Some(position) = attempts.queued.iter().position(|work| work.id() == id) {
            attempts.queued.remove(position);
            return Some(Found::Removed);
        }
        let has_ended = attempts.reports.iter().any(|(ended, _)| *ended == id);
        has_ended.then_some(Found::Ended)
    }

    /// Takes out the reports and the queued attempts. The result also names the current attempt, which stays on the
    /// tray.
    pub(super) fn collect(&self) -> Attempts {
        let mut attempts = self.lock();
        Attempts {
            queued: std::mem::take(&mut attempts.queued),
            reports: std::mem::take(&mut attempts.reports),
            ..*attempts
        }
    }

    /// The step whose attempt has begun and not ended.
    pub(super) fn current_step(&self) -> Option<StepIndex> {
        self.lock().current.map(|((step, _), _)| step)
    }

    fn lock(&self) -> MutexGuard<'_, Attempts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
