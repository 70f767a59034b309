//! Decides what a replay does with a call that is about to start. This is where a replay is kept from having effects.
//!
//! If the replayed run (the *source*) made an equal call, its result is reused (*kept*). Otherwise models, harmless
//! tools and steps declared with `replay="enter"` may run for real. Any other call is a *miss*. It takes the source's
//! next result of that tool if `on_miss` says so. It waits if the source was *cut short* there, that is, left this step
//! or one around it without an outcome. Failing both, the replay fails as *diverged*.
//!
//! Calls that were already answered by following the source's agent or workflow record do not come here. A *local call*
//! is a step that runs in the process of its workflow's function.

use std::sync::Arc;

use serde_json::Value;

use super::calls::{Asked, shown};
use crate::event::{Event, Remembered, SourceCall, WaitKind};
use crate::ids::{Attempt, Seq, StepIndex};
use crate::json::Json;
use crate::limits::REPLAY_NEAREST;
use crate::plan::Repeat;
use crate::replay::{CallKind, Miss, MissedCall, OnMiss, is_harmless, is_replay_group};
use crate::run::machine::context::Context;
use crate::run::replays::SourceIndex;
use crate::run::{Run, StepStatus};
use crate::workflow::{Call, ReplayMode};

/// Ranks how alike two inputs are: first by their number of equal members, then by the length of their common prefix.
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
    /// Decides about a call of a replay that is about to start. Returns false only if the call may be made.
    pub(in crate::run) fn intercept(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        input: &Json,
    ) -> bool {
        if !self.executor(step).runs_in_replays() {
            return self.replay_call(cx, step, input);
        }
        // The step is a workflow's function. It has to run, since only then does it show its calls, but not on an
        // ordinary worker.
        let group = self
            .accepted
            .as_ref()
            .and_then(|run| run.worker_group.as_deref());
        if is_replay_group(group) {
            return false;
        }
        let text = "only a replay worker may run the function of a workflow; start one with `crane eval run --work COMMAND`";
        cx.note(self.divergence_at(step, text.to_owned()));
        true
    }

    /// Decides about a local call that the function of a replay has sent. Returns false only if the call may be made.
    pub(in crate::run) fn intercept_local(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        call: &Call,
    ) -> bool {
        // A replay that has diverged is about to fail, and starts nothing more.
        self.miss().is_some() || self.replay_local(cx, step, call)
    }

    /// Answers a call from the source, makes it wait, or lets the replay diverge. Returns false only if the call may be
    /// made.
    fn replay_call(&self, cx: &mut Context<'_>, step: StepIndex, input: &Json) -> bool {
        let Some(asked) = self.asked_with(step, input.clone()) else {
            let text = "the step calls nothing that a replay knows".to_owned();
            cx.note(self.divergence_at(step, text));
            return true;
        };
        let may_run = asked.kind == CallKind::Model || is_harmless(&asked.tool);
        // A further attempt belongs to a call that really began in this replay, so it is not answered from the source.
        let is_new = self.status_of(step) == Some(StepStatus::Pending);
        match self.find_equal(step, &asked, None).filter(|_| is_new) {
            Some(source) => self.serve(cx, step, input.clone(), source),
            None if may_run => return false,
            None => self.serve_miss(cx, step, &asked, input.clone()),
        }
        true
    }

    /// Does for a local call what `replay_call` does for other calls. It reads no payload.
    fn replay_local(&self, cx: &mut Context<'_>, step: StepIndex, call: &Call) -> bool {
        let options = call.read_options().unwrap_or_default();
        let input = call.input.clone();
        let input = input.unwrap_or_else(|| Json::from_trusted("{}"));
        let Some(asked) = self.asked_with(step, input) else {
            return true;
        };
        // This member of the input has the id of a model's tool call, which changes whenever the model is asked anew.
        let without = options.call_id_in.as_deref();
        // Nobody is asked in a replay. So a call that needs an approval may run only if the source made it with exactly
        // this input.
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

    /// Ends a wait as the source did, or lets the replay diverge. Returns false if the wait begins instead: a wait for
    /// a time, a wait for a thread's messages beyond those of the source, or a wait that never ended in the source.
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

    /// Whether the source left this step without an outcome, so that an equal call from elsewhere must not stand in for
    /// it. For a step of the plan, it is enough that a step around it was cut short.
    fn is_left_open(&self, step: StepIndex) -> bool {
        self.was_cut_short(step).is_some()
            || self.added_by(step).is_none() && self.is_cut_short(step)
    }

    /// Ends the step with the outcome of the source's call that is stored in the event `source`.
    fn serve(&self, cx: &mut Context<'_>, step: StepIndex, input: Json, source: Seq) {
        cx.note(Event::StepKept { input, source }.of(step, Attempt(0)));
    }

    fn source_step(&self, event: Seq) -> Option<(&Remembered, &SourceCall)> {
        let done = self.facts.memory.as_ref()?.steps.get(&event)?;
        Some((done, done.call.as_deref()?))
    }

    /// The source's calls of this tool, in their order.
    fn calls_of(&self, tool: &Arc<str>) -> impl Iterator<Item = (Seq, &Remembered, &SourceCall)> {
        let replay = self.facts.replay.iter();
        let events = replay.flat_map(move |replay| replay.index().all_of_tool(tool.clone()));
        events.filter_map(|event| {
            let (done, call) = self.source_step(event)?;
            Some((event, done, call))
        })
    }

    /// The source's call with an equal input: the one at the same address, else the first unused one, else the last.
    /// The answer to a wait is used only once, or a loop around the wait would never end.
    fn find_equal(&self, step: StepIndex, asked: &Asked, without: Option<&str>) -> Option<Seq> {
        let found = self.find_exact(step, asked, without);
        // If the source was exported, its inputs have lost their credentials, so try again without ours.
        found.or_else(|| self.find_exact(step, &asked.as_exported()?, without))
    }

    fn find_exact(&self, step: StepIndex, asked: &Asked, without: Option<&str>) -> Option<Seq> {
        let index = self.facts.replay.as_deref()?.index();
        let digest = without.and_then(|name| self.call_digest(asked, Some(name)));
        let digest = digest.or_else(|| self.call_digest(asked, None))?;
        let last = || index.last_with_input(digest);
        let elsewhere = || {
            let unused = index.first_unused_with_input(digest);
            unused.or_else(|| last().filter(|_| asked.kind != CallKind::Wait))
        };
        self.at_same_address(index, step, digest)
            .or_else(|| elsewhere().filter(|_| !self.is_left_open(step)))
            .filter(|event| self.ends_poll(step, *event))
    }

    /// The source's call at the same address, if its hash is equal. Steps that were added at run time are excluded,
    /// since they are numbered as they come.
    fn at_same_address(&self, index: &SourceIndex, step: StepIndex, digest: u128) -> Option<Seq> {
        let address = self
            .address(step)
            .filter(|_| self.added_by(step).is_none())?;
        let event = index.at_address(address.as_str())?;
        let (_, call) = self.source_step(event)?;
        (call.digests.first() == Some(&digest)).then_some(event)
    }

    /// Whether the source's outcome in `event` can end the step. Only a poll can fail this test: the source recorded
    /// just its last output, and if that does not meet the replay's condition, there is no further one to give. An
    /// error, or an output that a person assumed, ends the poll in any case.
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
        // With `on_miss: next`, the source's next unused result of the tool is taken although the input differs. A call
        // that the source itself left without an outcome gets no such substitute.
        let next = replay.index().first_unused_of_tool(asked.tool.clone());
        let next = next.filter(|_| {
            replay.options().on_miss == OnMiss::Next && self.was_cut_short(step).is_none()
        });
        if let Some(source) = next.filter(|event| self.ends_poll(step, *event)) {
            cx.note(Event::StepApproximated.of(step, Attempt(0)));
            return self.serve(cx, step, input, source);
        }
        let miss = self.miss_of(step, asked);
        // The source never finished here, and the replay may be about to fail or leave the same group. So the call is
        // held back as if for an approval. If nothing ends that wait, the replay diverges later.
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

    /// Describes a miss for the user, together with the most similar call of that tool in the source.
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
