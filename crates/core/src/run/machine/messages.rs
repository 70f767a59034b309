//! The types that go into the run machine and come out of it.
//!
//! The machine does no I/O, so the runtime talks to it only through these values. For example, a call returns, and the
//! runtime passes its `Outcome` to the run in a command. The machine answers with a `Turn`, which has the event
//! `step_completed` to store, and an `Effect` that starts the next step once that event is durable.
//!
//! This module has only data. Which command leads to what is in [`super::decide`].

pub(in crate::run) mod child;
pub(in crate::run) mod command;
pub(in crate::run) mod inbox;
pub(in crate::run) mod input;
mod rejected;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::approvers::Sender;
use crate::budget::Budget;
use crate::event::{Accepted, ErrorDetail, ErrorTrace, Fact, Record, Reservation, Settlement};
use crate::expr::SecretRef;
use crate::ids::{Address, Attempt, Round, StepIndex, ToolName};
use crate::json::Json;
use crate::limits;
use crate::model::{Completion, EarlierStep, ModelCall, ModelFailure};
use crate::plan::{Delivery, Plan};
use crate::proxy::{Forwarded, Forwarding, ProxyAnswer};
use crate::run::{Inheritance, LinkRef, LinkTarget};
use crate::time::Timestamp;
use crate::tool::ToolError;
use crate::trace::Span;
use crate::workflow::Answer;
use child::ChildOrder;
use inbox::Gathering;
pub use rejected::Rejected;
pub(in crate::run) use rejected::first_finding;

/// An order of an operator that needs no data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Control {
    /// Start nothing more, and stop all timers.
    Pause,
    /// End the pause.
    Resume,
    /// Repeat the undos that have failed.
    Undo,
}

/// A request of the planner to a model.
#[derive(Clone, Debug)]
pub enum PlannerCall {
    /// The planner is about to send the request, and reserves its cost. The request is sent once that is durable.
    Begins(Box<Reservation>),
    /// The request has ended, and its real cost replaces the reservation.
    Ends(Box<Settlement>),
}

/// The options of a retry, mainly what the user knows about steps that may have had their effect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RetryOptions {
    /// Steps that are done, by id, with their outputs; they do not run again.
    pub assume: BTreeMap<String, Json>,
    /// The ids of the steps that may run again. After undos, these can also be completed `at_most_once` steps, which
    /// then run again if their input changes.
    pub repeat: BTreeSet<String>,
    /// The amount to add to the run's budget, and to each budget of a step that is used up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub budget: Option<Budget>,
}

/// A signal, or the answer to a question, that was sent to a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Signal {
    /// The receiver.
    pub to: SignalTo,
    /// The data as JSON text. For an approval it is `{"approved": true, "comment": "..."}`.
    pub data: Json,
    /// Who has sent it, if the sender has a name.
    pub by: Option<Arc<str>>,
    /// Hash of the request's idempotency key: a repeated one counts once.
    pub key: Option<u128>,
    /// Which waits it may end.
    #[serde(default)]
    pub kind: SignalKind,
    /// What the run needs to know about the sender besides the name, such as the sender's groups.
    #[serde(default, skip_serializing_if = "Sender::is_plain")]
    pub sender: Sender,
}

/// Which waits a signal may end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SignalKind {
    /// Any.
    #[default]
    Any,
    /// Only approvals: it is a person's yes or no.
    Decision,
    /// Any but approvals, which its sender may not give.
    Data,
    /// Only approvals that name a group of its sender, who may give no others.
    GroupDecision,
}

/// The wait or step to which a signal is addressed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SignalTo {
    /// The next wait for the signal of this name, or the step of this id that asks a person.
    Name(Arc<str>),
    /// This very step.
    Step(Address),
    /// The wait that a link leads to.
    Link(Box<LinkTarget>),
    /// The question that this step has asked at this time, and no later one.
    Question(Address, Timestamp),
}

impl SignalTo {
    /// The name or address.
    pub fn name(&self) -> &str {
        match self {
            Self::Name(name) => name,
            Self::Step(address) | Self::Question(address, _) => address.as_str(),
            Self::Link(link) => &link.place.name,
        }
    }
}

/// The request that creates a run.
#[derive(Clone, Debug)]
pub struct Submission {
    /// The data of the run's first event, `run_accepted`.
    pub accepted: Accepted,
    /// The compiled plan, if the run is submitted as a plan and the caller has already compiled it. It is used only if
    /// it was compiled from exactly the text in `accepted`.
    pub plan: Option<Arc<Plan>>,
    /// The results that a fork takes over from its source run.
    pub inheritance: Option<Box<Inheritance>>,
}

/// How an attempt ended.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// The call returned this output.
    Completed(Json),
    /// The call failed with this error.
    Failed(ToolError),
    /// The call failed with this error, and its worker has described the exception for the calling workflow.
    Raised(ToolError, Box<ErrorDetail>),
    /// The tool was not called, because it refuses calls for a while, as behind an open circuit breaker. The step tries
    /// again after the error's `retry_after`, and this attempt does not count.
    Refused(ToolError),
    /// The tool was not called, for a reason of the node, such as a shutdown. The step tries again at once, and this
    /// attempt does not count.
    Withdrawn(ToolError),
    /// Aborted on request, without an outcome.
    Aborted,
    /// Cut off, without an outcome, because its node is being stopped.
    Interrupted,
    /// Its worker has been silent for too long.
    Lost,
    /// Its worker has given it back.
    Released,
    /// A model has answered.
    Answered(Arc<Completion>),
    /// A model call failed without an answer.
    Unanswered(ModelFailure),
    /// The provider has responded to a proxied call.
    Forwarded(Arc<Forwarded>),
    /// The call failed with the inner outcome, and its worker has sent a traceback or log lines with it.
    Traced(Box<Outcome>, Box<ErrorTrace>),
}

impl Outcome {
    /// Attaches a traceback and log lines to this outcome, if there are any.
    #[must_use]
    pub fn traced(self, trace: Option<ErrorTrace>) -> Self {
        match trace {
            Some(trace) => Self::Traced(Box::new(self), Box::new(trace)),
            None => self,
        }
    }
}

/// Something to do once the events it follows from are durable.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    /// Ask the planner for a plan.
    MakePlan {
        /// The goal in words.
        prompt: Arc<str>,
    },
    /// Start an attempt of a step.
    StartStep(Box<StartStep>),
    /// Abort a running attempt.
    AbortStep {
        /// The step.
        step: StepIndex,
        /// The attempt.
        attempt: Attempt,
    },
    /// Wake the run at this time with `TimerFired`; replaces an earlier one.
    SetTimer {
        /// When.
        at: Timestamp,
    },
    /// Read the values of these references once all events so far are durable, and bring them as [`Input::Loaded`](crate::run::Input::Loaded).
    /// No step starts until then.
    Load(Vec<Json>),
    /// Load the earlier conversation that this agent continues, including the conversations which that one continued.
    /// As with [`Effect::Load`], no step starts until it arrives.
    Recall(StepIndex, EarlierStep),
    /// Send this to the child of a step once all events so far are durable, and bring [`Input::ChildReported`](crate::run::Input::ChildReported).
    OrderChild(StepIndex, Box<ChildOrder>),
    /// Look for messages in the queue of the run's thread, and respond with
    /// [`Input::Gathered`](crate::run::Input::Gathered).
    Gather(Box<Gathering>),
    /// The run has ended: its actor may go.
    Close,
}

/// An attempt that is to be started.
#[derive(Clone, Debug, PartialEq)]
pub struct StartStep {
    /// The step.
    pub step: StepIndex,
    /// Its name for people and services.
    pub address: Address,
    /// The iteration of a poll, counted from 1; `None` for a step that is called once.
    pub turn: Option<u32>,
    /// The attempt.
    pub attempt: Attempt,
    /// The round from which the call's idempotency key is made, together with the run and the step. It is an earlier
    /// round if the call got no answer there, so that the service can recognize the repeat.
    pub round: Round,
    /// The tool to call.
    pub tool: ToolName,
    /// The resolved input.
    pub input: Json,
    /// The positions in the input at which secrets are filled in, in order.
    pub secrets: Vec<SecretRef>,
    /// The positions in the input at which answer links are filled in, in order.
    pub links: Vec<LinkRef>,
    /// The time limit of the attempt; `None` means the limit that the tool declares.
    pub timeout: Option<Duration>,
    /// How long the attempt may wait until the tool is called. `None` means no limit, except while the tool's circuit
    /// breaker is open.
    pub start_within: Option<Duration>,
    /// The time of the first refusal, if the tool has refused the call since its last attempt.
    pub refused_since: Option<Timestamp>,
    /// Whether an attempt of unknown outcome may be repeated.
    pub delivery: Delivery,
    /// The request, if a model is called in place of a tool.
    pub model: Option<Box<ModelCall>>,
    /// What is sent in place of that request, if the call is proxied.
    pub proxied: Option<Forwarding>,
}

/// The events and effects that were decided, but are not yet applied to the run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Decision {
    /// The facts, in order.
    pub events: Vec<Fact>,
    /// What to do once they are durable.
    pub effects: Vec<Effect>,
}

impl Decision {
    /// Appends an event to the decision.
    pub(in crate::run) fn note(&mut self, fact: impl Into<Fact>) {
        self.events.push(fact.into());
    }
}

/// The result of one turn of a run: its events and their effects.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Turn {
    /// The events, already applied.
    pub records: Vec<Record>,
    /// The spans that they end, if the run makes spans; to be exported once the events are durable.
    pub spans: Vec<Span>,
    /// What to do once they are durable, or at once when the turn is not eager.
    pub effects: Vec<Effect>,
    /// Whether the turn's events must be durable before anything follows from them. If not, the turn is *lazy*: its
    /// events may be appended together with those of the next eager turn, and must not be published until then.
    pub eager: bool,
    /// The answers to the entries that workflow functions sent, in order. They may leave the node once all events so
    /// far are durable.
    pub answers: Vec<Answer>,
    /// The running workflow functions whose calls have changed since their last answer, for example because a call has
    /// ended. They are notified once all events so far are durable.
    pub news: Vec<(StepIndex, Attempt)>,
    /// The answers to requests to models, of this turn or of earlier ones, each with its ticket. They may leave the node
    /// once all events so far are durable.
    pub proxied: Vec<(u64, ProxyAnswer)>,
    /// The total size of the large inputs of the steps that this turn starts, in bytes.
    pub(in crate::run) input_bytes: usize,
}

impl Turn {
    /// Whether the turn has reached its limit of events or of large inputs. The remaining work is decided in the next
    /// turn, which needs no other command than [`Input::TimerFired`](crate::run::Input::TimerFired).
    pub fn is_full(&self) -> bool {
        self.records.len() >= limits::TURN_RECORDS || self.input_bytes >= limits::TURN_INPUT_BYTES
    }
}
