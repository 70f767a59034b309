//! Builds the tracing spans of a run. A span is created by the event that ends it, and its start is read from the state
//! before that event. So no span is ever open in memory, and it can end on another node than it began on.
//!
//! A *round* is one try of the whole run, so each retry begins a new one. A `Record` is an event with its sequence
//! number and time.

use crate::budget::BudgetKind;
use crate::event::{AddedEvent, Class, Event, Record, Settlement, WaitKind};
use crate::ids::{Round, StepIndex};
use crate::money::Usd;
use crate::run::{Run, StepState, StepStatus, WaitReason};
use crate::tool::ErrorKind;
use crate::trace::{Operation, Span, SpanKey, SpanOutcome};

/// The label by which the runs of a chat name their conversation.
const CONVERSATION_LABEL: &str = "conversation";

impl Run {
    /// Sets whether turns return their spans ([`crate::run::Turn::spans`]).
    pub fn make_spans(&mut self, is_on: bool) {
        self.live.makes_spans = is_on;
    }

    /// The span that `record` ends, if any. Call it before the record is applied, while the state still has the span's
    /// start. `earlier` are the records of the same turn so far.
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

    /// The span of a round. The first round is the root of the trace. That span was exported when it ended, so each
    /// retry is a child of it.
    fn round_span(&self, record: &Record) -> Option<Span> {
        let outcome = record.event.is_terminal().then(|| outcome(&record.event))?;
        let accepted = self.accepted.as_ref()?;
        // Use the plan's name only if the plan was submitted. A planner may name its plan after the prompt, and traces
        // must not contain inputs.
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

    /// The span that an event of this step ends, if any. What the step was doing decides which kind of span that is.
    fn step_span(&self, step: StepIndex, record: &Record, earlier: &[Record]) -> Option<Span> {
        let (state, id) = (self.step(step)?, &self.definition(step)?.id);
        let (leaf, mut cost) = (SpanKey::EndedBy(record.seq), None);
        let (key, start, operation, outcome) = if let Some(group) = self.facts.groups.get(&step) {
            // A step with steps inside has one span for each round, which is the parent of their spans. If it continues
            // after a drop, that span has been exported, so the rest gets another.
            let first = SpanKey::Group(self.round, step);
            let outcome = end_of_step(&record.event)?;
            let operation = match self.driver(step) {
                Some(driver) => driver.operation(id),
                None => Operation::Step(id.clone()),
            };
            cost = self.cost_so_far(Some(step));
            (
                if group.is_continued { leaf } else { first },
                state.started_at.unwrap_or(record.at),
                operation,
                outcome,
            )
        } else if state.status == StepStatus::Running {
            // A call has one span for each attempt.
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
            // A wait has a span too. The spans of a child run name this one as their parent before it has ended, so its
            // id cannot come from the event that ends it.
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

    /// The id of the conversation with a model that a step conducts or belongs to; `None` for other steps.
    fn conversation_id(&self, step: StepIndex) -> Option<String> {
        let converses = |step: &StepIndex| {
            self.driver(*step)
                .is_some_and(|driver| driver.has_conversation())
        };
        let own = || (converses(&step) || self.model_use(step).is_some()).then_some(step);
        let holder = self.added_by(step).filter(converses).or_else(own)?;
        let named = self.accepted.as_ref()?.labels.get(CONVERSATION_LABEL);
        match (named, self.thread()) {
            (Some(named), _) => Some(named.clone()),
            // Use a hash, since the key of a thread often names a person.
            (None, Some(thread)) => Some(thread.line().to_string()),
            (None, None) => Some(format!("{}/{}", self.id, self.address(holder)?)),
        }
    }

    /// What an attempt has called, and its cost. The usage of a model is recorded by `model_settled` in the same turn
    /// that ends the attempt, so it is looked up in `earlier`.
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

/// The outcome of the span that an event ends.
fn outcome(event: &Event) -> SpanOutcome {
    use SpanOutcome::{Cancelled, Completed, Failed};
    match event {
        Event::RunFailed { reason, .. } => Failed(reason.as_str()),
        Event::StepFailed { error, .. } | Event::StepAttemptFailed { error, .. } => {
            Failed(error.kind.as_str())
        }
        Event::StepAttemptLost { .. } => Failed("lost"),
        Event::CodeDiverged(_) => Failed(WaitKind::Diverged.as_str()),
        Event::RunCancelled | Event::StepCancelled { .. } => Cancelled,
        _ if matches!(event.added_event(), Some(AddedEvent::CallInDoubt { .. })) => {
            Failed(ErrorKind::OutcomeUnknown.as_str())
        }
        _ => Completed,
    }
}

fn end_of_step(event: &Event) -> Option<SpanOutcome> {
    (event.class() == Class::EndsStep).then(|| outcome(event))
}

fn end_of_attempt(event: &Event) -> Option<SpanOutcome> {
    let ends = match event {
        // An unavailable tool was not called: the next attempt has the same number, and this time belongs to a wait.
        Event::StepAttemptFailed { error, .. } => error.kind != ErrorKind::Unavailable,
        _ => matches!(
            event.class(),
            Class::EndsStep | Class::EndsAttempt | Class::EndsTurn
        ),
    };
    ends.then(|| outcome(event))
}

fn end_of_wait(kind: WaitKind, event: &Event) -> Option<SpanOutcome> {
    let ends = match event {
        // For other kinds of wait, try-now only moves the time of the next attempt.
        Event::StepRetryRequested => kind == WaitKind::Diverged,
        _ => matches!(
            event.class(),
            Class::EndsStep | Class::EndsTurn | Class::EndsWait
        ),
    };
    ends.then(|| outcome(event))
}

/// What a step waits for, if that wait gets a span. The pause between two attempts or iterations gets none, unless the
/// step pauses because its tool has refused the call.
fn traced_wait(state: &StepState) -> Option<WaitKind> {
    let is_pause = matches!(
        state.wait_reason()?,
        WaitReason::NextAttempt { .. } | WaitReason::NextTurn
    );
    state
        .wait_kind()
        .filter(|_| !is_pause || state.refused_since.is_some())
}
