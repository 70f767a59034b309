//! Converts a conversation to and from the JSON that is stored as a thread's state. Users read and trim this JSON, and
//! later releases must be able to read it.
//!
//! ```text
//!   {"role": "user", "content": TEXT, or a list of texts and files}
//!   {"role": "assistant", "content": TEXT, "calls": [{"name", "arguments"}], "opaque": ..}
//!   {"role": "tool", "name": TOOL, "content": TEXT, "error": true, "files": [..]}
//! ```

use std::collections::VecDeque;

use serde::Deserialize;
use serde_json::{Value, json};

use super::part::text_of;
use super::{Attachment, CallResult, ContentPart, FileContent, Message, Reply};
use crate::file::FileRef;
use crate::json::{Json, kind};

/// The state that has these messages.
pub(crate) fn written(messages: &[Message]) -> Json {
    Json::from_value(&messages.iter().map(item).collect())
}

fn item(message: &Message) -> Value {
    let part = |part: &ContentPart| match part {
        ContentPart::Text(text) => json!(text),
        ContentPart::File(file) => written_file(file),
    };
    let mut item = match message {
        Message::User(text) => json!({ "role": "user", "content": text }),
        Message::Parts(parts) => {
            json!({ "role": "user", "content": Value::from_iter(parts.iter().map(part)) })
        }
        Message::Assistant(reply) => json!({
            "role": "assistant", "content": reply.text,
            "calls": (!reply.calls.is_empty()).then_some(&reply.calls), "opaque": reply.opaque,
        }),
        Message::Tool(result) => {
            let files = Vec::from_iter(result.files.iter().map(written_file));
            json!({
                "role": "tool", "name": result.name, "content": result.text,
                "error": result.is_error.then_some(true), "files": (!files.is_empty()).then_some(files),
            })
        }
    };
    if let Some(members) = item.as_object_mut() {
        members.retain(|_, value| !value.is_null());
    }
    item
}

/// A stored file is written as its value, by which the thread keeps it.
fn written_file(file: &Attachment) -> Value {
    match file.content {
        FileContent::Stored(_) => file.shown(),
        FileContent::Base64(_) | FileContent::Url(_) => json!(file),
    }
}

fn file(value: &Value) -> Option<Attachment> {
    match FileRef::of_value(value) {
        Some(stored) => stored.ok().map(Attachment::from),
        None => Attachment::deserialize(value).ok(),
    }
}

/// The messages in a state. However it was trimmed, each of their calls has exactly one result.
pub(crate) fn read(state: &Value) -> Result<Vec<Message>, String> {
    let wrong = |what: String| {
        format!("the state of the thread is no conversation: {what}; set it to [] to begin one")
    };
    let items = match state {
        Value::Null => &[][..],
        Value::Array(items) => items.as_slice(),
        other => return Err(wrong(format!("it is {}", kind(other)))),
    };
    let read = |(index, item): (usize, &Value)| {
        let problem = || format!("item {index} is not a message of user, assistant or tool");
        message(item).ok_or_else(|| wrong(problem()))
    };
    let messages: Result<_, _> = items.iter().enumerate().map(read).collect();
    messages.map(repaired)
}

fn message(item: &Value) -> Option<Message> {
    let (content, name) = (item.get("content")?, item["name"].as_str());
    let text = || text_of(content.clone());
    let part = |part: &Value| match part {
        Value::String(text) => Some(ContentPart::Text(text.clone())),
        other => file(other).map(ContentPart::File),
    };
    Some(match (item["role"].as_str()?, content) {
        ("user", Value::Array(parts)) => {
            Message::Parts(parts.iter().map(part).collect::<Option<_>>()?)
        }
        ("user", _) => Message::User(text()),
        ("assistant", _) => Message::Assistant(Reply {
            text: text(),
            calls: Option::<Vec<_>>::deserialize(&item["calls"])
                .ok()?
                .unwrap_or_default(),
            opaque: Deserialize::deserialize(&item["opaque"]).ok()?,
        }),
        ("tool", _) => Message::Tool(CallResult {
            id: String::new(),
            name: name.unwrap_or_default().to_owned(),
            text: text(),
            is_error: item["error"] == true,
            files: Vec::from_iter(
                item["files"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .filter_map(file),
            ),
        }),
        _ => return None,
    })
}

/// Drops results without a call and calls before the first question, and gives a call without a result an error.
fn repaired(messages: Vec<Message>) -> Vec<Message> {
    let (mut all, mut rest) = (Vec::new(), VecDeque::from(messages));
    while let Some(message) = rest.pop_front() {
        let calls = match &message {
            Message::Tool(_) => continue,
            Message::Assistant(reply) if all.is_empty() && !reply.calls.is_empty() => continue,
            Message::Assistant(reply) => reply.calls.clone(),
            Message::User(_) | Message::Parts(_) => Vec::new(),
        };
        all.push(message);
        for (call, position) in calls.into_iter().zip(1_u32..) {
            let has_result = matches!(rest.front(), Some(Message::Tool(_)));
            let (text, is_error, files) = match has_result.then(|| rest.pop_front()).flatten() {
                Some(Message::Tool(result)) => (result.text, result.is_error, result.files),
                Some(_) | None => ("its result was not kept".to_owned(), true, Vec::new()),
            };
            all.push(Message::Tool(CallResult {
                id: position.to_string(),
                name: call.name,
                text,
                is_error,
                files,
            }));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> Value {
        let inline = json!({"name": "a.png", "media_type": "image/png", "bytes": 3, "content": {"base64": "AAAA"}});
        let call = json!({"name": "find", "arguments": "{}"});
        json!([
            {"role": "user", "content": [inline, "What is this?"]},
            {"role": "assistant", "content": "", "calls": [call, call], "opaque": {"source": "s", "parts": [1]}},
            {"role": "tool", "name": "find", "content": "a cat", "files": [inline]},
            {"role": "tool", "name": "find", "content": "no luck", "error": true},
            {"role": "user", "content": "Hurry"},
            {"role": "assistant", "content": "A cat."},
        ])
    }

    #[test]
    fn a_state_is_written_as_it_was_read() {
        assert_eq!(written(&read(&sample()).unwrap()).to_value(), sample());
        assert_eq!(read(&Value::Null), Ok(Vec::new()));
    }

    #[test]
    fn however_a_state_is_trimmed_each_call_has_one_result() {
        let all = sample().as_array().unwrap().clone();
        for kept in 0..1_u32 << all.len() {
            let items = all.iter().zip(0..).filter(|(_, at)| kept >> at & 1 == 1);
            let mut open = 0;
            for message in read(&items.map(|(item, _)| item.clone()).collect()).unwrap() {
                open = match (message, open) {
                    (Message::Tool(_), 1..) => open - 1,
                    (Message::Assistant(reply), 0) => reply.calls.len(),
                    (Message::User(_) | Message::Parts(_), 0) => 0,
                    other => panic!("{kept:b}: {other:?}"),
                };
            }
            assert_eq!(open, 0);
        }
    }

    #[test]
    fn another_state_is_refused() {
        for state in [json!({"count": 1}), json!([1]), json!([{"role": "user"}])] {
            assert!(read(&state).unwrap_err().contains("is no conversation"));
        }
    }
}
