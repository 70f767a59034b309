//! Applies the extras in a model's configuration to its requests: additional members of the JSON body, and the name of
//! the header for the API key. A *wire* is a provider's request format.

use reqwest::header::HeaderName;
use serde_json::{Map, Value};

use crate::provider::Wire;

/// The headers that describe the body or the connection, which the client sets.
const OWN_HEADERS: [&str; 7] = [
    "host",
    "connection",
    "content-length",
    "content-type",
    "content-encoding",
    "accept-encoding",
    "transfer-encoding",
];
/// The headers that are only meant for the next hop, in addition to all that begin with `proxy-`.
const HOP_HEADERS: [&str; 5] = ["keep-alive", "te", "trailer", "upgrade", "expect"];
/// Objects that only group settings, so that their members are merged one by one.
const GROUPS: [&str; 4] = ["generationConfig", "output_config", "reasoning", "text"];
/// The members that a wire format always sends, so that a value in the model's configuration replaces them.
const DEFAULTS: [&str; 3] = ["store", "include", "cache_control"];
/// What providers refuse in a request without tools.
const FOR_TOOLS: [&str; 3] = ["tool_choice", "parallel_tool_calls", "toolConfig"];

/// The Chat Completions settings that the Responses API has inside a group: old name, group, and new name.
const MOVED: [(&str, &str, &str); 2] = [
    ("reasoning_effort", "reasoning", "effort"),
    ("verbosity", "text", "verbosity"),
];

/// The additions of one model.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Additions {
    /// Merged into the requests that Crane writes. What a step sets wins.
    pub body: Map<String, Value>,
    /// The header for the API key, in lower case; `None` for the wire's default.
    pub key_header: Option<String>,
}

impl Additions {
    /// The name of a header in lower case.
    ///
    /// # Errors
    /// Why a model cannot have this header.
    pub fn header_name(text: &str) -> Result<String, String> {
        let name = HeaderName::try_from(text)
            .map_err(|_| "invalid name of a header; use one such as \"api-key\"")?;
        match OWN_HEADERS.contains(&name.as_str()) {
            true => Err(format!("cannot be {name}, which Crane sets itself")),
            false => Ok(name.as_str().to_owned()),
        }
    }

    /// The name of a header that a model takes from the callers of the proxy, in lower case.
    ///
    /// # Errors
    /// Why it cannot be forwarded.
    pub fn forwarded_name(text: &str) -> Result<String, String> {
        let name = Self::header_name(text)?;
        // Settings for releases that dropped this header may list it.
        let is_released = name == "api-revision";
        let reason = if HOP_HEADERS.contains(&name.as_str()) || name.starts_with("proxy-") {
            "which only concerns one connection"
        } else if name.starts_with("x-crane-") {
            "which is meant for Crane"
        } else if crate::proxy::passes(&name) && !is_released {
            "which is always passed on"
        } else {
            return Ok(name);
        };
        Err(format!("cannot be {name}, {reason}; leave it out"))
    }

    /// Whether a model of this wire may have this `body`.
    ///
    /// # Errors
    /// The member that it must leave to Crane, and what to do.
    pub fn check_body(wire: Wire, body: &Map<String, Value>) -> Result<(), String> {
        let group = body.get("generationConfig").and_then(Value::as_object);
        let grouped = group.filter(|_| wire == Wire::Gemini).into_iter().flatten();
        for (name, _) in body.iter().chain(grouped) {
            let advice = match name.as_str() {
                "model" => "use the setting model",
                "messages"
                | "input"
                | "contents"
                | "previous_response_id"
                | "conversation"
                | "system"
                | "instructions"
                | "systemInstruction"
                | "system_instruction" => "the messages come from the step",
                "tools" | "functions" => "the tools come from the step",
                "stream" | "stream_options" | "background" => "Crane always reads a stream",
                "max_tokens"
                | "max_completion_tokens"
                | "max_output_tokens"
                | "maxOutputTokens" => "use the setting max_output",
                "n" | "candidateCount" | "candidate_count" => "a step reads only one answer",
                "generation_config" => "write generationConfig",
                _ => continue,
            };
            return Err(format!("cannot set {name}; {advice}"));
        }
        Ok(())
    }

    /// Additions that were written for Chat Completions, in the form that Responses takes.
    pub(crate) fn for_responses(&self) -> Self {
        let mut moved = self.clone();
        for (old, group, name) in MOVED {
            if let Some(value) = moved.body.shift_remove(old)
                && let Value::Object(group) = moved.body.entry(group).or_insert(Map::new().into())
            {
                group.entry(name).or_insert(value);
            }
        }
        // In the Responses API, a named tool is not wrapped in `function`.
        if let Some(Value::Object(choice)) = moved.body.get_mut("tool_choice")
            && let Some(Value::Object(function)) = choice.shift_remove("function")
        {
            choice.extend(function);
        }
        moved
    }

    /// Adds the body to a request that a wire has written.
    pub(crate) fn merge_into(&self, request: &mut Value) {
        let Value::Object(members) = request else {
            return;
        };
        let has_tools = members.contains_key("tools");
        for (name, value) in &self.body {
            let is_in = |names: &[&str]| names.contains(&name.as_str());
            if is_in(&FOR_TOOLS) && !has_tools {
                continue;
            }
            if is_in(&DEFAULTS) {
                members.shift_remove(name);
            }
            match (members.get_mut(name), value) {
                (Some(Value::Object(own)), Value::Object(added)) if is_in(&GROUPS) => {
                    for (name, value) in added {
                        own.entry(name).or_insert_with(|| value.clone());
                    }
                }
                (Some(_), _) | (None, Value::Null) => {}
                (None, _) => drop(members.insert(name.clone(), value.clone())),
            }
        }
    }
}
