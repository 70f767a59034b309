//! Durable facts about a run. What is not an event did not happen.
//!
//! An event is declared here, once; every other form of it follows from the declaration:
//!
//! ```text
//!                  ┌─ type and data, as JSON ──> API, event streams, SQL     run/view.rs, run/view/read.rs
//!   Record, Event ─┤
//!                  └─ kind and fields, as bytes ──> journal, history         codec of the store
//! ```
//!
//! The declaration is a stored format, and stored formats only grow:
//!
//! * A new event goes to the end of [`Event`]: its place in the list is its number on disk.
//! * A new field goes to the end of its event, with `#[serde(default)]`: events that were stored
//!   before it have its default value.
//! * A field whose name outside begins with `_` is stored and never shown to users.
//! * Code that would lose data or show a secret by forgetting an event lists all of them, so the compiler names the
//!   places for a new one. Other code asks for its class, or names only the events that it needs.
//! * A step is named by its index in the plan, so that an event stays small; users see its id.

mod accepted;
mod child;
mod class;
mod failure;
mod fork;
mod form;
mod lease;
mod model;
mod proxy;
mod replay;
mod trace;
mod value;
mod wait;
mod workflow;

use std::ops::Not;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantNames};

use crate::approvers::Approvers;
use crate::budget::{Budget, BudgetKind, OnExhausted};
use crate::ids::{Address, Attempt, Round, RunId, Seq, StepIndex};
use crate::json::Json;
use crate::plan::Delivery;
use crate::replay::Miss;
use crate::time::{Timestamp, as_milliseconds};
use crate::tool::ToolError;
use crate::warning::Warning;
pub use accepted::{Accepted, Labels};
pub use child::{ChildEnd, Command, FailedItem, ParentOrder, Restart, Restarts};
pub(crate) use class::Class;
pub use failure::FailureReason;
pub use fork::{Remembered, RememberedItems, TakenItems};
pub(crate) use lease::Taken;
pub use lease::TaskLease;
pub use model::{AddedCall, AgentCall, Purpose, Reservation, Settlement};
pub use proxy::{ProxySession, RequestMatch, RequestTerms, Stamp};
pub use replay::{ReplayTerms, SourceCall};
pub use trace::ErrorTrace;
pub use wait::WaitKind;
pub(crate) use workflow::{APPROVAL, ASK, SLEEP};
pub use workflow::{
    CallKind, CallSite, Divergence, ErrorDetail, Guard, RecordedCall, RememberedCall, Resolution,
    ShownCall, Unmet,
};

/// One event with its place in the run's sequence.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    /// Place in the run, from 1 without gaps.
    pub seq: Seq,
    /// When it was decided.
    pub at: Timestamp,
    /// The step and the attempt it is about, 0 for a step without one; `None` when it is about the
    /// run.
    pub step: Option<(StepIndex, Attempt)>,
    /// The person or client that caused it, where one did and has a name.
    pub by: Option<Arc<str>>,
    /// What happened.
    pub event: Event,
}

/// An event and what it is about, before it has a place in the run.
#[derive(Clone, Debug, PartialEq)]
pub struct Fact {
    /// As [`Record::step`].
    pub step: Option<(StepIndex, Attempt)>,
    /// As [`Record::by`].
    pub by: Option<Arc<str>>,
    /// What happened.
    pub event: Event,
}

impl Fact {
    /// The same, caused by this person or client.
    #[must_use]
    pub fn by(self, by: Option<Arc<str>>) -> Self {
        Self { by, ..self }
    }

    /// The record of this fact.
    pub fn record(self, seq: Seq, at: Timestamp) -> Record {
        Record {
            seq,
            at,
            step: self.step,
            by: self.by,
            event: self.event,
        }
    }
}

impl From<Event> for Fact {
    /// An event of the run as a whole.
    fn from(event: Event) -> Self {
        Self {
            step: None,
            by: None,
            event,
        }
    }
}

/// What happened.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, IntoStaticStr, VariantNames)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Event {
    /// The run exists and will be carried out. Always the first event.
    RunAccepted(Box<Accepted>),
    /// The planner made this plan (JSON text).
    RunPlanned {
        /// The plan as the planner wrote it.
        plan: Json,
    },
    /// The run got a slot and its first steps may start.
    RunStarted,
    /// An attempt of a step starts with this input.
    StepStarted {
        /// The resolved input (JSON text).
        input: Json,
    },
    /// An attempt failed and another one follows at `retry_at`. An attempt that was interrupted by
    /// the stop of its node does not count as a failure of the step.
    StepAttemptFailed {
        /// What went wrong.
        error: ToolError,
        /// When the next attempt is due.
        retry_at: Timestamp,
        /// How long the attempt took, in microseconds.
        #[serde(rename = "duration_ms", with = "as_milliseconds")]
        duration_us: u64,
    },
    /// An attempt ended with its process: nothing is known of its outcome.
    StepAttemptLost {
        /// Whether the step may have caused the crash; only such losses count toward
        /// [`Limits::lost_attempts`](crate::Limits::lost_attempts).
        #[serde(default)]
        suspected: bool,
    },
    /// The step is done; it never runs again.
    StepCompleted {
        /// The output (JSON text). Users do not see that of a step whose output follows from the steps
        /// inside of it.
        #[serde(default = "Json::null")]
        output: Json,
        /// How long the attempt took, in microseconds.
        #[serde(rename = "duration_ms", with = "as_milliseconds")]
        duration_us: u64,
    },
    /// The step failed for good; its attempt is 0 when it failed before the first.
    StepFailed {
        /// What went wrong.
        error: ToolError,
        /// How long the last attempt took, in microseconds.
        #[serde(rename = "duration_ms", with = "as_milliseconds")]
        duration_us: u64,
    },
    /// The step's `when` was false.
    StepSkipped,
    /// The step was running when the run was cancelled.
    StepCancelled {
        /// Its outcome, when it reported one after the cancellation was durable; it has no effect on
        /// the run and is kept for the audit.
        late: Option<Json>,
        /// Whether it is an approval or a question of a function that has not cancelled it itself.
        #[serde(default, skip_serializing_if = "Not::not")]
        withdrawn: bool,
    },
    /// Somebody asked for the run to be cancelled.
    RunCancelRequested,
    /// An ended run continues in a new round.
    RunReopened {
        /// The new round.
        round: Round,
        /// Whether it only repeats the undos that have failed.
        #[serde(default)]
        undo: bool,
        /// What has changed for this child run, if its parent has undone steps.
        #[serde(default)]
        restart: Option<Box<Restart>>,
    },
    /// The run succeeded.
    RunCompleted {
        /// Its result (JSON text).
        result: Json,
    },
    /// The run failed.
    RunFailed {
        /// Why, as one of a few kinds.
        reason: FailureReason,
        /// Why, in words: `STEP: message` for a failed step.
        error: Arc<str>,
        /// Steps that were undone.
        #[serde(default)]
        undone: u32,
        /// Steps whose undo has failed.
        #[serde(default)]
        not_undone: u32,
    },
    /// The run was cancelled.
    RunCancelled,
    /// The attempt continues outside this node, also when the node restarts; its report is awaited. After a wait in the
    /// queue of a tool of the node, it means that the call begins.
    StepTaken {
        /// When the attempt fails if there is no report.
        until: Timestamp,
        /// The label of the worker that has taken it.
        #[serde(default)]
        worker: Option<Arc<str>>,
        /// On which terms a worker holds it.
        #[serde(default, rename = "_lease")]
        lease: Option<Arc<TaskLease>>,
        /// The code version of that worker, if the attempt is one of a function.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        code_version: Option<Arc<str>>,
    },
    /// The steps of a group, of an item or of a turn came into the run.
    StepsAdded {
        /// The items (from 0) or turns (from 1) that begin; 0 for a group.
        numbers: Numbers,
        /// The calls that the driver of a dynamic step has asked for in this turn; without any, its next turn begins.
        #[serde(default)]
        calls: Vec<AddedCall>,
    },
    /// The step waits.
    StepWaiting {
        /// For what.
        kind: WaitKind,
        /// The question, the name of the signal, or the tool of the node in whose queue the call waits.
        text: Option<Arc<str>>,
        /// When the time is over; for a rate, when it allows the next call.
        until: Option<Timestamp>,
    },
    /// A call or a turn has shown that the step is not done; the next one begins at this time.
    StepRepeats {
        /// The time.
        at: Timestamp,
    },
    /// Somebody has sent something to the run, or to the step that asked for it.
    SignalReceived {
        /// Its name; of an answer the id of the step.
        name: Arc<str>,
        /// What was sent (JSON text).
        data: Json,
        /// Hash of the idempotency key of the request.
        #[serde(default, rename = "_key")]
        key: Option<u128>,
    },
    /// The attempt that has just started, or the planner, calls a model, and its cost is reserved.
    ModelCalled(Box<Reservation>),
    /// That call has ended.
    ModelSettled(Box<Settlement>),
    /// The run or the step has another budget than its plan.
    BudgetSet {
        /// All of it.
        budget: Box<Budget>,
        /// The node's limit on the time of a run, which holds with any `on_exhausted`.
        max_time_us: Option<u64>,
    },
    /// The step has met the limit of a budget.
    BudgetExhausted {
        /// Which limit.
        kind: BudgetKind,
        /// What follows.
        action: OnExhausted,
        /// How far out the step with the budget is, 0 for this one; `None` for the run.
        levels_up: Option<usize>,
    },
    /// A call that has waited for a person may start, or a retry has named a completed step that may be repeated.
    StepReleased {
        /// Its arguments, if the person has changed them.
        input: Option<Json>,
    },
    /// The step has this delivery from its tool or its agent, even if these declare another one later.
    DeliverySet {
        /// The delivery.
        delivery: Delivery,
    },
    /// The run is a fork of another one.
    RunForked {
        /// That run.
        source: RunId,
    },
    /// The source has done this step. All of these are stored together with the first event.
    RunRemembered(Box<Remembered>),
    /// The step ends as a step of the source did, without a call.
    StepKept {
        /// Its resolved input.
        input: Json,
        /// The `run_remembered` event with its output.
        source: Seq,
    },
    /// Nothing starts and no timer fires until the run is resumed.
    RunPaused,
    /// The run continues; its durations are longer by the pause.
    RunResumed,
    /// The steps of the run are over. It ends when its children have ended and its undos have run.
    RunUndoing {
        /// Why it fails; `None` if it is cancelled.
        reason: Option<FailureReason>,
        /// The same in words.
        error: Option<Arc<str>>,
    },
    /// The undo of this step comes into the run, as the step `ADDRESS:undo`.
    StepUndoing,
    /// A child run does the work of the attempt that has just started.
    ChildRequested {
        /// Its id.
        child_run: RunId,
        /// What it may spend in all of its rounds.
        budget: Box<Budget>,
        /// In a fork: the `run_remembered` event with the child run that it is a fork of.
        #[serde(default, rename = "_source")]
        source: Option<Seq>,
        /// In a fork, for a slice: the items of the source that it takes over.
        #[serde(default, rename = "_items")]
        items: Box<[TakenItems]>,
    },
    /// That run exists, and is never created again.
    ChildAccepted,
    /// It has ended.
    ChildEnded(Box<ChildEnd>),
    /// This run is a child, and has got an order from its parent.
    ParentOrdered(Box<ParentOrder>),
    /// The run has got the place that it was queued for.
    RunAdmitted {
        /// The concurrency key, or the name of the schedule.
        key: Arc<str>,
    },
    /// Somebody has asked for the next attempt of the step now, or for the end of its wait, before its time.
    StepRetryRequested,
    /// The run has a new form for the calls of its workflows.
    FormAdded {
        /// A plan with one step, which has the action and the options of these calls (JSON text).
        form: Json,
    },
    /// The function of this workflow has made a new call.
    CallAdded(Arc<RecordedCall>),
    /// The function has asked again for this call, which was withdrawn or starts over with a retry.
    CallRepeated {
        /// The function had read its record up to this event.
        after: Seq,
    },
    /// The function of this workflow has drawn a time or a random value.
    ValueRecorded {
        /// What the function recognizes it by.
        id: Arc<str>,
        /// The id of the local call in which it was drawn.
        parent: Option<Arc<str>>,
        /// The value (JSON text).
        value: Json,
    },
    /// The failure of this step, which follows, was an exception in a worker.
    ErrorRaised(Box<ErrorDetail>),
    /// The attempt of a function ends while its calls go on. The next one starts when one of them ends.
    CodeSuspended {
        /// The ids of the local calls that do not wake it by becoming ready: those that it has not reached, and those that
        /// only wait for a call of their own.
        ignored: Vec<Arc<str>>,
        /// Whether the next attempt is due at once, since the function has news already.
        resumes: bool,
    },
    /// The attempt of a function ends because it has left its record, and a person is asked.
    CodeDiverged(Arc<Divergence>),
    /// The person has answered, and the function runs again.
    DivergenceResolved {
        /// The answer.
        answer: Resolution,
    },
    /// The function is about to end without these recorded calls.
    CallsUnmatched {
        /// Their addresses.
        steps: Vec<Address>,
        /// Whether its workflow has switched the warning about that off.
        #[serde(default, skip_serializing_if = "Not::not")]
        quiet: bool,
    },
    /// A workflow of the source has this in its record. All of these are stored together with the first event.
    CallRemembered(Box<RememberedCall>),
    /// This workflow takes a record of the source over, before its function runs.
    RecordInherited {
        /// The first `call_remembered` event of that record.
        source: Seq,
    },
    /// This run of the function sends requests to models through the proxy. The key of an earlier one ends.
    ProxyOpened(Arc<ProxySession>),
    /// The proxy has refused a request. This attempt of the function gets no new call, and ends as soon as it can.
    ProxyClosed,
    /// The function has sent the request of this proxied call, for the first time or again.
    RequestReceived {
        /// The hash of the client's id for this try.
        #[serde(default, rename = "_id")]
        id: Option<u128>,
        /// The first time: what later requests are matched with.
        #[serde(default, rename = "_terms")]
        terms: Option<Arc<RequestTerms>>,
        /// Set if the request has another prompt, and takes the call's answer. No field may follow this one.
        #[serde(default, rename = "_match", skip_serializing_if = "Option::is_none")]
        matched: Option<Arc<RequestMatch>>,
    },
    /// The function uses these tools or models without a step, so they run again in each attempt.
    ToolsUnrecorded {
        /// The names of the tools, or the addresses of the models.
        names: Vec<Arc<str>>,
        /// Whether its workflow has switched the warnings about them off.
        #[serde(default, skip_serializing_if = "Not::not")]
        quiet: bool,
    },
    /// The failure of this attempt, which follows, has this traceback and log.
    ErrorTraced(Box<ErrorTrace>),
    /// Only these people may decide the approval that this call has just asked for. Of a step with a child run: they
    /// were asked in that run.
    ApproversNamed(Arc<Approvers>),
    /// The fork is a replay: it calls nothing outside but models. Stored together with the first event.
    RunReplayed(Arc<ReplayTerms>),
    /// The replay is about to keep, for this step, the outcome of a call with another input.
    StepApproximated,
    /// The function of a replay has made these calls, which it has taken over with the record of its source.
    CallsReused {
        /// Their addresses.
        steps: Vec<Address>,
    },
    /// The replay cannot go on, and is about to fail.
    ReplayDiverged(Arc<Miss>),
    /// The run gets these warnings, or counts them again.
    WarningsGiven {
        /// The warnings.
        warnings: Vec<Warning>,
        /// The number of the function's entry that has brought them, so that its repeat does not count.
        #[serde(default, rename = "_entry")]
        entry: Option<u64>,
    },
    /// The attempt of this local call that has just ended has changed its arguments. Without paths, the changes of its
    /// earlier attempts count no more.
    ChangesRecorded {
        /// What it has changed, for people.
        paths: Vec<Arc<str>>,
        /// The changes as its SDK has written them (JSON text).
        #[serde(default = "Json::null", rename = "_changes")]
        changes: Json,
    },
    /// The call in the `run_remembered` event before this one has made these changes in the source.
    ChangesRemembered {
        /// What it has changed, for people.
        paths: Vec<Arc<str>>,
        /// The changes as its SDK has written them (JSON text).
        #[serde(default = "Json::null", rename = "_changes")]
        changes: Json,
    },
    /// This wait passes over a signal that does not fit its schema, and so do its other items, turns and calls.
    SignalPassed {
        /// The `signal_received` event of that signal.
        signal: Seq,
    },
    /// The replay rehearses an open function of its source, and calls nothing at all. Stored together with the first event.
    RunRehearsed {
        /// The address of that function.
        function: Address,
        /// Its idempotency key.
        key: Arc<str>,
    },
}

/// Numbers of items or turns, one after the other. Users see a list; the store has the first and how many.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Numbers {
    /// The first.
    pub first: u32,
    /// How many.
    pub count: u32,
}

impl Numbers {
    /// All of them.
    pub fn iter(self) -> impl Iterator<Item = u32> {
        self.first..self.first.saturating_add(self.count)
    }
}

impl Event {
    /// The types of all events as users read them, each at its number on disk.
    pub const NAMES: &[&str] = <Self as VariantNames>::VARIANTS;

    /// The failure of a run in which nothing was undone.
    pub fn run_failed(reason: FailureReason, error: Arc<str>) -> Self {
        Self::RunFailed {
            reason,
            error,
            undone: 0,
            not_undone: 0,
        }
    }

    /// This event of an attempt of a step; attempt 0 for a step that has had none.
    pub fn of(self, step: StepIndex, attempt: Attempt) -> Fact {
        Fact {
            step: Some((step, attempt)),
            by: None,
            event: self,
        }
    }

    /// The type as users read it.
    pub fn name(&self) -> &'static str {
        self.into()
    }

    /// Whether this event ends a round of its run.
    pub fn is_terminal(&self) -> bool {
        self.class() == Class::EndsRound
    }

    /// The text of the plan that this event brings, if it brings one.
    pub fn plan(&self) -> Option<&Json> {
        match self {
            Self::RunAccepted(accepted) => accepted.plan.as_ref(),
            Self::RunPlanned { plan } => Some(plan),
            _ => None,
        }
    }
}
