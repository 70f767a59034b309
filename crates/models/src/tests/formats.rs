//! Requests and responses that the fake provider does not cover.

use crane_core::{Timestamp, limits};
use serde_json::Value;

use super::*;
use crate::decoder::Decoder;
use crate::{failure, schema};

pub(super) fn provider(wire: Wire) -> Provider {
    Provider {
        wire,
        url: "https://api.openai.com/v1".parse().unwrap(),
        model: "m".into(),
    }
}

pub(super) fn decode(wire: Wire, response: &str, piece: usize) -> Result<Completion, ModelFailure> {
    let (provider, mut on_text) = (provider(wire), |_: &str| {});
    let mut decoder = Decoder::new(&provider, &mut on_text);
    response
        .as_bytes()
        .chunks(piece)
        .try_for_each(|bytes| decoder.feed(bytes))?;
    Ok(decoder.finish()?.answer)
}

pub(super) fn body_after(wire: Wire, reply: Reply) -> Value {
    let mut request = question();
    extend(&mut request, reply);
    (wire.format().body)(&provider(wire), &request)
}

pub(super) fn of_deltas(deltas: &[Value]) -> Reply {
    let events: Vec<_> = deltas
        .iter()
        .map(|delta| format!("data: {}\n\n", json!({"choices": [{"delta": delta}]})))
        .collect();
    decode(Wire::OpenAi, &(events.concat() + "data: [DONE]"), 7)
        .unwrap()
        .reply
}

#[test]
fn reads_events_that_are_split_anywhere() {
    let stream = "\u{feff}data:{\"choices\":\r\ndata: [{\"delta\":{\"content\":\"grüß\"}}]}\r\n\r\n\
                  : comment\r\n\r\nevent: ping\r\ndata: {}\r\n\r\ndata: [DONE]";
    for piece in 1..stream.len() {
        assert_eq!(
            decode(Wire::OpenAi, stream, piece).unwrap().reply.text,
            "grüß"
        );
    }
}

#[test]
fn refuses_what_is_not_an_answer_or_too_large() {
    for wire in Wire::ALL {
        for response in ["", "<html>", "{}", "[1]", "data: 1\n\n", "data: [DONE]\n\n"] {
            assert_eq!(
                decode(wire, response, 9).unwrap_err().error.kind,
                ErrorKind::Disconnected
            );
        }
    }
    let endless = "x".repeat(limits::MODEL_EVENT_BYTES + 1);
    assert_eq!(
        decode(Wire::OpenAi, &endless, 1 << 16)
            .unwrap_err()
            .error
            .kind,
        ErrorKind::Permanent
    );
}

#[test]
fn keeps_calls_apart_when_their_pieces_alternate_or_ids_repeat() {
    let pieces = [
        (0, "c", "a", "{\"x\""),
        (1, "c", "b", "{\"y\""),
        (0, "new", "", ":1}"),
        (1, "c", "b", ":2}"),
        (1, "c", "b", "{}"),
        (2, "", "c", ""),
    ];
    let reply = of_deltas(&pieces.map(|(index, id, name, arguments)| {
        let function = json!({"name": name, "arguments": arguments});
        json!({"tool_calls": [{"index": index, "id": id, "function": function}]})
    }));
    let calls: Vec<_> = reply
        .calls
        .iter()
        .map(|call| format!("{}{}", call.name, call.arguments))
        .collect();
    assert_eq!(calls, ["a{\"x\":1}", "b{\"y\":2}", "b{}", "c{}"]);
}

#[test]
fn returns_reasoning_under_the_names_that_it_came_with() {
    let detail = |text: &str| json!([{"type": "reasoning.text", "index": 0, "text": text}]);
    let reply =
        of_deltas(&["a", "b"].map(
            |text| json!({"content": "x", "reasoning": text, "reasoning_details": detail(text)}),
        ));
    let body = body_after(Wire::OpenAi, reply);
    assert_eq!(body["messages"][2]["reasoning"], "ab");
    assert_eq!(body["messages"][2]["reasoning_details"], detail("ab"));
    assert_eq!(body["max_completion_tokens"], 100);
}

#[test]
fn returns_parts_whole_and_in_their_order() {
    let blocks = json!([
        {"type": "thinking", "thinking": "a", "signature": "1"},
        {"type": "text", "text": "one"},
        {"type": "tool_use", "id": "call_1_0", "name": "add", "input": {"z": 1, "a": 2}},
        {"type": "redacted_thinking", "data": "2"},
        {"type": "text", "text": "two"},
    ]);
    let mut reply = decode(Wire::Anthropic, &json!({"content": blocks}).to_string(), 9)
        .unwrap()
        .reply;
    let sent =
        |reply: &Reply| body_after(Wire::Anthropic, reply.clone())["messages"][1]["content"].take();
    assert_eq!(sent(&reply).to_string(), blocks.to_string());
    // As after a secret was hidden.
    reply.text = "üü***".into();
    assert_eq!(sent(&reply)[4]["text"], "ü***");
}

#[test]
fn is_strict_only_where_the_schema_qualifies() {
    let open =
        json!({"type": "object", "properties": {"team": {"enum": ["a"]}}, "required": ["team"]});
    let closed = schema::closed(&open, true).unwrap();
    assert_eq!(closed["additionalProperties"], false);
    assert_eq!(schema::openai_format(&closed)["strict"], true);
    assert_eq!(
        schema::openai_format(&open),
        json!({"name": "answer", "strict": false, "schema": open})
    );
    for other in [
        json!({"type": "object"}),
        json!({"type": "object", "properties": {}, "required": ["a"]}),
        json!({"type": "number", "minimum": 1}),
        json!(true),
    ] {
        assert_eq!(schema::closed(&other, true), None, "{other}");
    }
}

#[test]
fn reads_a_pause_in_all_its_forms() {
    let gemini = r#"[{"error": {"details": [{}, {"retryDelay": "3s"}]}}]"#;
    for (name, value, body, millis) in [
        ("retry-after", "1.5", "", Some(1_500)),
        ("retry-after-ms", "250", "", Some(250)),
        (
            "retry-after",
            "Thu, 01 Jan 1970 00:00:09 GMT",
            "",
            Some(9_000),
        ),
        ("retry-after", "inf", "", Some(86_400_000)),
        ("retry-after", "NaN", "", None),
        ("retry-after", "-1", gemini, Some(3_000)),
    ] {
        let headers = [(name.parse().unwrap(), value.parse().unwrap())]
            .into_iter()
            .collect();
        let error = failure::of_response(429, &headers, body, Timestamp(0)).error;
        assert_eq!(
            error.retry_after,
            millis.map(Duration::from_millis),
            "{value}"
        );
    }
}

#[test]
fn ids_of_calls_are_nine_letters_or_digits_on_the_wire_openai() {
    let (mut request, mut ids) = (question(), std::collections::BTreeSet::new());
    let calls = [0, 1].map(|index| json!({"index": index, "function": {"name": "add"}}));
    for _ in 0..60 {
        extend(&mut request, of_deltas(&[json!({"tool_calls": calls})]));
    }
    let body = (Wire::OpenAi.format().body)(&provider(Wire::OpenAi), &request);
    for turn in body["messages"].as_array().unwrap()[2..].chunks(3) {
        for place in [0, 1] {
            let id = turn[0]["tool_calls"][place]["id"].as_str().unwrap();
            assert!(
                id.len() == 9 && id.bytes().all(|byte| byte.is_ascii_alphanumeric()),
                "{id}"
            );
            assert_eq!(turn[1 + place]["tool_call_id"], id);
            ids.insert(id);
        }
    }
    assert_eq!(ids.len(), 120);
}

#[test]
fn every_array_in_the_schema_of_a_tool_has_items() {
    let schema = |array: Value, nullable: Value| {
        json!({
            "type": "object",
            "properties": {
                "default": array,
                "rows": {"type": "array", "items": array},
                "either": {"anyOf": [nullable, {"type": "object", "additionalProperties": array}]},
                "shape": {"type": "object", "default": {"type": "array"}, "enum": [{"type": "array"}]},
            },
            "$defs": {"list": array},
        })
    };
    let written = schema(json!({"type": "array"}), json!({"type": ["array", "null"]}));
    let sent = schema(
        json!({"type": "array", "items": {}}),
        json!({"type": ["array", "null"], "items": {}}),
    );
    assert_eq!(schema::parameters(&written), sent);
}

#[test]
fn joins_arguments_that_gemini_streams_in_pieces() {
    let piece = |path: &str, kind: &str, value: Value| json!({"partialArgs": [{"jsonPath": path, kind: value}]});
    let read = |pieces: &[Value]| {
        let begin = json!({"name": "order", "willContinue": true});
        let calls = [&[begin][..], pieces, &[json!({}), json!({"name": "pay"})]].concat();
        let parts = Vec::from_iter(calls.iter().map(|call| json!({"functionCall": call})));
        let end = json!({"candidates": [{"content": {"parts": parts}, "finishReason": "STOP"}]});
        decode(Wire::Gemini, &end.to_string(), 9)
    };
    let answer = read(&[
        piece("$.items[0].name", "stringValue", json!("tea")),
        piece("$.items[0].name", "stringValue", json!("pot")),
        piece("$.items[1]['per.box']", "numberValue", json!(6)),
        piece("$.is_gift", "boolValue", json!(true)),
        piece("$.note", "nullValue", json!("NULL_VALUE")),
    ]);
    let calls = answer.unwrap().reply.calls;
    let calls = Vec::from_iter(calls.iter().map(|call| (&*call.name, &*call.arguments)));
    let order = r#"{"items":[{"name":"teapot"},{"per.box":6}],"is_gift":true,"note":null}"#;
    assert_eq!(calls, [("order", order), ("pay", "{}")]);
    for path in [
        "items",
        "$.items[4000000000]",
        "$[",
        &format!("${}", ".a".repeat(99)),
    ] {
        let failure = read(&[piece(path, "boolValue", json!(true))]).unwrap_err();
        assert_eq!(failure.error.kind, ErrorKind::InvalidAnswer, "{path}");
    }
}
