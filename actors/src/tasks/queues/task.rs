//! The state of one *task*: an attempt of a step that a worker executes. It is a call of a tool, or a *function*, which
//! runs a workflow's code and reports its calls and results in *entries*.
//!
//! The *sweeper* is the background task that checks leases and deadlines, and a *cap* is a cluster-wide limit.

use std::sync::Arc;
use std::time::Duration;

use crane_core::breaker::CallOutcome;
use crane_core::cause::ErrorCause;
use crane_core::event::{AddedEvent, Labels, TaskLease};
use crane_core::run::StartStep;
use crane_core::tenant::Share;
use crane_core::tool::{ErrorKind, ToolError};
use crane_core::trace::{TraceContext, trace_id};
use crane_core::workflow::VersionWish;
use crane_core::{Address, Attempt, Event, Json, Seq, Timestamp, ToolName, limits};

use super::lanes::Audience;
use super::local_calls::LocalCalls;
use super::routes::Route;
use super::suspects::Standing;
use super::text::OpenTexts;
use crate::admission::caps::Lender;
use crate::admission::gate::Verdict;
use crate::admission::{Admission, Request};
use crate::observe::metrics::tasks::TaskOutcome;
use crate::ports::secrets::GivenSecret;
use crate::support::term::ShardTerm;
use crate::tasks::assignment::{AssignedTask, CallTerms};
use crate::tasks::messages::{GivenFunction, SessionId, StopReason, TIMED, TaskToken};
use crate::tasks::token::TaskId;
use crate::tools::entry::CallPermit;

/// An attempt that waits for a worker, or that one holds.
#[derive(Debug)]
pub(crate) struct Task {
    pub(crate) id: TaskId,
    pub(crate) term: Arc<ShardTerm>,
    pub(crate) tool: ToolName,
    /// The tenant and priority under which the task is queued.
    pub(crate) share: Share,
    /// The steps that wait for this task. It may borrow their slots under caps, which prevents a deadlock.
    pub(crate) lenders: Vec<Lender>,
    /// The earliest time at which the task tries again to borrow a slot.
    pub(crate) borrows_at: Timestamp,
    /// Only workers of this group may take it.
    pub(crate) group: Option<Arc<str>>,
    /// Whether it is the function of a workflow.
    pub(crate) is_function: bool,
    pub(crate) function: FunctionState,
    pub(crate) texts: OpenTexts,
    /// `None` while its input is being read or filled in.
    pub(crate) content: Option<TaskContent>,
    /// When the attempt started.
    pub(crate) since: Timestamp,
    pub(crate) settings: StepSettings,
    pub(crate) standing: Standing,
    /// The task's signed token, which is computed when first needed.
    pub(crate) token: Option<TaskToken>,
    pub(crate) holder: Option<Holder>,
    /// When the sweeper next checks the task.
    pub(crate) due: Timestamp,
    /// Whether the journal shows that it waits, or who holds it.
    pub(crate) is_recorded: bool,
    /// Whether an outcome is on its way to the journal.
    pub(crate) is_ending: bool,
    /// Whether its shard is about to be closed.
    pub(crate) is_leaving: bool,
    /// Where to send the result, if no run waits for it, as for a dry run.
    pub(crate) trial: Option<tokio::sync::oneshot::Sender<Trial>>,
}

/// The settings that a task takes from its step.
#[derive(Debug, Default)]
pub(crate) struct StepSettings {
    /// The step's timeout; `None` means the one that the tool declares when a worker takes the task.
    pub(crate) timeout: Option<Duration>,
    /// Whether the step sets at-most-once delivery; `None` means what the tool declares when a worker takes the task.
    pub(crate) is_once: Option<bool>,
    pub(crate) start_within: Option<Duration>,
    /// Whether the loss of this attempt could poison the step.
    pub(crate) is_last_chance: bool,
    /// The time of the rewind (a loss of stored data) that the run had recorded last when this attempt began.
    pub(crate) mark: Option<Timestamp>,
}

/// What is known of a task that is the function of a workflow.
#[derive(Debug, Default)]
pub(crate) struct FunctionState {
    /// Whether its worker has sent an entry for that function.
    pub(crate) has_spoken: bool,
    /// The number of the latest entry of that function.
    pub(crate) last_entry: u64,
    /// Whether the function is waiting for the answer to its latest entry, which will bring it all pending changes.
    pub(crate) is_fetching: bool,
    /// Whether an at-most-once call of that function is in progress.
    pub(crate) runs_once: bool,
    /// The ids of the local calls whose code still runs although their attempts have ended, according to the latest
    /// entry.
    pub(super) overdue: Vec<Arc<str>>,
    /// The sequence number of an event at which the attempt was running.
    pub(crate) running_at: Seq,
    /// The local calls of that function which caps count or hold back.
    pub(crate) local: LocalCalls,
    /// The code versions that the run asks for; `None` if any will do.
    pub(crate) wish: Option<VersionWish>,
    /// Which of the available workers may take the function.
    pub(super) route: Route,
    pub(super) activity: Activity,
}

/// Detects that a function has stopped sending entries, for example because it only waits. It then does not count as
/// load on its worker.
#[derive(Debug, Default)]
pub(super) struct Activity {
    /// The number of its latest entry when the sweeper last looked at it.
    seen_entry: Option<u64>,
    is_quiet: bool,
}

impl Activity {
    /// Marks the function as quiet if it has sent no entry since the sweeper's previous check.
    pub(super) fn look(&mut self, last_entry: u64) {
        self.is_quiet = self.seen_entry.replace(last_entry) == Some(last_entry);
    }
}

/// What a dry run returned, and how long it took.
pub(crate) type Trial = (Result<serde_json::Value, ToolError>, Duration);

/// What a worker needs to carry a task out.
pub(crate) struct TaskContent {
    pub(crate) step: Address,
    pub(crate) key: String,
    /// The attempt that it carries out, or looks up.
    pub(crate) attempt: Attempt,
    /// The reference and the approval of its call.
    pub(crate) call: Option<CallTerms>,
    pub(crate) trace: Option<TraceContext>,
    /// The input, with secrets and links filled in. A large input is only a reference, without them.
    pub(crate) input: Json,
    /// How to put secrets and links into a large input, and its length with them.
    pub(crate) to_fill: Option<Box<(StartStep, usize)>>,
    /// The links in it, to hide them in the output.
    pub(crate) links: Vec<GivenSecret>,
    /// Whether it fits the schemas that were asked for, by hash; `None` while that is being checked.
    pub(crate) fits: Vec<(Arc<str>, Option<bool>)>,
    /// What a function needs in addition.
    pub(crate) function: Option<GivenFunction>,
    /// The workflow that has called the tool.
    pub(crate) called_by: Option<Address>,
    pub(crate) labels: Labels,
}

impl std::fmt::Debug for TaskContent {
    /// Without the input, which may contain secrets.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.key)
    }
}

/// The worker that holds a task.
#[derive(Debug)]
pub(crate) struct Holder {
    pub(crate) worker: Option<Arc<str>>,
    /// Its code version, if the task is a function.
    pub(crate) code_version: Option<Arc<str>>,
    pub(crate) lease: Arc<TaskLease>,
    /// When the task has taken too long.
    pub(crate) until: Timestamp,
    /// When this node gave the task out, took its run over, or came back from an outage. The lease begins then at the
    /// earliest.
    pub(crate) known_at: Timestamp,
    pub(crate) permit: Option<CallPermit>,
}

impl Holder {
    /// Whether the worker reports timeouts itself, and never drops a task in silence.
    pub(super) fn is_timed(&self) -> bool {
        let session = self.lease.session.as_deref();
        (session.and_then(|id| id.split_once('/'))).is_some_and(|(_, name)| name.starts_with(TIMED))
    }

    /// When the node stops waiting for a result. One that was ready in time may be delayed by an outage of this node,
    /// or by a network outage that only the worker sees. So the node waits at least a lease after its own outage or
    /// takeover, and a lease after the timeout if the worker reports timeouts itself.
    fn gives_up_at(&self) -> Timestamp {
        let after_outage = Some(self.known_at).filter(|at| *at > self.lease.taken_at);
        let extended = after_outage.max(self.is_timed().then_some(self.until));
        extended.map_or(self.until, |from| {
            from.after(self.lease.length).max(self.until)
        })
    }

    /// The error of a task that has taken too long.
    pub(crate) fn timeout(&self) -> ToolError {
        let timeout = self.until.since(self.lease.taken_at);
        ToolError::new(
            ErrorKind::Timeout,
            format!(
                "no result within the timeout of {timeout:?}; if the step needs longer, raise its `timeout`"
            ),
        )
    }
}

impl Task {
    /// A task without content that has been waiting since then.
    pub(crate) fn new(id: TaskId, term: Arc<ShardTerm>, tool: ToolName, since: Timestamp) -> Self {
        Self {
            id,
            term,
            tool,
            share: Share::default(),
            lenders: Vec::new(),
            borrows_at: since,
            group: None,
            is_function: false,
            function: FunctionState::default(),
            texts: OpenTexts::default(),
            content: None,
            since,
            settings: StepSettings::default(),
            standing: Standing::default(),
            token: None,
            holder: None,
            due: since,
            is_recorded: false,
            is_ending: false,
            is_leaving: false,
            trial: None,
        }
    }

    /// Hands the permits of the task's calls, which keep running, over to the run's next owner.
    pub(super) fn hand_over(self) {
        if let Some(permit) = self.holder.and_then(|holder| holder.permit) {
            permit.hand_over();
        }
        self.function.local.hand_over();
    }

    /// The admission request that the task makes to its tool's gate and to the caps.
    pub(crate) fn request(&self) -> Request<'_> {
        Request::task(&self.tool, &self.share).with(&self.lenders)
    }

    /// Lets a function that a worker holds lend its places to its calls.
    pub(crate) fn lend(&mut self, admission: &Admission) {
        let holder = self.holder.as_mut().filter(|_| self.is_function);
        if let Some(permit) = holder.and_then(|holder| holder.permit.as_mut()) {
            let request = Request::task(&self.tool, &self.share);
            permit.lend(admission, request, (self.id.run, self.id.step));
        }
    }

    /// What it adds to the load of its holder.
    pub(super) fn load(&self) -> usize {
        usize::from(self.is_function && !self.function.activity.is_quiet)
    }

    /// Who may take it.
    pub(super) fn audience(&self) -> Audience {
        (self.group.clone(), self.function.route.clone())
    }

    pub(crate) fn is_waiting(&self) -> bool {
        self.holder.is_none() && !self.is_ending
    }

    /// Whether it is in the queue of its tool.
    pub(super) fn is_offered(&self) -> bool {
        self.is_waiting()
            && self.content.is_some()
            && !self.is_leaving
            && !self.standing.is_held_back()
    }

    pub(super) fn session(&self) -> Option<&SessionId> {
        self.holder.as_ref()?.lease.session.as_ref()
    }

    /// Whether a worker holds the task with at-most-once delivery.
    pub(crate) fn is_held_once(&self) -> bool {
        self.holder
            .as_ref()
            .is_some_and(|holder| holder.lease.is_once)
    }

    /// Whether losing the task could fail a call instead of just repeating it. This includes a function whose entry is
    /// being processed, since that may start an at-most-once call.
    pub(super) fn is_irreplaceable(&self) -> bool {
        self.is_held_once()
            || self.function.runs_once
            || self.function.is_fetching
            || self.settings.is_last_chance
    }

    /// Restarts the holder's lease at `end`, the end of an outage.
    pub(crate) fn excuse_until(&mut self, end: Timestamp) {
        if let Some(holder) = &mut self.holder {
            holder.known_at = holder.known_at.max(end);
        }
    }

    /// How long a worker has had it, in microseconds.
    pub(crate) fn duration_us(&self, now: Timestamp) -> u64 {
        let taken_at = self
            .holder
            .as_ref()
            .map_or(now, |holder| holder.lease.taken_at);
        u64::try_from(now.since(taken_at).as_micros()).unwrap_or(u64::MAX)
    }

    /// When it has waited, or has been held, for longer than its step allows.
    pub(crate) fn deadline(&self) -> Option<Timestamp> {
        match &self.holder {
            Some(_) if self.is_function => Some(Timestamp(i64::MAX)),
            Some(holder) => Some(holder.gives_up_at()),
            // Wait at least one sweep, so that a free worker can take the task even with `start_within: 0s`.
            None => Some(
                self.since
                    .after(self.settings.start_within?.max(limits::TASK_SWEEP)),
            ),
        }
    }

    /// Lets the sweeper look at it at this time, or at its deadline.
    pub(crate) fn look_at(&mut self, at: Timestamp) {
        self.due = self.deadline().map_or(at, |deadline| deadline.min(at));
    }

    /// The task as its holder gets it.
    pub(super) fn given(&self, now: Timestamp) -> Option<AssignedTask> {
        let permit = self.holder.as_ref()?.permit.as_ref();
        let content = self.content.as_ref()?;
        let size = content.input.size();
        let input_bytes = content.to_fill.as_ref().map_or(size, |to_fill| to_fill.1);
        Some(AssignedTask {
            task: self.token.clone()?,
            tool: self.tool.clone(),
            input: (size <= limits::TASK_INPUT_BYTES).then(|| content.input.clone()),
            input_bytes,
            run: self.id.run,
            step: content.step.clone(),
            attempt: content.attempt,
            key: content.key.clone(),
            timeout: self.holder.as_ref()?.until.since(now),
            trace_id: content.trace.map(|attempt| trace_id(attempt.trace).into()),
            traceparent: content.trace.map(|attempt| attempt.to_string()),
            function: content.function.clone(),
            called_by: content.called_by.clone(),
            labels: content.labels.clone(),
            call: content.call.clone(),
            tenant: self.share.tenant.name().map(str::to_owned),
            takes_details: true,
            takes_overdue: self.is_function,
            may_stay: self.is_function && permit.is_some_and(|permit| !permit.is_limited()),
        })
    }
}

/// How an event has ended an attempt.
#[derive(Clone, Debug)]
pub(crate) struct AttemptEnd {
    pub(crate) outcome: TaskOutcome,
    pub(super) error: Option<ToolError>,
}

impl AttemptEnd {
    /// `None` for an event after which the attempt continues.
    pub(crate) fn of(event: &Event) -> Option<Self> {
        let (outcome, error) = match event {
            Event::StepCompleted { .. } | Event::StepRepeats { .. } => {
                (TaskOutcome::Completed, None)
            }
            Event::CodeSuspended { .. } => (TaskOutcome::Suspended, None),
            Event::CodeDiverged { .. } => (TaskOutcome::Diverged, None),
            Event::StepAttemptLost { .. } => (TaskOutcome::Lost, None),
            Event::StepCancelled { .. } => (TaskOutcome::Cancelled, None),
            // Before running the tool, the worker asked whether its validated input may run. It learns of the end from
            // the response.
            Event::StepAttemptFailed { error, .. } if error.kind == ErrorKind::Rejected => {
                (TaskOutcome::Released, None)
            }
            Event::StepAttemptFailed { error, .. } | Event::StepFailed { error, .. } => {
                let outcome = match (error.kind, error.known_cause()) {
                    (ErrorKind::Interrupted, _) | (_, Some(ErrorCause::Released)) => {
                        TaskOutcome::Released
                    }
                    (ErrorKind::Poisoned, _) => TaskOutcome::Lost,
                    // The worker has reported it.
                    _ if error.reports_unknown_outcome() => TaskOutcome::Failed,
                    (
                        ErrorKind::Timeout | ErrorKind::OutcomeUnknown | ErrorKind::Unavailable,
                        _,
                    ) => TaskOutcome::TimedOut,
                    _ => TaskOutcome::Failed,
                };
                (outcome, Some(error.clone()))
            }
            other => match other.added_event()? {
                AddedEvent::CallInDoubt { lost, rewound, .. } if lost || rewound => {
                    (TaskOutcome::Lost, None)
                }
                AddedEvent::CallInDoubt { error, .. } => {
                    let duration_us = 0;
                    return Self::of(&Event::StepFailed { error, duration_us });
                }
                _ => return None,
            },
        };
        Some(Self { outcome, error })
    }

    /// Why the worker has to stop; `None` if it has ended the attempt itself.
    pub(crate) fn stop(&self) -> Option<StopReason> {
        self.outcome.stop()
    }
}

impl TaskOutcome {
    /// As [`AttemptEnd::stop`].
    pub(crate) fn stop(self) -> Option<StopReason> {
        match self {
            Self::Completed
            | Self::Failed
            | Self::Released
            | Self::GivenAgain
            | Self::Suspended
            | Self::Diverged => None,
            Self::TimedOut => Some(StopReason::Timeout),
            Self::Cancelled => Some(StopReason::RunCancelled),
            Self::Lost | Self::Stale => Some(StopReason::Stale),
        }
    }
}

/// What the failure of a task means for the breaker of its tool.
pub(super) fn verdict(error: &ToolError) -> Verdict {
    let got_no_answer = error.kind == ErrorKind::OutcomeUnknown && !error.is_invalid_output();
    if !error.kind.is_retryable() && !got_no_answer {
        return CallOutcome::Ignored.into();
    }
    Verdict {
        outcome: CallOutcome::Failure {
            retry_after: error.retry_after,
        },
        pause: None,
        error: Some(error.message.clone()),
    }
}
