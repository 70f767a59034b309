//! The models' layer of the node's shared state. It adds what model calls, the proxy and planning need to the
//! `Services` of `tools`.

use std::sync::Arc;

use crane_core::limits;

use super::ledger::Ledger;
use super::proxy::Proxy;
use crate::ports::planner::cache::PromptCache;
use crate::ports::planner::{ModelPlanner, Planner};
use crate::support::services::stands_on;
use crate::tools;

/// The state of models, on top of the layer below.
pub(crate) struct Services {
    pub(crate) below: Arc<tools::services::Services>,
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) proxy: Proxy,
    pub(crate) planner: Arc<dyn Planner>,
    pub(crate) model_planner: Option<ModelPlanner>,
    pub(crate) prompts: PromptCache,
}

impl Services {
    /// Longest prompt, in characters.
    pub(crate) fn prompt_chars(&self) -> usize {
        match self.model_planner {
            Some(_) => limits::MODEL_PROMPT_CHARS,
            None => limits::PROMPT_CHARS,
        }
    }
}

stands_on!(Arc<tools::services::Services>);
