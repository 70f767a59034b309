//! The commands of the run machine in the form that was released as public API. This enum cannot get new variants, so
//! the machine converts each `Input` to a `Command` and works with that.
//!
//! Some inputs name a *round*, which is 1 at first and grows each time the ended run is reopened, as by a retry.
//! Others concern threads. Each message to a thread is a run, and the one that is executing is the thread's current
//! *turn*. That run can take a later message over, whose run then *joins* it instead of executing by itself.

use std::sync::Arc;

use super::child::{ChildReport, ChildRetry};
use super::inbox::Gathered;
use super::{Control, Outcome, PlannerCall, RetryOptions, Signal, Submission};
use crate::concurrency::thread::{Handover, JoinEnd, Opening};
use crate::event::{ParentOrder, TaskLease, WaitKind};
use crate::ids::{Address, Attempt, Round, Seq, StepIndex};
use crate::model::History;
use crate::payload::Payload;
use crate::plan::Plan;
use crate::proxy::ProxyInput;
use crate::time::Timestamp;
use crate::tool::ToolError;
use crate::workflow::EntryInput;

/// A request or notification that the run machine decides on.
#[derive(Clone, Debug)]
pub enum Input {
    /// The run is submitted. Only for an empty run.
    Submit(Box<Submission>),
    /// The planner is done with the run's prompt.
    Planned(Result<Arc<Plan>, Arc<str>>),
    /// The planner calls a model.
    Planning(PlannerCall),
    /// The node gave the run one of its slots for active runs.
    Start,
    /// The run got a permit of a concurrency key for this round. The id is that of the key's queue, not of a run.
    Admit(crate::RunId, Round),
    /// The settings of a new run that are not part of its request, such as its delay and its thread. This follows
    /// [`Input::Submit`] in the same turn, before [`Input::Start`].
    Open(Box<Opening>),
    /// The run has become the current turn of its thread, for this round.
    AdmitTurn(Round, Box<Handover>),
    /// The run with this id, the current turn of the thread, wants to take the receiver's message into its inbox. The
    /// input is never refused: [`Run::joined`](crate::Run::joined) has the outcome.
    Join(crate::RunId),
    /// The turn that took this run's message has ended.
    JoinEnded(crate::RunId, JoinEnd),
    /// An attempt ended.
    StepReported {
        /// The step.
        step: StepIndex,
        /// The attempt.
        attempt: Attempt,
        /// How the attempt ended.
        outcome: Outcome,
        /// How long it took, in microseconds.
        duration_us: u64,
    },
    /// An attempt continues outside the node, and fails at this time if it is not reported.
    StepTaken {
        /// The step.
        step: StepIndex,
        /// The attempt.
        attempt: Attempt,
        /// The deadline for the report.
        until: Timestamp,
        /// The label of the worker that has taken it.
        worker: Option<Arc<str>>,
        /// The lease under which a worker holds the attempt.
        lease: Option<Arc<TaskLease>>,
        /// The code version of that worker, if the attempt is one of a function.
        code_version: Option<Arc<str>>,
    },
    /// Workers now serve these code versions. A workflow's function whose replay did not match its recorded calls
    /// waits for a person. It runs again if one of these versions has not yet led to such a mismatch.
    VersionsServed(Arc<[crate::workflow::ServedVersion]>),
    /// An attempt has been waiting for a worker for a while.
    StepQueued {
        /// The step.
        step: StepIndex,
        /// The attempt.
        attempt: Attempt,
        /// The reason for the wait.
        kind: WaitKind,
    },
    /// A call has been waiting in the queue of a tool of this node for a while.
    CallQueued {
        /// The step.
        step: StepIndex,
        /// The attempt.
        attempt: Attempt,
        /// The reason for the wait.
        kind: WaitKind,
        /// When its rate allows the next call, if it waits for that.
        next_call_at: Option<Timestamp>,
    },
    /// A call that waited in its tool's queue has got its permit. If the
    /// [permit must be durable](crate::run::Run::needs_durable_permit), the call begins only once the run has accepted
    /// and stored this.
    CallAdmitted {
        /// The step.
        step: StepIndex,
        /// The attempt.
        attempt: Attempt,
        /// When its timeout ends.
        until: Timestamp,
    },
    /// Somebody has sent something to the run, or to a step that asked for it.
    Signal(Box<Signal>),
    /// The payloads that [`Effect::Load`](super::Effect::Load) has asked for, each under the hash of its reference.
    Loaded(Vec<Payload>),
    /// The messages that [`Effect::Recall`](super::Effect::Recall) has asked for, for this agent.
    Recalled(StepIndex, Result<Arc<History>, ToolError>),
    /// The function of a workflow sent an entry, a batch of its calls and results. It is never refused, and
    /// [`Turn::answers`](super::Turn::answers) has its answer.
    Entry(Box<EntryInput>),
    /// The function of a workflow sent a request to a model. It is never refused, and
    /// [`Turn::proxied`](super::Turn::proxied) of this turn or a later one has its answer.
    Proxy(Box<ProxyInput>),
    /// The node has warnings about the workflow function that runs as this step. They are never refused.
    Warn(StepIndex, Box<[crate::warning::Warning]>),
    /// The earliest timer is due.
    TimerFired,
    /// Somebody wants the run cancelled.
    Cancel,
    /// The run is about to be erased, and ends at once without undos.
    Abort,
    /// An operator pauses or resumes the run, or repeats its failed undos.
    Control(Control),
    /// Somebody wants the next attempt of this step now.
    TryNow(Address),
    /// Somebody wants the next attempt of every step now.
    TryAllNow,
    /// Somebody wants the run's next timer to end now.
    SkipTimer,
    /// The run's parent has sent an order. The second field has what the run needs if the order lets it begin again.
    Order(Box<ParentOrder>, Option<ChildRetry>),
    /// The response to an [`Effect::OrderChild`](super::Effect::OrderChild) of this step, with the `seq` of the order.
    ChildReported(StepIndex, Seq, ChildReport),
    /// The child of this step seems to have ended. This is only a hint, on which the run asks the child for its state.
    ChildChanged(Address),
    /// The response to an [`Effect::Gather`](super::Effect::Gather) for this attempt of an inbox call. It is never refused.
    Gathered(StepIndex, Attempt, Gathered),
    /// Somebody wants the ended run to continue.
    Retry(Box<RetryOptions>),
    /// The run was loaded from the store after its process or actor died.
    Recovered {
        /// Whether the crash can be blamed on this run: nothing else was running that could have caused it, or the run
        /// was on [trial](crate::quarantine).
        alone: bool,
    },
    /// The supervisor gives the run up: its actor failed too often.
    Poison(Arc<str>),
}
