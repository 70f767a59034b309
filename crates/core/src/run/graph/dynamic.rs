//! Dynamic steps: agents and workflows, which add steps while they run. The *driver* of such a step is the logic that
//! decides what to add next, and the trait `Drive` is its interface to the run machine.
//!
//! ```text
//!   solve ──> solve.1 ──> solve.1.1, solve.1.2 ──> solve.2 ──> solve is done
//!             turn 1      its calls                turn 2
//! ```
//!
//! Each turn begins with a step of the driver's own, and may go on with calls. For the agent `solve` above, the own
//! step is a model call, and the calls are those of the tools that the model asked for. A workflow has a single turn,
//! whose own step runs its function. Once added, these are steps like all others. The rest of the machine, the features
//! and the views only ask the general questions here.
//!
//! Architecture Invariant: [`drive`] is the only place in a run that tells drivers apart. What else differs between
//! steps is a property of their [`Executor`](super::Executor).

use std::sync::Arc;

use serde_json::Value;

use crate::event::{AddedCall, Event, Numbers};
use crate::ids::{BodyIndex, StepId, StepIndex};
use crate::json::Json;
use crate::limits::{Limits, WORKFLOW_LEVELS};
use crate::plan::{Delivery, Driver, Plan, Step};
use crate::run::Run;
use crate::run::agent::driver::AgentDriver;
use crate::run::machine::context::Context;
use crate::run::workflow::driver::WorkflowDriver;
use crate::time::Timestamp;
use crate::tool::ToolError;
use crate::trace::Operation;

/// A driver's decision about what comes next. If the driver returns an error instead, the dynamic step fails.
pub(in crate::run) enum Next {
    /// Add these calls to this turn; without any, begin this turn.
    Add { turn: u32, calls: Vec<AddedCall> },
    /// Complete with this output.
    Complete(Json),
}

/// A step that a driver adds to the graph.
pub(in crate::run) struct NewStep {
    /// The rest of its address after that of the dynamic step, at most [`NAME_WORDS`] words. It is part of idempotency
    /// keys.
    pub(in crate::run) name: Arc<str>,
    /// The body in the plan whose only step defines its action and options.
    pub(in crate::run) body: BodyIndex,
    /// Its place among the calls of its turn, from 1, and what it calls; `None` for the driver's own step.
    pub(in crate::run) call: Option<(u32, AddedCall)>,
}

/// Most words in the name of an added step: a word and a number for each level of local calls.
pub(super) const NAME_WORDS: usize = 2 * WORKFLOW_LEVELS;

/// What a driver does in a run. `step` is always the dynamic step, and `added` one that it has added.
pub(in crate::run) trait Drive {
    /// The input that the step records when it begins, from the one that its template gave.
    fn input(&self, run: &Run, step: StepIndex, resolved: Json) -> Result<Json, ToolError>;

    /// Whether [`Drive::next`] has an answer while `open` of the added steps have not ended. The fold asks this.
    fn is_due(&self, open: u32) -> bool;

    /// Decides what the step does next. `is_replay` means that the run is a fork that will take the next turn from its
    /// source, so the driver's own limits do not apply. It does not mean that the run is a replay.
    fn next(&self, run: &Run, step: StepIndex, is_replay: bool) -> Result<Next, ToolError>;

    /// The steps that a recorded [`Next::Add`] stands for. The fold asks this, so it depends on nothing else.
    fn new_steps(&self, plan: &Plan, step: &Step, turn: u32, calls: &[AddedCall]) -> Vec<NewStep>;

    /// The checked input of an added step; `None` if the driver has decided that it waits for approval instead.
    fn added_input(
        &self,
        cx: &mut Context<'_>,
        run: &Run,
        added: StepIndex,
    ) -> Result<Option<Json>, ToolError>;

    /// The input of an added step as it was asked for, before any check or approval. A fork recognizes the step by it.
    fn asked_input(&self, run: &Run, added: StepIndex) -> Option<Json>;

    /// Whether the step may make this call at all.
    fn allows(&self, run: &Run, added: StepIndex) -> bool;

    /// Whether an added call is made at most once or at least once, if the driver sets that.
    fn delivery(&self, run: &Run, added: StepIndex) -> Option<Delivery>;

    /// All that the first turn depends on. It goes into the stored key by which a fork recognizes that turn; `digest`
    /// stands for the input.
    fn fork_terms(&self, run: &Run, step: StepIndex, digest: &str) -> Option<Value>;

    /// The kind of operation that the step's span has in a trace.
    fn operation(&self, id: &StepId) -> Operation;

    /// Whether its turns are one conversation with a model.
    fn has_conversation(&self) -> bool;
}

/// The behavior of a driver.
pub(in crate::run) fn drive(driver: Driver) -> &'static dyn Drive {
    match driver {
        Driver::Agent(_) => &AgentDriver,
        Driver::Workflow(_) => &WorkflowDriver,
    }
}

impl Run {
    /// Whether the step grows at run time, as its driver decides.
    pub fn is_dynamic(&self, step: StepIndex) -> bool {
        self.definition(step).and_then(Step::driver).is_some()
    }

    /// The dynamic step that has added this one.
    pub fn added_by(&self, step: StepIndex) -> Option<StepIndex> {
        self.facts.graph.added_by(step)
    }

    /// The driver of a dynamic step.
    pub(in crate::run) fn driver(&self, step: StepIndex) -> Option<&'static dyn Drive> {
        self.definition(step)?.driver().map(drive)
    }

    /// The driver that has added this step.
    pub(in crate::run) fn driver_around(&self, added: StepIndex) -> Option<&'static dyn Drive> {
        self.driver(self.added_by(added)?)
    }

    /// Whether this is the step with which a driver begins a turn, and not a call that it has asked for.
    pub(in crate::run) fn begins_turn(&self, step: StepIndex) -> bool {
        self.added_by(step).is_some()
            && self.facts.graph.call(step).is_none()
            && self.recorded_call(step).is_none()
    }

    /// Whether the step is dynamic, and drops all the steps that it added when it begins again after undos. A workflow
    /// keeps its record instead.
    pub(in crate::run) fn begins_anew(&self, step: StepIndex) -> bool {
        self.is_dynamic(step) && !self.executor(step).keeps_a_record()
    }

    /// Asks the driver what comes next, and returns the event of its answer if that is within the limits of the run.
    pub(in crate::run) fn advance_dynamic(
        &self,
        step: StepIndex,
        driver: Driver,
        now: Timestamp,
        limits: &Limits,
    ) -> Result<Event, ToolError> {
        let last = self.facts.graph.parts_inside(step).next_back();
        let is_replay = self.remembers_turn(step, last.map_or(0, |part| part.number) + 1);
        match drive(driver).next(self, step, is_replay)? {
            Next::Add { turn, calls } => {
                // Without calls, the event begins a turn, which adds the driver's own step.
                self.check_steps(calls.len().max(1), limits)?;
                let numbers = Numbers {
                    first: turn,
                    count: 1,
                };
                Ok(Event::StepsAdded { numbers, calls })
            }
            Next::Complete(output) => {
                self.check_value("output", &output, limits)?;
                Ok(self.group_done(step, output, now))
            }
        }
    }
}
