//! Starts the calls that are ready, and advances a run as far as it can go without another command. A run has
//! `parallel_steps` slots for running calls, which the code calls *places*.
//!
//! ```text
//!   due timers ──┐
//!                ├──> when? ── false ──> StepSkipped
//!   ready queue ─┘     │ true            (dependents become ready)
//!                      └──> input ─────> StepStarted + StartStep
//! ```
//!
//! Every step is looked at once per release: the queue and the timers are kept by the fold, and no path here walks over
//! all steps of a plan unless the run is ending.
//!
//! A *held* call waits before it starts, as for an approval. A *kept* step takes an earlier result instead of running:
//! in a fork from its `memory` of the source run, and after undos from its own earlier execution. To *settle* a run is
//! to advance it until nothing more follows without a command.

use super::advance::failed;
use super::messages::{Effect, StartStep, Turn};
use super::spending::Shortfall;
use crate::event::{AddedEvent, Event, FailureReason};
use crate::ids::{Address, Attempt, StepIndex};
use crate::json::Json;
use crate::limits::Limits;
use crate::plan::{Delivery, Step};
use crate::run::machine::context::Context;
use crate::run::values::payloads::over_payload;
use crate::run::{Phase, Run, rewinds};
use crate::time::Timestamp;
use crate::tool::ToolError;
use crate::workflow::Call;

impl Run {
    /// Starts what may start, until the run's share of steps is running.
    pub(super) fn start_ready(&mut self, cx: &mut Context<'_>) {
        if !self.facts.agenda.held.is_empty() {
            self.start_held(cx);
        }
        while self.has_place(cx.limits, &cx.turn)
            && let Some(step) = self.next_to_start(cx.now)
        {
            self.try_start(cx, step);
        }
    }

    /// Whether another call may start in this turn.
    pub(in crate::run) fn has_place(&self, limits: &Limits, turn: &Turn) -> bool {
        self.may_begin_work()
            && self.calls_with_place() < limits.parallel_steps
            && !self.must_pause(turn)
    }

    /// The running calls that count against `parallel_steps`. Functions do not, or they could keep their own calls from
    /// starting.
    pub(in crate::run) fn calls_with_place(&self) -> usize {
        self.facts
            .calls
            .running
            .saturating_sub(self.facts.workflows.running)
    }

    /// Whether the run as a whole lets steps begin.
    pub(super) fn may_begin_work(&self) -> bool {
        self.phase == Phase::Running && !self.is_paused() && !self.is_kept_back()
    }

    /// A call starts, is skipped, is held, or fails.
    pub(in crate::run) fn try_start(&mut self, cx: &mut Context<'_>, step: StepIndex) {
        if let Err(error) = self.decide_start(cx, step) {
            cx.note(failed(step, Attempt(0), error));
        }
        self.commit(cx);
        self.settle(cx);
    }

    /// Steps whose back-off is over come before those that never ran.
    fn next_to_start(&self, now: Timestamp) -> Option<StepIndex> {
        match self.facts.agenda.timers.first() {
            Some((at, step)) if *at <= now => Some(*step),
            Some(_) | None => self.facts.agenda.ready.front().copied(),
        }
    }

    fn decide_start(&self, cx: &mut Context<'_>, step: StepIndex) -> Result<(), ToolError> {
        if self.facts.memory.is_some() && self.try_keep(cx, step) {
            return Ok(());
        }
        let (definition, executor) = (self.definition(step), self.executor(step));
        if executor.starts_on_request() {
            // The call waited for its next attempt or for a budget. Its function is now told that it may send the call.
            match executor.stores_a_request() {
                true => self.release_proxied(cx, step),
                false => self.let_local(cx, step, Event::StepReleased { input: None }),
            }
            return Ok(());
        }
        if definition.is_some_and(Step::is_child) {
            return self.begin_child(cx, step);
        }
        let Some(input) = self.input_of_attempt(cx, step)? else {
            return Ok(());
        };
        if let Some(error) = over_payload("input", &input, cx.limits) {
            return Err(error);
        }
        if self.mode().serves_from_source() && self.intercept(cx, step, &input) {
            return Ok(());
        }
        // Only undos, and restarts by a parent run, make completed steps begin again.
        if self.facts.undos.is_used() {
            if let Some(kept) = self.kept_for_input(step, &input) {
                cx.note(kept);
                return Ok(());
            }
            self.refused_repeat(step).map_or(Ok(()), Err)?;
        }
        if self.hold_for_approval(cx, step, &input, None) {
            return Ok(());
        }
        if let Some(error) = self.over_run(&input, cx.limits) {
            let text = self.blame(step, &error.message);
            cx.note(failed(step, Attempt(0), error));
            self.end_at_once(cx, FailureReason::Limit, text, Some(step));
        } else if definition.is_some_and(Step::is_model_call) {
            if let Some(short) = self.start_model(cx, step, input)? {
                self.lack_budget(cx, step, short);
            }
        } else if let Some(short) = self.tool_shortfall(step, cx.now) {
            self.lack_budget(cx, step, short);
        } else if self.hold_for_parent(cx, step) {
            return Ok(());
        } else if rewinds::may_have_been_made(self, step) {
            let attempt = self.last_attempt(step).next();
            cx.note(Event::StepStarted { input }.of(step, attempt));
            rewinds::doubt_lost_attempt(self, cx, step, attempt);
        } else {
            self.start_tool(cx, step, input);
        }
        Ok(())
    }

    /// Starts a call with the terms that its tool or its agent has for it.
    fn start_tool(&self, cx: &mut Context<'_>, step: StepIndex, input: Json) {
        let declared = self.declared_reconcile(step);
        let set = declared.map(|how| AddedEvent::ReconcileSet { how, retry: None });
        cx.decision
            .events
            .extend(set.map(|set| self.added(step, set)));
        let delivery = match declared.or(self.reconcile(step)) {
            Some(_) => Some(Delivery::AtMostOnce),
            None => self.new_delivery(step),
        };
        let terms = delivery.map(|delivery| Event::DeliverySet { delivery });
        self.start_call(cx, step, input, terms, |start| {
            start.delivery = delivery.unwrap_or(start.delivery)
        });
    }

    /// Starts a local call that its function has sent. Its input is the recorded one.
    pub(in crate::run) fn start_local(&self, cx: &mut Context<'_>, step: StepIndex, call: &Call) {
        if self.mode().serves_from_source() && self.intercept_local(cx, step, call) {
            return;
        }
        let input = || {
            call.input
                .clone()
                .unwrap_or_else(|| Json::from_trusted("{}"))
        };
        match self.refused_repeat(step) {
            Some(error) => cx.note(self.failure(step, error)),
            None if self.hold_for_approval(cx, step, &input(), None) => {}
            None => self.let_local(
                cx,
                step,
                Event::StepStarted {
                    input: Json::null(),
                },
            ),
        }
    }

    /// Notes the release or the start of a local call, if its budgets have room for it.
    fn let_local(&self, cx: &mut Context<'_>, step: StepIndex, event: Event) {
        match self.tool_shortfall(step, cx.now) {
            Some(short) => self.lack_budget(cx, step, short),
            None if matches!(event, Event::StepStarted { .. }) => {
                if self.hold_for_parent(cx, step) {
                    return;
                }
                let attempt = self.last_attempt(step).next();
                cx.note(event.of(step, attempt));
                if rewinds::may_have_been_made(self, step) {
                    rewinds::doubt_lost_attempt(self, cx, step, attempt);
                }
            }
            None => cx.note(self.about(step, event)),
        }
    }

    /// Lets a proxied call that does not fit into a budget ask for more, wait for such a question, or fail.
    pub(in crate::run) fn refuse_call(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        short: Shortfall,
    ) {
        self.lack_budget(cx, step, short);
    }

    /// Ends the wait of a proxied call once no budget around it asks a person. It starts with its next request.
    fn release_proxied(&self, cx: &mut Context<'_>, step: StepIndex) {
        let is_around = |asked| self.budget_owners(step).any(|owner| owner == asked);
        if !self.budget_questions().any(|(_, asked)| is_around(asked)) {
            cx.note(self.release_of(step));
        }
    }

    /// Starts a step whose work a child run does, unless it has to wait for room in a budget.
    pub(super) fn begin_child(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
    ) -> Result<(), ToolError> {
        let sources = || self.find_source_children(step);
        if let Some(short) = self.start_child(cx, step, sources)? {
            self.lack_budget(cx, step, short);
        }
        Ok(())
    }

    /// Starts the next attempt. The event `terms` is recorded after `step_started`, and `adjust` applies the same terms
    /// to the call.
    pub(in crate::run) fn start_call(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        input: Json,
        terms: Option<Event>,
        adjust: impl FnOnce(&mut StartStep),
    ) {
        let attempt = self.last_attempt(step).next();
        if let Some(mut start) = self.start_of(step, attempt, input.clone()) {
            adjust(&mut start);
            cx.decision.effects.push(Effect::StartStep(start));
        }
        cx.note(Event::StepStarted { input }.of(step, attempt));
        cx.decision
            .events
            .extend(terms.map(|terms| terms.of(step, attempt)));
    }

    /// What the call of an attempt is made with.
    pub(in crate::run) fn start_of(
        &self,
        step: StepIndex,
        attempt: Attempt,
        input: Json,
    ) -> Option<Box<StartStep>> {
        let (definition, state) = (self.definition(step)?, self.step(step)?);
        let tool = self.tool(step).filter(|_| definition.is_call())?;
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
            timeout: self.timeout(step),
            start_within: definition.start_within,
            refused_since: state.refused_since,
            delivery: self.delivery(step),
            model: None,
            proxied: None,
        }))
    }

    /// The input of the next attempt; `None` if the step is skipped or held instead.
    fn input_of_attempt(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
    ) -> Result<Option<Json>, ToolError> {
        // A further attempt of a round gets what the first got: nothing it depends on has changed.
        if let Some(input) = self.step(step).and_then(|state| state.input.as_ref()) {
            return Ok(Some(
                self.payload(input).cloned().unwrap_or_else(Json::null),
            ));
        }
        if let Some(driver) = self.driver_around(step) {
            return driver.added_input(cx, self, step);
        }
        if !self.is_wanted(step)? {
            cx.note(Event::StepSkipped.of(step, Attempt(0)));
            return Ok(None);
        }
        self.definition(step)
            .map(|definition| self.resolve_input(step, definition))
            .transpose()
    }

    /// Ends the run or advances its steps until nothing more follows without a command, or the turn must stop.
    pub(in crate::run) fn settle(&mut self, cx: &mut Context<'_>) {
        loop {
            self.ending(cx);
            // A node that goes down begins nothing new.
            let may_follow = match self.phase {
                Phase::Running => cx.limits.parallel_steps > 0 && self.may_begin_work(),
                phase => matches!(phase, Phase::Failing | Phase::Cancelling),
            };
            if cx.decision.events.is_empty()
                && may_follow
                && !self.must_pause(&cx.turn)
                && let Some(step) = self.facts.agenda.unsettled.first().copied()
            {
                self.advance(cx, step);
                debug_assert!(
                    !cx.decision.events.is_empty(),
                    "nothing follows of step {step}"
                );
            }
            if cx.decision.events.is_empty() || !self.commit(cx) {
                return;
            }
        }
    }
}
