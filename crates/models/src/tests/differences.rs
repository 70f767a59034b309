//! What is learned from a refusal, and what is not.

use crane_core::limits;
use crane_core::model::ToolCall;
use serde_json::Value;

use super::formats::provider;
use super::*;
use crate::differences::{Form, Lessons};

fn with_schema(field: &str) -> ModelRequest {
    ModelRequest {
        tools: Vec::new(),
        schema: Some(json!({"type": "object", "properties": {field: {"type": "string"}}})),
        ..question()
    }
}

/// A conversation with a schema, the call of another model, its result, and a message behind that.
fn conversation() -> ModelRequest {
    let mut request = with_schema("team");
    let call = ToolCall {
        name: "add".into(),
        arguments: "{}".into(),
        ..ToolCall::default()
    };
    extend(
        &mut request,
        Reply {
            calls: vec![call],
            ..Reply::default()
        },
    );
    request.messages.push(Message::User("Go on.".into()));
    request
}

async fn send(model: &HttpModel, request: &ModelRequest) -> Result<Completion, ModelFailure> {
    model
        .complete(request, ModelContext::default(), &mut |_| {})
        .await
}

/// A wire, the message of a refusal, and the place in the body where it has or lacks something that is refused.
const REFUSALS: &[(Wire, &str, &str, bool)] = &[
    (
        Wire::OpenAi,
        "This response_format type is unavailable now",
        "/response_format",
        true,
    ),
    (
        Wire::OpenAi,
        "This model does not support response format `json_schema`",
        "/response_format",
        true,
    ),
    (
        Wire::OpenAi,
        "Extra inputs are not permitted: stream_options",
        "/stream_options",
        true,
    ),
    (
        Wire::OpenAi,
        "'max_tokens' is not supported. Use 'max_completion_tokens'",
        "/max_completion_tokens",
        false,
    ),
    (
        Wire::OpenAi,
        "The reasoning_content must be passed back",
        "/messages/2/reasoning_content",
        false,
    ),
    (
        Wire::OpenAi,
        "Function call is missing a thought_signature",
        "/messages/2/tool_calls/0/extra_content",
        false,
    ),
    (
        Wire::OpenAi,
        "Unexpected role 'user' after role 'tool'",
        "/messages/5",
        false,
    ),
    (
        Wire::OpenAiResponses,
        "Encrypted content is not supported with this model",
        "/include",
        true,
    ),
    (
        Wire::OpenAiResponses,
        "Invalid schema for response_format 'answer'",
        "/text",
        true,
    ),
    (
        Wire::Anthropic,
        "Schema is too complex for compilation",
        "/output_config",
        true,
    ),
    (
        Wire::Anthropic,
        "Schemas contains too many optional parameters (25)",
        "/output_config",
        true,
    ),
    (
        Wire::Gemini,
        "JSON mode is not enabled for this model",
        "/generationConfig/responseMimeType",
        true,
    ),
    (
        Wire::Gemini,
        "Unknown name \"id\" at 'contents[1]'",
        "/contents/1/parts/0/functionCall/id",
        true,
    ),
    (
        Wire::Gemini,
        "Unknown name \"id\" at 'contents[2]'",
        "/contents/2/parts/0/functionResponse/id",
        true,
    ),
];

#[tokio::test]
async fn a_model_gets_the_usual_request_until_it_has_refused_it() {
    for &(wire, message, place, has) in REFUSALS {
        let fake =
            FakeProvider::start(
                move |asked| match asked.json().pointer(place).is_some() == has {
                    true => Scripted::fault(Fault::Status(400, message.into())),
                    false => Scripted::text("{}"),
                },
            );
        let (model, request) = (HttpModel::new(fake.provider("m", wire)), conversation());
        assert!(!send(&model, &request).await.unwrap_err().is_billed);
        assert_eq!((fake.count(), model.lessons()), (1, 1), "{message}");
        send(&model, &request).await.expect(message);
        let sent = &fake.requests()[1].request;
        assert_eq!(
            (&sent.schema, &sent.instructions),
            (&request.schema, &request.instructions),
            "{message}"
        );
        assert_eq!(fake.refusals(), [""; 0]);
    }
}

#[tokio::test]
async fn only_a_refusal_of_the_request_teaches() {
    for status in [401, 429, 500] {
        let fake = always(Scripted::fault(Fault::Status(
            status,
            "unknown stream_options".into(),
        )));
        let model = HttpModel::new(fake.provider("m", Wire::OpenAi));
        send(&model, &question()).await.unwrap_err();
        assert_eq!(model.lessons(), 0, "{status}");
    }
}

/// The body for `later` once `first` was refused with this error, at OpenAI's own host.
fn after(error: &Value, first: &ModelRequest, later: &ModelRequest) -> Value {
    let (provider, mut lessons) = (provider(Wire::OpenAi), Lessons::default());
    if let Some(lesson) = Form::default().lesson(&provider, first, &error.to_string()) {
        lessons.learn(lesson);
    }
    lessons.form(later).body(&provider, later)
}

#[test]
fn learns_only_from_the_providers_words_about_what_was_sent() {
    let request = with_schema("team");
    let usual = Form::default().body(&provider(Wire::OpenAi), &request);
    let forbidden = |field: &str, input: &str| json!({"detail": [{"type": "extra_forbidden", "loc": ["body", field], "input": input}]});
    for error in [
        forbidden("other", "stream_options"),
        json!("max_completion_tokens is too large"),
        json!("Invalid schema for function 'add'"),
    ] {
        assert_eq!(after(&error, &request, &request), usual, "{error}");
    }
    assert_eq!(
        after(
            &json!("response_format is unavailable"),
            &question(),
            &request
        ),
        usual
    );
    let body = after(&forbidden("max_completion_tokens", ""), &request, &request);
    assert_eq!(
        json!([body["max_tokens"], body["max_completion_tokens"]]),
        json!([100, null])
    );
}

#[test]
fn a_refused_schema_says_nothing_about_others() {
    let (first, other) = (with_schema("team"), with_schema("city"));
    for (error, holds_for_all) in [
        (
            "Invalid schema for response_format: oneOf is not permitted",
            false,
        ),
        ("response_format is not supported", true),
    ] {
        let in_prompt = |later| after(&json!(error), &first, later)["response_format"].is_null();
        assert_eq!(
            [in_prompt(&first), in_prompt(&other)],
            [true, holds_for_all],
            "{error}"
        );
    }
}

#[test]
fn forgets_the_oldest_schemas_and_nothing_else() {
    let (provider, mut lessons) = (provider(Wire::OpenAi), Lessons::default());
    let mut learn = |field: &str, error| {
        let lesson = Form::default().lesson(&provider, &with_schema(field), error);
        assert!(lessons.learn(lesson.unwrap()));
    };
    learn("any", "unknown stream_options");
    for number in 0..limits::MODEL_LESSONS {
        learn(&number.to_string(), "too complex");
    }
    for (field, is_forgotten) in [("0", true), ("1", false)] {
        let request = with_schema(field);
        let body = lessons.form(&request).body(&provider, &request);
        assert_eq!(body["response_format"].is_object(), is_forgotten);
        assert!(body["stream_options"].is_null());
    }
}
