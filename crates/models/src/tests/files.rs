//! Files, settings and the additions of a model in the requests of each wire.

use crane_core::model::{Attachment, ContentPart, FileContent, Reasoning};
use serde_json::Value;

use super::formats::provider;
use super::*;
use crate::Additions;
use crate::differences::{Form, Lessons};

/// A file with the content "a,b".
fn file(media_type: &str) -> Attachment {
    Attachment {
        name: "scan".into(),
        media_type: media_type.into(),
        bytes: 3,
        content: FileContent::Base64("YSxi".into()),
    }
}

fn with_files(files: &[Attachment]) -> ModelRequest {
    let files = files.iter().cloned().map(ContentPart::File);
    let parts = [ContentPart::Text("Read.".into())].into_iter().chain(files);
    ModelRequest {
        messages: vec![Message::Parts(parts.collect())],
        ..question()
    }
}

/// A conversation with two results, of which the first has this image.
fn with_result(image: Attachment) -> ModelRequest {
    let call = crane_core::model::ToolCall {
        name: "add".into(),
        arguments: "{}".into(),
        id: String::new(),
    };
    let mut request = question();
    extend(
        &mut request,
        Reply {
            calls: vec![call.clone(), call],
            ..Reply::default()
        },
    );
    if let Message::Tool(result) = &mut request.messages[2] {
        result.files.push(image);
    }
    request
}

#[tokio::test]
async fn each_wire_has_its_own_parts_for_images_and_documents() {
    let fake = always(Scripted::text("ok"));
    for wire in Wire::ALL {
        let mut request = with_result(file("image/webp"));
        let question = with_files(&["image/png", "application/pdf", "text/csv"].map(file));
        request.messages.splice(..1, question.messages);
        ask(fake.provider("m", wire), &request).await.unwrap();
        let asked = fake.requests().pop().unwrap();
        let types = Vec::from_iter(asked.request.files().map(|file| &*file.media_type));
        assert_eq!(
            types,
            ["image/png", "application/pdf", "image/webp"],
            "{wire:?}"
        );
        assert!(
            asked
                .request
                .files()
                .all(|sent| sent.content == file("").content)
        );
        assert_eq!(asked.body.matches("YSxi").count(), 3);
        assert!(asked.body.contains(r"[file scan]\na,b"));
        assert_eq!(
            asked.results()[0].files.len(),
            usize::from(wire != Wire::OpenAi)
        );
    }
}

#[tokio::test]
async fn a_file_that_the_wire_cannot_take_fails_before_the_request() {
    let fake = always(Scripted::text("ok"));
    let at_url = Attachment {
        content: FileContent::Url("https://example.com/a".into()),
        ..file("application/pdf")
    };
    let not_text = Attachment {
        content: FileContent::Base64("gICA".into()),
        ..file("text/plain")
    };
    for (wire, file, problem) in [
        (
            Wire::OpenAi,
            file("application/zip"),
            "the wire openai takes PNG",
        ),
        (Wire::OpenAi, at_url, "does not take it as a URL"),
        (
            Wire::OpenAiResponses,
            file("image/tiff"),
            "\"scan\" of type image/tiff",
        ),
        (
            Wire::Anthropic,
            file("audio/wav"),
            "the wire anthropic takes",
        ),
        (Wire::Gemini, file("image/gif"), "the wire gemini takes"),
        (Wire::Gemini, not_text, "not text in UTF-8"),
    ] {
        let failure = ask(fake.provider("m", wire), &with_files(&[file]))
            .await
            .unwrap_err();
        assert!(
            failure.error.message.contains(problem),
            "{}",
            failure.error.message
        );
        assert_eq!(
            (failure.error.kind, failure.is_billed),
            (ErrorKind::Permanent, false)
        );
    }
    assert_eq!(fake.count(), 0);
    ask(
        fake.provider("m", Wire::Gemini),
        &with_result(file("image/gif")),
    )
    .await
    .unwrap();
    assert!(
        fake.requests()[0].results()[0]
            .text
            .ends_with(&file("image/gif").note())
    );
}

/// The body for `later` once `first` was refused with this error.
fn after(wire: Wire, error: &str, first: &ModelRequest, later: &ModelRequest) -> Value {
    let (provider, mut lessons) = (provider(wire), Lessons::default());
    lessons.learn(
        Form::default()
            .lesson(&provider, first, error)
            .expect(error),
    );
    lessons.form(later).body(&provider, later)
}

#[test]
fn a_refused_image_says_nothing_about_others_unless_the_model_reads_none() {
    let first = with_result(file("image/png"));
    let other = with_result(Attachment {
        content: FileContent::Base64("AAAA".into()),
        ..file("image/png")
    });
    for (error, holds_for_all) in [
        ("Could not process image", false),
        ("image input is not supported", true),
    ] {
        let is_noted = |later| {
            after(Wire::OpenAi, error, &first, later)
                .to_string()
                .contains("are left out")
        };
        assert_eq!(
            [is_noted(&first), is_noted(&other)],
            [true, holds_for_all],
            "{error}"
        );
    }
    let moved = after(
        Wire::Gemini,
        "Multimodal function responses are not supported",
        &first,
        &first,
    );
    assert_eq!(
        moved["contents"][2]["parts"][3]["inlineData"]["data"],
        "YSxi"
    );
}

fn tuned(reasoning: Reasoning, max_output: u64) -> ModelRequest {
    ModelRequest {
        temperature: Some(1.5),
        reasoning: Some(reasoning),
        max_output,
        ..question()
    }
}

#[test]
fn each_wire_has_its_own_settings() {
    let (off, high) = (Reasoning::Off, Reasoning::High);
    let gemini = [
        "/generationConfig/temperature",
        "/generationConfig/thinkingConfig/thinkingBudget",
    ];
    for (wire, request, pointers, expected) in [
        (
            Wire::OpenAi,
            tuned(off, 100),
            ["/temperature", "/reasoning_effort"],
            json!([1.5, "none"]),
        ),
        (
            Wire::OpenAiResponses,
            tuned(high, 100),
            ["/temperature", "/reasoning/effort"],
            json!([1.5, "high"]),
        ),
        (
            Wire::Anthropic,
            tuned(high, 30_000),
            ["/temperature", "/thinking/budget_tokens"],
            json!([null, 16_384]),
        ),
        (
            Wire::Anthropic,
            tuned(high, 4_000),
            ["/temperature", "/thinking/budget_tokens"],
            json!([null, 3_000]),
        ),
        (
            Wire::Anthropic,
            tuned(high, 1_000),
            ["/temperature", "/thinking/type"],
            json!([1.0, "disabled"]),
        ),
        (Wire::Gemini, tuned(off, 100), gemini, json!([1.5, 0])),
        (Wire::Gemini, question(), gemini, json!([null, null])),
    ] {
        let body = Form::default().body(&provider(wire), &request);
        assert_eq!(
            json!(pointers.map(|pointer| body.pointer(pointer))),
            expected,
            "{wire:?}"
        );
    }
}

#[test]
fn a_model_that_refuses_a_setting_gets_the_nearest_one() {
    let (off, high) = (tuned(Reasoning::Off, 9_000), tuned(Reasoning::High, 9_000));
    for (wire, request, error, pointer, expected) in [
        (
            Wire::OpenAi,
            &high,
            "Unsupported value: 'temperature'",
            "/temperature",
            json!(null),
        ),
        (
            Wire::OpenAi,
            &off,
            "'reasoning_effort' does not support 'none'",
            "/reasoning_effort",
            json!("low"),
        ),
        (
            Wire::OpenAiResponses,
            &off,
            "Unsupported parameter: 'reasoning.effort'",
            "/reasoning",
            json!(null),
        ),
        (
            Wire::Anthropic,
            &high,
            "thinking.type.enabled is not supported",
            "/output_config/effort",
            json!("high"),
        ),
        (
            Wire::Gemini,
            &off,
            "Budget 0 is invalid",
            "/generationConfig/thinkingConfig/thinkingBudget",
            json!(128),
        ),
    ] {
        assert_eq!(
            json!(after(wire, error, request, request).pointer(pointer)),
            expected,
            "{error}"
        );
    }
}

#[tokio::test]
async fn a_model_adds_its_body_and_headers_but_the_step_wins() {
    let fake = always(Scripted::text("ok"));
    let body = json!({"top_p": 0.5, "temperature": 0, "store": true, "include": null,
        "reasoning": {"effort": "low", "summary": "auto"}, "parallel_tool_calls": false});
    let model =
        HttpModel::new(fake.provider("m", Wire::OpenAiResponses)).with_additions(Additions {
            body: body.as_object().unwrap().clone(),
            key_header: Some("api-key".into()),
        });
    let context = ModelContext {
        key: Some("the-key"),
        headers: &[("x-team".to_owned(), "desk".to_owned())],
        ..ModelContext::default()
    };
    let request = ModelRequest {
        tools: Vec::new(),
        ..tuned(Reasoning::High, 100)
    };
    model
        .complete(&request, context, &mut |_| {})
        .await
        .unwrap();
    let asked = &fake.requests()[0];
    let names = [
        "top_p",
        "temperature",
        "store",
        "include",
        "reasoning",
        "parallel_tool_calls",
    ];
    assert_eq!(
        json!(names.map(|name| asked.json()[name].clone())),
        json!([0.5, 1.5, true, null, {"effort": "high", "summary": "auto"}, null])
    );
    assert_eq!(
        [&asked.headers["api-key"], &asked.headers["x-team"]],
        ["the-key", "desk"]
    );
    assert_eq!(asked.key(), None);
}

#[tokio::test]
async fn an_entry_for_any_model_serves_no_step() {
    let fake = always(Scripted::text("ok"));
    let failure = ask(fake.provider("*", Wire::OpenAi), &question())
        .await
        .unwrap_err();
    assert!(
        failure
            .error
            .message
            .contains("serves only the model proxy")
    );
    assert_eq!(fake.count(), 0);
}
