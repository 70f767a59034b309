//! The rules of today's models: the fake provider has them, and Crane's requests pass them.

use crane_core::model::Reasoning;
use serde_json::Value;

use super::*;
use crate::Additions;
use crate::testing::Rule;

/// An accepted body for each wire, and for each rule a wire, a model and the members that break it. The fake providers
/// in Python are tested with the same examples.
const EXAMPLES: &str = include_str!("../../../../tests/kit/refused.json");
/// These need an earlier answer; `stale` tests them.
const ABOUT_STALE_REASONING: [&str; 3] = [
    "thinking behind a changed beginning",
    "encrypted reasoning of another account",
    "a signature of another service",
];

#[tokio::test]
async fn the_fake_provider_refuses_the_example_of_each_rule() {
    let examples: Value = serde_json::from_str(EXAMPLES).unwrap();
    let client = reqwest::Client::builder().no_proxy().tls_certs_only([]);
    let (client, fake) = (client.build().unwrap(), always(Scripted::text("Hello")));
    let rules = Rule::all().iter().map(|rule| rule.name);
    let names = Vec::from_iter(rules.filter(|name| !ABOUT_STALE_REASONING.contains(name)));
    for name in &names {
        let (wire, model, members): (String, String, serde_json::Map<_, _>) =
            serde_json::from_value(examples["refused"][name].clone()).expect(name);
        let url = fake.provider(&model, wire.parse().unwrap()).endpoint();
        let mut body = examples["accepted"][&wire].clone();
        body["model"] = model.into();
        for (members, status) in [(serde_json::Map::new(), 200), (members, 400)] {
            body.as_object_mut().unwrap().extend(members);
            let response = client.post(url.clone()).json(&body).send().await.unwrap();
            assert_eq!(response.status(), status, "{name}");
        }
    }
    assert_eq!(fake.broken_rules(), names);
}

#[tokio::test]
async fn an_invented_model_has_a_rule_of_few_models_only_when_told_to() {
    let fake = always(Scripted::text("Hello"));
    let (provider, rule) = (fake.provider("m", Wire::OpenAi), Rule::named("max_tokens"));
    ask(provider.clone(), &question()).await.unwrap();
    fake.enforce(rule);
    let error = ask(provider, &question()).await.unwrap_err().error;
    assert!(error.message.contains(rule.words().trim_end_matches('.')));
}

const MODELS: &[(Wire, &str)] = &[
    (Wire::Anthropic, "claude-sonnet-5-6"),
    (Wire::Anthropic, "claude-sonnet-5-5"),
    (Wire::Anthropic, "claude-haiku-5-5"),
    (Wire::Anthropic, "claude-haiku-4-5"),
    (Wire::OpenAi, "gpt-5.4"),
    (Wire::OpenAi, "gpt-6-luna"),
    (Wire::OpenAi, "gpt-6.2-sol"),
    (Wire::OpenAiResponses, "gpt-5.5-pro"),
    (Wire::OpenAiResponses, "gpt-6-luna"),
    (Wire::OpenAiResponses, "gpt-6.2-sol"),
    (Wire::Gemini, "gemini-3.1-pro-preview"),
    (Wire::Gemini, "gemini-3.5-flash-lite"),
    (Wire::Gemini, "gemini-3.8-flash"),
    (Wire::Gemini, "gemma-4-31b-it"),
];

/// Another model has begun the turn, as after a failover. The model learns anew for each setting, and also goes on with
/// all that it has learned.
#[tokio::test]
async fn every_setting_of_a_step_works_with_every_current_model() {
    let fake = always(rich());
    let mut begun = question();
    let other = ask(fake.provider("other", Wire::OpenAi), &begun).await;
    extend(&mut begun, other.unwrap().reply);
    for &(wire, name) in MODELS {
        let fake = always(rich());
        let veteran = HttpModel::new(fake.provider(name, wire));
        for reasoning in [None, Some(Reasoning::Off), Some(Reasoning::High)] {
            for (max_output, temperature) in [(5, None), (9_000, Some(0.2))] {
                let request = ModelRequest {
                    max_output,
                    temperature,
                    reasoning,
                    ..begun.clone()
                };
                for model in [&HttpModel::new(fake.provider(name, wire)), &veteran] {
                    let answer = insist(model, &request, "the-key").await;
                    assert_eq!(answer.err(), None, "{name} {reasoning:?} {max_output}");
                }
            }
        }
    }
}

#[tokio::test]
async fn only_requests_whose_tools_are_refused_move_to_responses() {
    let fake = always(rich());
    let additions = Additions {
        body: serde_json::from_value(json!({"verbosity": "low"})).unwrap(),
        key_header: None,
    };
    let model = HttpModel::new(fake.provider("gpt-6-luna", Wire::OpenAi)).with_additions(additions);
    let mut request = question();
    let first = insist(&model, &request, "the-key").await.unwrap();
    extend(&mut request, first.reply);
    let count = fake.count();
    insist(&model, &request, "the-key").await.unwrap();
    let asked = fake.requests().pop().unwrap();
    assert_eq!((asked.wire, asked.number), (Wire::OpenAiResponses, count));
    let body = asked.json();
    assert_eq!(body["input"][1]["type"], "reasoning");
    assert_eq!(
        json!([body["verbosity"], body["text"]["verbosity"]]),
        json!([null, "low"])
    );
    let (mut without_tools, mut without_reasoning) = (question(), question());
    without_tools.tools.clear();
    without_reasoning.reasoning = Some(Reasoning::Off);
    for request in [without_tools, without_reasoning] {
        insist(&model, &request, "the-key").await.unwrap();
        assert_eq!(fake.requests().pop().unwrap().wire, Wire::OpenAi);
    }
}

#[tokio::test]
async fn a_failure_on_responses_says_why_the_request_went_there() {
    let fake = always(Scripted::fault(Fault::Status(404, "no such path".into())));
    let model = HttpModel::new(fake.provider("gpt-6-luna", Wire::OpenAi));
    let failure = insist(&model, &question(), "the-key").await.unwrap_err();
    assert!(failure.error.message.contains("went to Responses"));
}

#[test]
fn a_bare_signature_does_not_go_back_to_gemini() {
    let parts = json!([{"thoughtSignature": "c2ln"}, {"text": "A cat."}]);
    let response = json!({"candidates": [{"content": {"parts": parts}, "finishReason": "STOP"}]});
    let answer = formats::decode(Wire::Gemini, &response.to_string(), 9).unwrap();
    let body = formats::body_after(Wire::Gemini, answer.reply);
    assert_eq!(body["contents"][1]["parts"], json!([{"text": "A cat."}]));
}
