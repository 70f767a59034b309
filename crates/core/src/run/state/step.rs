//! The state of one step of a run, and the methods with which the fold changes it.
//!
//! Three things can repeat, and each has its own number. An *attempt* is one try of a call. A *turn* is one iteration
//! of a loop, or of a poll (a call that is repeated until its `until` is true). A *round* is one try of the whole run:
//! it starts at 1, and increases each time the ended run is retried.
//!
//! The delicate case is a call that got no answer, such as a payment that timed out in round 1. It may have had its
//! effect, so it must keep the idempotency key of round 1 when the run is retried. `CallHistory` remembers that.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use super::wait::{StepWait, WaitReason};
use crate::event::{TaskLease, WaitKind};
use crate::ids::{Attempt, Round};
use crate::json::Json;
use crate::names::named;
use crate::plan::Delivery;
use crate::time::Timestamp;
use crate::tool::{ErrorKind, ToolError};

/// Where a step stands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum StepStatus {
    /// Not started.
    #[default]
    Pending,
    /// An attempt is running.
    Running,
    /// Between two attempts or turns, or waiting for something such as a time, an answer or a child run.
    Waiting,
    /// Done.
    Completed,
    /// Failed for good.
    Failed,
    /// Its `when` was false.
    Skipped,
    /// Aborted with its run.
    Cancelled,
}

named!(StepStatus);

impl StepStatus {
    /// All statuses.
    pub const ALL: [Self; 7] = [
        Self::Pending,
        Self::Running,
        Self::Waiting,
        Self::Completed,
        Self::Failed,
        Self::Skipped,
        Self::Cancelled,
    ];

    /// The status as users and expressions read it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Running => "running",
            Self::Waiting => "waiting",
            Self::Completed => "completed",
            Self::Failed => "failed",
            Self::Skipped => "skipped",
            Self::Cancelled => "cancelled",
        }
    }

    /// Whether a step with this status has ended, for this round at least.
    pub fn is_ended(self) -> bool {
        match self {
            Self::Completed | Self::Failed | Self::Skipped | Self::Cancelled => true,
            Self::Pending | Self::Running | Self::Waiting => false,
        }
    }
}

/// State of one step.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StepState {
    /// Where it stands.
    pub status: StepStatus,
    /// Last attempt started; 0 before the first.
    pub attempt: Attempt,
    /// When its last attempt started.
    pub attempted_at: Timestamp,
    /// Dependencies that have not ended.
    pub blocked_by: u32,
    /// Why it waits, or why its running attempt does. Change it with [`StepState::set_waiting`], since the next four
    /// fields follow from it.
    pub waiting: Option<StepWait>,
    /// The value of [`StepState::retry_at()`].
    pub retry_at: Option<Timestamp>,
    /// The value of [`StepState::queued()`].
    pub queued: Option<WaitKind>,
    /// The value of [`StepState::held_up()`].
    pub held_up: Option<WaitKind>,
    /// The value of [`StepState::is_in_tool_queue()`].
    pub is_in_tool_queue: bool,
    /// What the step's earlier attempts mean for its next one. `Deref` lets these fields be read as if they were the
    /// step's own.
    pub history: CallHistory,
    /// The deadline at which the step ends or continues without a call: an attempt outside the node or a group of steps
    /// times out, a wait is over, or the next turn begins.
    pub until: Option<Timestamp>,
    /// The question that it asks, or the name of the signal that it waits for.
    pub question: Option<Arc<str>>,
    /// Resolved input of the last attempt.
    pub input: Option<Json>,
    /// Output, once completed.
    pub output: Option<Json>,
    /// Why it failed, once failed; the last attempt's error while waiting.
    pub error: Option<ToolError>,
    /// When its first attempt of this round started.
    pub started_at: Option<Timestamp>,
    /// When it ended.
    pub completed_at: Option<Timestamp>,
    /// Time of the last attempt, in microseconds.
    pub duration_us: u64,
}

/// What the earlier attempts of a step mean for its next one.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CallHistory {
    /// Attempts of this round that failed; those that were interrupted do not count.
    pub failed_attempts: u32,
    /// How many attempts in a row were lost to crashes that the step is suspected of causing, over all rounds. When
    /// this reaches `limits.lost_attempts`, the step fails as poisoned.
    pub lost_attempts: u32,
    /// How many attempts of this round were lost in a row. Unlike `lost_attempts`, this includes the losses for which
    /// the step was not blamed, so it can put a run under suspicion, and poisons the step only at a higher limit.
    pub losses: u32,
    /// Whether the attempt before the current one was lost to a crash.
    pub was_lost: bool,
    /// Whether the last call of the tool got no answer, or one that was not kept, and may have had its
    /// effect.
    pub is_unanswered: bool,
    /// The round whose idempotency key the step still uses, since an earlier round left it without an
    /// answer; `None` for the current round.
    pub key_round: Option<Round>,
    /// When the step's tool began to refuse it, as with an open breaker, if it has done so since the last real attempt.
    pub refused_since: Option<Timestamp>,
    /// The lease under which a worker has taken the last attempt, once that is recorded.
    pub lease: Option<Arc<TaskLease>>,
    /// How many turns of a poll or loop in this round found that it is not done yet.
    pub turns: u32,
    /// The turns of earlier rounds. Its turns are numbered after these for as long as it uses the idempotency key of
    /// such a round.
    pub turns_before: u32,
    /// Whether budgets have counted its call; further attempts are free.
    pub is_counted: bool,
    /// Whether the call is made at least once or at most once, if the step has that setting from its tool or its agent.
    pub delivery: Option<Delivery>,
}

impl Deref for StepState {
    type Target = CallHistory;

    fn deref(&self) -> &CallHistory {
        &self.history
    }
}

impl DerefMut for StepState {
    fn deref_mut(&mut self) -> &mut CallHistory {
        &mut self.history
    }
}

impl StepState {
    /// Records that an attempt has started with this input.
    pub(in crate::run) fn start(&mut self, attempt: Attempt, input: &Json, at: Timestamp) {
        self.status = StepStatus::Running;
        self.attempt = attempt;
        self.input = Some(input.clone());
        self.lease = None;
        self.error = None;
        self.started_at = self.started_at.or(Some(at));
        self.attempted_at = at;
    }

    /// Records that the attempt failed at `at`, and that another follows at `retry_at`. An attempt that its tool
    /// refused does not count, so the next one has the same number.
    pub(in crate::run) fn wait(
        &mut self,
        error: &ToolError,
        at: Timestamp,
        retry_at: Timestamp,
        duration_us: u64,
    ) {
        self.note_answer(error.kind);
        self.was_lost = false;
        self.status = StepStatus::Waiting;
        match error.kind {
            ErrorKind::Unavailable => {
                self.attempt = Attempt(self.attempt.0.saturating_sub(1));
                self.refused_since = self.refused_since.or(Some(at));
            }
            // An attempt is `Rejected` if its validated input needs an approval. Its body has not begun.
            ErrorKind::Interrupted | ErrorKind::Rejected => self.refused_since = None,
            _ => {
                // A real failure counts against the step's retries. It also ends any series of lost attempts, since
                // this attempt has an outcome.
                self.failed_attempts += 1;
                self.lost_attempts = 0;
                self.losses = 0;
                self.refused_since = None;
            }
        }
        self.set_wait_reason(Some(WaitReason::next_attempt(retry_at)));
        self.error = Some(error.clone());
        self.duration_us = duration_us;
    }

    /// Records that the step waits for something other than a call, such as a time or a person's answer.
    pub(in crate::run) fn ask(
        &mut self,
        wait: WaitReason,
        attempt: Attempt,
        question: Option<&Arc<str>>,
        until: Option<Timestamp>,
        at: Timestamp,
    ) {
        self.status = StepStatus::Waiting;
        self.attempt = attempt;
        self.set_wait_reason(Some(wait));
        self.question = question.cloned();
        self.until = until;
        self.error = None;
        self.started_at = self.started_at.or(Some(at));
        self.attempted_at = at;
    }

    /// Records that a poll or a loop is not done after this turn. The next turn is a new call, so it starts without the
    /// failures and losses of this one, and budgets count it again.
    pub(in crate::run) fn repeat(&mut self, at: Timestamp) {
        self.status = StepStatus::Waiting;
        self.turns += 1;
        self.is_counted = false;
        self.failed_attempts = 0;
        self.lost_attempts = 0;
        self.losses = 0;
        self.was_lost = false;
        self.is_unanswered = false;
        // The key was that of the call that has just been answered.
        self.key_round = None;
        self.refused_since = None;
        self.error = None;
        self.attempted_at = at;
    }

    /// Records a lost attempt. If the step is not `suspected` of causing the loss, it has shown that it can run for a
    /// while, so the count starts again.
    pub(in crate::run) fn lose(&mut self, suspected: bool) {
        self.status = StepStatus::Pending;
        self.lost_attempts = if suspected { self.lost_attempts + 1 } else { 0 };
        self.losses += 1;
        self.was_lost = true;
        self.is_unanswered = true;
    }

    /// Records that the step has completed. `output` is `None` when it is assembled from the steps inside.
    pub(in crate::run) fn complete(
        &mut self,
        output: Option<&Json>,
        duration_us: u64,
        at: Timestamp,
    ) {
        self.output = output.cloned();
        self.duration_us = duration_us;
        self.is_unanswered = false;
        // A step that is assumed to be done starts and ends at once.
        self.started_at = self.started_at.or(Some(at));
        self.end(StepStatus::Completed, at);
    }

    /// Records that the step has failed, with no further attempt in this round.
    pub(in crate::run) fn fail(&mut self, error: &ToolError, duration_us: u64, at: Timestamp) {
        // Only the error of a running attempt says anything about whether the tool has answered.
        if self.status == StepStatus::Running {
            self.note_answer(error.kind);
        }
        self.failed_attempts += 1;
        self.error = Some(error.clone());
        self.duration_us = duration_us;
        self.end(StepStatus::Failed, at);
    }

    pub(in crate::run) fn skip(&mut self, at: Timestamp) {
        self.duration_us = 0;
        self.end(StepStatus::Skipped, at);
    }

    /// Records that the step was cancelled. A running call may have had its effect by then, so it counts as unanswered,
    /// unless it never left the queue of its tool and `may_have_run` is therefore false.
    pub(in crate::run) fn cancel(&mut self, may_have_run: bool, at: Timestamp) {
        self.is_unanswered |= may_have_run && self.status == StepStatus::Running;
        self.end(StepStatus::Cancelled, at);
    }

    /// The state with which the step enters a new round, after the round `ended`. The numbers of its attempts continue.
    ///
    /// If `has_begun` is set, the step has already added steps of its own, as a group or a loop does. It continues with
    /// those once it is resumed.
    pub(in crate::run) fn reopened(&self, ended: Round, has_begun: bool) -> Self {
        if has_begun {
            return Self {
                status: StepStatus::Running,
                attempt: self.attempt,
                input: self.input.clone(),
                ..Self::default()
            };
        }
        // A call without an answer keeps its idempotency key, so that a service that has carried it out does not do so
        // twice. The key is made from the round and the turn, so both are carried over. After an answer, the next call
        // is a new one, and gets a key of the new round.
        let turns_before = match self.is_unanswered {
            true => self.turns_before + self.turns,
            false => 0,
        };
        Self {
            attempt: self.attempt,
            history: CallHistory {
                turns_before,
                // A retry does not clear the step of the crashes that it was blamed for.
                lost_attempts: self.lost_attempts,
                is_unanswered: self.is_unanswered,
                key_round: self
                    .is_unanswered
                    .then_some(self.key_round.unwrap_or(ended)),
                ..CallHistory::default()
            },
            ..Self::default()
        }
    }

    /// The recorded delivery of the step's call: at most once if the worker's lease says so, and otherwise the setting
    /// from its tool or its agent.
    pub(in crate::run) fn recorded_delivery(&self) -> Option<Delivery> {
        let is_once = self.lease.as_ref().is_some_and(|lease| lease.is_once);
        is_once.then_some(Delivery::AtMostOnce).or(self.delivery)
    }

    /// Restarts the clock of a step that continues with its own steps in a new round.
    pub(in crate::run) fn resume(&mut self, at: Timestamp) {
        self.started_at = Some(at);
        self.attempted_at = at;
    }

    /// Whether it has begun and not ended; also when its attempt was lost and the next has not started.
    pub(in crate::run) fn is_active(&self) -> bool {
        match self.status {
            StepStatus::Running | StepStatus::Waiting => true,
            StepStatus::Pending => self.is_lost(),
            StepStatus::Completed
            | StepStatus::Failed
            | StepStatus::Skipped
            | StepStatus::Cancelled => false,
        }
    }

    /// Whether the step's call has begun on the run's own node, and so is lost if that node crashes. An attempt outside
    /// the node has a deadline in `until`, and one that is still queued has a wait reason.
    pub(in crate::run) fn is_running_here(&self) -> bool {
        self.status == StepStatus::Running && self.until.is_none() && self.wait_reason().is_none()
    }

    /// Whether its attempt was lost and the next has not started.
    pub(in crate::run) fn is_lost(&self) -> bool {
        self.status == StepStatus::Pending && self.started_at.is_some()
    }

    /// Updates `is_unanswered` after an attempt ended with this kind of error, which may leave open whether the call
    /// had its effect.
    fn note_answer(&mut self, kind: ErrorKind) {
        match kind {
            ErrorKind::Timeout
            | ErrorKind::Panic
            | ErrorKind::Poisoned | ErrorKind::OutcomeUnknown
            | ErrorKind::Interrupted
            | ErrorKind::Disconnected
            // The call succeeded, but its output was too large to be stored.
            | ErrorKind::Limit => self.is_unanswered = true,
            ErrorKind::InvalidInput
            | ErrorKind::Transient
            | ErrorKind::Permanent
            | ErrorKind::OutOfMoney
            | ErrorKind::ContextFull
            | ErrorKind::InvalidAnswer => self.is_unanswered = false,
            // The tool was not called, so what was unknown before still is.
            ErrorKind::Unavailable
            | ErrorKind::RateLimited
            | ErrorKind::Expression
            | ErrorKind::Budget
            | ErrorKind::Rejected => {}
        }
    }

    fn end(&mut self, status: StepStatus, at: Timestamp) {
        self.status = status;
        self.completed_at = Some(at);
    }
}
