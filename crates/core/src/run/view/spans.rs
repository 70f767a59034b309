//! The spans that an event ends. Their starts are in the state before the event, so no span is ever open in memory,
//! and the node that ends one need not be the node that began it.

use crate::budget::BudgetKind;
use crate::event::{Event, Record, Settlement, WaitKind};
use crate::ids::{Round, StepIndex};
use crate::money::Usd;
use crate::run::{Run, StepState, StepStatus, StepWait};
use crate::tool::ErrorKind;
use crate::trace::{Operation, Span, SpanKey, SpanOutcome};

/// The label by which the runs of a chat name their conversation.
const CONVERSATION_LABEL: &str = "conversation";

impl Run {
    /// Sets whether turns return their spans ([`crate::run::Turn::spans`]).
    pub fn make_spans(&mut self, is_on: bool) {
        self.live.makes_spans = is_on;
    }

    /// The span that `record` ends, before it is applied. `earlier` are the records of its turn so far.
    pub(in crate::run) fn span_ended_by(
        &self,
        record: &Record,
        earlier: &[Record],
    ) -> Option<Span> {
        match record.step {
            Some((step, _)) => self.step_span(step, record, earlier),
            None => self.round_span(record),
        }
    }

    /// The first round is the root. It was sent when it ended, so each retry is a child of it.
    fn round_span(&self, record: &Record) -> Option<Span> {
        let Ends::Round(outcome) = Ends::of(&record.event) else {
            return None;
        };
        let accepted = self.accepted.as_ref()?;
        // A planner may name its plan after the prompt.
        let written = self.plan.as_ref().filter(|_| accepted.plan.is_some());
        Some(Span {
            context: accepted.span(self.id, SpanKey::Round(self.round))?,
            parent: match self.facts.reopened_at {
                Some(_) => Some(SpanKey::Round(Round(1)).id(self.id)),
                None => accepted.parent_span,
            },
            run: self.id,
            round: self.round,
            step: None,
            start: self.facts.reopened_at.unwrap_or(self.created_at),
            end: record.at,
            operation: Operation::Run {
                name: written.and_then(|plan| plan.name.clone()),
                labels: accepted.labels.clone(),
            },
            outcome,
            cost: self.cost_so_far(None),
            conversation: None,
        })
    }

    fn step_span(&self, step: StepIndex, record: &Record, earlier: &[Record]) -> Option<Span> {
        let (state, id) = (self.step(step)?, &self.definition(step)?.id);
        let (leaf, mut cost) = (SpanKey::EndedBy(record.seq), None);
        let (key, start, operation, outcome) = if self.facts.groups.contains_key(&step) {
            let outcome = end_of_step(&record.event)?;
            let operation = match self.driver(step) {
                Some(driver) => driver.operation(id),
                None => Operation::Step(id.clone()),
            };
            cost = self.cost_so_far(Some(step));
            (
                SpanKey::Group(self.round, step),
                state.started_at.unwrap_or(record.at),
                operation,
                outcome,
            )
        } else if state.status == StepStatus::Running {
            let outcome = end_of_attempt(&record.event)?;
            let (operation, price) = self.call_operation(step, record, earlier)?;
            cost = price;
            (
                SpanKey::Attempt(step, state.attempt),
                state.attempted_at,
                operation,
                outcome,
            )
        } else if let Some(kind) = traced_wait(state) {
            // The spans of a child run name it as their parent.
            let key = if kind == WaitKind::Child {
                SpanKey::Attempt(step, state.attempt)
            } else {
                leaf
            };
            (
                key,
                state.attempted_at,
                Operation::Wait(kind),
                end_of_wait(kind, &record.event)?,
            )
        } else if let Event::StepFailed { error, .. } = &record.event {
            (
                leaf,
                record.at,
                Operation::Step(id.clone()),
                SpanOutcome::Failed(error.kind.as_str()),
            )
        } else {
            return None;
        };
        let around = self.outward_steps(step).nth(1);
        let parent = around.map_or(SpanKey::Round(self.round), |group| {
            SpanKey::Group(self.round, group)
        });
        Some(Span {
            context: self.accepted.as_ref()?.span(self.id, key)?,
            parent: Some(parent.id(self.id)),
            run: self.id,
            round: self.round,
            step: Some((self.address(step)?, state.attempt)),
            start,
            end: record.at,
            operation,
            outcome,
            cost,
            conversation: self.conversation_id(step),
        })
    }

    /// The id of the conversation that a step holds or is a part of.
    fn conversation_id(&self, step: StepIndex) -> Option<String> {
        let converses = |step: &StepIndex| {
            self.driver(*step)
                .is_some_and(|driver| driver.has_conversation())
        };
        let own = || (converses(&step) || self.model_use(step).is_some()).then_some(step);
        let holder = self.added_by(step).filter(converses).or_else(own)?;
        match self.accepted.as_ref()?.labels.get(CONVERSATION_LABEL) {
            Some(named) => Some(named.clone()),
            None => Some(format!("{}/{}", self.id, self.address(holder)?)),
        }
    }

    /// What an attempt has called, and its cost. A request to a model is settled in the turn that ends its attempt.
    fn call_operation(
        &self,
        step: StepIndex,
        end: &Record,
        earlier: &[Record],
    ) -> Option<(Operation, Option<Usd>)> {
        let Some(used) = self.model_use(step) else {
            return Some((Operation::Tool(self.tool(step)?.clone()), None));
        };
        let settled = earlier.iter().rev().find_map(|record| match &record.event {
            Event::ModelSettled(settled) if record.step == end.step => Some(&**settled),
            _ => None,
        });
        let unsettled = Settlement::default();
        let settled = settled.unwrap_or(&unsettled);
        Some((
            Operation::of_model(used.entry().into(), settled),
            settled.cost_usd,
        ))
    }

    fn cost_so_far(&self, owner: Option<StepIndex>) -> Option<Usd> {
        self.spent(owner)?
            .of(BudgetKind::Usd)
            .filter(|cost| *cost > 0)
            .map(Usd)
    }
}

/// The largest thing that an event ends.
#[derive(Clone, Copy)]
enum Ends {
    Round(SpanOutcome),
    /// With its attempt or its wait.
    Step(SpanOutcome),
    Attempt(SpanOutcome),
    /// The attempt or the wait of a step that repeats.
    Turn,
    Wait,
    Nothing,
}

impl Ends {
    #[deny(clippy::wildcard_enum_match_arm)]
    fn of(event: &Event) -> Self {
        use SpanOutcome::{Cancelled, Completed, Failed};
        match event {
            Event::RunCompleted { .. } => Self::Round(Completed),
            Event::RunFailed { reason, .. } => Self::Round(Failed(reason.as_str())),
            Event::RunCancelled => Self::Round(Cancelled),
            Event::StepCompleted { .. } => Self::Step(Completed),
            Event::StepFailed { error, .. } => Self::Step(Failed(error.kind.as_str())),
            Event::StepCancelled { .. } => Self::Step(Cancelled),
            Event::StepAttemptFailed { error, .. } => match error.kind == ErrorKind::Unavailable {
                // The tool was not called: the next attempt has the same number, and this time belongs to a wait.
                true => Self::Nothing,
                false => Self::Attempt(Failed(error.kind.as_str())),
            },
            Event::StepAttemptLost { .. } => Self::Attempt(Failed("lost")),
            Event::CodeSuspended { .. } => Self::Attempt(Completed),
            Event::CodeDiverged(_) => Self::Attempt(Failed(WaitKind::Diverged.as_str())),
            Event::StepRepeats { .. } => Self::Turn,
            Event::StepStarted { .. }
            | Event::StepReleased { .. }
            | Event::StepWaiting { .. }
            | Event::DivergenceResolved { .. } => Self::Wait,
            Event::RunAccepted(_)
            | Event::RunPlanned { .. }
            | Event::RunStarted
            | Event::StepSkipped
            | Event::RunCancelRequested
            | Event::RunReopened { .. }
            | Event::StepTaken { .. }
            | Event::StepsAdded { .. }
            | Event::SignalReceived { .. }
            | Event::ModelCalled(_)
            | Event::ModelSettled(_)
            | Event::BudgetSet { .. }
            | Event::BudgetExhausted { .. }
            | Event::DeliverySet { .. }
            | Event::RunForked { .. }
            | Event::RunRemembered(_)
            | Event::StepKept { .. }
            | Event::RunPaused
            | Event::RunResumed
            | Event::RunUndoing { .. }
            | Event::StepUndoing
            | Event::ChildRequested { .. }
            | Event::ChildAccepted
            | Event::ChildEnded(_)
            | Event::ParentOrdered(_)
            | Event::RunAdmitted { .. }
            | Event::StepRetryRequested
            | Event::FormAdded { .. }
            | Event::CallAdded(_)
            | Event::CallRepeated { .. }
            | Event::ValueRecorded { .. }
            | Event::ErrorRaised(_)
            | Event::CallsUnmatched { .. }
            | Event::CallRemembered(_)
            | Event::RecordInherited { .. }
            | Event::ProxyOpened(_)
            | Event::ProxyClosed
            | Event::RequestReceived { .. }
            | Event::ToolsUnrecorded { .. }
            | Event::ErrorTraced(_)
            | Event::ApproversNamed(_)
            | Event::RunReplayed(_)
            | Event::StepApproximated
            | Event::CallsReused { .. }
            | Event::WarningsGiven { .. }
            | Event::ChangesRecorded { .. }
            | Event::ChangesRemembered { .. }
            | Event::SignalPassed { .. }
            | Event::ReplayDiverged(_) => Self::Nothing,
        }
    }
}

fn end_of_step(event: &Event) -> Option<SpanOutcome> {
    match Ends::of(event) {
        Ends::Step(outcome) => Some(outcome),
        Ends::Round(_) | Ends::Attempt(_) | Ends::Turn | Ends::Wait | Ends::Nothing => None,
    }
}

fn end_of_attempt(event: &Event) -> Option<SpanOutcome> {
    match Ends::of(event) {
        Ends::Step(outcome) | Ends::Attempt(outcome) => Some(outcome),
        Ends::Turn => Some(SpanOutcome::Completed),
        Ends::Round(_) | Ends::Wait | Ends::Nothing => None,
    }
}

fn end_of_wait(kind: WaitKind, event: &Event) -> Option<SpanOutcome> {
    match Ends::of(event) {
        Ends::Step(outcome) => Some(outcome),
        Ends::Turn | Ends::Wait => Some(SpanOutcome::Completed),
        // For all others, try-now only moves the time of the next attempt.
        Ends::Nothing if kind == WaitKind::Diverged && *event == Event::StepRetryRequested => {
            Some(SpanOutcome::Completed)
        }
        Ends::Round(_) | Ends::Attempt(_) | Ends::Nothing => None,
    }
}

/// What a step waits for, unless that is only the pause between two attempts or turns.
fn traced_wait(state: &StepState) -> Option<WaitKind> {
    let is_pause = matches!(
        state.waiting?,
        StepWait::NextAttempt { .. } | StepWait::NextTurn
    );
    state
        .wait_kind()
        .filter(|_| !is_pause || state.refused_since.is_some())
}
