//! A run and its state machine.
//!
//! ```text
//!            Submit            Start                      (all steps ended)
//!   (empty) ────────> Pending ───────> Running ───────────────────────────> Ended(Completed)
//!                        │                │  │ a step fails ─> Failing ────> Ended(Failed)
//!                        └── Cancel ──────┴──┴─> Cancelling ──────────────> Ended(Cancelled)
//!   Ended(Failed | Cancelled) ── Retry ──> Running (round + 1)
//! ```
//!
//! Its folders are in three layers:
//!
//! ```text
//!   readers    view
//!   features   agent  budget  calls  child  fork  retry  undo  waits
//!   machine    machine  state  graph  values
//! ```
//!
//! Architecture Invariant: a feature uses the machine and never another feature. What two features share belongs to the
//! machine, which calls each feature where a plan uses it.

mod agent;
mod budget;
mod calls;
mod child;
mod fork;
pub mod graph;
mod machine;
mod retry;
mod state;
#[cfg(test)]
mod tests;
mod undo;
mod values;
pub mod view;
mod waits;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, OnceLock};

use crate::event::{Accepted, FailureReason, WaitKind};
use crate::ids::{Address, PartIndex, Round, RunId, Seq, StepIndex, ToolName};
use crate::json::Json;
use crate::plan::{Plan, Step};
use crate::time::Timestamp;
use agent::state::Agents;
use fork::Memory;
use graph::Graph;
use state::catalog::TurnCatalog;
use state::children::{Children, Parent};
use state::ledger::Ledger;
use state::part::{Group, Progress};
use state::undos::Undos;
use values::payloads::Payloads;
use waits::signals::Signals;

pub use agent::state::ModelUse;
pub use calls::recover::resume;
pub use fork::{Forgotten, Inheritance, Preview};
pub use machine::check::FoldError;
pub use machine::hold::Hold;
pub use machine::messages::child::{
    ChildOrder, ChildOutcome, ChildReport, ChildRetry, ChildSource, NewChild,
};
pub use machine::messages::{
    Control, Decision, Effect, Input, Outcome, PlannerCall, Rejected, RetryOptions, Signal,
    SignalKind, SignalTo, StartStep, Submission, Turn,
};
pub use machine::rest::Rest;
pub use machine::sequence_check;
pub use machine::sequence_check as order;
pub use machine::unknown::OutcomeCheck;
pub use state::ledger::Spent;
pub use state::status::{Phase, RunStatus};
pub use state::step::{StepState, StepStatus};
pub use state::undos::UndoCounts;
pub use values::link::{LINK, LinkPlace, LinkRef, LinkTarget};
pub use view::read;
pub use waits::open_waits::OpenWaits;

/// A run: the fold of its events.
#[derive(Clone, Debug)]
pub struct Run {
    /// Its identity.
    pub id: RunId,
    /// What it was asked to do; `None` before the first event.
    pub accepted: Option<Arc<Accepted>>,
    /// Its plan, once there is one.
    pub plan: Option<Arc<Plan>>,
    /// Where it stands.
    pub phase: Phase,
    /// How often it was opened.
    pub round: Round,
    /// Its last event.
    pub seq: Seq,
    /// Its steps: those of the plan in their order, then those that were added; empty before there is a
    /// plan.
    pub steps: Vec<StepState>,
    /// Its result, once completed.
    pub result: Option<Json>,
    /// Why it failed, once failed.
    pub error: Option<Arc<str>>,
    /// Why it failed, as one of a few kinds.
    pub failure: Option<FailureReason>,
    /// When it was accepted.
    pub created_at: Timestamp,
    /// When its first round got a slot.
    pub started_at: Option<Timestamp>,
    /// When it ended.
    pub completed_at: Option<Timestamp>,
    /// The checks of its unknown outcomes in this round, oldest first. They are not in the events: only readers add them.
    pub outcome_checks: Vec<OutcomeCheck>,
    /// Whether a step has ever ended without an answer. Otherwise no step needs to be searched for an unknown outcome.
    had_unanswered: bool,
    /// How many of its claims have no place yet in this round.
    open_claims: usize,
    /// When its last retry began.
    reopened_at: Option<Timestamp>,
    /// Whether its turns return spans; only the live actor asks for them.
    makes_spans: bool,
    /// Where each step belongs.
    graph: Graph,
    /// How far each part is.
    parts: Vec<Progress>,
    /// The steps that have steps of their own and have begun.
    groups: BTreeMap<StepIndex, Group>,
    /// Calls whose dependencies have ended and that have not started, in the order of release.
    ready: VecDeque<StepIndex>,
    /// Calls that wait for their next attempt, by the time when it is due.
    timers: BTreeSet<(Timestamp, StepIndex)>,
    /// Steps for which something happens at a time without a call: an attempt outside the node or a group
    /// has taken too long, a wait is over, the next turn begins.
    deadlines: BTreeSet<(Timestamp, StepIndex)>,
    /// Steps of which something follows without an input: see [`Run::follows`].
    unsettled: BTreeSet<StepIndex>,
    /// Steps with a wait that somebody can end.
    asking: BTreeMap<StepIndex, WaitKind>,
    /// Calls that wait for a person or a budget before they start.
    held: BTreeMap<StepIndex, Hold>,
    /// For calls that wait for a rate, when it allows the next call. Only for readers.
    next_calls: BTreeMap<StepIndex, Timestamp>,
    /// What it remembers of its source, if it is a fork.
    memory: Option<Box<Memory>>,
    /// Since when it is paused.
    paused_at: Option<Timestamp>,
    /// Its child runs.
    children: Children,
    /// What it has from its parent, if it is a child run.
    parent: Parent,
    /// What is to be undone if it fails, and what was undone.
    undos: Undos,
    /// What it has spent.
    ledger: Ledger,
    /// Its calls of models, and what else belongs to its agents.
    agents: Agents,
    /// The tools and models of its node, during a turn.
    catalog: TurnCatalog,
    /// Its input over the defaults of a plan that a planner has made, once an expression has read it.
    planned_input: OnceLock<Json>,
    /// What was sent to it.
    signals: Signals,
    /// Its values that are stored apart.
    payloads: Payloads,
    /// Steps that its loops will add for items that have not begun, at least. They were counted when the loops
    /// began, and nobody else may take their place.
    promised: usize,
    /// Calls that are running.
    running: usize,
    /// Those of them that continue outside the node.
    outside: usize,
    /// Those of them that are recorded as waiting for a worker, or in the queue of their tool.
    queued: usize,
    /// Whether a crash was counted against one of its steps, or one was lost twice in a row: its starts are eager from then on.
    is_suspect: bool,
    /// Bytes of all events so far, as the run's limit counts them.
    bytes: usize,
    /// Whether the run was given a slot before it had a plan. The live actor remembers it and the
    /// journal does not: a run that is loaded again gets a slot again.
    slot: bool,
    /// The last event that may not be durable yet and that steps with effects must wait for; 0
    /// without one. Only the live actor knows it.
    unsaved: Seq,
    /// The compiled form of the plan that the next event brings, if the caller has it at hand.
    attached: Option<Arc<Plan>>,
}

impl Run {
    /// The run before its first event.
    pub fn empty(id: RunId) -> Self {
        Self {
            id,
            accepted: None,
            plan: None,
            phase: Phase::Empty,
            round: Round(1),
            seq: Seq(0),
            steps: Vec::new(),
            result: None,
            error: None,
            failure: None,
            created_at: Timestamp(0),
            started_at: None,
            completed_at: None,
            outcome_checks: Vec::new(),
            had_unanswered: false,
            open_claims: 0,
            reopened_at: None,
            makes_spans: false,
            graph: Graph::default(),
            parts: Vec::new(),
            groups: BTreeMap::new(),
            ready: VecDeque::new(),
            timers: BTreeSet::new(),
            deadlines: BTreeSet::new(),
            unsettled: BTreeSet::new(),
            asking: BTreeMap::new(),
            next_calls: BTreeMap::new(),
            held: BTreeMap::new(),
            memory: None,
            paused_at: None,
            children: Children::default(),
            parent: Parent::default(),
            undos: Undos::default(),
            ledger: Ledger::default(),
            agents: Agents::default(),
            catalog: TurnCatalog::default(),
            planned_input: OnceLock::new(),
            signals: Signals::default(),
            payloads: Payloads::default(),
            promised: 0,
            running: 0,
            outside: 0,
            queued: 0,
            is_suspect: false,
            bytes: 0,
            slot: false,
            unsaved: Seq(0),
            attached: None,
        }
    }

    /// What users see of the run's progress.
    pub fn status(&self) -> RunStatus {
        match self.phase {
            _ if self.is_paused() => RunStatus::Waiting,
            Phase::Empty | Phase::Pending => RunStatus::Pending,
            Phase::Running if self.is_queued() => RunStatus::Pending,
            Phase::Running if self.running == self.queued && self.rest() != Rest::Busy => {
                RunStatus::Waiting
            }
            Phase::Running | Phase::Failing | Phase::Cancelling => RunStatus::Running,
            Phase::Completed => RunStatus::Completed,
            Phase::Failed => RunStatus::Failed,
            Phase::Cancelled => RunStatus::Cancelled,
        }
    }

    /// Bytes that the run's events take, as the run's limit counts them.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The events up to this one are durable: steps with effects need not wait for them.
    pub fn saved(&mut self, upto: Seq) {
        self.payloads.trim(upto);
        if self.unsaved <= upto {
            self.unsaved = Seq(0);
        }
    }

    /// Continues behind the next event, which is of a type that this version does not know. Only for readers of
    /// another node: what that event has changed is missing in the run.
    pub fn skip(&mut self, seq: Seq) {
        if seq == self.seq.next() {
            self.seq = seq;
        }
    }

    /// Shows a running attempt as waiting, since its tool has not taken the call yet. Only for readers.
    pub fn show_waiting(&mut self, step: StepIndex, cause: WaitKind) {
        if let Some(state) = self.steps.get_mut(step.position())
            && state.status == StepStatus::Running
        {
            state.status = StepStatus::Waiting;
            state.held_up = Some(cause);
            self.queued -= usize::from(state.queued.take().is_some());
            self.running -= 1;
        }
    }

    /// The step's state.
    pub fn step(&self, step: StepIndex) -> Option<&StepState> {
        self.steps.get(step.position())
    }

    fn status_of(&self, step: StepIndex) -> Option<StepStatus> {
        self.step(step).map(|state| state.status)
    }

    /// The step as the plan has it; `None` before there is a plan.
    pub fn definition(&self, step: StepIndex) -> Option<&Step> {
        self.graph.definition(self.plan.as_deref()?, step)
    }

    /// The tool that a step calls, be it in a loop or chosen by a model.
    pub fn tool(&self, step: StepIndex) -> Option<&ToolName> {
        match self.graph.call(step) {
            Some(call) => (!call.is_plan).then_some(&call.name),
            None => self.plan.as_deref()?.tool(self.definition(step)?),
        }
    }

    /// The step and those around it, from the inside out.
    fn outward_steps(&self, step: StepIndex) -> impl Iterator<Item = StepIndex> {
        let around = |step: &StepIndex| self.graph.part(self.graph.part_of(*step))?.parent;
        std::iter::successors(Some(step), around)
    }

    /// Where each step belongs.
    pub fn graph(&self) -> &Graph {
        &self.graph
    }

    /// The name of a step for people, such as `page.3.fetch`.
    pub fn address(&self, step: StepIndex) -> Option<Address> {
        self.graph.address(self.plan.as_deref()?, step)
    }

    /// The step with this address.
    pub fn find(&self, address: &str) -> Option<StepIndex> {
        self.graph.find(self.plan.as_deref()?, address)
    }

    /// The item or turn with this address, such as `page.3`.
    pub fn find_part(&self, address: &str) -> Option<PartIndex> {
        self.graph.find_part(self.plan.as_deref()?, address)
    }

    /// How far the part of a step is.
    fn part_of(&self, step: StepIndex) -> Progress {
        self.part(self.graph.part_of(step))
    }

    fn part(&self, part: PartIndex) -> Progress {
        self.parts.get(part.0 as usize).copied().unwrap_or_default()
    }

    /// The first failure that the plan does not allow for.
    fn first_failure(&self) -> Option<StepIndex> {
        self.part(PartIndex(0)).failed
    }

    /// The calls that are running, in the order of their steps.
    pub fn running_calls(&self) -> impl Iterator<Item = (StepIndex, &StepState)> {
        let running = self.steps_that_are(StepStatus::Running);
        running.filter(|(step, _)| !self.groups.contains_key(step))
    }

    /// The steps with this status, in their order.
    fn steps_that_are(&self, status: StepStatus) -> impl Iterator<Item = (StepIndex, &StepState)> {
        self.steps
            .iter()
            .enumerate()
            .filter(move |(_, state)| state.status == status)
            .map(|(position, state)| (StepIndex::from_position(position), state))
    }

    /// The name of a step for people.
    fn name_of(&self, step: StepIndex) -> String {
        let address = self.address(step);
        address.map_or_else(|| format!("step {step}"), |address| address.to_string())
    }
}
