//! What a node is started with.

use std::sync::Arc;
use std::time::Duration;

use crane_core::Limits;
use crane_store::{Fence, RunStore};

use crate::clock::Clock;
use crate::models::port::ModelOptions;
use crate::planner::Planner;
use crate::secrets::Secrets;
use crate::spans::SpanSink;
use crate::tool::Tool;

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

/// How a node that owns shards for a time reads its lease, and what it reports.
#[derive(Clone)]
pub struct Leased {
    /// For how long from now steps may start; looked at at each start of a step and each call of a
    /// tool, so it must be cheap. While it is zero they are put off.
    pub left: Arc<dyn Fn() -> Duration + Send + Sync>,
    /// A write of this fence was refused as fenced, or because the lease is lost: its shard is
    /// stopped. Called once or more, from any thread; it must not block.
    pub fenced: Arc<dyn Fn(Fence) + Send + Sync>,
    /// Whether the store works, by the outcome of writes. Changes are reported at once, the same again
    /// at most once in [`crane_core::limits::WROTE_EVERY`]. From any thread; it must
    /// not block.
    pub wrote: Arc<dyn Fn(bool) + Send + Sync>,
}

impl std::fmt::Debug for Leased {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Leased").finish_non_exhaustive()
    }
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
