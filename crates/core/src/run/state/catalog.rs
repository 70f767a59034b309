//! The tools and models that a turn sees. The fold never does: what a decision takes from them is in its events.

use std::fmt;
use std::sync::Arc;

use crate::run::Run;
use crate::tool::ToolCatalog;

/// The catalog of a live run.
#[derive(Clone, Default)]
pub(in crate::run) struct TurnCatalog(Option<Arc<dyn ToolCatalog + Send + Sync>>);

impl TurnCatalog {
    pub(in crate::run) fn get(&self) -> Option<&dyn ToolCatalog> {
        Some(self.0.as_deref()?)
    }
}

impl fmt::Debug for TurnCatalog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TurnCatalog")
    }
}

impl Run {
    /// Gives the next turns the tools and models of the node. Without them, steps with models fail.
    pub fn use_catalog(&mut self, catalog: Arc<dyn ToolCatalog + Send + Sync>) {
        self.catalog = TurnCatalog(Some(catalog));
    }
}
