//! The routes of the proxy that no wire has: Gemini's Interactions, OpenAI's compaction, and the versions of Vertex AI.

use crane_actors::proxy::{Piece, Wires};
use crane_core::limits;
use crane_core::model::{Completion, Message, ModelFailure, StopReason, TokenUsage};
use crane_core::proxy::{Exchange, Prompts, RequestDigest};
use crane_core::tool::ErrorKind;
use serde_json::{Value, json};

use super::digests::parse;
use crate::proxy::ProviderWires;
use crate::proxy::answer::Answer;
use crate::proxy::edits::Edits;
use crate::proxy::route::Route;
use crate::{Provider, Wire};

const INTERACTIONS: &str = "gemini/v1beta/interactions";
const COMPACT: &str = "openai/v1/responses/compact";
const USAGE: TokenUsage = TokenUsage {
    input: 75,
    cached: 20,
    output: 40,
    reasoning: 10,
};

fn entry(url: &str) -> Provider {
    Provider {
        wire: Wire::Gemini,
        url: url.parse().unwrap(),
        model: Provider::ANY_MODEL.into(),
    }
}

fn digest(path: &str, body: &Value) -> RequestDigest {
    parse(path, &body.to_string()).unwrap().digest.unwrap()
}

fn read(path: &str, body: &str) -> (Vec<Piece>, Result<Completion, ModelFailure>) {
    let mut answer = Answer::new(&Route::of(path).unwrap());
    let chunks = body.as_bytes().chunks(7);
    let mut pieces = Vec::from_iter(chunks.flat_map(|chunk| answer.push(chunk)));
    pieces.extend(answer.rest());
    (pieces, answer.finish())
}

fn ended(status: &str) -> Value {
    json!({"id": "i1", "model": "g", "status": status, "usage": {
        "total_input_tokens": 70, "total_tool_use_tokens": 5, "total_cached_tokens": 20,
        "total_output_tokens": 30, "total_thought_tokens": 10, "total_tokens": 115,
    }})
}

fn text(text: &str) -> Value {
    json!({"type": "text", "text": text})
}

fn call(id: &str, arguments: &Value) -> Value {
    json!({"type": "function_call", "id": id, "name": "stock", "arguments": arguments})
}

fn citation() -> Value {
    json!([{"type": "url_citation", "url": "https://example.com/tea", "title": "Tea"}])
}

fn events() -> Vec<Value> {
    let start =
        |index: u8, step: Value| json!({"event_type": "step.start", "index": index, "step": step});
    let delta = |index: u8, delta: Value| json!({"event_type": "step.delta", "index": index, "delta": delta});
    vec![
        json!({"event_type": "interaction.created", "interaction": {"id": "i1", "status": "in_progress"}}),
        json!({"event_type": "interaction.status_update", "interaction_id": "i1", "status": "in_progress"}),
        start(0, json!({"type": "thought"})),
        delta(
            0,
            json!({"type": "thought_summary", "content": text("Hm.")}),
        ),
        start(
            1,
            json!({"type": "model_output", "content": [text("Let me ")]}),
        ),
        delta(1, text("look.")),
        delta(
            1,
            json!({"type": "text_annotation_delta", "annotations": citation()}),
        ),
        json!({"event_type": "step.stop", "index": 1}),
        start(2, call("a", &json!({}))),
        delta(
            2,
            json!({"type": "arguments_delta", "arguments": "{\"x\":"}),
        ),
        delta(2, json!({"type": "arguments_delta", "arguments": "1}"})),
        json!({"event_type": "step.stop", "index": 2}),
        json!({"event_type": "interaction.completed", "interaction": ended("requires_action")}),
    ]
}

fn stream(events: &[Value]) -> String {
    String::from_iter(events.iter().map(|event| format!("data: {event}\n\n")))
}

#[test]
fn an_interaction_means_the_same_whole_and_streamed() {
    let mut whole = ended("requires_action");
    whole["steps"] = json!([
        {"type": "thought", "summary": [text("Hm.")]},
        {"type": "model_output", "content": [{"type": "text", "text": "Let me look.", "annotations": citation()}]},
        call("a", &json!({"x": 1})),
    ]);
    for body in [
        whole.to_string(),
        stream(&events()) + "event: done\ndata: [DONE]\n\n",
    ] {
        let answer = read(INTERACTIONS, &body).1.unwrap();
        assert_eq!(answer.reply.text, "Let me look.");
        let calls = answer.reply.calls.iter();
        let calls = calls.map(|it| format!("{} {} {}", it.id, it.name, it.arguments));
        assert_eq!(Vec::from_iter(calls), [r#"a stock {"x":1}"#]);
        assert_eq!(
            (answer.usage, answer.receipt.id.as_deref()),
            (Some(USAGE), Some("i1"))
        );
        let stored = ProviderWires.pack(200, "", body.as_bytes());
        let reply = ProviderWires.reply_with_grounds(INTERACTIONS, &stored);
        let shown = format!("{:?}", reply.unwrap());
        assert!(
            shown.contains("Hm.") && shown.contains("example.com/tea"),
            "{shown}"
        );
    }
}

#[test]
fn a_stream_is_held_back_from_its_first_call_or_its_end() {
    let first_held = |events: &[Value]| {
        let pieces = read(INTERACTIONS, &stream(events)).0;
        pieces.iter().position(|piece| piece.is_last)
    };
    let mut events = events();
    assert_eq!(first_held(&events), Some(8));
    let pieces = read(INTERACTIONS, &stream(&events)).0;
    let joined = pieces
        .iter()
        .filter_map(|piece| Some(&*piece.fragment.as_ref()?.text));
    assert_eq!(String::from_iter(joined), r#"Hm.look.{"x":1}"#);
    events.drain(8..12);
    assert_eq!(first_held(&events), Some(8));
    events[7] = json!({"event_type": "interaction.status_update", "status": "completed"});
    assert_eq!(first_held(&events), Some(7));
}

#[test]
fn only_an_interaction_that_has_ended_is_an_answer() {
    let outcome = |body: &str| {
        let result = read(INTERACTIONS, body).1;
        result.map(|it| it.stop).map_err(|it| it.error.kind)
    };
    assert_eq!(
        outcome(&ended("incomplete").to_string()),
        Ok(StopReason::Length)
    );
    assert_eq!(
        outcome(&ended("requires_continuation").to_string()),
        Ok(StopReason::End)
    );
    for status in ["failed", "cancelled", "in_progress"] {
        assert_eq!(
            outcome(&ended(status).to_string()),
            Err(ErrorKind::Transient)
        );
    }
    let mut events = events();
    events.pop();
    assert_eq!(outcome(&stream(&events)), Err(ErrorKind::Disconnected));
    events.push(json!({"event_type": "error", "error": {"code": "resource_exhausted"}}));
    assert_eq!(outcome(&stream(&events)), Err(ErrorKind::RateLimited));
}

fn second_turn(ids: [&str; 2]) -> Value {
    let image = json!({"type": "image", "mime_type": "image/png", "data": "A".repeat(100_000)});
    let [one, two] = ids.map(|id| json!({"type": "function_result", "call_id": id, "result": [text(id)], "is_error": id == "b"}));
    json!({"model": "g", "system_instruction": "Be brief.", "input": [
        {"type": "user_input", "content": [text("Tea?"), image]},
        call("a", &json!({"x": 1})), call("b", &json!({})), one, two,
    ]})
}

#[test]
fn a_request_for_an_interaction_is_read_as_a_conversation() {
    let (first, mut other) = (
        digest(INTERACTIONS, &second_turn(["a", "b"])),
        second_turn(["b", "a"]),
    );
    other["labels"] = json!({"trace": "7"});
    other["previous_interaction_id"] = "i1".into();
    let other = digest(INTERACTIONS, &other);
    let hashes = |it: &RequestDigest| {
        Vec::from_iter(it.messages.iter().chain([&it.head]).map(|it| it.exact))
    };
    assert_eq!(hashes(&first), hashes(&other));
    assert_eq!(other.previous_response.as_deref(), Some("i1"));
    assert!(first.input_tokens < limits::IMAGE_TOKENS as u64 + 500);
    let results = first
        .tool_results
        .iter()
        .map(|it| (&*it.name, it.arguments.as_str(), it.is_error));
    assert_eq!(
        Vec::from_iter(results),
        [("stock", r#"{"x":1}"#, false), ("stock", "{}", true)]
    );

    let shown = ProviderWires.conversation(&[Exchange {
        route: INTERACTIONS.into(),
        head: first.head.json.clone(),
        messages: first.messages.iter().map(|it| it.json.clone()).collect(),
        answer: None,
    }]);
    assert_eq!(shown.instructions.as_deref(), Some("Be brief."));
    assert!(matches!(&shown.messages[..], [
        Message::Parts(parts), Message::Assistant(reply), Message::Tool(result), Message::Tool(_)
    ] if parts.len() == 2 && reply.calls.len() == 2 && result.text == "a"));
}

#[test]
fn the_prompt_of_an_interaction_has_a_clock_and_may_be_edited() {
    for input in [
        json!("It is TIME."),
        text("It is TIME."),
        json!([text("It is TIME.")]),
    ] {
        let [noon, later] = ["2026-03-01 12:00:07", "2026-03-04 09:15:00"].map(|time| {
            let body = json!({"model": "g", "input": input})
                .to_string()
                .replace("TIME", time);
            parse(INTERACTIONS, &body).unwrap().digest.unwrap().messages[0].masked
        });
        assert_eq!(noon, later, "{input}");
    }
    let fixed = |mut body: Value| {
        body["model"] = "g".into();
        ProviderWires
            .head(&digest(INTERACTIONS, &body).head.json)
            .fixed
    };
    let edited = json!({"system_instruction": "Ask.", "generation_config": {"thinking_level": "low", "tool_choice": "any"}});
    assert_eq!(fixed(json!({})), fixed(edited));
    assert_ne!(
        fixed(json!({})),
        fixed(json!({"response_format": {"type": "text"}}))
    );
}

#[test]
fn refuses_an_interaction_that_it_cannot_count() {
    for (body, problem) in [
        (
            json!({"agent": "deep-research", "input": "Tea?"}),
            "agent is not supported",
        ),
        (
            json!({"model": "g", "background": true}),
            "background is not supported",
        ),
        (json!({"model": "g", "input": 7}), "input must be a list"),
    ] {
        let refusal = parse(INTERACTIONS, &body.to_string()).unwrap_err();
        assert!(refusal.contains(problem), "{refusal}");
    }
}

#[test]
fn an_interaction_gets_a_limit_and_a_compaction_room_for_its_answer() {
    let config = |limit: u8| json!({"generation_config": {"max_output_tokens": limit}});
    for (path, body, expected) in [
        (INTERACTIONS, json!({}), config(50)),
        (INTERACTIONS, config(90), config(50)),
        (INTERACTIONS, config(40), config(40)),
        (COMPACT, json!({"input": "a"}), json!({"input": "a"})),
    ] {
        let edits = Edits::new(
            &Route::of(path).unwrap(),
            &body,
            &entry("http://a"),
            Some(50),
        );
        let sent: Value = serde_json::from_slice(&edits.write(&body, &[], &edits.added)).unwrap();
        assert_eq!(sent, expected);
    }
    let asked = digest(COMPACT, &json!({"model": "m", "previous_response_id": "r"}));
    assert_eq!(
        (asked.answers, asked.least_output),
        (1, limits::PROXY_ANSWER_TOKENS)
    );
    assert_eq!(asked.previous_response.as_deref(), Some("r"));
}

#[test]
fn what_a_compaction_keeps_is_no_reply() {
    let body = json!({"id": "r2", "object": "response.compaction", "usage": {"input_tokens": 70, "output_tokens": 30}, "output": [
        {"type": "message", "role": "user", "content": [{"type": "input_text", "text": "Tea?"}]},
        {"type": "function_call", "call_id": "a", "name": "stock", "arguments": "{}"},
        {"type": "compaction", "encrypted_content": "opaque"},
    ]});
    let (pieces, answer) = read(COMPACT, &body.to_string());
    let answer = answer.unwrap();
    assert!(pieces.iter().all(|piece| piece.is_last));
    assert!(answer.reply.text.is_empty() && answer.reply.calls.is_empty());
    assert_eq!(
        (answer.usage.unwrap().total(), answer.receipt.id.as_deref()),
        (100, Some("r2"))
    );
    assert!(read(COMPACT, "<html>").1.is_err());
}

#[test]
fn a_request_for_google_goes_to_the_version_of_its_client() {
    const PLACE: &str = "projects/v1/locations/l";
    for (own, asked, expected) in [
        ("v1", "v1beta1", "v1beta1"),
        ("v1beta1", "v1", "v1"),
        // The SDKs write this for the version of the entry.
        ("v1", "v1beta", "v1"),
    ] {
        let vertex = entry(&format!("http://a/v1/{own}/{PLACE}/publishers/google"));
        for (tail, below) in [
            ("models/g:generateContent", "publishers/google/"),
            ("interactions", ""),
        ] {
            let path = format!("gemini/{asked}/{tail}");
            let url = Route::of(&path).unwrap().url(&vertex, "");
            assert_eq!(url.path(), format!("/v1/{expected}/{PLACE}/{below}{tail}"));
        }
    }
    let url = Route::of("gemini/v1/interactions")
        .unwrap()
        .url(&entry("http://a/v1beta"), "");
    assert_eq!(url.path(), "/v1/interactions");
    for path in [
        "gemini/v2/interactions",
        "gemini/v1beta/interactions/i1/cancel",
    ] {
        assert_eq!(Route::of(path), None);
    }
}
