//! A request that is read behind a known prefix equals the one that is read as a whole.

use crane_actors::proxy::{ParsedRequest, Prefix, ProxyRequest, Wires};

use super::digests::{CHAT, GEMINI, MESSAGES, RESPONSES};
use super::*;
use crate::proxy::ProviderWires;
use crate::proxy::edits::Edits;
use crate::proxy::route::Route;

struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 += 1;
        xxhash_rust::xxh3::xxh3_64(&self.0.to_le_bytes()) as usize % end
    }

    /// A message of any wire, as text. Few ids make results meet their calls, also in earlier requests.
    fn message(&mut self) -> String {
        let id = format!("c{}", self.below(4));
        let text = ["a", "é \"b\"\n", "now 2026-03-01 12:00:07", "]},{"][self.below(4)];
        let call = json!({"id": id, "function": {"name": text, "arguments": "{\"n\": 1}"}});
        let result = |id: &str| json!({"type": "tool_result", "tool_use_id": id, "content": text});
        let image =
            json!({"type": "image_url", "image_url": {"url": "data:image/png;base64,AAAA"}});
        let marked = json!({"type": "text", "text": text, "cache_control": {"type": "ephemeral"}});
        let message = match self.below(16) {
            0 => json!({"role": "system", "content": text}),
            1 => json!({"role": "user", "content": [marked]}),
            2 => json!({"role": "assistant", "tool_calls": [call]}),
            3..=6 => json!({"role": "tool", "tool_call_id": id, "content": text}),
            7 => {
                json!({"role": "assistant", "content": [{"type": "tool_use", "id": id, "name": "t", "input": [text]}]})
            }
            8 => json!({"role": "user", "content": [result("c3"), result(&id), image]}),
            9 => json!({"type": "function_call", "call_id": id, "name": "f", "arguments": ""}),
            10 => json!({"type": "function_call_output", "call_id": id, "output": text}),
            11 => {
                json!({"role": "model", "parts": [{"functionCall": {"id": id, "name": "g", "args": 1}}]})
            }
            12 => json!({"role": "user", "parts": [{"functionResponse": {"id": id, "name": "g"}}]}),
            13 => json!({"type": "item_reference", "id": id}),
            14 => {
                return r#" { "role":"user", "content":"\u00e9\/\ud83d", "n":1e2, "role":"user" }"#
                    .to_owned();
            }
            _ => json!(12),
        };
        message.to_string()
    }

    /// What follows the messages: mostly the end, and sometimes what only looks like a continuation.
    fn end(&mut self, name: &str) -> String {
        match self.below(20) {
            0 => format!(r#"],"{name}":[1,2,3,4,5,6,7]}}"#),
            1 => "3]}".to_owned(),
            2 => ",]}".to_owned(),
            3 => r#"],"background":true}"#.to_owned(),
            4 => r#"],"model":7}"#.to_owned(),
            turn => format!(r#" ],"max_tokens":{turn},"system":"s"}}"#),
        }
    }
}

/// What the provider gets.
fn forwarded(parsed: &ParsedRequest) -> String {
    let route = Route::of(&parsed.request.path).unwrap();
    let provider = Provider {
        wire: route.api.wire(),
        url: "http://localhost/v1".parse().unwrap(),
        model: "own".to_owned(),
    };
    let edits = Edits::new(&route, &parsed.json, &provider, Some(10));
    String::from_utf8(edits.write(&parsed.json, &parsed.earlier_messages, &edits.added)).unwrap()
}

#[test]
fn the_short_way_equals_the_long_way_in_random_conversations() {
    let (mut random, mut continued) = (Random(0), 0);
    let wires = [
        (CHAT, "messages"),
        (MESSAGES, "messages"),
        (RESPONSES, "input"),
        (GEMINI, "contents"),
    ];
    for (path, name) in wires.into_iter().cycle().take(60) {
        let (mut messages, mut prefix) = (Vec::new(), None::<Box<dyn Prefix>>);
        for _ in 0..25 {
            match random.below(12) {
                0 => messages.truncate(random.below(messages.len() + 1)),
                1 => messages.insert(random.below(messages.len() + 1), random.message()),
                _ => messages.extend((0..random.below(5)).map(|_| random.message())),
            }
            let (list, end) = (messages.join(","), random.end(name));
            let body = format!(r#"{{"model":"m","{name}": [{list}{end}"#);
            let request = ProxyRequest {
                path: path.to_owned(),
                body: body.clone().into(),
                ..ProxyRequest::default()
            };
            let long = ProviderWires.parse(request.clone());
            let short = match prefix.take().filter(|prefix| prefix.begins(&request)) {
                Some(prefix) => {
                    continued += 1;
                    prefix.parse(request)
                }
                None => ProviderWires.parse_first(request),
            };
            assert_eq!(long.as_ref().err(), short.as_ref().err(), "{body}");
            let (Ok(long), Ok((short, next))) = (long, short) else {
                continue;
            };
            assert_eq!(
                (&short.model, &short.digest),
                (&long.model, &long.digest),
                "{body}"
            );
            assert_eq!(forwarded(&short), forwarded(&long), "{body}");
            prefix = next;
        }
    }
    assert!(continued > 600, "{continued}");
}
