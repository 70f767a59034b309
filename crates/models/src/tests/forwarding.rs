//! What a provider gets from the proxy, and what its caller gets back.

use crane_actors::proxy::{Headers, Piece, Wires};
use crane_core::proxy::Exchange;
use serde_json::Value;

use super::digests::{CHAT, EMBEDDINGS, GEMINI, MESSAGES, RESPONSES, parse};
use super::formats::provider;
use super::*;
use crate::proxy::ProviderWires;
use crate::proxy::answer::Answer;
use crate::proxy::edits::Edits;
use crate::proxy::route::Route;

const ROUTES: [(Wire, &str); 4] = [
    (Wire::OpenAi, CHAT),
    (Wire::OpenAiResponses, RESPONSES),
    (Wire::Anthropic, MESSAGES),
    (Wire::Gemini, GEMINI),
];

struct Forwarded {
    status: u16,
    headers: Headers,
    pieces: Vec<Piece>,
    result: Result<Completion, ModelFailure>,
}

/// The request of a client that streams, sets no limit and does not ask for the usage.
fn request(wire: Wire) -> Value {
    let message = json!({"role": "user", "content": [{"type": "text", "text": "secret://KEY"}]});
    match wire {
        Wire::OpenAi | Wire::Anthropic => {
            json!({"model": "entry", "stream": true, "messages": [message]})
        }
        Wire::OpenAiResponses => json!({"model": "entry", "stream": true, "input": [message]}),
        Wire::Gemini => {
            json!({"contents": [{"role": "user", "parts": [{"text": "secret://KEY"}]}]})
        }
    }
}

/// Forwards a request that comes with the caller's own credentials.
async fn forward(model: &HttpModel, path: &str, body: &Value) -> Forwarded {
    let mut parsed = parse(path, &body.to_string()).unwrap();
    if path == GEMINI {
        parsed.request.query = "key=callers&alt=sse".to_owned();
    }
    let names = [
        "authorization",
        "x-api-key",
        "x-goog-api-key",
        "cookie",
        "openai-project",
    ];
    parsed.request.headers = names
        .map(|name| (name.to_owned(), "callers".to_owned()))
        .into();
    parsed
        .request
        .headers
        .push(("anthropic-beta".into(), "new".into()));
    let context = ModelContext {
        key: Some("the-key"),
        ..ModelContext::default()
    };
    let mut response = model.forward(&parsed, Some(100), context).await.unwrap();
    let (status, headers, mut pieces) = (response.status(), response.headers(), Vec::new());
    let result = loop {
        match response.next().await {
            Ok(Some(piece)) => pieces.push(piece),
            Ok(None) => {
                let result = response.finish();
                let is_cut = |failure: &ModelFailure| failure.error.kind == ErrorKind::Disconnected;
                assert!(
                    !result.as_ref().is_err_and(is_cut),
                    "the caller must notice"
                );
                break result;
            }
            Err(failure) => break Err(failure),
        }
    };
    Forwarded {
        status,
        headers,
        pieces,
        result,
    }
}

fn text(pieces: &[Piece]) -> String {
    pieces
        .iter()
        .map(|piece| str::from_utf8(&piece.bytes).unwrap())
        .collect()
}

#[tokio::test]
async fn passes_on_a_request_with_the_entrys_key_and_reads_its_answer() {
    let fake = always(rich().tokens(100, 20));
    for (wire, path) in ROUTES {
        let model = HttpModel::new(fake.provider("m", wire.family()));
        let Forwarded { pieces, result, .. } = forward(&model, path, &request(wire)).await;
        let asked = fake.requests().pop().unwrap();
        assert_eq!(
            (asked.wire, &*asked.model, asked.key()),
            (wire, "m", Some("the-key"))
        );
        assert_eq!(
            (asked.prompt(), asked.request.max_output),
            ("secret://KEY", 100)
        );
        assert!(
            !asked
                .headers
                .values()
                .any(|value| value.contains("callers"))
        );
        assert_eq!(asked.headers["anthropic-beta"], "new");

        let answer = result.unwrap();
        assert_eq!(
            (answer.usage.unwrap().total(), answer.reply.calls.len()),
            (120, 2)
        );
        let early = &pieces[..pieces.iter().position(|piece| piece.is_last).unwrap()];
        assert_eq!(
            String::from_iter(early.iter().map(|piece| &*piece.text)),
            "I will compüte."
        );
        assert!(
            !text(early).contains("23}") && !text(early).contains(":23"),
            "{wire:?}"
        );
        for piece in pieces.iter().filter(|piece| !piece.text.is_empty()) {
            assert_eq!(piece.fragment.as_ref().unwrap().text, piece.text);
        }

        let body = text(&pieces);
        let stored = ProviderWires.pack(200, "text/event-stream", body.as_bytes());
        assert_eq!(ProviderWires.unpack(&stored).unwrap(), body.as_bytes());
        let exchange = Exchange {
            route: format!("{path}?alt=sse").into(),
            head: crane_core::Json::null(),
            messages: Vec::new(),
            answer: Some(stored),
        };
        let shown = ProviderWires.conversation(&[exchange]).into_json();
        assert_eq!(shown[0]["text"], "I will compüte.");
        assert_eq!(shown[0]["calls"][1]["arguments"], json!({"x": 23}));
    }
}

#[tokio::test]
async fn the_caller_gets_the_bytes_of_a_direct_request() {
    let client = reqwest::Client::builder().no_proxy().tls_certs_only([]);
    let client = client.build().unwrap();
    for (wire, path) in ROUTES {
        // Each provider numbers its responses.
        let [near, far] = [(); 2].map(|()| always(rich().tokens(100, 20)));
        let mut body = request(wire);
        if wire == Wire::OpenAi {
            body["stream_options"] = json!({"include_usage": true});
        }
        let proxied = forward(&HttpModel::new(far.provider("m", wire)), path, &body).await;
        let sent = far.requests()[0].body.clone();
        let direct = client.post(near.provider("m", wire).endpoint()).body(sent);
        // Reasoning is signed for an account.
        let (name, key) = wire.key_header(None, "the-key");
        let direct = direct.header(name, key);
        let direct = direct.send().await.unwrap().text().await.unwrap();
        assert_eq!(text(&proxied.pieces), direct, "{wire:?}");
    }
}

#[tokio::test]
async fn only_a_caller_that_asks_gets_the_event_with_the_usage() {
    let fake = always(Scripted::text("hi").tokens(7, 3));
    let model = HttpModel::new(fake.provider("m", Wire::OpenAi));
    for asks in [false, true] {
        let mut body = request(Wire::OpenAi);
        body["stream_options"] = json!({"include_usage": asks});
        let Forwarded { pieces, result, .. } = forward(&model, CHAT, &body).await;
        assert_eq!(result.unwrap().usage.unwrap().total(), 10);
        assert_eq!(text(&pieces).contains("prompt_tokens"), asks);
        assert!(text(&pieces).ends_with("data: [DONE]\n\n"));
        let sent = fake.requests().pop().unwrap().json();
        assert_eq!(sent["stream_options"]["include_usage"], true);
    }
}

#[tokio::test]
async fn a_caller_gets_the_refusal_of_its_own_members_but_not_of_cranes() {
    let fake = FakeProvider::start(|asked| match asked.json()["stream_options"].is_null() {
        true => Scripted::text("hi"),
        false => Scripted::fault(Fault::Status(422, "stream_options: extra_forbidden".into())),
    });
    let (model, mut body) = (
        HttpModel::new(fake.provider("m", Wire::OpenAi)),
        request(Wire::OpenAi),
    );
    for requests in [2, 3] {
        assert_eq!(
            (forward(&model, CHAT, &body).await.status, fake.count()),
            (200, requests)
        );
    }
    body["stream_options"] = json!({"include_usage": true});
    assert_eq!(
        (forward(&model, CHAT, &body).await.status, fake.count()),
        (422, 4)
    );
}

#[tokio::test]
async fn nobody_is_led_to_another_address() {
    let other = always(Scripted::text("hi"));
    let fake = always(Scripted::fault(Fault::Redirect(format!(
        "{}/chat/completions",
        other.url()
    ))));
    let model = HttpModel::new(fake.provider("m", Wire::OpenAi));
    let response = forward(&model, CHAT, &request(Wire::OpenAi)).await;
    assert_eq!((response.status, other.count()), (307, 0));
    assert_eq!(
        response.headers,
        [("content-type".to_owned(), "application/json".to_owned())]
    );
}

#[tokio::test]
async fn an_answer_that_is_not_whole_is_a_failure() {
    for (fault, kind) in [
        (Fault::Cut, ErrorKind::Disconnected),
        (Fault::Reset, ErrorKind::Disconnected),
        (Fault::OverloadedInStream, ErrorKind::Transient),
        (Fault::Limited(3), ErrorKind::RateLimited),
    ] {
        let fake = always(Scripted::text("hi").with_fault(fault.clone()));
        for (wire, path) in ROUTES {
            let model = HttpModel::new(fake.provider("m", wire));
            let failure = forward(&model, path, &request(wire))
                .await
                .result
                .unwrap_err();
            assert_eq!(failure.error.kind, kind, "{wire:?} {fault:?}");
            assert_eq!(failure.is_billed, kind != ErrorKind::RateLimited);
        }
    }
}

/// Reads a body that arrives in parts of this length.
fn read(path: &str, body: &str, length: usize) -> (Vec<Piece>, Completion) {
    let mut answer = Answer::new(&Route::of(path).unwrap());
    let chunks = body.as_bytes().chunks(length);
    let mut pieces = Vec::from_iter(chunks.flat_map(|chunk| answer.push(chunk)));
    pieces.extend(answer.rest());
    assert_eq!(text(&pieces), body);
    (pieces, answer.finish().unwrap())
}

#[test]
fn gemini_is_read_in_each_of_its_layouts_wherever_the_bytes_are_cut() {
    let chunk = |text: &str| json!({"candidates": [{"content": {"parts": [{"text": text}]}}]});
    let (first, mut last) = (chunk("a \"}{\\ é"), chunk("]"));
    last["candidates"][0]["finishReason"] = json!("MALFORMED_FUNCTION_CALL");
    last["usageMetadata"] = json!({"promptTokenCount": 5, "candidatesTokenCount": 2});
    let bodies = [
        format!("[{first:#}\n,\r\n{last:#}\n]"),
        format!(": ping\r\n\r\ndata: {first}\r\n\r\ndata: {last}\r\n\r\n"),
    ];
    for body in bodies {
        for length in [1, 2, 7, body.len()] {
            let (pieces, answer) = read(GEMINI, &body, length);
            assert_eq!(
                (&*answer.reply.text, answer.usage.unwrap().total()),
                ("a \"}{\\ é]", 7)
            );
            let texts = pieces.iter().filter(|piece| !piece.text.is_empty());
            assert_eq!(
                Vec::from_iter(texts.map(|piece| piece.is_last)),
                [false, true]
            );
        }
    }
    let (pieces, answer) = read(GEMINI, &format!("\n{last:#}\n"), 3);
    assert_eq!(
        (pieces.len(), pieces[0].is_last, &*answer.reply.text),
        (1, true, "]")
    );
}

#[test]
fn shows_the_first_of_several_choices_and_counts_all() {
    let choice =
        |index: u8, text: &str| json!({"choices": [{"index": index, "delta": {"content": text}}]});
    let usage = json!({"choices": [], "usage": {"prompt_tokens": 1, "completion_tokens": 4}});
    let events = [choice(0, "a"), choice(1, "x"), choice(0, "b"), usage];
    let body =
        String::from_iter(events.map(|event| format!("data: {event}\n\n"))) + "data: [DONE]\n\n";
    let (_, answer) = read(CHAT, &body, 9);
    assert_eq!(
        (&*answer.reply.text, answer.usage.unwrap().output),
        ("ab", 4)
    );
}

#[test]
fn embeddings_have_only_input() {
    let body =
        json!({"data": [{"embedding": [0.5]}], "usage": {"prompt_tokens": 8, "total_tokens": 8}});
    let usage = read(EMBEDDINGS, &body.to_string(), 5).1.usage.unwrap();
    assert_eq!((usage.input, usage.output), (8, 0));
}

#[test]
fn sets_a_limit_where_the_caller_has_it_and_never_raises_one() {
    let any = Provider {
        model: Provider::ANY_MODEL.into(),
        ..provider(Wire::OpenAi)
    };
    let config = |limit: u8| json!({"generation_config": {"max_output_tokens": limit, "topK": 1}});
    for (path, body, expected) in [
        (
            CHAT,
            json!({"max_tokens": null}),
            json!({"max_tokens": null, "max_completion_tokens": 50}),
        ),
        (CHAT, json!({"max_tokens": 90}), json!({"max_tokens": 50})),
        (CHAT, json!({"max_tokens": 40}), json!({"max_tokens": 40})),
        (
            RESPONSES,
            json!({"max_output_tokens": null}),
            json!({"max_output_tokens": 50}),
        ),
        (GEMINI, config(90), config(50)),
        (
            GEMINI,
            json!({"generationConfig": 1}),
            json!({"generationConfig": {"maxOutputTokens": 50}}),
        ),
        (EMBEDDINGS, json!({"model": "own"}), json!({"model": "own"})),
    ] {
        let edits = Edits::new(&Route::of(path).unwrap(), &body, &any, Some(50));
        let sent: Value = serde_json::from_slice(&edits.write(&body, &[], &edits.added)).unwrap();
        assert_eq!(sent, expected);
    }
}

#[test]
fn a_request_stays_below_the_url_of_its_entry() {
    for (url, model, path, expected) in [
        (
            "http://a/x/v1/?api-version=1",
            "m",
            EMBEDDINGS,
            "http://a/x/v1/embeddings?api-version=1&alt=sse",
        ),
        (
            "http://a/v1beta",
            "*",
            "gemini/v1/models/g-2.5:countTokens",
            "http://a/v1/models/g-2.5:countTokens?alt=sse",
        ),
        (
            "http://a/v1/p",
            "models/own",
            GEMINI,
            "http://a/v1/p/models/own:streamGenerateContent?alt=sse",
        ),
    ] {
        let provider = Provider {
            wire: Wire::Gemini,
            url: url.parse().unwrap(),
            model: model.into(),
        };
        let sent = Route::of(path)
            .unwrap()
            .url(&provider, "key=k&alt=sse&alt=sse&api-version=2");
        assert_eq!(sent.as_str(), expected);
    }
}

#[test]
fn a_long_stream_takes_a_fraction_of_its_bytes() {
    let event = |n: usize| {
        format!(
            "data: {{\"id\":\"chatcmpl-1\",\"choices\":[{{\"delta\":{{\"content\":\"{n}\"}}}}]}}\n\n"
        )
    };
    let stream = String::from_iter((0..500).map(event));
    let mut stored = ProviderWires.pack(200, "text/event-stream", stream.as_bytes());
    assert!(stored.body.len() < stream.len() / 5);
    stored.body.truncate(stored.body.len() / 8 * 4);
    assert_eq!(ProviderWires.unpack(&stored), None);
    let binary = ProviderWires.pack(502, "", b"{\xff");
    assert_eq!(ProviderWires.unpack(&binary).unwrap(), b"{\xff");
}
