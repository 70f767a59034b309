//! Decides about a call of a replay that no agent and no record has answered.

use std::sync::Arc;

use serde_json::Value;

use super::calls::{Asked, shown};
use crate::event::{Event, Remembered, SourceCall, WaitKind};
use crate::ids::{Attempt, Seq, StepIndex};
use crate::json::Json;
use crate::limits::REPLAY_NEAREST;
use crate::plan::Repeat;
use crate::replay::{CallKind, Miss, MissedCall, OnMiss, is_harmless};
use crate::run::machine::context::Context;
use crate::run::state::replay::{Replay, under};
use crate::run::{Run, StepStatus};
use crate::workflow::{Call, ReplayMode};

/// How much two inputs have in common: equal members, then the length of the equal beginning.
fn likeness(a: &Json, b: &Json) -> (usize, usize) {
    let members = match (a.to_value(), b.to_value()) {
        (Value::Object(a), Value::Object(b)) => {
            let equal = a.iter().filter(|(name, value)| b.get(*name) == Some(value));
            equal.count()
        }
        _ => 0,
    };
    let pairs = a.as_str().bytes().zip(b.as_str().bytes());
    (members, pairs.take_while(|(a, b)| a == b).count())
}

impl Run {
    /// Keeps a call that is about to start with this input, holds it, or lets the replay diverge. Returns false only if it
    /// may be made.
    pub(in crate::run) fn replay_call(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        input: &Json,
    ) -> bool {
        let Some(asked) = self.asked_with(step, input.clone()) else {
            let text = "the step calls nothing that a replay knows".to_owned();
            cx.note(self.divergence_at(step, text));
            return true;
        };
        let may_run = asked.kind == CallKind::Model || is_harmless(&asked.tool);
        // A further attempt is one of a call that has begun here.
        let is_new = self.status_of(step) == Some(StepStatus::Pending);
        match self.find_equal(step, &asked, None).filter(|_| is_new) {
            Some(source) => self.serve(cx, step, input.clone(), source),
            None if may_run => return false,
            None => self.serve_miss(cx, step, &asked, input.clone()),
        }
        true
    }

    /// The same for a local call that its function has sent. It reads no payload.
    pub(in crate::run) fn replay_local(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        call: &Call,
    ) -> bool {
        let options = call.read_options().unwrap_or_default();
        let input = call.input.clone();
        let input = input.unwrap_or_else(|| Json::from_trusted("{}"));
        let Some(asked) = self.asked_with(step, input) else {
            return true;
        };
        let without = options.call_id_in.as_deref();
        // Nobody is asked in a replay, so only the source can have approved it.
        let is_allowed = || {
            let digest = self.call_digest(&asked, None);
            let mut approved = self.calls_of(&asked.tool).map(|(_, _, call)| call);
            options.approval() == Ok(None)
                || approved.any(|call| call.digests.first() == digest.as_ref())
        };
        match self.find_equal(step, &asked, without) {
            Some(source) => self.serve(cx, step, Json::null(), source),
            None if options.replay == Some(ReplayMode::Enter) && is_allowed() => return false,
            None => self.serve_miss(cx, step, &asked, Json::null()),
        }
        true
    }

    /// The same for a wait. Returns false if it begins: a time, an inbox call beyond those of the source, or what the
    /// source has waited for in vain.
    pub(in crate::run) fn replay_wait(&self, cx: &mut Context<'_>, step: StepIndex) -> bool {
        let Some(asked) = self.asked_by_wait(step) else {
            return false;
        };
        match self.find_equal(step, &asked, None) {
            Some(source) => self.serve(cx, step, Json::null(), source),
            None if self.is_cut_short(step) || self.is_inbox(step) => return false,
            None => self.serve_miss(cx, step, &asked, Json::null()),
        }
        true
    }

    /// Whether the step lies where the source has left calls without an outcome.
    pub(in crate::run) fn is_cut_short(&self, step: StepIndex) -> bool {
        let mut around = self.outward_steps(step);
        around.any(|step| self.was_cut_short(step).is_some())
    }

    /// Whether the source has had this step without an outcome, so that no other call may stand in for it.
    fn is_left_open(&self, step: StepIndex) -> bool {
        self.was_cut_short(step).is_some()
            || self.added_by(step).is_none() && self.is_cut_short(step)
    }

    /// If the source has left this very step without an outcome: whether its timeout was the cause.
    pub(in crate::run) fn was_cut_short(&self, step: StepIndex) -> Option<bool> {
        let replay = self.facts.replay.as_ref();
        let cut_short = &replay
            .filter(|replay| !replay.cut_short.is_empty())?
            .cut_short;
        cut_short.get(&self.replay_key(step)).copied()
    }

    fn serve(&self, cx: &mut Context<'_>, step: StepIndex, input: Json, source: Seq) {
        cx.note(Event::StepKept { input, source }.of(step, Attempt(0)));
    }

    fn source_step(&self, event: Seq) -> Option<(&Remembered, &SourceCall)> {
        let done = self.facts.memory.as_ref()?.steps.get(&event)?;
        Some((done, done.call.as_deref()?))
    }

    /// The calls of the source of this tool, in their order.
    fn calls_of(&self, tool: &Arc<str>) -> impl Iterator<Item = (Seq, &Remembered, &SourceCall)> {
        let replay = self.facts.replay.iter();
        let events = replay.flat_map(move |replay| under(&replay.by_tool, tool.clone()));
        events.filter_map(|event| {
            let (done, call) = self.source_step(event)?;
            Some((event, done, call))
        })
    }

    /// A call with an equal input: the one at the same address, else the first unused one, else the last. What was sent
    /// to a wait is used only once, or a loop around the wait would never end.
    fn find_equal(&self, step: StepIndex, asked: &Asked, without: Option<&str>) -> Option<Seq> {
        let found = self.find_exact(step, asked, without);
        found.or_else(|| self.find_exact(step, &asked.as_exported()?, without))
    }

    fn find_exact(&self, step: StepIndex, asked: &Asked, without: Option<&str>) -> Option<Seq> {
        let replay = self.facts.replay.as_deref()?;
        let digest = without.and_then(|name| self.call_digest(asked, Some(name)));
        let digest = digest.or_else(|| self.call_digest(asked, None))?;
        let last = || under(&replay.by_input, digest).next_back();
        let elsewhere = || {
            let unused = under(&replay.unused_by_input, digest).next();
            unused.or_else(|| last().filter(|_| asked.kind != CallKind::Wait))
        };
        self.at_same_address(replay, step, digest)
            .or_else(|| elsewhere().filter(|_| !self.is_left_open(step)))
            .filter(|event| self.ends_poll(step, *event))
    }

    /// The addresses of added steps tell nothing, since they are numbered as they come.
    fn at_same_address(&self, replay: &Replay, step: StepIndex, digest: u128) -> Option<Seq> {
        let address = self
            .address(step)
            .filter(|_| self.added_by(step).is_none())?;
        let event = *replay.by_address.get(address.as_str())?;
        let (_, call) = self.source_step(event)?;
        (call.digests.first() == Some(&digest)).then_some(event)
    }

    /// Whether an outcome ends the step. Of a poll only the last output is recorded.
    fn ends_poll(&self, step: StepIndex, event: Seq) -> bool {
        self.source_step(event).is_some_and(|(done, call)| {
            done.error.is_some() || call.is_assumed || self.is_last_output(step, &done.output)
        })
    }

    /// False only if the step is a poll that would go on after this output.
    pub(super) fn is_last_output(&self, step: StepIndex, output: &Json) -> bool {
        let call = self.definition(step).filter(|step| step.is_call());
        let Some(Repeat::Until { condition, .. }) = call.and_then(|step| step.repeat.as_deref())
        else {
            return true;
        };
        let output = self.payload(output);
        output.is_some_and(|output| self.is_poll_done(step, condition, output) == Ok(true))
    }

    /// Decides about a call that the source has not made. `input` is what `step_kept` would store.
    fn serve_miss(&self, cx: &mut Context<'_>, step: StepIndex, asked: &Asked, input: Json) {
        let Some(replay) = self.facts.replay.as_deref() else {
            return;
        };
        let is_cut_short = self.is_cut_short(step);
        let next = under(&replay.unused_by_tool, asked.tool.clone()).next();
        let next = next.filter(|_| {
            replay.terms.options.on_miss == OnMiss::Next && self.was_cut_short(step).is_none()
        });
        if let Some(source) = next.filter(|event| self.ends_poll(step, *event)) {
            cx.note(Event::StepApproximated.of(step, Attempt(0)));
            return self.serve(cx, step, input, source);
        }
        let miss = self.miss_of(step, asked);
        if is_cut_short && asked.kind != CallKind::Wait {
            let input = shown(&asked.input);
            let event = Event::StepWaiting {
                kind: WaitKind::Approval,
                text: Some(format!("{}: {input}", miss.text).into()),
                until: None,
            };
            cx.note(self.about(step, event));
        } else {
            cx.note(Event::ReplayDiverged(Arc::new(miss)));
        }
    }

    fn miss_of(&self, step: StepIndex, asked: &Asked) -> Miss {
        let (tool, input) = (&asked.tool, shown(&asked.input));
        let candidates = self.calls_of(tool).take(REPLAY_NEAREST);
        let nearest = candidates.max_by_key(|(_, _, call)| {
            (
                likeness(&input, &call.input),
                std::cmp::Reverse(call.position),
            )
        });
        let text = match (nearest, asked.kind) {
            (Some((_, _, call)), _) if call.has_models => format!(
                "the step {tool} has calls of models inside; declare it with replay=\"enter\" if its body may run in a replay"
            ),
            (_, CallKind::Wait) => format!("the source has no answer to this wait ({tool})"),
            (Some(_), _) => format!("the source has not called {tool} with this input"),
            (None, _) => format!("the source has no result of {tool}"),
        };
        Miss {
            step: self.name_of(step),
            text,
            call: Some(MissedCall {
                step: self.name_of(step),
                tool: tool.clone(),
                input,
            }),
            nearest: nearest.map(|(_, done, call)| MissedCall {
                step: done.source_step.to_string(),
                tool: tool.clone(),
                input: call.input.clone(),
            }),
        }
    }
}
