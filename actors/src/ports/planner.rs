//! The port through which a run gets a plan for its prompt.

pub(crate) mod cache;

use std::sync::Arc;

use futures_util::future::BoxFuture;
use serde_json::Value;

/// Makes plans of prompts.
pub trait Planner: Send + Sync + 'static {
    /// A plan in the form that users write, or the reason why not, as the sentence a user reads
    /// (`Could not parse prompt: ...`).
    fn plan(&self, prompt: &str) -> BoxFuture<'static, Result<Value, String>>;

    /// Whether [`Planner::plan`] answers at once, without a network; its plans are then part of
    /// the acknowledgement of a submission.
    fn is_local(&self) -> bool;

    /// Whether one of this planner's plans shows that it misread the prompt. A node that can also plan with models
    /// discards such a plan.
    fn is_misread(&self, _plan: &Value) -> bool {
        false
    }

    /// What kind of planner this is, for operators.
    fn kind(&self) -> &'static str;
}

/// Reads a YAML or JSON document, or returns what is wrong with it.
pub type ParseDocument = fn(&str) -> Result<Value, String>;

/// How models make plans, beside the node's [`Planner`].
#[derive(Clone, Debug)]
pub struct ModelPlanner {
    /// In the order of failover; not empty.
    pub models: Vec<Arc<str>>,
    /// Whether they are asked first, or only when the [`Planner`] has no plan.
    pub is_preferred: bool,
    /// Reads their answers.
    pub parse: ParseDocument,
}

/// Why a prompt has no plan.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoPlan {
    /// The prompt was not understood, or cannot be done with the node's tools.
    #[error("{0}")]
    NotUnderstood(String),
    /// The plan that was made is invalid.
    #[error("{0}")]
    Invalid(String),
    /// No model has answered.
    #[error("{0}")]
    Unanswered(String),
}
