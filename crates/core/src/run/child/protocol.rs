//! The order that a parent sends, when it sends it, and the report that it gets.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Child;
use crate::concurrency::Claim;
use crate::event::{ChildEnd, Command, Labels, ParentOrder};
use crate::ids::{RunId, StepIndex};
use crate::json::Json;
use crate::limits::{
    CHILD_CREATION_WINDOW, CHILD_ORDER_PAUSE, FIRST_CHILD_CHECK, LAST_CHILD_CHECK,
};
use crate::plan::Delivery;
use crate::run::{Effect, Input, Run, Turn};
use crate::time::Timestamp;
use crate::tool::ToolError;
use crate::trace::{SpanKey, TraceContext};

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
    /// Its plan as written.
    pub plan: Value,
    /// Its input. The sender replaces a reference by its value.
    pub input: Json,
    /// The labels of the parent.
    pub labels: Labels,
    /// The span of the parent's step.
    pub trace: Option<TraceContext>,
    /// The only source, if all of it may be kept. Earlier versions send and read only this field.
    source: Option<RunId>,
    #[serde(default)]
    sources: Arc<[ChildSource]>,
    /// As in [`ChildRetry`].
    #[serde(default)]
    may_repeat: bool,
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
}

impl ChildOrder {
    /// What the child is created from if it is missing; `None` if it must not be.
    pub fn creation(&self) -> Option<&NewChild> {
        self.new.as_ref().filter(|_| !self.may_have_run)
    }

    /// The order as the child gets it.
    pub fn to_input(&self) -> Input {
        Input::Order(
            Box::new(self.order.clone()),
            self.new.as_ref().map(|new| ChildRetry {
                input: new.input.clone(),
                may_repeat: new.may_repeat,
            }),
        )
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

impl Run {
    /// Notes which orders are to be sent again because of an input.
    pub(in crate::run) fn note_child_input(&mut self, input: &Input, now: Timestamp) {
        match input {
            Input::ChildChanged(address) => {
                if let Some(step) = self.find(address.as_str()) {
                    self.children.due.entry(step).or_default();
                }
            }
            Input::ChildReported(step, _, ChildReport::Missing) => {
                _ = self.children.due.insert(*step, true)
            }
            Input::ChildReported(.., ChildReport::Unreached) => {
                self.check_children_by(now.after(CHILD_ORDER_PAUSE))
            }
            _ => {}
        }
    }

    fn check_children_by(&mut self, at: Timestamp) {
        self.children.check_at = Some(self.children.check_at.map_or(at, |before| before.min(at)));
    }

    /// Sends the orders that are due at the end of a turn.
    pub(in crate::run) fn order_children(&mut self, now: Timestamp, turn: &mut Turn) {
        if !self.children.are_open() {
            self.children.check_at = None;
            return;
        }
        let mut due = std::mem::take(&mut self.children.due);
        if self.children.check_at.take_if(|at| *at <= now).is_some() {
            for step in &self.children.open {
                due.entry(*step).or_default();
            }
        }
        for (step, may_create) in due {
            let Some(child) = self
                .children
                .all
                .get(&step)
                .filter(|_| self.children.open.contains(&step))
            else {
                continue;
            };
            let order = self.order_for(step, child, may_create, now);
            turn.effects
                .extend(order.map(|order| Effect::OrderChild(step, Box::new(order))));
            let pause =
                (now.since(child.requested_at) / 2).clamp(FIRST_CHILD_CHECK, LAST_CHILD_CHECK);
            self.check_children_by(now.after(pause));
        }
    }

    fn order_for(
        &self,
        step: StepIndex,
        child: &Child,
        may_create: bool,
        now: Timestamp,
    ) -> Option<ChildOrder> {
        let may_have_run = child.exists || now.since(child.requested_at) > CHILD_CREATION_WINDOW;
        let (command, seq) = child.command;
        // An undo needs no plan, and a slice has none while a retry has not begun its loop again.
        let may_start = command != Command::Undo;
        let may_restart = child.restarts.total > 0 || self.undos.released.contains(&step);
        let above = self
            .parent()
            .into_iter()
            .flat_map(|order| &order.held_lines);
        Some(ChildOrder {
            run: child.run,
            order: ParentOrder {
                parent: self.id,
                step: self.address(step)?,
                attempt: self.last_attempt(step),
                seq,
                command,
                restarts: child.restarts,
                budget: child.grant.budget,
                is_planned: !self.is_written(),
                is_at_most_once: self.delivery(step) == Delivery::AtMostOnce,
                held_lines: self
                    .claims(self.round)
                    .map(Claim::line)
                    .chain(above.copied())
                    .collect(),
            },
            may_have_run,
            new: if may_start && (may_create && !may_have_run || may_restart) {
                Some(self.new_child(step, child)?)
            } else {
                None
            },
        })
    }

    fn new_child(&self, step: StepIndex, child: &Child) -> Option<NewChild> {
        let (plan, accepted) = (self.plan.as_ref()?, self.accepted.as_ref()?);
        let written = self
            .plan_of_slice(step)
            .or_else(|| plan.written_plan(self.definition(step)?))?;
        Some(NewChild {
            plan: plan.with_used_plans(written),
            input: child.input.clone(),
            source: match &*child.sources {
                [only] if only.items.is_none() && only.from.is_empty() => Some(only.run),
                _ => None,
            },
            sources: child.sources.clone(),
            may_repeat: self.undos.released.contains(&step),
            labels: accepted.labels.clone(),
            trace: accepted.span(self.id, SpanKey::Attempt(step, self.last_attempt(step))),
        })
    }
}
