//! The bulk actions that answer in place of a person, by sending the signal that a person would. They answer two
//! things: a *hold*, in which a workflow waits for a decision because its calls differ from the recorded ones, and a
//! question about a call's unknown outcome. `seen` is the last event that a run had when it was selected for the
//! action.

use crane_core::approvers::Sender;
use crane_core::bulk::EffectAction;
use crane_core::run::{OpenWaits, RunMessage, Signal, SignalKind, SignalTo};
use crane_core::{Address, Json, RunId, Seq, Timestamp};
use serde::Deserialize;
use serde_json::json;

use super::Later;
use crate::error::{ErrorKind, RouteError};
use crate::protocol::{By, RenderedRun, Request, RunWaits};
use crate::router::run_of;
use crate::routing::Routing;

#[derive(Deserialize)]
struct Hold {
    step: Address,
    since: Timestamp,
}

#[derive(Deserialize)]
struct Question {
    step: Address,
    outcome: Call,
}

#[derive(Deserialize)]
struct Call {
    attempt: u32,
    #[serde(default)]
    ended: bool,
    #[serde(default, deserialize_with = "is_present")]
    found: bool,
    #[serde(default, deserialize_with = "is_present")]
    late_result: bool,
}

fn is_present<'de, D: serde::Deserializer<'de>>(member: D) -> Result<bool, D::Error> {
    serde::de::IgnoredAny::deserialize(member).map(|_| true)
}

impl Routing {
    /// Answers the workflow functions that were already held at the event `seen`. A later hold may be about another
    /// call, which nobody has decided on.
    pub(super) async fn answer_holds(
        &self,
        answer: &str,
        id: RunId,
        seen: Seq,
        by: By,
    ) -> Result<(), RouteError> {
        let request = Request::Waits(Box::new(RunWaits {
            all_doubts: false,
            kinds: Vec::new(),
            diverged: true,
            after: None,
            limit: usize::MAX,
        }));
        let open = self.send_to_run(id, &request).await?;
        let open: Vec<Hold> = serde_json::from_slice(&open.text).map_err(RouteError::internal)?;
        // The events are read after the waits, so that they include the start of every hold that is newer than `seen`.
        let events = self.events_after(id, seen).await?;
        let (new, selected): (Vec<_>, Vec<_>) = open.into_iter().partition(|hold| {
            let begins = |it: &Later| it.r#type == "code_diverged" && it.step == hold.step.as_str();
            events.iter().any(begins)
        });
        // The answer may be recorded long before the function follows it.
        let is_done = |it: &Later| {
            let is_function = it.step.as_str().is_some_and(|step| step.ends_with(":code"));
            it.r#type == "signal_received"
                && is_function
                && (it.data.as_ref()).is_some_and(|members| members.to_value()["data"] == answer)
        };
        if selected.is_empty() && !events.iter().any(is_done) {
            let problem = match new.is_empty() {
                true => "is not held, so there is nothing to answer",
                false => "was held after it had been selected; look at it, and answer again",
            };
            let message = format!("run {id} {problem}");
            return Err(RouteError::new(ErrorKind::Conflict, message));
        }
        for Hold { step, since } in selected {
            let request = Request::Message(RunMessage::Signal(Box::new(Signal {
                to: SignalTo::Question(step, since),
                data: Json::from_value(&answer.into()),
                by: by.clone(),
                key: None,
                kind: SignalKind::Any,
                sender: Sender::default(),
            })));
            self.send_to_run(id, &request).await?;
        }
        Ok(())
    }

    /// Answers the questions about outcomes that were already open at the event `seen`. A later question is about
    /// another attempt, which nobody has looked into.
    pub(super) async fn answer_outcomes(
        &self,
        action: EffectAction,
        id: RunId,
        seen: Seq,
        by: By,
    ) -> Result<(), RouteError> {
        let request = Request::Waits(Box::new(RunWaits {
            all_doubts: false,
            kinds: vec![OpenWaits::OUTCOME],
            diverged: false,
            after: None,
            limit: usize::MAX,
        }));
        let open = self.send_to_run(id, &request).await?;
        let mut open: Vec<Question> =
            serde_json::from_slice(&open.text).map_err(RouteError::internal)?;
        // The events are read after the waits, so that they include the start of every question that is newer than
        // `seen`.
        let events = self.events_after(id, seen).await?;
        open.retain(|question| {
            let begins =
                |it: &Later| it.r#type == "outcome_asked" && it.step == question.step.as_str();
            !events.iter().any(begins)
        });
        let how = if action == EffectAction::RepeatCalls {
            "repeated"
        } else {
            "failed"
        };
        let is_done = |it: &Later| {
            let data = || it.data.as_ref().map(Json::to_value).unwrap_or_default();
            // A repeat is recorded before the look-up that it waits for.
            it.r#type == "call_settled" && data()["how"] == how
                || it.r#type == "look_up_requested"
                    && action == EffectAction::RepeatCalls
                    && data()["repeat"].is_object()
        };
        if open.is_empty() && !events.iter().any(is_done) {
            let message = format!(
                "the question of run {id} has ended since it was selected; look at the run"
            );
            return Err(RouteError::new(ErrorKind::Conflict, message));
        }
        // The same request, sent a second time, must not repeat a call that nobody has looked into.
        if action == EffectAction::RepeatCalls
            && let Some(again) = open.iter().find(|it| it.outcome.attempt > 1)
        {
            let (step, attempt) = (&again.step, again.outcome.attempt);
            let message = format!(
                "{step} was made again; if that had no effect either: crane runs answer {id} {step} --repeat --attempt {attempt}"
            );
            return Err(RouteError::new(ErrorKind::Conflict, message));
        }
        for Question { step, outcome } in open {
            let answer = json!({ "outcome": action.as_str(), "attempt": outcome.attempt });
            let request = Request::Message(RunMessage::Signal(Box::new(Signal {
                to: SignalTo::Step(step),
                data: Json::from_value(&answer),
                by: by.clone(),
                key: None,
                kind: SignalKind::Any,
                sender: Sender::default(),
            })));
            self.send_to_run(id, &request).await?;
        }
        Ok(())
    }

    /// Settles the calls that had ended in doubt at the event `seen` as not done.
    pub(super) async fn fail_ended_calls(
        &self,
        id: RunId,
        seen: Seq,
        by: By,
    ) -> Result<(), RouteError> {
        let request = Request::Waits(Box::new(RunWaits {
            kinds: vec![OpenWaits::OUTCOME],
            diverged: false,
            all_doubts: true,
            after: None,
            limit: usize::MAX,
        }));
        let calls = self.send_to_run(id, &request).await?;
        let mut calls: Vec<Question> =
            serde_json::from_slice(&calls.text).map_err(RouteError::internal)?;
        // Nobody has looked into a call with a later event.
        let events = self.events_after(id, seen).await?;
        calls.retain(|call| {
            call.outcome.ended && !events.iter().any(|it| it.step == call.step.as_str())
        });
        if let Some(call) = calls
            .iter()
            .find(|it| it.outcome.found || it.outcome.late_result)
        {
            let step = &call.step;
            let message = format!(
                "{step} has a late result, or its look-up has found one; read that, and answer for this call alone: crane runs answer {id} {step}"
            );
            return Err(RouteError::new(ErrorKind::Conflict, message));
        }
        for Question { step, outcome } in calls {
            let answer = json!({ "outcome": "fail", "attempt": outcome.attempt });
            let request = Request::Message(RunMessage::Signal(Box::new(Signal {
                to: SignalTo::Step(step),
                data: Json::from_value(&answer),
                by: by.clone(),
                key: None,
                kind: SignalKind::Any,
                sender: Sender::default(),
            })));
            self.send_to_run(id, &request).await?;
        }
        Ok(())
    }

    async fn send_to_run(&self, id: RunId, request: &Request) -> Result<RenderedRun, RouteError> {
        let response = Box::pin(self.send(id, request)).await?;
        run_of(id, response)?.ok_or_else(|| RouteError::not_found(id))
    }
}
