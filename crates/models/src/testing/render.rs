//! Renders the fake provider's scripted answer or error in each wire format.

use crane_core::model::{StopReason, TokenUsage};
use serde_json::{Value, json};

use super::history::signer;
use super::script::{Asked, ProviderFault, Scripted};
use crate::Wire;

/// The events of an answer, and the same as one document.
#[derive(Default)]
pub(super) struct Rendered {
    pub(super) start: Vec<Value>,
    /// One for each piece of text.
    pub(super) pieces: Vec<Value>,
    pub(super) calls: Vec<Value>,
    pub(super) end: Vec<Value>,
    pub(super) whole: Value,
}

struct Rendering<'a> {
    answer: &'a Scripted,
    /// `response-NUMBER`, by the number of the request.
    id: String,
    /// The name that was asked for, with `-1` as its version.
    model: String,
    text: String,
    signature: String,
    usage: Option<TokenUsage>,
}

pub(super) fn answer(asked: &Asked, answer: &Scripted) -> Rendered {
    let text = answer.pieces.concat();
    let bytes = text.len()
        + answer
            .calls
            .iter()
            .map(|(name, arguments)| name.len() + arguments.len())
            .sum::<usize>();
    let counted = TokenUsage {
        input: asked.tokens(),
        output: (bytes.div_ceil(4) as u64).min(asked.request.max_output),
        ..TokenUsage::default()
    };
    let rendering = Rendering {
        answer,
        id: format!("response-{}", asked.number),
        model: format!("{}-1", asked.model),
        text,
        signature: signer(asked)
            + &answer.binding
            + answer.reasoning.as_deref().unwrap_or_default(),
        usage: (!answer.has(&ProviderFault::NoUsage)).then_some(answer.usage.unwrap_or(counted)),
    };
    let mut out = Rendered::default();
    match asked.wire {
        Wire::OpenAi => rendering.openai(&mut out),
        Wire::OpenAiResponses => rendering.responses(&mut out),
        Wire::Anthropic => rendering.anthropic(&mut out),
        Wire::Gemini => rendering.gemini(&mut out),
    }
    out
}

fn halves(text: &str) -> [&str; 2] {
    text.split_at(text.floor_char_boundary(text.len() / 2))
        .into()
}

fn parsed(arguments: &str) -> Value {
    serde_json::from_str(arguments).unwrap_or_else(|_| arguments.into())
}

impl Rendering<'_> {
    fn reason(&self, [end, calls, length, refusal]: [&'static str; 4]) -> &'static str {
        match self.answer.stop {
            StopReason::End
                if self.answer.calls.is_empty()
                    || self.answer.has(&ProviderFault::StopWithCalls) =>
            {
                end
            }
            StopReason::End => calls,
            StopReason::Length => length,
            StopReason::Refusal => refusal,
        }
    }

    fn openai(&self, out: &mut Rendered) {
        let answer = self.answer;
        let chunk = |delta: Value| json!({"id": self.id, "model": self.model, "choices": [{"index": 0, "delta": delta}], "usage": null});
        let reasoning = answer.reasoning.as_ref().map(|_| &self.signature);
        out.start = vec![
            json!({}),
            chunk(json!({"role": "assistant", "content": null, "reasoning_content": reasoning})),
        ];
        out.pieces.extend(
            answer
                .pieces
                .iter()
                .map(|piece| chunk(json!({"content": piece}))),
        );
        let mut calls = Vec::new();
        for (place, (name, arguments)) in answer.calls.iter().enumerate() {
            // The ids repeat in every answer, as those of some servers do.
            let id = (!answer.has(&ProviderFault::NoIds)).then(|| format!("call_{place}"));
            let index = id.as_ref().map(|_| {
                if answer.has(&ProviderFault::SameIndex) {
                    0
                } else {
                    place
                }
            });
            let first =
                json!({"index": index, "id": id, "function": {"name": name, "arguments": ""}});
            let rest = match answer.has(&ProviderFault::ObjectArguments) {
                true => vec![parsed(arguments)],
                false => halves(arguments).map(Value::from).to_vec(),
            };
            let rest = rest
                .iter()
                .map(|piece| json!({"index": index, "function": {"arguments": piece}}));
            out.calls.extend(
                [first]
                    .into_iter()
                    .chain(rest)
                    .map(|piece| chunk(json!({"tool_calls": [piece]}))),
            );
            calls.push(json!({"id": id, "function": {"name": name, "arguments": arguments}}));
        }
        let reason = self.reason(["stop", "tool_calls", "length", "content_filter"]);
        let usage = self.usage.map(|usage| {
            json!({
                "prompt_tokens": usage.input,
                "prompt_tokens_details": {"cached_tokens": usage.cached, "cache_write_tokens": answer.cache_write},
                "completion_tokens": usage.output,
                "completion_tokens_details": {"reasoning_tokens": usage.reasoning},
            })
        });
        if !answer.has(&ProviderFault::NoFinishReason) {
            out.end
                .push(json!({"choices": [{"delta": null, "finish_reason": reason}]}));
        }
        out.end.push(json!({"choices": [], "usage": usage}));
        if !answer.has(&ProviderFault::NoDone) {
            out.end.push("[DONE]".into());
        }
        let message =
            json!({"content": self.text, "reasoning_content": reasoning, "tool_calls": calls});
        out.whole = json!({"id": self.id, "model": self.model, "choices": [{"message": message, "finish_reason": reason}], "usage": usage});
    }

    fn responses(&self, out: &mut Rendered) {
        let answer = self.answer;
        let mut items = Vec::new();
        if answer.reasoning.is_some() {
            items.push(json!({"type": "reasoning", "id": "rs_0", "summary": [], "encrypted_content": self.signature}));
        }
        if !answer.pieces.is_empty() {
            let delta = |piece| json!({"type": "response.output_text.delta", "output_index": items.len(), "delta": piece});
            out.pieces.extend(answer.pieces.iter().map(delta));
            let content = json!([{"type": "output_text", "text": self.text}]);
            items.push(
                json!({"type": "message", "id": "msg_0", "role": "assistant", "content": content}),
            );
        }
        for (place, (name, arguments)) in answer.calls.iter().enumerate() {
            let id = format!("fc_{place}");
            items.push(json!({"type": "function_call", "id": id, "call_id": id, "name": name, "arguments": arguments}));
        }
        out.start
            .push(json!({"type": "response.created", "response": {"output": []}}));
        for (place, item) in items.iter().enumerate() {
            let event = |kind: &str, item: &Value| json!({"type": kind, "output_index": place, "item": item});
            let events = if item["type"] == "function_call" {
                &mut out.calls
            } else {
                &mut out.start
            };
            events.push(event(
                "response.output_item.added",
                &json!({"type": item["type"], "id": item["id"]}),
            ));
            let events = if item["type"] == "reasoning" {
                &mut out.start
            } else {
                &mut out.calls
            };
            events.push(event("response.output_item.done", item));
        }
        let usage = self.usage.map(|usage| {
            json!({
                "input_tokens": usage.input,
                "input_tokens_details": {"cached_tokens": usage.cached, "cache_write_tokens": answer.cache_write},
                "output_tokens": usage.output,
                "output_tokens_details": {"reasoning_tokens": usage.reasoning},
            })
        });
        let (status, details) = match self.reason(["", "", "max_output_tokens", "content_filter"]) {
            "" => ("completed", Value::Null),
            reason => ("incomplete", json!({"reason": reason})),
        };
        out.whole = json!({"id": self.id, "model": self.model, "status": status, "incomplete_details": details, "output": items, "usage": usage});
        out.end
            .push(json!({"type": format!("response.{status}"), "response": out.whole}));
    }

    fn anthropic(&self, out: &mut Rendered) {
        let answer = self.answer;
        let start = |index: usize, block: Value| json!({"type": "content_block_start", "index": index, "content_block": block});
        let delta = |index: usize, kind: &str, key: &str, piece: &str| json!({"type": "content_block_delta", "index": index, "delta": {"type": kind, key: piece}});
        let stop = |index: usize| json!({"type": "content_block_stop", "index": index});
        let usage = |output: u64| {
            let usage = self.usage?;
            let plain = usage
                .input
                .saturating_sub(usage.cached + answer.cache_write);
            Some(json!({
                "input_tokens": plain,
                "cache_read_input_tokens": usage.cached,
                "cache_creation_input_tokens": answer.cache_write,
                "output_tokens": output,
                "output_tokens_details": {"thinking_tokens": usage.reasoning.min(output)},
            }))
        };
        let output = self.usage.map_or(0, |usage| usage.output);
        out.start = vec![
            json!({"type": "message_start", "message": {"id": self.id, "model": self.model, "usage": usage(output.min(1))}}),
            json!({"type": "ping"}),
        ];
        let mut blocks = Vec::new();
        if let Some(thinking) = &answer.reasoning {
            out.start.push(start(
                0,
                json!({"type": "thinking", "thinking": "", "signature": ""}),
            ));
            out.start
                .extend(halves(thinking).map(|half| delta(0, "thinking_delta", "thinking", half)));
            out.start.extend([
                delta(0, "signature_delta", "signature", &self.signature),
                stop(0),
            ]);
            blocks.push(
                json!({"type": "thinking", "thinking": thinking, "signature": self.signature}),
            );
        }
        if !answer.pieces.is_empty() {
            let index = blocks.len();
            out.start
                .push(start(index, json!({"type": "text", "text": ""})));
            let text = |piece: &String| delta(index, "text_delta", "text", piece);
            out.pieces.extend(answer.pieces.iter().map(text));
            out.calls.push(stop(index));
            blocks.push(json!({"type": "text", "text": self.text}));
        }
        for (name, arguments) in &answer.calls {
            let index = blocks.len();
            let block = |input: Value| json!({"type": "tool_use", "id": format!("toolu_{index}"), "name": name, "input": input});
            let input = |half| delta(index, "input_json_delta", "partial_json", half);
            out.calls.push(start(index, block(json!({}))));
            out.calls.extend(halves(arguments).map(input));
            out.calls.push(stop(index));
            blocks.push(block(parsed(arguments)));
        }
        let details = json!({"thinking_tokens": self.usage.map_or(0, |usage| usage.reasoning)});
        let at_end = json!({"output_tokens": output, "output_tokens_details": details});
        let reason = self.reason(["end_turn", "tool_use", "max_tokens", "refusal"]);
        out.end = vec![
            json!({"type": "message_delta", "delta": {"stop_reason": reason}, "usage": at_end}),
            json!({"type": "message_stop"}),
        ];
        out.whole = json!({"type": "message", "id": self.id, "model": self.model, "content": blocks, "stop_reason": reason, "usage": usage(output)});
    }

    fn gemini(&self, out: &mut Rendered) {
        let answer = self.answer;
        let usage = self.usage.map(|usage| {
            json!({
                "promptTokenCount": usage.input,
                "cachedContentTokenCount": usage.cached,
                "candidatesTokenCount": usage.output.saturating_sub(usage.reasoning),
                "thoughtsTokenCount": usage.reasoning,
            })
        });
        let response = |parts: Vec<Value>, reason: Option<&str>| {
            let candidate =
                json!({"content": {"role": "model", "parts": parts}, "finishReason": reason});
            json!({"responseId": self.id, "modelVersion": self.model, "candidates": [candidate], "usageMetadata": usage})
        };
        let mut parts = Vec::new();
        let mut chunk = |part: Value, reason| {
            parts.push(part.clone());
            response(vec![part], reason)
        };
        out.start.extend(
            answer
                .reasoning
                .iter()
                .map(|text| chunk(json!({"text": text, "thought": true}), None)),
        );
        out.pieces.extend(
            answer
                .pieces
                .iter()
                .map(|text| chunk(json!({"text": text}), None)),
        );
        let mut signature = answer.reasoning.as_ref().map(|_| &self.signature);
        for (name, arguments) in &answer.calls {
            let call = json!({"name": name, "args": parsed(arguments)});
            out.calls.push(chunk(
                json!({"functionCall": call, "thoughtSignature": signature.take()}),
                None,
            ));
        }
        let reason = Some(self.reason(["STOP", "STOP", "MAX_TOKENS", "SAFETY"]));
        out.end.push(chunk(
            json!({"text": "", "thoughtSignature": signature}),
            reason,
        ));
        out.whole = response(parts, reason);
    }
}

/// The status and the body of a fault that is an error response.
pub(super) fn error(wire: Wire, fault: &ProviderFault) -> Option<(u16, Value)> {
    use ProviderFault::{ContextFull, Limited, OutOfMoney, Overloaded, Redirect, Status};
    const INVALID: &str = "invalid_request_error";
    let (status, code, message) = match (fault, wire) {
        (Limited(_), Wire::Gemini) => (
            429,
            "RESOURCE_EXHAUSTED",
            "You exceeded your current quota, check your billing details.",
        ),
        (Limited(_), _) => (429, "rate_limit_error", "Rate limit reached"),
        (Overloaded, Wire::Anthropic) => (529, "overloaded_error", "Overloaded"),
        (Overloaded, _) => (503, "server_error", "The model is overloaded."),
        (OutOfMoney, Wire::Anthropic) => (400, INVALID, "Your credit balance is too low"),
        (OutOfMoney, Wire::Gemini) => (429, "RESOURCE_EXHAUSTED", "Your credits are depleted."),
        (OutOfMoney, _) => (429, "insufficient_quota", "You exceeded your current quota"),
        (ContextFull, Wire::Anthropic) => (400, INVALID, "prompt is too long"),
        (ContextFull, Wire::Gemini) => (
            400,
            "INVALID_ARGUMENT",
            "The input token count exceeds the maximum.",
        ),
        (ContextFull, _) => (400, "context_length_exceeded", "Shorten the messages."),
        (Status(status, message), _) => (*status, "error", message.as_str()),
        (Redirect(_), _) => (307, "error", "moved"),
        _ => return None,
    };
    let body = match wire {
        Wire::OpenAi | Wire::OpenAiResponses => {
            json!({"error": {"code": code, "message": message}})
        }
        Wire::Anthropic => json!({"type": "error", "error": {"type": code, "message": message}}),
        Wire::Gemini => json!({"error": {"code": status, "status": code, "message": message}}),
    };
    Some((status, body))
}
