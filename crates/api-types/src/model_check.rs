//! The checks of a language model: whether it does what `llm` and `agent` steps need.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::model::ModelTokens;

/// What the checks of a model will spend.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[doc(hidden)]
pub struct ModelCheckBudget {
    /// The requests that the provider answers. Those that it refuses are free.
    pub requests: u64,
    /// What they spend with a typical model.
    pub expected: ModelCheckSpending,
    /// What they spend if the model uses all the room that it gets.
    pub most: ModelCheckSpending,
}

/// Tokens of a model's checks, with their cost.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[doc(hidden)]
pub struct ModelCheckSpending {
    /// Input and output together.
    pub tokens: u64,
    /// What they cost, if the model has a price.
    pub cost_usd: Option<f64>,
}

/// The outcome of all checks of a model.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[doc(hidden)]
pub struct ModelChecks {
    /// Whether every check passed.
    pub success: bool,
    /// The checks, in the order in which they ran.
    pub checks: Vec<ModelCheck>,
    /// The tokens that the provider reported.
    pub usage: ModelTokens,
    /// What they cost, if the model has a price and the provider reported any.
    pub cost_usd: Option<f64>,
}

/// One check of a model.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[doc(hidden)]
pub struct ModelCheck {
    /// `text`, `stream`, `schema`, `parallel_tools`, `changed_instructions`, `shortened_history` or `usage`.
    pub name: String,
    /// How it ended.
    pub outcome: ModelCheckOutcome,
    /// What was observed.
    pub detail: String,
    /// What Crane sent differently because the provider refuses the usual request. Steps do the same.
    pub adapted: Vec<String>,
    /// The provider's error, or the start of an answer that missed its task, on one line and without secrets.
    pub said: Option<String>,
    /// What to do about a check that did not pass, if anything helps.
    pub advice: Option<ModelAdvice>,
    /// Time of its requests.
    pub duration_ms: f64,
}

/// How a check ended: `passed`; `missed` if the model answered but did not do what was asked; `refused` if the request
/// was not accepted; `failed` if no answer arrived for another reason, such as an outage; or `skipped` if it could not
/// run after an earlier check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[doc(hidden)]
pub enum ModelCheckOutcome {
    /// The model did what was asked.
    Passed,
    /// The model answered, but did not do what was asked.
    Missed,
    /// The request was not accepted, and would not be accepted later.
    Refused,
    /// No answer arrived for another reason, such as an outage.
    Failed,
    /// The check could not run after an earlier one.
    Skipped,
}

impl ModelCheckOutcome {
    /// The outcome as the API writes it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Missed => "missed",
            Self::Refused => "refused",
            Self::Failed => "failed",
            Self::Skipped => "skipped",
        }
    }
}

/// Why a check did not pass, and what to change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[doc(hidden)]
pub struct ModelAdvice {
    /// The likely cause.
    pub cause: String,
    /// The setting of the model's entry, such as `wire` or `body.top_p`; null if none helps.
    pub setting: Option<String>,
    /// What to do.
    pub change: String,
}
