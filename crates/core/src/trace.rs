//! Spans and their ids. An id is a hash of what the span stands for, so every node computes the same one.
//!
//! A span has names, times and numbers. It has no field for an input, an output or the message of an error.

use std::fmt;
use std::sync::Arc;

use crate::event::{Accepted, Labels, Settlement, WaitKind};
use crate::ids::{Address, Attempt, Round, RunId, Seq, StepId, StepIndex, ToolName};
use crate::model::{Receipt, StopReason, TokenUsage};
use crate::money::Usd;
use crate::time::Timestamp;

/// The id of a span.
pub type SpanId = [u8; 8];

/// A span in its trace. It is displayed as a `traceparent` of W3C Trace Context.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct TraceContext {
    /// The id of the trace.
    pub trace: [u8; 16],
    /// The id of the span.
    pub span: SpanId,
}

impl TraceContext {
    /// The context with these ids in hexadecimal; `None` if one is invalid.
    pub fn from_hex(trace: &str, span: &str) -> Option<Self> {
        Some(Self {
            trace: parse_trace_id(trace)?,
            span: u64::from_str_radix(span, 16).ok()?.to_be_bytes(),
        })
    }
}

impl fmt::Display for TraceContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "00-{}-{:016x}-01",
            trace_id(self.trace),
            u64::from_be_bytes(self.span)
        )
    }
}

/// The id of a trace as events and logs have it.
pub fn trace_id(trace: [u8; 16]) -> String {
    format!("{:032x}", u128::from_be_bytes(trace))
}

fn parse_trace_id(hex: &str) -> Option<[u8; 16]> {
    u128::from_str_radix(hex, 16).ok().map(u128::to_be_bytes)
}

/// What identifies a span within its run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpanKey {
    /// One try of the whole run, called a *round*. Each retry of the run begins a new one.
    Round(Round),
    /// A step with steps inside of it, in one round.
    Group(Round, StepIndex),
    /// An attempt of a call.
    Attempt(StepIndex, Attempt),
    /// A span without children, identified by the event that ends it.
    EndedBy(Seq),
    /// A request of the planner, identified by its start time.
    Planning(Timestamp),
}

impl SpanKey {
    /// The id of the span. It must not change between versions: runs outlive upgrades.
    pub fn id(self, run: RunId) -> SpanId {
        let numbers: [u64; 3] = match self {
            Self::Round(round) => [0, round.0.into(), 0],
            Self::Group(round, step) => [1, round.0.into(), step.0.into()],
            Self::Attempt(step, attempt) => [2, step.0.into(), attempt.0.into()],
            Self::EndedBy(seq) => [3, seq.0, 0],
            Self::Planning(at) => [4, at.0.cast_unsigned(), 0],
        };
        let bytes = [
            &run.to_bytes(),
            numbers.map(u64::to_be_bytes).as_flattened(),
        ]
        .concat();
        // Zero is an invalid id.
        xxhash_rust::xxh3::xxh3_64(&bytes).max(1).to_be_bytes()
    }
}

impl Accepted {
    /// A span of the run, if that has a trace.
    pub fn span(&self, run: RunId, key: SpanKey) -> Option<TraceContext> {
        Some(TraceContext {
            trace: parse_trace_id(self.trace_id.as_deref()?)?,
            span: key.id(run),
        })
    }

    /// The span of the caller, if the request has named one.
    pub fn caller_span(&self) -> Option<TraceContext> {
        Some(TraceContext {
            trace: parse_trace_id(self.trace_id.as_deref()?)?,
            span: self.parent_span?,
        })
    }
}

/// A piece of the work of a run that has ended.
#[derive(Clone, Debug, PartialEq)]
pub struct Span {
    /// Its trace and its id.
    pub context: TraceContext,
    /// The span around it.
    pub parent: Option<SpanId>,
    /// Its run.
    pub run: RunId,
    /// The round of that run.
    pub round: Round,
    /// Its step, if it has one.
    pub step: Option<(Address, Attempt)>,
    /// When it began.
    pub start: Timestamp,
    /// When it ended.
    pub end: Timestamp,
    /// What was done.
    pub operation: Operation,
    /// How it ended.
    pub outcome: SpanOutcome,
    /// The cost of its calls of models, if that is known.
    pub cost: Option<Usd>,
    /// The id of its conversation, for an `llm` step, an agent, and the calls of an agent.
    pub conversation: Option<String>,
}

/// What a span stands for.
#[derive(Clone, Debug, PartialEq)]
pub enum Operation {
    /// A round of a run.
    Run {
        /// The name of its plan.
        name: Option<Arc<str>>,
        /// Its labels.
        labels: Labels,
    },
    /// A group, a loop or a plan inside of a plan; also any step that fails before it starts.
    Step(StepId),
    /// An agent.
    Agent(StepId),
    /// A wait.
    Wait(WaitKind),
    /// An attempt to call a tool.
    Tool(ToolName),
    /// A request to a model.
    Model {
        /// The name of the model in the configuration.
        name: Arc<str>,
        /// What the provider has reported.
        usage: Option<TokenUsage>,
        /// Why the answer ends, if there is one.
        stop: Option<StopReason>,
        /// Whether the answer calls tools.
        has_calls: bool,
        /// What else the provider has reported.
        receipt: Receipt,
    },
}

impl Operation {
    /// The operation for a request to the model `name`, from its settlement.
    pub fn of_model(name: Arc<str>, end: &Settlement) -> Self {
        Self::Model {
            name,
            usage: end.usage,
            stop: end.stop,
            has_calls: end.has_calls,
            receipt: Receipt {
                id: end.response_id.clone(),
                model: end.response_model.clone(),
                cache_write: end.cache_write_tokens,
            },
        }
    }
}

/// How a span ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpanOutcome {
    /// With success.
    Completed,
    /// With this kind of error.
    Failed(&'static str),
    /// By a cancel.
    Cancelled,
}
