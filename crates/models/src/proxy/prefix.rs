//! Avoids parsing the whole conversation again for each request of an agent. The messages that a request shares with
//! the previous one are cached as a *prefix*, and only the rest is parsed.
//!
//! ```text
//!   {"model":"m","messages":[ {..},{..},{..} ,{..},{..} ,{..},{..}],"tools":[..]}
//!   └─────── start ─────────┘ └── segment ──┘└ segment ┘└──────── rest ─────────┘
//! ```
//!
//! The text that is parsed is the start, `null` in place of the segments, and the rest. It is valid JSON only if the
//! request is. If it is not valid, the whole request is parsed instead.

use std::collections::HashMap;
use std::sync::Arc;

use crane_actors::proxy::{Continued, Prefix, ProxyRequest};
use crane_core::limits;
use serde_json::Value;
use serde_json::value::RawValue;

use super::blocks::messages_name;
use super::canonical::ends_row;
use super::digest::Messages;
use super::route::{Kind, Route};
use super::{parsed, read_body};

const PLACEHOLDER: &[u8] = b"null";

/// The beginning of a request, up to the end of one of its messages.
#[derive(Default)]
pub(super) struct KnownPrefix {
    path: String,
    /// The bytes up to the bracket that opens the messages.
    start: Vec<u8>,
    segments: Vec<Segment>,
    messages: Messages,
    bytes: usize,
}

/// Adjacent messages, behind the comma that separates them from earlier ones.
struct Segment {
    sent: Arc<[u8]>,
    /// The messages as they are forwarded. For most clients that equals `sent`, and then the two share their memory.
    written: Arc<[u8]>,
}

/// Where the messages of a body begin, and where each of them ends.
struct Places {
    start: usize,
    ends: Vec<usize>,
}

impl Places {
    fn of(body: &[u8], name: &str) -> Option<Self> {
        // As in a parsed value, the last of two members with one name counts.
        let members: HashMap<String, &RawValue> = serde_json::from_slice(body).ok()?;
        let list = members.get(name)?.get();
        let offset = |part: &str| part.as_ptr().addr() - body.as_ptr().addr();
        let messages: Vec<&RawValue> = serde_json::from_str(list).ok()?;
        let end = |message: &&RawValue| offset(message.get()) + message.get().len();
        Some(Self {
            start: offset(list) + 1,
            ends: messages.iter().map(end).collect(),
        })
    }
}

impl KnownPrefix {
    fn length(&self) -> usize {
        let segments = self.segments.iter().map(|segment| segment.sent.len());
        self.start.len() + segments.sum::<usize>()
    }

    /// The body without the known messages, and where the others end in it.
    fn read_rest(&self, body: &[u8], name: &str) -> Option<(Value, Vec<usize>)> {
        let length = self.length();
        let short = [self.start.as_slice(), PLACEHOLDER, body.get(length..)?].concat();
        let mut json = read_body(&short).ok()?;
        // A later member with the same name would replace the known messages.
        let places = Places::of(&short, name).filter(|places| places.start == self.start.len())?;
        json.get_mut(name)?.as_array_mut()?.remove(0);
        let skipped = self.start.len() + PLACEHOLDER.len();
        let ends = places.ends.iter().skip(1).map(|end| end - skipped + length);
        Some((json, ends.collect()))
    }

    /// Extends the prefix with the messages that the next request will probably repeat, and removes them from
    /// `messages`.
    fn grow(&mut self, route: &Route<'_>, body: &[u8], messages: &mut Vec<Value>, ends: &[usize]) {
        let settled = messages.len().saturating_sub(limits::PROXY_OPEN_MESSAGES);
        let Some(last) = messages[..settled].iter().rposition(ends_row) else {
            return;
        };
        let Some(sent) = ends.get(last).and_then(|end| body.get(self.length()..*end)) else {
            return;
        };
        let moved = Vec::from_iter(messages.drain(..=last));
        let mut written = Vec::with_capacity(sent.len());
        for message in &moved {
            written.extend((!written.is_empty() || !self.segments.is_empty()).then_some(b','));
            // Nothing fails in writing a value to memory.
            let _ = serde_json::to_writer(&mut written, message);
        }
        let sent = Arc::<[u8]>::from(sent);
        self.bytes += sent.len();
        let written = if *written == *sent {
            sent.clone()
        } else {
            self.bytes += written.len();
            written.into()
        };
        self.segments.push(Segment { sent, written });
        self.messages.add(route.api, moved);
    }

    /// Reads a request that begins with this prefix, which is empty for the first request of a conversation.
    pub(super) fn read(mut self, request: ProxyRequest) -> Result<Continued, String> {
        let route = Route::required(&request.path)?;
        let (name, body) = (messages_name(route.api), &request.body);
        let rest = (!self.segments.is_empty()).then(|| self.read_rest(body, name));
        let (mut json, ends) = match rest.flatten() {
            Some(rest) => rest,
            None => {
                let json = read_body(body)?;
                let count = json[name].as_array().map_or(0, Vec::len);
                let may_grow = route.kind == Kind::Answer && count > limits::PROXY_OPEN_MESSAGES;
                let places = may_grow.then(|| Places::of(body, name)).flatten();
                let (start, ends) = places.map_or((0, Vec::new()), |it| (it.start, it.ends));
                self = Self {
                    path: request.path.clone(),
                    start: body[..start].to_vec(),
                    ..Self::default()
                };
                (json, ends)
            }
        };
        if let Some(Value::Array(messages)) = json.get_mut(name) {
            self.grow(&route, body, messages, &ends);
        }
        let mut parsed = parsed(request, json, self.messages.clone())?;
        let written = self.segments.iter().map(|segment| segment.written.clone());
        parsed.earlier_messages = written.collect();
        if self.segments.is_empty() {
            return Ok((parsed, None));
        }
        Ok((parsed, Some(Box::new(self))))
    }
}

impl Prefix for KnownPrefix {
    fn begins(&self, request: &ProxyRequest) -> bool {
        let segments = self.segments.iter().map(|segment| &*segment.sent);
        let mut parts = std::iter::once(self.start.as_slice()).chain(segments);
        request.path == self.path
            && (parts.try_fold(&*request.body, |rest, part| rest.strip_prefix(part))).is_some()
    }

    fn bytes(&self) -> usize {
        self.start.len() + self.bytes + self.messages.bytes()
    }

    fn parse(self: Box<Self>, request: ProxyRequest) -> Result<Continued, String> {
        self.read(request)
    }
}
