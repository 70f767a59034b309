//! Computes what a chat page sees of a call that its `Sight` lists: the call's state, its output and its arguments.
//!
//! The recorded input cannot be shown as it is, because it may have values that the end user must not see. In
//! `refund(order, customer_id)`, for example, the application may have fixed `customer_id`. So this file removes the
//! arguments that an agent's definition or a chat pass has fixed, the credentials in headers, and the SDKs' own
//! bookkeeping.

use serde_json::{Map, Value, json};

use super::ids;
use super::message::CallState;
use super::progress::is_dormant;
use super::sight::Sight;
use super::values::{ProxiedReply, Values, Wanted, conversation_of, is_conversation};
use crate::ids::StepIndex;
use crate::json::Json;
use crate::limits::{ANSWER_CALLS, CHAT_VALUE_BYTES};
use crate::model::ToolCall;
use crate::model::conversation::arguments;
use crate::run::values::hide;
use crate::run::{Run, StepStatus};
use crate::tool::{ErrorKind, ToolError};

/// What stands in place of a large value.
const TOO_LARGE: &str = r#"{"note":"This value is too large to show."}"#;
/// The key under which an SDK wraps an output that it stored together with class names.
const PACKED: &str = "$packed";
/// The key under which an SDK stores the class name of a value.
const CLASS: &str = "$class";

/// A step that the page is allowed to see as a call.
#[derive(Debug)]
pub(super) struct ShownCall {
    pub(super) name: String,
    /// Its arguments, once they are known.
    pub(super) input: Option<Json>,
    /// The value in the run from which `input` was computed, so that it is computed again only if that changes.
    source: Option<Json>,
    /// The output, once the call has completed. It stays `None` for an approval whose default answer was no.
    output: Option<Json>,
}

impl ShownCall {
    /// The call of `step` as a page sees it; `None` if `sight` does not list it.
    pub(super) fn of(sight: &Sight, run: &Run, step: StepIndex) -> Option<Self> {
        Some(Self {
            name: sight.name_of(run, step)?.to_owned(),
            input: None,
            source: None,
            output: None,
        })
    }

    /// Updates the input and the output after the step has changed.
    pub(super) fn update(
        &mut self,
        sight: &Sight,
        run: &Run,
        step: StepIndex,
        values: &mut Values,
        proxied: ProxiedReply<'_>,
    ) -> Result<(), Wanted> {
        if run.is_wait(step) {
            return self.update_approval(sight, run, step, values);
        }
        let source = source_of_input(run, step);
        if source != self.source.as_ref() {
            let input = source.map(|source| input(run, step, source, values, proxied));
            self.input = input.transpose()?.map(|input| shown_input(sight, input));
            self.source = source.cloned();
        }
        // Two kinds of arguments are recorded only with the approval: those of a plan's step that has not started, and
        // so has no input yet, and those that a worker's validation has produced.
        let terms = run.approval_terms(step);
        if let Some(terms) = terms.filter(|it| source.is_none() || it.validated_from.is_some()) {
            let arguments = (terms.input_bytes <= CHAT_VALUE_BYTES)
                .then(|| without_fixed(run, step, terms.arguments.clone().into(), values));
            self.input = Some(shown_input(sight, arguments.transpose()?));
        }
        self.output = match run.output(step) {
            Some(output) if output.size() > CHAT_VALUE_BYTES => Some(Json::from_trusted(TOO_LARGE)),
            Some(output) => {
                let mut output: Value = values.read(output)?;
                if let Some(packed) = output.get_mut(PACKED) {
                    output = packed.take();
                    drop_classes(&mut output);
                }
                if let Some(linker) = &sight.linker {
                    linker.link(run.id, &mut output);
                }
                Some(Json::from_value(&output))
            }
            None => None,
        };
        Ok(())
    }

    /// Updates a standalone approval. The page sees neither who answered nor their comment.
    fn update_approval(
        &mut self,
        sight: &Sight,
        run: &Run,
        step: StepIndex,
        values: &Values,
    ) -> Result<(), Wanted> {
        let question = run.step(step).and_then(|state| state.question.as_deref());
        let question = question.filter(|_| sight.may_confirm(run, step));
        self.input = question.map(|text| Json::from_value(&json!({ "text": text })));
        let said = run.output(step).map(|output| values.read::<Value>(output));
        let is_yes = |said: &Value| *said == true || said["approved"] == true;
        let yes = said.transpose()?.filter(is_yes);
        self.output = yes.map(|_| Json::from_trusted(r#"{"approved":true}"#));
        Ok(())
    }

    /// The state of the call as the page sees it. `id` is the id of the call's part in the message.
    pub(super) fn state(&self, sight: &Sight, run: &Run, step: StepIndex, id: &str) -> CallState {
        let Some(state) = run.step(step) else {
            return CallState::Failed;
        };
        // A call is denied if its own approval was refused, or if it is an approval that expired. A call fails with the
        // same kind of error when a step inside it is rejected, so also check that its body never began: it has no
        // input, or validation returned it for approval.
        let is_refused = || {
            let kind = state.error.as_ref().map(|error| error.kind);
            state.error.as_ref().is_some_and(ToolError::is_refusal)
                && (state.input.is_none() || run.was_returned(step))
                || kind == Some(ErrorKind::Timeout) && run.is_wait(step)
        };
        // A call that was stopped after it began may have had an effect, if only through the steps inside it. The page
        // must not present that as a plain failure.
        let is_cut_off = state.status == StepStatus::Running
            || state.status == StepStatus::Cancelled
                && run.last_attempt(step).0 > 0
                && !run.was_returned(step);
        let no_result = match (state.is_unanswered || is_cut_off) && !run.is_wait(step) {
            true => CallState::Unanswered,
            false => CallState::Failed,
        };
        match state.status {
            StepStatus::Completed => {
                (self.output.clone()).map_or(CallState::Denied, CallState::Done)
            }
            StepStatus::Failed if is_refused() && sight.may_confirm(run, step) => CallState::Denied,
            StepStatus::Failed | StepStatus::Cancelled | StepStatus::Skipped => no_result,
            // This call is open but will not go on. Without a final state, a client would show it as busy forever.
            _ if run.status().is_ended() || is_dormant(run, step) => no_result,
            StepStatus::Waiting if sight.asks(run, step) => CallState::Asking {
                approval: ids::of_approval(id, state.attempted_at),
                until: state.until,
            },
            StepStatus::Pending | StepStatus::Running | StepStatus::Waiting => CallState::Running,
        }
    }
}

/// The value in the run that contains the arguments of a call. For an agent's call, that is a person's edit or else the
/// model's answer, because the step's own input also has the fixed arguments.
fn source_of_input(run: &Run, step: StepIndex) -> Option<&Json> {
    match (run.recorded_call(step), asked_in(run, step)) {
        (Some(call), _) => Some(&call.input),
        (None, Some((turn, _))) => edit_of(run, step).or_else(|| run.output(turn)),
        (None, None) => run.step(step)?.input.as_ref(),
    }
}

/// For an agent's call, the model step whose answer asked for it, and the position of the call in that answer.
fn asked_in(run: &Run, step: StepIndex) -> Option<(StepIndex, usize)> {
    let graph = &run.facts.graph;
    let part = graph.part(graph.part_of(step))?;
    let turn = graph.added_at(conversation_of(run, step)?, part.number, 0)?;
    Some((turn, (part.call as usize).checked_sub(1)?))
}

fn edit_of(run: &Run, step: StepIndex) -> Option<&Json> {
    run.facts.approvals.edited_input(step)
}

/// The arguments of a call without those that its agent has fixed; `None` if they are too large.
fn input(
    run: &Run,
    step: StepIndex,
    source: &Json,
    values: &mut Values,
    proxied: ProxiedReply<'_>,
) -> Result<Option<Value>, Wanted> {
    let Some(((turn, position), _)) = asked_in(run, step).zip(conversation_of(run, step)) else {
        // No agent of Crane asked for this call, so `source` is its input.
        if source.size() > CHAT_VALUE_BYTES {
            return Ok(None);
        }
        let mut input: Value = values.read(source)?;
        match input.as_object_mut() {
            // Hide an agent's `tools`, which would reveal their names and fixed arguments.
            Some(input) if is_conversation(run, step) => _ = input.shift_remove("tools"),
            // A call in the function's own process may be a tool of another framework. Its input can then have the id
            // of the model's call, which is found in the preceding answer.
            Some(input) if run.executor(step).is_inline() => {
                let asking =
                    answer_before(run, step).map(|asking| values.reply(run, asking, proxied));
                let reply = asking.transpose()?.flatten();
                drop_context(input, reply.map_or(&[], |reply| &reply.calls));
            }
            Some(_) | None => {}
        }
        return Ok(Some(input));
    };
    // An agent asked for this call. Show what a person edited, or else what the model wrote.
    let written = match edit_of(run, step) {
        Some(edit) => values.read(edit)?,
        None => {
            let reply = values.reply(run, turn, proxied)?;
            let call = reply.and_then(|reply| reply.calls.get(position));
            let written = call.and_then(|call| arguments(&call.arguments).ok());
            written.unwrap_or_else(|| json!({}))
        }
    };
    let input = without_fixed(run, step, written, values)?;
    Ok((Json::from_value(&input).size() <= CHAT_VALUE_BYTES).then_some(input))
}

/// Removes the arguments that the call's agent has fixed. A call without an agent keeps all of them.
fn without_fixed(
    run: &Run,
    step: StepIndex,
    arguments: Value,
    values: &mut Values,
) -> Result<Value, Wanted> {
    let Some(agent) = asked_in(run, step).and(conversation_of(run, step)) else {
        return Ok(arguments);
    };
    let tool = run.facts.graph.call(step).map(|call| call.name.as_str());
    let terms = values.terms(run, agent)?;
    Ok(match terms.and_then(|terms| terms.fixed.get(tool?)) {
        Some(fixed) => fixed.strip(arguments),
        None => arguments,
    })
}

/// The latest proxied model call that already had its answer when a function made this call. The search is limited to
/// the `ANSWER_CALLS` preceding calls.
fn answer_before(run: &Run, step: StepIndex) -> Option<StepIndex> {
    let added = run.call_state(step)?.added;
    let earlier = run.record_around(step)?.calls.range(..step).rev();
    let (answered, _) = earlier.take(ANSWER_CALLS).find(|(step, call)| {
        let is_answered = || run.output(**step).is_some() && call.ended < added;
        run.executor(**step).stores_a_request() && is_answered()
    })?;
    Some(*answered)
}

/// Removes the model's call id, which is recorded in place of the context that a framework passes to a tool. TypeScript
/// records it as `tool_call_id`, and Python under the name of the parameter.
fn drop_context(input: &mut Map<String, Value>, asked: &[ToolCall]) {
    input.retain(|name, value| {
        // An argument that the model itself wrote stays, even if its value equals the id.
        let is_written = |call: &ToolCall| {
            arguments(&call.arguments).is_ok_and(|written| written.get(name).is_some())
        };
        let mut calls = asked.iter().filter(|call| !call.id.is_empty());
        name != "tool_call_id" && !calls.any(|call| *value == *call.id && !is_written(call))
    });
}

/// The arguments without credentials and without the inputs that a chat pass has fixed. For `None`, it returns the note
/// that they are too large.
fn shown_input(sight: &Sight, input: Option<Value>) -> Json {
    let Some(input) = input else {
        return Json::from_trusted(TOO_LARGE);
    };
    // A run that was built from the event stream has its credentials masked. Mask them in the arguments and in the
    // fixed inputs alike, or the two would not compare equal there.
    let mut input = hide::input(&input).into_owned();
    let fixed = [&sight.fixed, &sight.sent];
    let fixed = fixed.map(|inputs| hide::input(&Value::Object(inputs.clone())).into_owned());
    drop_fixed(&mut input, &fixed);
    Json::from_value(&input)
}

/// Removes, at any depth, the members whose name and value equal an input that a chat pass fixed.
fn drop_fixed(value: &mut Value, fixed: &[Value]) {
    match value {
        Value::Object(members) => {
            members.retain(|name, member| fixed.iter().all(|it| it.get(name) != Some(&*member)));
            (members.values_mut()).for_each(|member| drop_fixed(member, fixed));
        }
        Value::Array(items) => items.iter_mut().for_each(|item| drop_fixed(item, fixed)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Unwraps each value that an SDK stored together with its class name.
fn drop_classes(value: &mut Value) {
    match value {
        Value::Object(members) if members.get(CLASS).is_some_and(Value::is_string) => {
            let content = members.iter_mut().find(|(name, _)| *name != CLASS);
            let mut content = content.map(|(_, it)| it.take()).unwrap_or_default();
            // Python keeps what else it needs to build the value beside its fields or items.
            let wrappers = [("fields", "given"), ("items", "most"), ("items", "factory")];
            let mut wrappers = wrappers.into_iter();
            *value = match wrappers
                .find(|(own, more)| content.get(own).and(content.get(more)).is_some())
            {
                Some((own, _)) => content[own].take(),
                None => content,
            };
            drop_classes(value);
        }
        Value::Object(members) => members.values_mut().for_each(drop_classes),
        Value::Array(items) => items.iter_mut().for_each(drop_classes),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
