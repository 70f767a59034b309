//! What may start next, and what follows from a run's state without any input.
//!
//! ```text
//!   due timers ──┐
//!                ├──> when? ── false ──> StepSkipped
//!   ready queue ─┘     │ true            (dependents become ready)
//!                      └──> input ─────> StepStarted + StartStep
//! ```
//!
//! Every step is looked at once per release: the queue and the timers are kept by the fold, and no
//! path here walks over all steps of a plan unless the run is ending.

use super::follow::failed;
use super::messages::{Decision, Effect, StartStep, Turn};
use super::payloads::over_payload;
use super::{Phase, Run};
use crate::event::{Event, FailureReason, Record};
use crate::ids::{Address, Attempt, Seq, StepIndex};
use crate::json::Json;
use crate::limits::Limits;
use crate::plan::{Action, Step};
use crate::time::Timestamp;
use crate::tool::ToolError;

/// What happens to a step that may start.
enum Start {
    With(Json),
    Skip,
    Fail(ToolError),
    /// Not even its start fits into the run.
    RunIsFull(ToolError),
}

impl Run {
    /// Starts what may start, until the run's share of steps is running.
    pub(super) fn start_ready(
        &mut self,
        now: Timestamp,
        limits: &Limits,
        decision: &mut Decision,
        turn: &mut Turn,
    ) {
        while self.phase == Phase::Running
            && self.running < limits.parallel_steps
            && !self.must_pause(turn)
        {
            let Some(step) = self.next_to_start(now) else {
                return;
            };
            self.decide_start(step, limits, decision);
            self.commit(decision, now, limits, turn);
            self.settle(now, limits, decision, turn);
        }
    }

    /// Steps whose back-off is over come before those that never ran.
    fn next_to_start(&self, now: Timestamp) -> Option<StepIndex> {
        match self.timers.first() {
            Some((at, step)) if *at <= now => Some(*step),
            Some(_) | None => self.ready.front().copied(),
        }
    }

    fn decide_start(&self, step: StepIndex, limits: &Limits, decision: &mut Decision) {
        let is_call = self.definition(step).is_some_and(Step::is_call);
        let Some(state) = self.step(step).filter(|_| is_call) else {
            return;
        };
        let attempt = state.attempt.next();
        match self.consider(step, limits) {
            Start::With(input) => {
                let event = Event::StepStarted {
                    input: input.clone(),
                };
                decision.note(event.of(step, attempt));
                decision
                    .effects
                    .extend(self.start_of(step, attempt, input).map(Effect::StartStep));
            }
            Start::Skip => decision.note(Event::StepSkipped.of(step, Attempt(0))),
            Start::Fail(error) => decision.note(failed(step, Attempt(0), error)),
            Start::RunIsFull(error) => {
                let text = self.blame(step, &error.message);
                decision.note(failed(step, Attempt(0), error));
                self.end_at_once(FailureReason::Limit, text, Some(step), decision);
            }
        }
    }

    /// What the call of an attempt is made with.
    pub(super) fn start_of(
        &self,
        step: StepIndex,
        attempt: Attempt,
        input: Json,
    ) -> Option<Box<StartStep>> {
        let (definition, state) = (self.definition(step)?, self.step(step)?);
        let Action::Call(tool) = &definition.action else {
            return None;
        };
        let is_poll = definition.repeat.is_some();
        Some(Box::new(StartStep {
            step,
            address: self
                .address(step)
                .unwrap_or_else(|| Address::from(&definition.id)),
            turn: is_poll.then_some(state.turns_before + state.turns + 1),
            attempt,
            round: state.key_round.unwrap_or(self.round),
            tool: tool.clone(),
            secrets: self.secrets(step, &input),
            links: self.links(step, &input),
            input,
            timeout: definition.timeout,
            start_within: definition.start_within,
            refused_since: state.refused_since,
            delivery: self.delivery(step),
        }))
    }

    fn consider(&self, step: StepIndex, limits: &Limits) -> Start {
        // A further attempt of a round gets what the first got: nothing it depends on has changed.
        let known = self.step(step).and_then(|state| state.input.as_ref());
        let input = match known {
            Some(input) => self
                .payloads
                .value(input)
                .cloned()
                .unwrap_or_else(Json::null),
            None => {
                let template = self.definition(step).map(|step| &step.input);
                let resolve = |template| self.resolve(step, "input", template);
                match (self.is_wanted(step), template) {
                    (Ok(false), _) => return Start::Skip,
                    (Err(error), _) => return Start::Fail(error),
                    (Ok(true), template) => match template.map(resolve).transpose() {
                        Ok(input) => input.unwrap_or_else(Json::null),
                        Err(error) => return Start::Fail(error),
                    },
                }
            }
        };
        if let Some(error) = over_payload("input", &input, limits) {
            return Start::Fail(error);
        }
        match self.over_run(&input, limits) {
            Some(error) => Start::RunIsFull(error),
            None => Start::With(input),
        }
    }

    /// Carries out what follows from the run's state without an input, as far as the turn has room for it.
    pub(super) fn settle(
        &mut self,
        now: Timestamp,
        limits: &Limits,
        decision: &mut Decision,
        turn: &mut Turn,
    ) {
        loop {
            self.ending(limits, decision);
            // A node that goes down begins nothing new.
            let may_follow = match self.phase {
                Phase::Running => limits.parallel_steps > 0,
                phase => matches!(phase, Phase::Failing | Phase::Cancelling),
            };
            if decision.events.is_empty()
                && may_follow
                && !self.must_pause(turn)
                && let Some(step) = self.unsettled.first().copied()
            {
                self.follow(step, now, limits, decision);
                debug_assert!(
                    !decision.events.is_empty(),
                    "nothing follows of step {step}"
                );
            }
            if decision.events.is_empty() || !self.commit(decision, now, limits, turn) {
                return;
            }
        }
    }

    /// Turns what was decided into records of the turn and leaves the decision empty. Returns false if it was
    /// decided without a payload that it needs: then the turn asks for that instead.
    pub(super) fn commit(
        &mut self,
        decision: &mut Decision,
        now: Timestamp,
        limits: &Limits,
        turn: &mut Turn,
    ) -> bool {
        let was_loading = self.payloads.is_loading();
        let missing = self.payloads.take_missing(self.seq.next());
        if !missing.is_empty() {
            *decision = Decision::default();
            // One request at a time: this decision is made again, and asks again.
            turn.effects
                .extend((!was_loading).then_some(Effect::Load(missing)));
            return false;
        }
        for fact in decision.events.drain(..) {
            let mut record = fact.record(self.seq.next(), now);
            self.payloads.set_apart(&mut record, limits);
            // What is decided on a state always fits it; the tests hold this for every event.
            debug_assert_eq!(self.check(&record), Ok(()));
            match self.is_eager(&record) {
                true => turn.eager = true,
                false if no_effect_may_precede(&record.event) => self.unsaved = record.seq,
                false => {}
            }
            self.absorb(&record);
            turn.records.push(record);
        }
        turn.effects.append(&mut decision.effects);
        true
    }

    /// Whether nothing may follow from this event before it is durable.
    ///
    /// What a crash may take back without harm is lazy: that an attempt failed which may be repeated,
    /// that a step was skipped, that a pure one started or completed, and that a run with a plan was
    /// accepted, as long as the caller has no response. A pure step may then run again, which nobody
    /// notices, since no event is published before it is durable.
    fn is_eager(&self, record: &Record) -> bool {
        let step = record.step.and_then(|(step, _)| self.definition(step));
        match &record.event {
            Event::RunAccepted(accepted) => accepted.plan.is_none(),
            // Of a run that was accepted earlier it must be on disk, or a step that kills the process
            // could do so for ever.
            Event::RunStarted => self.unsaved == Seq(0),
            // A call with effects that went out must be known after a crash: its idempotency key
            // depends on it. So must a pure one where nothing else on disk shows that the run was at
            // work, or that could crash its process for ever; and each one once a crash was counted, so
            // that the next is counted against the right step.
            Event::StepStarted { .. } if step.is_some_and(|step| !step.is_call()) => false,
            Event::StepStarted { .. } => {
                let alone = self.running == 0 && self.unsaved == Seq(0);
                !step.is_some_and(Step::is_pure) || alone || self.is_suspect
            }
            // That of a group follows from its steps.
            Event::StepCompleted { .. } => {
                !step.is_some_and(|step| step.is_pure() || step.body().is_some())
            }
            Event::StepAttemptFailed { .. }
            | Event::StepSkipped
            | Event::StepsAdded { .. }
            | Event::StepRepeats { .. } => false,
            // The safe side: what is not named above is eager, also events that will be added.
            _ => true,
        }
    }
}

/// Whether this lazy event must be durable before a step with effects starts.
fn no_effect_may_precede(event: &Event) -> bool {
    matches!(event, Event::RunAccepted(_) | Event::StepCompleted { .. })
}
