//! What a node is started with.

use std::sync::Arc;

use crane_core::Limits;
use crane_store::RunStore;

use crate::ports::model::ModelOptions;
use crate::ports::planner::Planner;
use crate::ports::secrets::Secrets;
use crate::ports::spans::SpanSink;
use crate::ports::tool::Tool;
use crate::support::clock::Clock;
use crate::support::lease::Leased;

/// Which unfinished runs of the store a node takes up when it starts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Restore {
    /// All of them.
    #[default]
    All,
    /// None automatically; [`crate::Runtime::resume`] takes up single ones.
    None,
}

/// Which shards of the store a node owns.
#[derive(Clone, Debug)]
pub enum Owning {
    /// All of them, from the start and until it goes down.
    All,
    /// None at the start; they come and go with [`crate::Runtime::open_shard`],
    /// [`crate::Runtime::stop_shard`] and [`crate::Runtime::close_shard`].
    Leased(Leased),
}

/// What a node is made of.
pub struct Options {
    /// Where runs are kept.
    pub store: Arc<dyn RunStore>,
    /// The tools.
    pub tools: Vec<Arc<dyn Tool>>,
    /// The language models, and the budgets of labels.
    pub models: ModelOptions,
    /// The secrets that the input of tools may refer to.
    pub secrets: Secrets,
    /// Makes plans of prompts.
    pub planner: Arc<dyn Planner>,
    /// Where spans go; without it none are made.
    pub spans: Option<Arc<dyn SpanSink>>,
    /// The label whose values are the tenants; without it all runs have one tenant.
    pub tenant_label: Option<Arc<str>>,
    /// The bounds.
    pub limits: Limits,
    /// The time of day.
    pub clock: Clock,
    /// Which shards it owns.
    pub owning: Owning,
    /// What to take up at the start, of shards that it owns from the start.
    pub restore: Restore,
    /// Number of shard actors; twice the cores is a good choice.
    pub shards: usize,
}

impl std::fmt::Debug for Options {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Options")
            .field("owning", &self.owning)
            .field("restore", &self.restore)
            .field("shards", &self.shards)
            .finish_non_exhaustive()
    }
}
