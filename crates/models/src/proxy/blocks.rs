//! Parses the messages of a proxied request, in any provider's format, into *blocks*: text, files, tool calls and tool
//! results. Any JSON is accepted, and what is unknown here is left to the provider.

use std::collections::{HashMap, VecDeque};

use serde_json::Value;

use super::api::Api;
use super::media::Media;
use super::spelling::member;
use crate::wire::draft::{list, string};

/// Who has written a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Author {
    System,
    /// A person or a program; results may be among its blocks.
    User,
    /// A tool, whose result is the whole message.
    Tool,
    Model,
}

/// A part of a message.
#[derive(Clone, Copy, Debug)]
pub(super) enum Block<'a> {
    Text(&'a str),
    File(Media<'a>),
    Call(Call<'a>),
    Result(Returned<'a>),
}

/// A call of one of the caller's tools. Its id may be empty.
#[derive(Clone, Copy, Debug)]
pub(super) struct Call<'a> {
    pub(super) id: &'a str,
    pub(super) name: &'a str,
    /// JSON, or a string with JSON.
    pub(super) arguments: &'a Value,
}

/// The result of such a call. Its id or its name may be empty.
#[derive(Clone, Copy, Debug)]
pub(super) struct Returned<'a> {
    pub(super) id: &'a str,
    pub(super) name: &'a str,
    pub(super) content: &'a Value,
    /// What Gemini has beside the content.
    pub(super) files: &'a Value,
    pub(super) is_error: bool,
}

/// The member of a request that has its messages.
pub(super) fn messages_name(api: Api) -> &'static str {
    match api {
        Api::Chat | Api::Messages => "messages",
        Api::Responses | Api::Interactions => "input",
        Api::GenerateContent => "contents",
    }
}

/// The member of a message that has its parts.
pub(super) fn parts_name(api: Api) -> &'static str {
    match api {
        Api::Chat | Api::Responses | Api::Messages | Api::Interactions => "content",
        Api::GenerateContent => "parts",
    }
}

/// The members of a list, or any other value but null as the only one.
pub(super) fn items(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        one => std::slice::from_ref(one),
    }
}

pub(super) fn author(message: &Value) -> Author {
    match (string(&message["role"]), string(&message["type"])) {
        ("system" | "developer", _) | ("", "system_input") => Author::System,
        ("tool" | "function", _) | ("", "function_result") => Author::Tool,
        ("user", _) | ("", "" | "message" | "user_input") => Author::User,
        // Interactions also takes the parts of one message in place of a conversation.
        ("", "text" | "image" | "audio" | "video" | "document") => Author::User,
        ("", kind) if kind.ends_with("_output") => Author::Tool,
        _ => Author::Model,
    }
}

/// The blocks of a message, in their order.
pub(super) fn of(api: Api, message: &Value) -> Vec<Block<'_>> {
    if let Some(block) = whole(message) {
        return vec![block];
    }
    let mut blocks = of_content(&message[parts_name(api)]);
    let calls = list(&message["tool_calls"]).iter().map(|call| {
        let tool = call.get("custom").unwrap_or(&call["function"]);
        (&call["id"], tool)
    });
    let single = (message.get("function_call").filter(|call| call.is_object()))
        .map(|call| (&Value::Null, call));
    blocks.extend(calls.chain(single).map(|(id, tool)| {
        Block::Call(Call {
            id: string(id),
            name: string(&tool["name"]),
            arguments: tool.get("input").unwrap_or(&tool["arguments"]),
        })
    }));
    blocks
}

/// The blocks of a string or of a list of parts.
pub(super) fn of_content(content: &Value) -> Vec<Block<'_>> {
    items(content).iter().filter_map(part).collect()
}

/// The block of a message that is a single block as a whole, such as a tool result.
pub(super) fn whole(message: &Value) -> Option<Block<'_>> {
    let (kind, name) = (string(&message["type"]), string(&message["name"]));
    let result = |id, content| {
        Block::Result(Returned {
            id: string(id),
            name,
            content,
            files: &Value::Null,
            is_error: kind == "function_result" && message["is_error"] == true,
        })
    };
    if matches!(string(&message["role"]), "tool" | "function") && message["parts"].is_null() {
        return Some(result(&message["tool_call_id"], &message["content"]));
    }
    if kind.ends_with("_call_output") {
        let id = message.get("call_id").unwrap_or(&message["id"]);
        return Some(result(id, &message["output"]));
    }
    if kind == "function_result" {
        return Some(result(&message["call_id"], &message["result"]));
    }
    // The calls of tools that the provider runs have no `call_id`. In Interactions, a function's call has an `id`.
    let own_id = message["id"].as_str().filter(|_| kind == "function_call");
    let id = message["call_id"].as_str().or(own_id);
    if let Some((tool, id)) = kind.strip_suffix("_call").zip(id) {
        let mut fields = ["arguments", "input", "action", "operation"].into_iter();
        return Some(Block::Call(Call {
            id,
            name: if name.is_empty() { tool } else { name },
            arguments: (fields.find_map(|field| message.get(field))).unwrap_or(&Value::Null),
        }));
    }
    let text = if kind == "text" {
        &message["text"]
    } else {
        message
    };
    text.as_str()
        .map(Block::Text)
        .or_else(|| Media::of(message).map(Block::File))
}

/// The block of one part of a message.
pub(super) fn part(part: &Value) -> Option<Block<'_>> {
    let (call, response) = (
        member(part, "functionCall"),
        member(part, "functionResponse"),
    );
    Some(match string(&part["type"]) {
        "tool_use" => Block::Call(Call {
            id: string(&part["id"]),
            name: string(&part["name"]),
            arguments: &part["input"],
        }),
        "tool_result" => Block::Result(Returned {
            id: string(&part["tool_use_id"]),
            name: "",
            content: &part["content"],
            files: &Value::Null,
            is_error: part["is_error"] == true,
        }),
        "" if call.is_object() => Block::Call(Call {
            id: string(&call["id"]),
            name: string(&call["name"]),
            arguments: &call["args"],
        }),
        "" if response.is_object() => Block::Result(Returned {
            id: string(&response["id"]),
            name: string(&response["name"]),
            content: &response["response"],
            files: &response["parts"],
            is_error: !response["response"]["error"].is_null(),
        }),
        "reasoning_text" => return None,
        _ if part["thought"] == true => return None,
        _ => {
            let mut texts = [
                part,
                &part["text"],
                &part["refusal"],
                &part["source"]["data"],
            ]
            .into_iter();
            let text = || texts.find_map(Value::as_str).map(Block::Text);
            return Media::of(part).map(Block::File).or_else(text);
        }
    })
}

/// Finds the calls that results belong to: by their ids, or else by the names of their tools and their order.
#[derive(Clone, Debug)]
pub(super) struct OpenCalls<T>(HashMap<String, VecDeque<T>>);

impl<T> Default for OpenCalls<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> OpenCalls<T> {
    pub(super) fn new() -> Self {
        Self(HashMap::new())
    }

    pub(super) fn open(&mut self, id: &str, name: &str, call: T) {
        let key = if id.is_empty() { name } else { id };
        self.0.entry(key.to_owned()).or_default().push_back(call);
    }

    pub(super) fn close(&mut self, result: &Returned<'_>) -> Option<T> {
        let mut keys = [result.id, result.name].into_iter();
        keys.find_map(|key| {
            let calls = self.0.get_mut(key)?;
            let call = calls.pop_front();
            if calls.is_empty() {
                self.0.remove(key);
            }
            call
        })
    }
}
