//! Redacts the runs, steps and events that a tenant-bound caller reads, so that they do not reveal the load on what all
//! tenants share: workers and cluster-wide limits (*caps*).
//!
//! Responses are already rendered, by the run's owner or once for all listeners, so this is a streaming filter on JSON
//! text. It buffers no more than the name of a member, since a run may not fit into memory, and copies users' values
//! byte for byte.

use axum::body::Body;
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use axum::response::Response;
use bytes::Bytes;
use crane_core::event::WaitKind;
use futures_util::TryStreamExt;

/// Removes the names of workers and caps from a response, and the times at which they have capacity again. The body
/// must be one of Crane's views, and not a user's value.
pub(in crate::api) fn hide(response: Response) -> Response {
    let media = response.headers().get(CONTENT_TYPE);
    let media = media.and_then(|it| it.to_str().ok()?.split(';').next());
    if !matches!(media, Some("application/json" | "text/event-stream")) {
        return response;
    }
    let (mut parts, body) = response.into_parts();
    parts.headers.remove(CONTENT_LENGTH);
    let mut filter = Filter::default();
    let shown = body.into_data_stream().map_ok(move |it| filter.pass(&it));
    Response::from_parts(parts, Body::from_stream(shown))
}

/// The kind of a JSON object, or of the objects in an array.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Shape {
    /// A run, a step, an attempt, a thread or an event.
    View,
    /// The description of what a run, step or thread waits for.
    Wait,
    /// The data of `step_waiting`, whose `text` names the tool.
    WaitEvent,
}

/// What the next byte of an object belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    Name,
    Value,
    /// The value of `kind` or `type`, which views have before the members that depend on it.
    Kind,
    Hidden,
}

/// An open JSON object or array of a known shape.
#[derive(Debug)]
struct Level {
    shape: Shape,
    is_object: bool,
    place: Place,
    has_member: bool,
    /// The current member's name and the object's kind, both as raw JSON.
    name: Vec<u8>,
    kind: Vec<u8>,
}

impl Level {
    fn new(shape: Shape, is_object: bool) -> Self {
        Self {
            shape,
            is_object,
            place: if is_object { Place::Name } else { Place::Value },
            has_member: false,
            name: Vec::new(),
            kind: Vec::new(),
        }
    }

    /// The shape of the current value; `None` if it may be a user's.
    fn inner(&self) -> Option<Shape> {
        match (word(&self.name), word(&self.kind)) {
            _ if !self.is_object => Some(self.shape),
            ("waiting_for" | "turn_waits_for", _) => Some(Shape::Wait),
            ("execution_log" | "history", _) | ("data", "step_taken") => Some(Shape::View),
            ("data", "step_waiting") => Some(Shape::WaitEvent),
            _ => None,
        }
    }

    /// Decides how to treat the value of the member whose name was just read.
    fn value(&self) -> Place {
        let is_for_tool = || {
            use WaitKind::{AllBusy, Breaker, NoWorker, Rate};
            let kind = word(&self.kind).parse::<WaitKind>();
            matches!(kind, Ok(AllBusy | Breaker | NoWorker | Rate))
        };
        match (self.shape, word(&self.name)) {
            (_, "kind" | "type") => Place::Kind,
            (Shape::View, "worker") => Place::Hidden,
            (Shape::Wait, "text" | "until" | "next_call_at") | (Shape::WaitEvent, "until")
                if is_for_tool() =>
            {
                Place::Hidden
            }
            _ => Place::Value,
        }
    }

    /// Takes a byte of a member. `is_syntax` is false for those inside of strings and of inner values.
    fn take(&mut self, byte: u8, is_syntax: bool, out: &mut Vec<u8>) {
        match (self.place, byte) {
            (_, b',') if is_syntax && self.is_object => {
                self.place = Place::Name;
                self.name.clear();
            }
            (Place::Name, b':') if is_syntax => {
                self.place = self.value();
                if self.place != Place::Hidden {
                    out.extend(std::mem::replace(&mut self.has_member, true).then_some(b','));
                    out.extend(&self.name);
                    out.push(byte);
                }
            }
            (Place::Name, _) => self.name.push(byte),
            (Place::Kind, _) => {
                self.kind.push(byte);
                out.push(byte);
            }
            (Place::Value, _) => out.push(byte),
            (Place::Hidden, _) => {}
        }
    }
}

/// A string of JSON without its quotes. The names and kinds of views need no escapes.
fn word(written: &[u8]) -> &str {
    let written = str::from_utf8(written).unwrap_or_default();
    written.trim().trim_matches('"')
}

/// The streaming filter, which accepts JSON texts in chunks of any size. Bytes between the texts, such as the fields of
/// an event stream, pass unchanged.
#[derive(Debug, Default)]
struct Filter {
    levels: Vec<Level>,
    /// The current nesting depth inside a value of an unknown shape.
    unknown: usize,
    is_quoted: bool,
    is_escaped: bool,
}

impl Filter {
    fn pass(&mut self, piece: &[u8]) -> Bytes {
        let mut out = Vec::with_capacity(piece.len());
        for byte in piece {
            self.take(*byte, &mut out);
        }
        out.into()
    }

    fn take(&mut self, byte: u8, out: &mut Vec<u8>) {
        let (opens, closes) = (matches!(byte, b'{' | b'['), matches!(byte, b'}' | b']'));
        let Some(level) = self.levels.last_mut() else {
            self.levels
                .extend(opens.then(|| Level::new(Shape::View, byte == b'{')));
            return out.push(byte);
        };
        let is_syntax = !self.is_quoted && self.unknown == 0;
        if self.is_quoted {
            self.is_quoted = self.is_escaped || byte != b'"';
            self.is_escaped = !self.is_escaped && byte == b'\\';
        } else if is_syntax && closes {
            self.levels.pop();
            return out.push(byte);
        } else if is_syntax
            && opens
            && let Some(shape) = level.inner()
        {
            self.levels.push(Level::new(shape, byte == b'{'));
            return out.push(byte);
        } else {
            self.is_quoted = byte == b'"';
            self.unknown = self.unknown + usize::from(opens) - usize::from(closes);
        }
        level.take(byte, is_syntax, out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the text in one piece, and byte by byte. What stands between `<` and `>` has to go.
    fn check(marked: &str) {
        let given = marked.replace(['<', '>'], "");
        let expected: String = marked.split(['<', '>']).step_by(2).collect();
        for size in [given.len(), 1] {
            let mut filter = Filter::default();
            let pieces = given.as_bytes().chunks(size);
            let shown = Vec::from_iter(pieces.flat_map(|piece| filter.pass(piece)));
            assert_eq!(String::from_utf8(shown).unwrap(), expected);
        }
    }

    #[test]
    fn waits_for_tools_lose_their_load_and_questions_keep_their_text() {
        check(
            r#"[{"execution_log":[{"kind":"tool","waiting_for":{"kind":"rate","since":1<,"until":2,"text":"cap \"a\", }\\">,"tool":"t"<,"next_call_at":3>}}],
            "waiting_for":{"kind":"concurrency","text":"k","turn_waits_for":{"kind":"all_busy"<,"text":"c">}}},
            {"waiting_for":{"kind":"approval","until":2,"text":"Pay?"},"history":[{<"worker":"w",>"attempt":1},{}]}]"#,
        );
    }

    #[test]
    fn events_lose_their_worker_and_the_time_of_a_rate() {
        check(concat!(
            "id: 1\nevent: step_taken\ndata: ",
            r#"{"type":"step_taken","data":{"until":1<,"worker":"w">}}"#,
            "\n\n: \"comment\n\ndata: ",
            r#"{"type":"step_waiting","data":{"kind":"rate","text":"http"<,"until":1>}}"#,
            r#"{"type":"step_waiting","data":{"kind":"time","text":null,"until":1}}"#,
        ));
    }

    #[test]
    fn values_of_users_stay_as_they_are() {
        let value = r#"{ "worker" : 1.10, "waiting_for":{"kind":"rate","text":"é ] \" {"}, "history":[{"worker":1e999}] }"#;
        check(&format!(
            r#"{{"input":{value},"labels":{{"worker":"w"}},"execution_log":[{{"output":[{value}]<,"worker":"w">}}]}}"#
        ));
        check(&format!(r#"{{"type":"signal_received","data":{value}}}"#));
    }
}
