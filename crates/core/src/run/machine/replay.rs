//! What the machine does differently in a replay: it ends at a miss, skips time, and never waits for anybody.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::event::{Event, FailureReason, WaitKind};
use crate::ids::StepIndex;
use crate::json::Json;
use crate::replay::{Miss, is_replay_group};
use crate::run::machine::context::Context;
use crate::run::{ModelUse, Phase, Run};
use crate::time::Timestamp;
use crate::workflow::Call;

impl Run {
    /// The event with which a replay diverges at a step, for another reason than a call.
    pub(in crate::run) fn divergence_at(&self, step: StepIndex, text: String) -> Event {
        Event::ReplayDiverged(Arc::new(Miss {
            step: self.name_of(step),
            text,
            call: None,
            nearest: None,
        }))
    }

    /// Why the functions of the run cannot be replayed, if they use tools without a step.
    pub(in crate::run) fn unrecorded_problem(&self) -> Option<String> {
        let names = Vec::from_iter(self.facts.workflows.unrecorded.iter().map(|name| &**name));
        (!names.is_empty()).then(|| {
            let names = names.join(", ");
            format!("the function uses {names:.500} without a step, so no record can answer for that; make it a step")
        })
    }

    /// The model and the cost of a step that has called one.
    pub(in crate::run) fn answer_of_model(&self, step: StepIndex) -> Option<&ModelUse> {
        self.model_use(step)
    }

    /// The value of `run.scheduled_at` in a replay of this run.
    pub(in crate::run) fn time_to_replay(&self) -> Arc<str> {
        self.tick_or_start().into()
    }

    /// Ends a replay that has diverged. Returns whether it did.
    pub(super) fn end_diverged(&self, cx: &mut Context<'_>) -> bool {
        let is_open = matches!(self.phase, Phase::Running | Phase::Failing) && !self.is_undoing();
        let Some(miss) = self.miss().filter(|_| is_open) else {
            return false;
        };
        let error = match miss.step.is_empty() {
            true => miss.text.clone(),
            false => format!("{}: {}", miss.step, miss.text),
        };
        self.end_at_once(cx, FailureReason::Diverged, error.into(), None);
        true
    }

    /// Decides about a call of a replay that is about to start. Returns false only if it may be made.
    pub(super) fn intercept(&self, cx: &mut Context<'_>, step: StepIndex, input: &Json) -> bool {
        if !self.executor(step).runs_in_replays() {
            return self.replay_call(cx, step, input);
        }
        let group = self
            .accepted
            .as_ref()
            .and_then(|run| run.worker_group.as_deref());
        if !is_replay_group(group) {
            let text = "only a replay worker may run the function of a workflow; start one with `crane eval run --work COMMAND`";
            cx.note(self.divergence_at(step, text.to_owned()));
        }
        !is_replay_group(group)
    }

    /// The same for a local call that its function has sent.
    pub(super) fn intercept_local(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        call: &Call,
    ) -> bool {
        self.is_replay() && (self.miss().is_some() || self.replay_local(cx, step, call))
    }

    /// The beginning of a wait in a replay: a time is over at once, unless the source has not seen its end either.
    pub(super) fn without_time(&self, step: StepIndex, mut event: Event, now: Timestamp) -> Event {
        if let Event::StepWaiting {
            kind: WaitKind::Time,
            until,
            ..
        } = &mut event
            && self.is_replay()
            && !self.is_cut_short(step)
        {
            *until = Some(now);
        }
        event
    }

    /// The event for the calls that a function has made of those that it has taken over; `unreached` has the ids of all
    /// that it has not made. A proxied call counts when its request comes.
    pub(in crate::run) fn reused_calls(
        &self,
        workflow: StepIndex,
        unreached: &[Arc<str>],
    ) -> Option<Event> {
        let unreached = BTreeSet::from_iter(unreached);
        let is_reached = |step: &&StepIndex| {
            let call = self
                .recorded_call(**step)
                .filter(|_| self.executor(**step).is_matched_by_id());
            self.parent_of(**step) == Some(workflow)
                && call.is_some_and(|call| !unreached.contains(&call.id))
        };
        let reached = self
            .facts
            .replay
            .as_ref()?
            .unreached
            .iter()
            .filter(is_reached);
        let steps = Vec::from_iter(reached.filter_map(|step| self.address(*step)));
        (!steps.is_empty()).then_some(Event::CallsReused { steps })
    }

    /// Lets a replay go on in which everything waits: what has timed out in the source does so now, else the next wait or
    /// pause ends. If there is none, it has diverged. Returns whether anything has happened.
    pub(super) fn skip_idle_time(&mut self, cx: &mut Context<'_>) -> bool {
        let agenda = &self.facts.agenda;
        let is_busy = self.facts.calls.running > 0
            || self.facts.children.are_open()
            || !(agenda.ready.is_empty()
                && agenda.timers.is_empty()
                && agenda.unsettled.is_empty());
        if is_busy || self.phase != Phase::Running || self.is_undoing() || self.is_paused() {
            return false;
        }
        let mut due = agenda.deadlines.iter().map(|(_, step)| *step);
        let timed_out = due
            .clone()
            .find(|step| self.was_cut_short(*step) == Some(true));
        let asking = agenda.held.iter().chain(agenda.asking.keys()).next();
        match (
            timed_out.or_else(|| due.find(|step| self.waits_for_time(*step))),
            asking,
        ) {
            (Some(step), _) => self.time_is_over(cx, step),
            (None, Some(step)) => {
                let question = self.step(*step).and_then(|state| state.question.as_deref());
                let text = format!(
                    "nobody answers in a replay ({})",
                    question.unwrap_or("a budget")
                );
                cx.note(self.divergence_at(*step, text));
            }
            (None, None) => return false,
        }
        let before = self.seq;
        self.commit(cx);
        self.settle(cx);
        self.seq > before
    }
}
