//! What calls of models, the proxy and planning use beyond the services of tools.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use crane_core::limits;

use super::ledger::Ledger;
use super::proxy::Proxy;
use crate::ports::planner::cache::PromptCache;
use crate::ports::planner::{ModelPlanner, Planner};
use crate::tools;

/// Dereferences to the layer below.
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

impl Deref for Services {
    type Target = Arc<tools::services::Services>;

    fn deref(&self) -> &Self::Target {
        &self.below
    }
}

impl fmt::Debug for Services {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.below.fmt(f)
    }
}
