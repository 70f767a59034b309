//! Detects tools that an agent framework runs outside of any step. Such tools run again in each attempt, and the guard
//! against repeated effects does not know of them, so the user is warned.
//!
//! The node never sees such a tool run, but it sees the traces: a model's answer calls `send_email`, and the next
//! request has the result, although the record has no step for it in between. Only results that follow an answer of
//! this workflow count, so a stored chat is left alone. A result is accounted for by:
//!
//! * a step with the name of its tool, whatever the namespace and the spelling;
//! * another step since that answer that was given one of its arguments, or any such step if the tool has no
//!   arguments;
//! * a conversation with a model that has begun since that answer and quotes one of the arguments: the tool is an
//!   agent;
//! * the framework itself: a hand-off, after which the tool is not offered any more, or the check of a final answer.
//!
//! This is a heuristic, and in doubt it stays silent.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;

use super::Serving;
use super::matching::Keys;
use super::request::{base_of, continued, head_hash};
use crate::event::Event;
use crate::ids::StepIndex;
use crate::json::Json;
use crate::limits::{PROXY_TOOL_WINDOW, TARGET_BYTES, UNRECORDED_TOOLS};
use crate::proxy::RequestDigest;
use crate::run::state::proxy::{Proxy, plain_name};
use crate::run::values::requests::OMITTED_LINK;
use crate::warning::WarningKind;

/// The normalized name prefixes of the tools that frameworks use for a hand-off or a final answer.
pub(super) const OF_FRAMEWORKS: [&str; 5] = [
    "transferto",
    "transferbackto",
    "finalresult",
    "finalanswer",
    "structuredoutput",
];

/// The call whose answer a request continues, and the position of the first message that is new.
fn earlier_turn(proxy: &Proxy, digest: &RequestDigest, keys: &Keys) -> Option<(StepIndex, usize)> {
    let at_provider = continued(proxy, digest).map(|(step, _)| (step, 0));
    at_provider
        .or_else(|| base_of(proxy, &keys.links).map(|(step, shared)| (step, shared as usize)))
}

/// The strings and numbers in a value.
fn scalars(value: &Value, found: &mut BTreeSet<String>) {
    match value {
        Value::Array(items) => items.iter().for_each(|item| scalars(item, found)),
        Value::Object(members) => members.values().for_each(|member| scalars(member, found)),
        Value::String(text) => _ = found.insert(text.clone()),
        Value::Number(number) => _ = found.insert(number.to_string()),
        Value::Bool(_) | Value::Null => {}
    }
}

/// Whether a step with this input may have been called for a tool with these arguments. An input that is stored as a
/// payload is not read, and gets the benefit of the doubt.
fn may_serve(input: &Json, arguments: &Json) -> bool {
    let [given, asked] = [input, arguments].map(|json| {
        let mut found = BTreeSet::new();
        scalars(&json.to_value(), &mut found);
        found
    });
    input.reference().is_some() || asked.is_empty() || !given.is_disjoint(&asked)
}

impl Serving<'_, '_> {
    /// The tools that have a new result in this request, but that none of the module's four rules accounts for.
    pub(super) fn unrecorded(
        &self,
        proxy: &Proxy,
        digest: &RequestDigest,
        keys: &Keys,
    ) -> Vec<Arc<str>> {
        // Messages are compared by their hashes (*links*). If the earlier call did not record these, nothing tells
        // which messages are new.
        let turn = earlier_turn(proxy, digest, keys)
            .filter(|(step, at)| self.run.request_link(*step, *at) != Some(OMITTED_LINK));
        let Some((earlier, first_new)) = turn else {
            return Vec::new();
        };
        let mut results = self.new_results(digest, earlier, first_new);
        let called_tools = BTreeSet::from_iter(results.iter().map(|(name, _)| plain_name(name)));
        let earlier_head = proxy
            .requests
            .get(&earlier)
            .map(|request| request.terms.head);
        // Drop the results that the tool's name accounts for, and the tools that are listed already.
        results.retain(|(name, _)| {
            let plain = plain_name(name);
            // After a hand-off, the request has the next agent's head, which no longer offers the tool. In LlamaIndex,
            // the next agent has a tool named `handoff` too.
            let is_handed_over = earlier_head != Some(head_hash(digest))
                && (plain == "handoff"
                    || !digest.head.json.as_str().contains(&format!("\"{name}\"")));
            !proxy.step_names.contains(&plain)
                && !self.run.facts.workflows.unrecorded.contains(name)
                && !OF_FRAMEWORKS.iter().any(|start| plain.starts_with(start))
                && !is_handed_over
        });
        let Some(record) = self
            .run
            .record(self.workflow)
            .filter(|_| !results.is_empty())
        else {
            return Vec::new();
        };
        // Each call since the earlier answer can account for one of the remaining results. If there are too many calls
        // to check, report nothing.
        for (count, step) in record
            .calls
            .range(earlier..)
            .skip(1)
            .map(|(step, _)| *step)
            .enumerate()
        {
            if count >= PROXY_TOOL_WINDOW {
                return Vec::new();
            }
            let served = match (proxy.requests.get(&step), self.run.recorded_call(step)) {
                // This request continues a known conversation under a known head, so it is not the start of a
                // sub-agent.
                (Some(request), _) if request.terms.base.is_some() && !request.terms.has_head => {
                    None
                }
                (Some(_), _) => results
                    .iter()
                    .position(|(_, arguments)| self.may_be_asked(step, arguments)),
                // A step that is named after one of the called tools has accounted for that tool already.
                (None, Some(call)) if !called_tools.contains(&plain_name(call.target.as_str())) => {
                    results
                        .iter()
                        .position(|(_, arguments)| may_serve(&call.input, arguments))
                }
                (None, _) => None,
            };
            if let Some(position) = served {
                results.remove(position);
            }
        }
        results.into_iter().map(|(name, _)| name).collect()
    }

    /// Whether the conversation that begins with this call may be a tool's sub-agent: it quotes one of the tool's
    /// arguments.
    fn may_be_asked(&self, step: StepIndex, arguments: &Json) -> bool {
        let mut asked = BTreeSet::new();
        scalars(&arguments.to_value(), &mut asked);
        let Some(input) = self.run.recorded_call(step).map(|call| &call.input) else {
            return false;
        };
        let is_quoted = |text: &String| {
            let written = Value::from(text.as_str()).to_string();
            input.as_str().contains(&written[1..written.len() - 1])
        };
        input.reference().is_some() || asked.is_empty() || asked.iter().any(is_quoted)
    }

    /// The name and the arguments of each tool that has a result in the messages from position `first` on.
    fn new_results(
        &self,
        digest: &RequestDigest,
        earlier: StepIndex,
        first: usize,
    ) -> Vec<(Arc<str>, Json)> {
        let results = digest
            .tool_results
            .iter()
            .filter(|result| result.message >= first);
        // A request that continues a response at the provider may have only the ids of the calls. Use the calls that
        // were remembered from the answer of `earlier` instead.
        if results.clone().any(|result| result.name.is_empty()) {
            let calls = self
                .run
                .live
                .requests
                .tool_calls
                .get(&earlier)
                .into_iter()
                .flatten();
            let named = calls.map(|call| {
                (
                    call.name.as_str().into(),
                    Json::from_trusted(call.arguments.as_str()),
                )
            });
            return named.collect();
        }
        // A framework that refuses the arguments has not run the tool.
        let results = results.filter(|result| !result.is_error);
        results
            .map(|result| (result.name.clone(), result.arguments.clone()))
            .collect()
    }

    /// Forgets the tool calls in the answer that this request continues. Those that remain at the function's end are
    /// the ones that `unanswered.rs` checks.
    pub(super) fn forget_tool_calls(&mut self, digest: &RequestDigest, keys: &Keys) {
        let proxy = self.run.proxy(self.workflow);
        if let Some((earlier, _)) = proxy.and_then(|proxy| earlier_turn(proxy, digest, keys)) {
            self.run.live.requests.tool_calls.remove(&earlier);
        }
    }

    /// Adds names to the run's `unrecorded_tools`, as far as they are new and it has room.
    pub(in crate::run::workflow) fn list_unrecorded(&mut self, names: Vec<Arc<str>>) {
        let listed = &self.run.facts.workflows.unrecorded;
        let short = |name: Arc<str>| Arc::from(&name[..name.floor_char_boundary(TARGET_BYTES)]);
        let new = names.into_iter().map(short);
        let new = BTreeSet::from_iter(
            new.filter(|name: &Arc<str>| !name.is_empty() && !listed.contains(name)),
        );
        let names = Vec::from_iter(
            new.into_iter()
                .take(UNRECORDED_TOOLS.saturating_sub(listed.len())),
        );
        if !names.is_empty() {
            let kind = WarningKind::UnrecordedTools;
            let quiet = self.run.is_quiet(self.code, kind.as_str());
            self.apply(
                self.run
                    .about(self.code, Event::ToolsUnrecorded { names, quiet }),
            );
            // The replay of an evaluation must have no effects, and cannot keep such a tool from running.
            if let Some(problem) = self
                .run
                .unrecorded_problem()
                .filter(|_| self.run.is_replay())
            {
                self.apply(self.run.divergence_at(self.code, problem));
            }
        }
    }
}
