//! What events record about requests to models, and about the tool calls that models ask for. Before a request, a
//! `Reservation` sets its possible cost aside, and afterward a `Settlement` records how it ended and what it cost.
//!
//! A *dynamic step* is an agent or a workflow, and its *driver* is the model or function that decides which calls it
//! makes. A *turn* of an agent is one model call and the tool calls that it asks for. A *stub* is a short placeholder
//! that replaces an old tool result in a conversation that has grown too long.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::budget::Amounts;
use crate::ids::ToolName;
use crate::json::Json;
use crate::model::{Completion, Price, StopReason, TieredPrice, TokenUsage};
use crate::money::Usd;
use crate::time::Timestamp;
use crate::tool::ErrorKind;

/// A call in the answer of an agent's model. It is stored as it stands here, and cannot get new fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentCall {
    /// The tool or plan; the model may have invented it.
    pub name: ToolName,
    /// Whether it is a plan.
    pub is_plan: bool,
    /// Longest time of one attempt, if the agent sets one.
    pub timeout_ms: Option<u64>,
}

/// A call that the driver of a dynamic step has asked for.
pub type AddedCall = AgentCall;

/// No plan can have this name, and only the plans that an agent was given are called as plans.
const INBOX_PLAN: &str = ":inbox";

impl AgentCall {
    /// The call with which a driver takes messages from its thread. No model can ask for it.
    pub(crate) fn inbox() -> Self {
        Self {
            name: ToolName::new(INBOX_PLAN),
            is_plan: true,
            timeout_ms: None,
        }
    }

    /// Whether it is that call.
    pub(crate) fn is_inbox(&self) -> bool {
        self.is_plan && self.name.as_str() == INBOX_PLAN
    }
}

/// What a model is called for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Purpose {
    /// An answer, which may call tools.
    #[default]
    Answer,
    /// An answer without calls, since the budget is nearly used up.
    LastAnswer,
    /// A summary that replaces the conversation so far.
    Summary,
    /// The plan of a prompt.
    Plan,
}

/// A request to a model, without the conversation: that follows from the other events.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reservation {
    /// The name of the model.
    pub model: Arc<str>,
    /// What it is called for.
    pub purpose: Purpose,
    /// About how many bytes it reads.
    pub request_bytes: u64,
    /// The results of turns before this one are stubs; turn 0 is an earlier conversation.
    pub stubs_before: u32,
    /// Whether the answer may have fewer tokens than usual, to fit into a budget.
    pub is_shortened: bool,
    /// The estimated input and the longest output.
    pub reserved_tokens: u64,
    /// Their price, if the model has one.
    pub reserved_usd: Option<Usd>,
    /// What `on_exhausted: finish` keeps for the last answer of its agent from now on.
    pub kept_tokens: Option<u64>,
    /// Their price.
    pub kept_usd: Option<Usd>,
    /// Whether the beginning of the conversation that its agent continues is gone. It is written only if it is true, so
    /// a field behind it must always write this one, too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub history_lost: bool,
}

/// How a request to a model has ended. A request without this event costs its reservation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settlement {
    /// Whether it costs anything: its usage, or without one its reservation.
    pub is_billed: bool,
    /// As the provider has reported it.
    pub usage: Option<TokenUsage>,
    /// The price of the usage, if both are known.
    pub cost_usd: Option<Usd>,
    /// Why the answer ends, if there is one.
    pub stop: Option<StopReason>,
    /// The kind of failure, if the step cannot use the outcome.
    pub failure: Option<ErrorKind>,
    /// When the step may call this model again after that failure; `None` for never.
    pub not_before: Option<Timestamp>,
    /// An answer that the model is asked to repair: `{text, problem}`.
    pub rejected: Option<Json>,
    /// The provider's id for the response.
    #[serde(default)]
    pub response_id: Option<String>,
    /// The provider's name for the model that has answered.
    #[serde(default)]
    pub response_model: Option<String>,
    /// The input tokens that the provider has written to its cache.
    #[serde(default)]
    pub cache_write_tokens: u64,
    /// Whether the answer calls tools.
    #[serde(default)]
    pub has_calls: bool,
}

impl Reservation {
    /// What it takes of a budget.
    pub(crate) fn amounts(&self) -> Amounts {
        Amounts::of_call(self.reserved_tokens, self.reserved_usd)
    }
}

impl Settlement {
    /// As [`Settlement::at_price`], for a price without tiers.
    pub fn of_answer(answer: &Completion, price: Option<Price>) -> Self {
        let price = price.map(|base| TieredPrice::new(base, &[]));
        Self::at_price(answer, price.as_ref())
    }

    /// The end of a request that a model with this price has answered.
    pub fn at_price(answer: &Completion, price: Option<&TieredPrice>) -> Self {
        Self {
            is_billed: true,
            usage: answer.usage,
            cost_usd: price.and_then(|price| price.of_answer(answer)),
            stop: Some(answer.stop),
            response_id: answer.receipt.id.clone(),
            response_model: answer.receipt.model.clone(),
            cache_write_tokens: answer.receipt.cache_write,
            has_calls: !answer.reply.calls.is_empty(),
            ..Self::default()
        }
    }

    /// What a request with this reservation costs in the end.
    pub(crate) fn cost(&self, reserved: Amounts) -> Amounts {
        match self.usage {
            Some(usage) => Amounts::of_call(usage.total(), self.cost_usd),
            None if self.is_billed => reserved,
            None => Amounts::default(),
        }
    }
}
