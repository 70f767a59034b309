//! The order that a parent sends to a child run, and the report that it gets.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::command::Command;
use crate::approvers::Approvers;
use crate::event::{ChildEnd, ErrorDetail, Labels, ParentOrder};
use crate::ids::RunId;
use crate::json::Json;
use crate::replay::{Miss, Options};
use crate::run::Lineage;
use crate::tenant::Priority;
use crate::tool::ToolError;
use crate::trace::TraceContext;

/// An order on its way to a child.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ChildOrder {
    /// The child.
    pub run: RunId,
    /// What is wanted of it.
    pub order: ParentOrder,
    /// Whether it has existed, or may have, so that it must not be created.
    pub may_have_run: bool,
    /// What it is created or restarted from. Most orders leave that out.
    pub new: Option<NewChild>,
}

/// What a child run is created from.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NewChild {
    /// Its plan as written; see [`NewChild::replay`] for the child of a replay.
    pub plan: Value,
    /// Its input. The sender replaces a reference by its value.
    pub input: Json,
    /// The labels of the parent.
    pub labels: Labels,
    /// The worker group of the parent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub worker_group: Option<Arc<str>>,
    /// The priority of the parent.
    #[serde(default, skip_serializing_if = "Priority::is_normal")]
    pub priority: Priority,
    /// The span of the parent's step.
    pub trace: Option<TraceContext>,
    /// The only source, if all of it may be kept. Earlier versions send and read only this field.
    pub(in crate::run) source: Option<RunId>,
    #[serde(default)]
    pub(in crate::run) sources: Arc<[ChildSource]>,
    /// As in [`ChildRetry`].
    #[serde(default)]
    pub(in crate::run) may_repeat: bool,
    /// Its rewind and the seed of its references. Earlier versions ignore it.
    #[serde(default, skip_serializing_if = "Lineage::is_empty")]
    pub lineage: Lineage,
    /// Whether the parent has only just requested it, so that it is unlikely to exist.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_first: bool,
}

/// What a child that has ended needs to begin again.
#[derive(Clone, Debug, PartialEq)]
pub struct ChildRetry {
    /// Its input for a restart.
    pub input: Json,
    /// Whether the retry of its parent has named its step, so that it may repeat `at_most_once` calls that have completed.
    pub may_repeat: bool,
}

impl NewChild {
    /// If the parent is a replay: the options and the plan of the child. Both stand in place of the plan, so that a node
    /// of an earlier version refuses the child instead of making its calls.
    pub fn replay(&self) -> Option<(Options, &Value)> {
        let options = Options::deserialize(self.plan.get("replay")?).ok()?;
        Some((options, self.plan.get("of")?))
    }

    /// If the parent is a fork: the child runs of its source that did the same work.
    pub fn sources(&self) -> Arc<[ChildSource]> {
        match self.source.filter(|_| self.sources.is_empty()) {
            Some(run) => Arc::new([ChildSource {
                run,
                items: None,
                from: Vec::new(),
            }]),
            None => self.sources.clone(),
        }
    }
}

/// A child run of a source, and the part of it that a child run of the fork may keep.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChildSource {
    /// That run.
    pub run: RunId,
    /// Only these items of its slice, by their `index` there; `None` for all of it.
    pub items: Option<BTreeSet<u32>>,
    /// The steps that are forgotten, with all behind them.
    pub from: Vec<String>,
}

/// The response to a [`ChildOrder`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChildReport {
    /// No response came.
    Unreached,
    /// The child was not created yet.
    Missing,
    /// Retention has removed it.
    Removed,
    /// It cannot be created, for this reason.
    Refused(Arc<str>),
    /// It has the order, and has not ended.
    Unfinished,
    /// It has ended.
    Ended(Box<ChildOutcome>),
}

/// The end of a child run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ChildOutcome {
    /// What the parent records.
    pub end: ChildEnd,
    /// Its result or error. The sender replaces a reference by its value.
    pub result: Result<Json, ToolError>,
    /// The exception with which its workflow has failed. Of a child that has completed, it says whether that has asked
    /// a person.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<ErrorDetail>,
    /// Approvers whose decision the result may depend on, so that no fork keeps the child as a whole.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approvers: Option<Arc<Approvers>>,
    /// Where the child of a replay has diverged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub miss: Option<Arc<Miss>>,
}

impl ChildOrder {
    /// What the child is created from if it is missing; `None` if it must not be.
    pub fn creation(&self) -> Option<&NewChild> {
        self.new.as_ref().filter(|_| !self.may_have_run)
    }

    /// The order as the child gets it.
    #[doc(hidden)]
    pub fn to_command(&self) -> Command {
        Command::Order(Box::new(self.order.clone()), self.retry())
    }

    /// What the child needs if the order lets it begin again.
    pub(crate) fn retry(&self) -> Option<ChildRetry> {
        self.new.as_ref().map(|new| ChildRetry {
            input: new.input.clone(),
            may_repeat: new.may_repeat,
        })
    }

    /// The response if there is no such run, and the order does not create it.
    pub fn not_found(&self) -> ChildReport {
        if self.may_have_run {
            ChildReport::Removed
        } else {
            ChildReport::Missing
        }
    }
}
