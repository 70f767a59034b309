//! The part of a run's state that only its actor has in memory. It is not in the events, so a run that is loaded again
//! begins without it.
//!
//! A *form* is the small plan that defines a call of a workflow's function, and an *order* is a parent run's message to
//! its child. `bodies` tells whether a worker is still running an attempt that has ended. A *rehearsal* replays an open
//! run with new code, to predict what a deployment would do to it.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

use super::proxy::Requests;
use super::workflows::Functions;
use crate::ids::{Seq, StepIndex};
use crate::json::Json;
use crate::model::History;
use crate::plan::Plan;
use crate::run::child::slice::SliceInput;
use crate::run::values::payloads::PayloadCache;
use crate::run::workflow::Rehearsal;
use crate::run::{Rewinds, Run, RunningBodies};
use crate::time::Timestamp;
use crate::tool::{ToolCatalog, ToolError};
use crate::warning::Warning;
use crate::workflow::Rehearsing;

/// What the live actor of a run knows beside the facts.
#[derive(Clone, Debug, Default)]
pub(in crate::run) struct Live {
    /// Whether the run was given one of the node's slots for active runs before it had a plan. A run that is loaded
    /// again gets a slot again.
    pub(in crate::run) slot: bool,
    /// Whether the events of an abort are being recorded.
    pub(in crate::run) is_aborting: bool,
    /// The last event that may not be durable yet and that steps with effects must wait for; 0 without one.
    pub(in crate::run) unsaved: Seq,
    /// The compiled form of the plan or form that the next event brings, if the caller has it at hand.
    pub(in crate::run) attached: Option<Arc<Plan>>,
    pub(in crate::run) catalog: TurnCatalog,
    pub(in crate::run) bodies: Option<Arc<dyn RunningBodies>>,
    pub(in crate::run) rewinds: Option<Arc<Rewinds>>,
    /// Whether the task queues, and no timer of the run, end the attempts that workers hold.
    pub(in crate::run) queues_time_tasks: bool,
    /// Whether turns return spans.
    pub(in crate::run) makes_spans: bool,
    pub(in crate::run) payloads: PayloadCache,
    /// The run's input over the defaults of a plan that a planner has made, once an expression has read it.
    pub(in crate::run) planned_input: OnceLock<Json>,
    /// The parsed input of a run that executes a slice of its parent's loop, once it was read.
    pub(in crate::run) slice_input: OnceLock<Option<Arc<SliceInput>>>,
    /// The conversations that agents continue.
    pub(in crate::run) recalled: BTreeMap<StepIndex, Result<Arc<History>, ToolError>>,
    /// The children that get their order at the end of the turn, and whether it may create them.
    pub(in crate::run) due_children: BTreeMap<StepIndex, bool>,
    /// When all open children get their order again.
    pub(in crate::run) check_children_at: Option<Timestamp>,
    /// A warning from the midst of a decision, which the next commit records.
    pub(in crate::run) noticed: OnceLock<Box<(StepIndex, Warning)>>,
    pub(in crate::run) functions: Functions,
    pub(in crate::run) requests: Requests,
    /// Set while a replay rehearses a function.
    pub(in crate::run) rehearsal: Option<Box<Rehearsal>>,
    /// In the copy of a rehearsed run: what the new code declares, whatever the node's declaration says.
    pub(in crate::run) new_code: Option<Box<Rehearsing>>,
}

/// The tools and models that a turn sees. The fold never does: what a decision takes from them is in its events.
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
        self.live.catalog = TurnCatalog(Some(catalog));
    }

    /// Makes the caller, not the run's timer, enforce the timeouts of attempts that workers hold. The caller knows of
    /// outages and of the workers' own measurements.
    pub fn leave_task_timeouts(&mut self) {
        self.live.queues_time_tasks = true;
    }

    /// The events up to this one are durable: steps with effects need not wait for them.
    pub fn saved(&mut self, upto: Seq) {
        self.live.payloads.trim(upto);
        if self.live.unsaved <= upto {
            self.live.unsaved = Seq(0);
        }
    }
}
