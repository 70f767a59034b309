//! Identifies the *prompt* of a request in each provider's format: its instructions, tool definitions and sampling
//! settings. After a code change, a request may reuse a recorded answer if only these differ. A member that is not
//! listed here must stay the same.

use std::collections::BTreeMap;

use crane_core::json::Json;
use crane_core::model::{Reply, ToolCall};
use crane_core::proxy::{Head, Piece, Prompts, StoredAnswer};
use serde_json::Value;

use super::ProviderWires;
use super::blocks::{self, Author, items};
use super::canonical::piece;
use super::conversation::reply;
use super::ids;
use super::route::Route;

/// The members that hold instructions. In a head (a request without its conversation), the message lists have only the
/// leading system messages. All these lists use [`plain`] names.
const INSTRUCTIONS: [&str; 6] = [
    "system",
    "instructions",
    "systeminstruction",
    "messages",
    "input",
    "contents",
];
/// The members that list tools, also inside of such a list.
const TOOLS: [&str; 3] = ["tools", "functions", "functiondeclarations"];
/// The members that may force the call of one tool.
const CHOICES: [&str; 3] = ["toolchoice", "functioncall", "toolconfig"];
const SETTINGS: [&str; 24] = [
    "effort",
    "frequencypenalty",
    "logitbias",
    "maxcompletiontokens",
    "maxoutputtokens",
    "maxtokens",
    "maxtoolcalls",
    "minp",
    "paralleltoolcalls",
    "presencepenalty",
    "reasoning",
    "reasoningeffort",
    "repetitionpenalty",
    "seed",
    "stop",
    "stopsequences",
    "temperature",
    "thinking",
    "thinkingconfig",
    "thinkinglevel",
    "thinkingsummaries",
    "topk",
    "topp",
    "verbosity",
];
/// The members that have settings beside the schema of the answer.
const MIXED: [&str; 3] = ["generationconfig", "outputconfig", "text"];
/// The name prefixes of the tools that frameworks use to receive a final answer.
const ANSWER_TOOLS: [&str; 3] = ["finalresult", "finalanswer", "structuredoutput"];
/// The members of a tool that have its schema.
const SCHEMAS: [&str; 3] = ["parameters", "parametersjsonschema", "inputschema"];

impl Prompts for ProviderWires {
    fn head(&self, head: &Json) -> Head {
        let mut head = head.to_value();
        let whole = piece(&head, true);
        // Interactions has the choice among its settings.
        let choices = named(&head, &CHOICES).chain(named(&head["generation_config"], &CHOICES));
        let choice = String::from_iter(choices.map(Value::to_string));
        let mut tools = BTreeMap::new();
        list_tools(&head, &choice, &mut tools);
        remove_prompt(&mut head);
        Head::new(whole, piece(&head, false).exact, tools)
    }

    fn instruction(&self, message: &Json) -> Option<Piece> {
        let message = message.to_value();
        (blocks::author(&message) == Author::System).then(|| piece(&message, true))
    }

    fn called(&self, route: &str, answer: &StoredAnswer) -> Vec<String> {
        calls(route, answer).map(|call| call.name).collect()
    }

    fn said(&self, route: &str, answer: &StoredAnswer) -> Option<Reply> {
        reply(&stored_route(route)?, answer)
    }

    fn given_ids(&self, route: &str, answer: &StoredAnswer) -> Vec<String> {
        calls(route, answer).map(|call| call.id).collect()
    }

    fn call_ids(&self, route: &str, message: &Json) -> Vec<String> {
        stored_route(route).map_or_else(Vec::new, |route| ids::of_calls(route.api, message))
    }

    fn with_ids(
        &self,
        route: &str,
        messages: &[Piece],
        others: &BTreeMap<String, String>,
    ) -> Vec<Piece> {
        stored_route(route).map_or_else(Vec::new, |route| {
            ids::exchanged(route.api, messages, others)
        })
    }
}

fn stored_route(route: &str) -> Option<Route<'_>> {
    route.split('?').next().and_then(Route::of)
}

fn calls(route: &str, answer: &StoredAnswer) -> impl Iterator<Item = ToolCall> {
    let reply = ProviderWires.said(route, answer);
    reply.into_iter().flat_map(|reply| reply.calls)
}

/// A name in lower case and without underscores, which is the same in both of Gemini's spellings.
fn plain(name: &str) -> String {
    name.replace('_', "").to_ascii_lowercase()
}

/// The members of an object that have one of these names.
fn named<'v>(object: &'v Value, names: &'v [&'v str]) -> impl Iterator<Item = &'v Value> {
    let members = object.as_object().into_iter().flatten();
    members.filter_map(|(name, value)| names.contains(&plain(name).as_str()).then_some(value))
}

fn list_tools(holder: &Value, choice: &str, tools: &mut BTreeMap<String, Option<u128>>) {
    for listed in named(holder, &TOOLS).flat_map(items) {
        let inner = listed.get("function").or(listed.get("custom"));
        let tool = inner.unwrap_or(listed);
        if let Some(name) = tool["name"].as_str() {
            let is_answer = choice.contains(&format!("\"{name}\""))
                || (ANSWER_TOOLS.iter()).any(|start| plain(name).starts_with(start));
            let schema = named(tool, &SCHEMAS).next().filter(|_| is_answer);
            tools.insert(name.to_owned(), schema.map(|it| piece(it, false).exact));
        }
        list_tools(tool, choice, tools);
    }
}

fn remove_prompt(head: &mut Value) {
    let Value::Object(members) = head else {
        return;
    };
    members.retain(|name, value| {
        let name = plain(name);
        if MIXED.contains(&name.as_str())
            && let Value::Object(inner) = value
        {
            inner.retain(|name, _| {
                let name = plain(name);
                !SETTINGS.contains(&name.as_str()) && !CHOICES.contains(&name.as_str())
            });
            return !inner.is_empty();
        }
        let lists: [&[&str]; 4] = [&INSTRUCTIONS, &TOOLS, &CHOICES, &SETTINGS];
        !lists.iter().any(|list| list.contains(&name.as_str()))
    });
}
