//! Errors, ends, usage and reasoning as single providers write them.

use crane_core::Timestamp;
use reqwest::header::HeaderMap;
use serde_json::Value;

use super::formats::{body_after, decode, of_deltas, provider};
use super::*;
use crate::decoder::Decoder;
use crate::failure;

fn refused(status: u16, error: &Value) -> ModelFailure {
    let body = json!({"error": error}).to_string();
    failure::of_response(status, &HeaderMap::new(), &body, Timestamp(0))
}

fn of_event(wire: Wire, event: &Value) -> Result<Completion, ModelFailure> {
    decode(wire, &format!("data: {event}\n\n"), 64)
}

#[test]
fn tells_a_full_context_and_an_empty_account_from_a_rate() {
    use ErrorKind::{ContextFull, OutOfMoney, RateLimited};
    for (status, message, kind) in [
        (400, "This model's maximum prompt length is 8", ContextFull),
        (400, "too_many_prompt_tokens", ContextFull),
        (
            400,
            "Your request exceeded model token limit: 8",
            ContextFull,
        ),
        (400, "Range of input length should be [1, 8]", ContextFull),
        (429, "Your team has used all available credits", OutOfMoney),
        (403, "Your team has reached its spending limit", OutOfMoney),
        (400, "You have reached your API usage limits", OutOfMoney),
        (
            429,
            "Rate limit reached; raise your spending limit",
            RateLimited,
        ),
        (429, "You exceeded model token limit", RateLimited),
    ] {
        let failure = refused(status, &json!({"message": message}));
        assert_eq!(
            (failure.error.kind, failure.is_billed),
            (kind, false),
            "{message}"
        );
    }
}

#[test]
fn a_response_that_breaks_a_policy_is_not_sent_again() {
    for (code, kind) in [
        ("bio_policy", ErrorKind::Permanent),
        ("misalignment_policy_violation", ErrorKind::Permanent),
        ("server_error", ErrorKind::Transient),
    ] {
        let event = json!({"type": "response.failed", "response": {"error": {"code": code, "message": "No"}}});
        assert_eq!(
            of_event(Wire::OpenAiResponses, &event)
                .unwrap_err()
                .error
                .kind,
            kind,
            "{code}"
        );
    }
}

#[test]
fn a_slip_that_the_provider_finds_is_an_invalid_answer() {
    let groq = json!({"code": "tool_use_failed", "message": "No x", "failed_generation": "my credit balance"});
    let call = json!({"type": "tool_use", "name": "pay", "input": {}});
    let gemini = |reason: &str| json!({"candidates": [{"finishReason": reason}]});
    let events = [
        (Wire::OpenAi, json!({"error": groq})),
        (
            Wire::Anthropic,
            json!({"content": [call], "stop_reason": "schema_enforcement_failed"}),
        ),
        (Wire::Gemini, gemini("UNEXPECTED_TOOL_CALL")),
        (Wire::Gemini, gemini("MALFORMED_FUNCTION_CALL")),
    ];
    let failures = events.map(|(wire, event)| of_event(wire, &event).unwrap_err());
    for failure in failures.into_iter().chain([refused(400, &groq)]) {
        assert_eq!(
            (failure.error.kind, failure.is_billed),
            (ErrorKind::InvalidAnswer, true),
            "{failure:?}"
        );
    }
}

#[test]
fn the_filters_of_gemini_are_refusals() {
    for reason in [
        "MODEL_ARMOR",
        "IMAGE_SAFETY",
        "IMAGE_PROHIBITED_CONTENT",
        "IMAGE_RECITATION",
        "ESCALATION",
        "PUP_LIMITED_DISABLED",
    ] {
        let event = json!({"candidates": [{"finishReason": reason}]});
        assert_eq!(
            of_event(Wire::Gemini, &event).unwrap().stop,
            StopReason::Refusal
        );
    }
}

#[test]
fn shows_the_cause_that_a_gateway_passes_on() {
    let cause = json!({"error": {"message": "No such tool."}});
    for raw in [json!("No such tool"), json!(cause.to_string()), cause] {
        let error = json!({"message": "Provider returned error", "metadata": {"raw": raw}});
        assert_eq!(
            &*refused(400, &error).error.message,
            "request refused (HTTP 400): Provider returned error: No such tool"
        );
    }
}

#[test]
fn reads_cached_tokens_under_all_their_names() {
    for field in [
        "num_cached_tokens",
        "cached_tokens",
        "prompt_cache_hit_tokens",
    ] {
        let event = json!({"choices": [{"finish_reason": "stop"}], "usage": {"prompt_tokens": 9, field: 7}});
        assert_eq!(
            of_event(Wire::OpenAi, &event)
                .unwrap()
                .usage
                .unwrap()
                .cached,
            7,
            "{field}"
        );
    }
    let groq =
        json!({"choices": [{"finish_reason": "stop"}], "x_groq": {"usage": {"prompt_tokens": 9}}});
    assert_eq!(
        of_event(Wire::OpenAi, &groq).unwrap().usage.unwrap().input,
        9
    );
}

#[test]
fn a_compaction_adds_to_the_usage_at_the_top() {
    let compaction = json!({"type": "compaction", "input_tokens": 1000, "output_tokens": 100});
    for (input, output) in [(100, 10), (0, 0)] {
        let usage =
            json!({"input_tokens": input, "output_tokens": output, "iterations": [compaction]});
        let events = [
            json!({"type": "message_start", "message": {"usage": {"input_tokens": 7, "output_tokens": 1}}}),
            json!({"type": "message_delta", "delta": {"stop_reason": "end_turn"}, "usage": usage}),
            json!({"type": "message_stop"}),
        ];
        let stream = events.map(|event| format!("data: {event}\n\n")).concat();
        let usage = decode(Wire::Anthropic, &stream, 64).unwrap().usage.unwrap();
        assert_eq!((usage.input, usage.output), (1000 + input, 100 + output));
    }
}

#[test]
fn the_arguments_null_are_none() {
    let reply =
        of_deltas(&[json!({"tool_calls": [{"function": {"name": "now", "arguments": "null"}}]})]);
    assert_eq!(reply.calls[0].arguments, "{}");
}

/// The answer whose content arrives in pieces of so many characters. What is streamed must be its text.
fn in_pieces(content: &str, size: usize, reason: &str) -> Reply {
    let (provider, mut streamed) = (provider(Wire::OpenAi), String::new());
    let mut on_text = |piece: &str| streamed.push_str(piece);
    let mut decoder = Decoder::new(&provider, &mut on_text);
    let characters = Vec::from_iter(content.chars());
    let pieces = characters
        .chunks(size)
        .map(|piece| json!({"delta": {"content": String::from_iter(piece)}}));
    for choice in pieces.chain([json!({"finish_reason": reason})]) {
        let event = format!("data: {}\n\n", json!({"choices": [choice]}));
        decoder.feed(event.as_bytes()).unwrap();
    }
    let reply = decoder.finish().unwrap().answer.reply;
    assert_eq!(streamed, reply.text);
    reply
}

#[test]
fn a_leading_think_block_is_reasoning_and_goes_back_as_it_came() {
    for (content, text) in [
        ("\n<think>größer [als] </thin </think>\n\n42 ", "42 "),
        ("<think></think>a <think>b</think>", "a <think>b</think>"),
        ("Use <think>a</think>", "Use <think>a</think>"),
        (" <thinker>", " <thinker>"),
        ("<thi", "<thi"),
        ("<think> opens a block", "<think> opens a block"),
    ] {
        for size in 1..=content.len() {
            let reply = in_pieces(content, size, "stop");
            assert_eq!(reply.text, text, "{size}");
            assert_eq!(
                body_after(Wire::OpenAi, reply)["messages"][2]["content"],
                content
            );
        }
    }
    assert_eq!(in_pieces("<think>so far", 3, "length").text, "");
    let other = body_after(Wire::Anthropic, in_pieces("<think>a</think>b", 3, "stop"));
    assert_eq!(other["messages"][1]["content"][0]["text"], "b");
}

#[test]
fn shows_the_title_or_the_first_words_of_a_web_page() {
    let long = format!("<p>No entry for sk-{}</p>", "k".repeat(200));
    for (page, shown) in [
        (
            "<html>Menu<TITLE lang=en>Bad\n Gateway</TITLE>",
            ": Bad Gateway",
        ),
        (
            "<style>p {}</style><script>go()</script>\n<h1>Back soon.</h1>Bye",
            ": Back soon",
        ),
        (long.as_str(), ": No entry for …"),
        ("<html> </html>", ""),
    ] {
        let error = failure::of_response(502, &HeaderMap::new(), page, Timestamp(0)).error;
        assert_eq!(
            *error.message,
            format!("provider overloaded or failing (HTTP 502){shown}")
        );
    }
}

#[test]
fn an_event_that_refuses_the_key_gets_advice_about_the_key() {
    for name in ["authentication_error", "permission_error"] {
        let event = json!({"type": "error", "error": {"type": name, "message": "No"}});
        let error = of_event(Wire::Anthropic, &event).unwrap_err().error;
        let advice = crate::advice::about(&error, &serde_json::Map::new(), &[]);
        assert_eq!(advice.setting.as_deref(), Some("key"), "{name}");
    }
}
