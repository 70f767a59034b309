//! Takes the load of shared caps and workers out of the runs, steps and events that a bound caller reads.
//!
//! Views are written by the owners of runs, and events once for all who listen, so this works on the text of a
//! response. It keeps no more than the name of a member, since a run may not fit into memory, and copies the values of
//! users byte for byte.

use axum::body::Body;
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use axum::response::Response;
use bytes::Bytes;
use crane_core::event::WaitKind;
use futures_util::TryStreamExt;

/// The response without names of workers and of caps, and without the times at which these have room. Its body must
/// be a view of Crane's, and not a value of a user.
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

/// What an object is, or the objects of an array.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Shape {
    /// A run, a step, an attempt, a thread or an event.
    View,
    /// What one of them waits for.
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

/// An object or an array of a known shape that has begun.
#[derive(Debug)]
struct Level {
    shape: Shape,
    is_object: bool,
    place: Place,
    has_member: bool,
    /// Both as they are written.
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

    /// What becomes of the value whose name has just ended.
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

/// Reads JSON texts in pieces of any size. What stands between them, such as the fields of an event stream, passes.
#[derive(Debug, Default)]
struct Filter {
    levels: Vec<Level>,
    /// How deep it is in a value of an unknown shape.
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
