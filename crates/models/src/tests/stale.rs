//! Conversations whose earlier reasoning the provider no longer takes back.

use crane_actors::proxy::{ProxyRequest, Wires};
use serde_json::Value;

use super::digests::{CHAT, MESSAGES};
use super::*;
use crate::proxy::ProviderWires;

const CLAUDE: &str = "claude-sonnet-5-6";

/// Adds an answer with calls and their results, and returns how many requests that took and how many signatures the
/// last one had.
async fn turn(
    (fake, model): (&FakeProvider, &HttpModel),
    request: &mut ModelRequest,
    key: &str,
) -> (usize, usize) {
    let before = fake.count();
    let answer = insist(model, request, key).await.unwrap();
    extend(request, answer.reply);
    (fake.count() - before, signatures(fake))
}

fn signatures(fake: &FakeProvider) -> usize {
    fake.requests()
        .pop()
        .unwrap()
        .body
        .matches("signed:")
        .count()
}

fn shorten_result(request: &mut ModelRequest, place: usize) {
    let Message::Tool(result) = &mut request.messages[place] else {
        panic!("no result at {place}");
    };
    result.text = "(left out)".into();
}

#[tokio::test]
async fn claude_loses_only_the_thinking_behind_a_change_and_only_in_that_conversation() {
    type Change = fn(&mut ModelRequest);
    let changes: [(Change, usize); 3] = [
        (|request| request.instructions = Some("Be kind.".into()), 0),
        (|request| request.tools[0].description = "Sums".into(), 0),
        (|request| shorten_result(request, 5), 2),
    ];
    for (change, kept) in changes {
        let (fake, mut request) = (always(rich()), question());
        let model = HttpModel::new(fake.provider(CLAUDE, Wire::Anthropic));
        let both = (&fake, &model);
        for earlier in 0..3 {
            assert_eq!(turn(both, &mut request, "key").await, (1, earlier));
        }
        let mut fork = request.clone();
        change(&mut request);
        assert_eq!(turn(both, &mut request, "key").await, (2, kept));
        assert_eq!(turn(both, &mut request, "key").await, (1, kept + 1));
        assert_eq!(turn(both, &mut fork, "key").await, (1, 3));
        let restarted = HttpModel::new(fake.provider(CLAUDE, Wire::Anthropic));
        let after_restart = turn((&fake, &restarted), &mut request, "key").await;
        assert_eq!(after_restart, (2, kept));
    }
}

#[tokio::test]
async fn a_conversation_goes_on_under_another_account() {
    for wire in [Wire::OpenAiResponses, Wire::Gemini] {
        let (fake, mut request) = (always(rich()), question());
        let model = HttpModel::new(fake.provider("m", wire));
        let turns = [("old", 1, 0), ("old", 1, 1), ("new", 2, 0), ("new", 1, 1)];
        for (key, requests, kept) in turns {
            let seen = turn((&fake, &model), &mut request, key).await;
            assert_eq!(seen, (requests, kept), "{wire:?}");
        }
    }
}

#[tokio::test]
async fn a_budget_for_thinking_pauses_in_a_turn_that_has_lost_its_thinking() {
    let fake = always(rich());
    fake.enforce(crate::testing::Rule::named(
        "a budget in a turn that began without thinking",
    ));
    let model = HttpModel::new(fake.provider("m", Wire::Anthropic));
    let mut request = ModelRequest {
        max_output: 9_000,
        reasoning: Some(crane_core::model::Reasoning::Low),
        ..question()
    };
    turn((&fake, &model), &mut request, "key").await;
    request.instructions = None;
    assert_eq!(turn((&fake, &model), &mut request, "key").await, (2, 0));
    let end = Reply {
        text: "Done.".into(),
        ..Reply::default()
    };
    (request.messages).extend([Message::Assistant(end), Message::User("More.".into())]);
    turn((&fake, &model), &mut request, "key").await;
    let last = fake.requests().pop().unwrap().json();
    assert_eq!(last["thinking"]["type"], "enabled");
}

/// Forwards a request in the form that a node gives long ones, and returns the status and the body of the response.
async fn forward(model: &HttpModel, path: &str, body: &Value) -> (u16, Value) {
    let request = ProxyRequest {
        path: path.to_owned(),
        body: body.to_string().into(),
        ..ProxyRequest::default()
    };
    let (parsed, _) = ProviderWires.parse_first(request).unwrap();
    let response = model.forward(&parsed, None, ModelContext::default());
    let mut response = response.await.unwrap();
    let piece = response.next().await.unwrap().unwrap();
    (
        response.status(),
        serde_json::from_slice(&piece.bytes).unwrap(),
    )
}

#[tokio::test]
async fn a_client_of_the_proxy_gets_no_refusal_unless_it_asks_for_it() {
    let fake = always(Scripted::text("Gladly.").with_fault(Fault::NotStreamed));
    let model = HttpModel::new(fake.provider(CLAUDE, Wire::Anthropic));
    let mut messages = Vec::new();
    let body = |day: &str, messages: &[Value]| {
        // Clients move their mark for the cache to the last message.
        let mut body = json!({"model": "m", "max_tokens": 99, "system": day, "messages": messages});
        body["messages"][messages.len() - 1]["content"][0]["cache_control"] = json!({"ttl": "5m"});
        body
    };
    let turns = [
        ("Monday", 1, 0),
        ("Monday", 1, 1),
        ("Friday", 2, 0),
        ("Friday", 1, 1),
        ("Friday", 1, 2),
    ];
    for (day, requests, kept) in turns {
        messages.push(json!({"role": "user", "content": [{"type": "text", "text": "More."}]}));
        let before = fake.count();
        let (status, answer) = forward(&model, MESSAGES, &body(day, &messages)).await;
        assert_eq!(
            (status, fake.count() - before, signatures(&fake)),
            (200, requests, kept)
        );
        messages.push(json!({"role": "assistant", "content": answer["content"]}));
    }
    let mut insisting = body("Sunday", &messages[..3]);
    insisting["thinking"] = json!({"block_binding": {"prefix_mismatch_behavior": "error"}});
    let before = fake.count();
    let (status, answer) = forward(&model, MESSAGES, &insisting).await;
    assert_eq!((status, fake.count() - before), (400, 1));
    assert!(
        answer.to_string().contains("different conversation"),
        "{answer}"
    );
}

#[tokio::test]
async fn reasoning_that_a_gateway_carries_is_left_out_once() {
    let fake = always(Scripted::fault(Fault::Status(
        400,
        "Corrupted thought signature.".into(),
    )));
    let model = HttpModel::new(fake.provider("m", Wire::OpenAi));
    let signed = |signature: &str| json!({"google": {"thought_signature": signature}});
    let function = json!({"name": "add", "arguments": "{}"});
    let call = json!({"id": "a", "function": function, "extra_content": signed("c2ln")});
    let body = json!({"model": "m", "max_tokens": 99, "messages": [
        {"role": "user", "content": "Add."},
        {"role": "assistant", "reasoning_details": [{"data": "c2ln"}], "tool_calls": [call]},
        {"role": "tool", "tool_call_id": "a", "content": "40"},
    ]});
    assert_eq!(
        (forward(&model, CHAT, &body).await.0, fake.count()),
        (400, 2)
    );
    let mut expected = body["messages"].clone();
    expected[1]
        .as_object_mut()
        .unwrap()
        .shift_remove("reasoning_details");
    expected[1]["tool_calls"][0]["extra_content"] = signed(crate::wire::gemini::FOREIGN_CALL);
    assert_eq!(fake.requests()[1].json()["messages"], expected);
}
