//! Planners: they turn a prompt into a plan.
//!
//! A planner implements [`crane_actors::planner::Planner`] and returns a plan in the form in which
//! users write plans. The plan is checked later, like any other. A planner never runs anything.

pub mod rules;

use crane_core::limits::{CALCULATOR_CHARS, PROMPT_CHARS};
pub use rules::RulesPlanner;

/// Why a prompt has no plan. All messages begin with "Could not parse prompt: ", which users rely on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// The prompt is empty or blank.
    #[error("Could not parse prompt: it is empty")]
    Empty,
    /// The prompt has more than [`PROMPT_CHARS`] characters.
    #[error("Could not parse prompt: it is longer than {PROMPT_CHARS} characters")]
    TooLong,
    /// A part of the prompt is not a known command.
    #[error(
        "Could not parse prompt: unknown command \"{0}\"; try \"calculate (10 + 5) * 2\", \
         \"add a todo to buy milk\" or \"list my todos\""
    )]
    NotUnderstood(String),
    /// A calculation without an expression.
    #[error("Could not parse prompt: missing expression; try \"calculate 10 + 5\"")]
    MissingExpression,
    /// An expression that is too long for the calculator.
    #[error(
        "Could not parse prompt: the expression is longer than {CALCULATOR_CHARS} characters; \
         split it into several calculations"
    )]
    ExpressionTooLong,
    /// A todo without text.
    #[error("Could not parse prompt: the todo has no text; try \"add a todo to buy milk\"")]
    MissingText,
    /// A command on one todo without the todo's id.
    #[error("Could not parse prompt: \"{0}\" needs the id of a todo; \"list todos\" shows the ids")]
    MissingId(String),
}
