//! Reads an answer from the bytes that pass through the proxy: its text, its end and its usage.
//!
//! The caller's own client interprets these bytes, so this reader is more lenient than the decoder. Any answer that the
//! provider brought to an end counts as complete, whatever the stop reason.
//!
//! The body is split into *frames*, such as the events of a stream. A `Piece` is a frame on its way to the caller, and
//! a `Fragment` is the bit of streamed text, reasoning or arguments in it. The `Draft` is the answer so far.

use crane_actors::proxy::{Fragment, Piece};
use crane_core::model::{Completion, Grounded, ModelFailure, StopReason, TokenUsage};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use super::api::Api;
use super::interactions;
use super::route::{Kind, Route};
use crate::failure::{self, broken};
use crate::frames::{Content, Frames};
use crate::parts::join;
use crate::wire::draft::{Draft, count, list, string};
use crate::wire::grounds::GroundsReader;

/// The answer to one request while it arrives.
#[derive(Debug)]
pub(crate) struct Answer {
    api: Api,
    kind: Kind,
    /// Whether Crane, and not the caller, asked for the usage, so that the caller must not get that event.
    pub(crate) hides_usage: bool,
    /// Set if the reasoning and the sources are wanted.
    pub(crate) grounds: Option<GroundsReader>,
    frames: Frames,
    draft: Draft,
    has_events: bool,
    /// Whether there are other choices than the first, which is the one that is read.
    has_others: bool,
    /// The most fragments that an event has had.
    most_fragments: usize,
    failure: Option<ModelFailure>,
}

/// All that counts in a response with embeddings, whose numbers are not worth parsing.
#[derive(Deserialize)]
struct Embeddings {
    data: Option<IgnoredAny>,
    #[serde(default)]
    model: Value,
    #[serde(default)]
    usage: Value,
    error: Option<Value>,
}

impl Answer {
    pub(crate) fn new(route: &Route<'_>) -> Self {
        Self {
            api: route.api,
            kind: route.kind,
            hides_usage: false,
            grounds: None,
            frames: match route.kind {
                Kind::Answer => Frames::default(),
                Kind::Compaction | Kind::Embeddings | Kind::TokenCount => Frames::whole(),
            },
            draft: Draft::default(),
            has_events: false,
            has_others: false,
            most_fragments: 0,
            failure: None,
        }
    }

    /// Whether nothing but the usage can be missing.
    pub(crate) fn is_whole(&self) -> bool {
        self.is_over() || (self.draft.stop.is_some() && !self.has_others)
    }

    /// Whether the last event has come.
    pub(crate) fn is_over(&self) -> bool {
        self.draft.is_over || self.failure.is_some()
    }

    /// Takes the next bytes, and returns the pieces that they complete.
    pub(crate) fn push(&mut self, bytes: &[u8]) -> Vec<Piece> {
        let frames = self.frames.push(bytes).into_iter();
        frames.filter_map(|frame| self.piece(frame)).collect()
    }

    /// The last piece, at the end of the body.
    pub(crate) fn rest(&mut self) -> Option<Piece> {
        let frame = self.frames.rest()?;
        Some(Piece {
            is_last: true,
            ..self.piece(frame)?
        })
    }

    /// All text fragments of a piece. A `Piece` holds only one, so its bytes are parsed again if it may have more.
    pub(crate) fn fragments(&self, piece: &Piece) -> Vec<Fragment> {
        match (self.most_fragments > 1).then(|| Content::of(&piece.bytes)) {
            Some(Content::Json(event)) => fragments(self.api, &event),
            _ => Vec::from_iter(piece.fragment.clone()),
        }
    }

    fn piece(&mut self, frame: Vec<u8>) -> Option<Piece> {
        let mut piece = Piece::default();
        let content = match self.kind {
            Kind::Answer => Content::of(&frame),
            Kind::Compaction => {
                self.read_compaction(&frame);
                Content::Nothing
            }
            Kind::Embeddings => {
                self.read_embeddings(&frame);
                Content::Nothing
            }
            Kind::TokenCount => {
                self.draft.stop = Some(StopReason::End);
                Content::Nothing
            }
        };
        match content {
            Content::Json(event) if !self.is_over() => {
                let shown = self.draft.text.len();
                self.failure = self.read(&event).err();
                // A client that has not asked for this event expects a choice in each.
                let is_only_usage =
                    list(&event["choices"]).is_empty() && event["usage"].is_object();
                if self.hides_usage && is_only_usage && self.failure.is_none() {
                    return None;
                }
                piece.text = self.draft.text[shown..].to_owned();
                let all = fragments(self.api, &event);
                self.most_fragments = self.most_fragments.max(all.len());
                piece.fragment = all.into_iter().next();
                piece.is_last = self.ends_a_call(&event) || has_reason_to_stop(&event);
            }
            Content::Done => {
                if self.has_events && self.api == Api::Chat {
                    self.draft.stop.get_or_insert_default();
                }
                self.draft.is_over = true;
            }
            Content::Json(_) | Content::Nothing | Content::Invalid(_) => {}
        }
        piece.is_last |= self.draft.stop.is_some() || self.is_over();
        piece.bytes = frame.into();
        Some(piece)
    }

    fn read(&mut self, event: &Value) -> Result<(), ModelFailure> {
        if !event["error"].is_null() {
            return Err(failure::of_event(&event["error"]));
        }
        self.has_events = true;
        let first = (event["choices"].get(0)).or_else(|| event["candidates"].get(0));
        if first.is_some_and(|choice| count(&choice["index"]) > 0) {
            self.has_others = true;
            let usage = json!({"usage": event["usage"], "usageMetadata": event["usageMetadata"]});
            return self.api.read(&mut self.draft, &usage);
        }
        match (self.api.read(&mut self.draft, event), self.api) {
            // These formats return an error only for an unusual stop reason, which still ends the answer here.
            (Err(_), Api::Messages | Api::GenerateContent) => {
                self.draft.stop = Some(StopReason::End)
            }
            (result, _) => result?,
        }
        if let Some(grounds) = &mut self.grounds {
            match self.api {
                Api::Interactions => grounds.read_interaction(&self.draft, event),
                own => grounds.read(own.wire(), &self.draft, event),
            }
        }
        self.draft.check_size()
    }

    /// Reads the response to a compaction. Its output is the caller's own conversation, so its texts and calls are not
    /// a reply.
    fn read_compaction(&mut self, body: &[u8]) {
        if let Content::Json(response) = Content::of(body) {
            self.failure = self.read(&response).err();
            self.draft.items.clear();
        }
    }

    fn read_embeddings(&mut self, body: &[u8]) {
        let Ok(read) = serde_json::from_slice::<Embeddings>(body) else {
            return;
        };
        let input = count(&read.usage["prompt_tokens"]).max(count(&read.usage["total_tokens"]));
        self.draft.identify(&Value::Null, &read.model);
        self.draft.usage = Some(TokenUsage {
            input,
            ..TokenUsage::default()
        });
        self.draft.stop = read.data.map(|_| StopReason::End);
        self.failure = read.error.as_ref().map(failure::of_event);
    }

    /// Whether the event completes a call of a tool. Some clients start the tool at once, and no tool may run for
    /// an answer that can still be lost.
    fn ends_a_call(&self, event: &Value) -> bool {
        let last = self
            .draft
            .items
            .values()
            .next_back()
            .unwrap_or(&Value::Null);
        match self.api {
            Api::Chat => {
                let pieces = list(&event["choices"][0]["delta"]["tool_calls"]);
                let arguments = string(&last["arguments"]).trim_end();
                pieces.len() > 1
                    || (!pieces.is_empty()
                        && arguments.ends_with('}')
                        && serde_json::from_str::<IgnoredAny>(arguments).is_ok())
            }
            Api::Responses => {
                string(&event["type"]).ends_with(".done")
                    && matches!(string(&last["type"]), "function_call" | "custom_tool_call")
            }
            Api::Messages => event["type"] == "content_block_stop" && last["type"] == "tool_use",
            Api::GenerateContent => list(&event["candidates"][0]["content"]["parts"])
                .iter()
                .any(|part| part["functionCall"].is_object()),
            Api::Interactions => interactions::is_actionable(event),
        }
    }

    /// The failure of a body that has ended here without an answer or an error.
    pub(crate) fn incomplete(&self) -> Option<ModelFailure> {
        (self.draft.stop.is_none() && self.failure.is_none()).then(|| match self.has_events {
            true => broken("the response ended before the answer was complete"),
            false => broken("the response contains no answer; check its wire and url"),
        })
    }

    /// The completion or failure of the whole response, with the reasoning and sources that were read.
    pub(crate) fn finish_with_grounds(mut self) -> Result<Grounded<Completion>, ModelFailure> {
        let reader = self.grounds.take();
        let answer = self.finish()?;
        let grounds = reader.and_then(|reader| reader.finish(&answer.reply));
        Ok(Grounded { answer, grounds })
    }

    /// The completion or failure of the whole response.
    pub(crate) fn finish(self) -> Result<Completion, ModelFailure> {
        if let Some(failure) = self.incomplete().or(self.failure) {
            return Err(failure);
        }
        let parts = self.api.parts(&self.draft);
        let mut reply = join(parts, String::new());
        reply.opaque = None;
        let ids = (self.draft.items.values()).filter_map(|item| call_id(self.api, item));
        for (call, id) in reply.calls.iter_mut().zip(ids) {
            id.clone_into(&mut call.id);
        }
        Ok(Completion {
            reply,
            stop: self.draft.stop.unwrap_or_default(),
            // Servers that do not count report zeros, and a budget must not take such a call for free.
            usage: self.draft.usage.filter(|usage| usage.total() > 0),
            receipt: self.draft.receipt,
        })
    }
}

/// Whether the event ends any of the choices, also another than the first.
fn has_reason_to_stop(event: &Value) -> bool {
    let choices = list(&event["choices"])
        .iter()
        .map(|choice| &choice["finish_reason"]);
    let candidates = list(&event["candidates"])
        .iter()
        .map(|one| &one["finishReason"]);
    (choices.chain(candidates))
        .any(|reason| !matches!(string(reason), "" | "FINISH_REASON_UNSPECIFIED"))
}

/// The provider's id of an item that is a call; empty if it has given none.
fn call_id(api: Api, item: &Value) -> Option<&str> {
    let (is_call, id) = match api {
        Api::Chat => (true, &item["id"]),
        Api::Responses => (item["type"] == "function_call", &item["call_id"]),
        Api::Messages => (item["type"] == "tool_use", &item["id"]),
        Api::GenerateContent => (
            item.get("functionCall").is_some(),
            &item["functionCall"]["id"],
        ),
        Api::Interactions => (interactions::is_call(item), &item["id"]),
    };
    is_call.then(|| string(id))
}

/// The strings in an event that a client concatenates with those of other events. OpenRouter sends its reasoning in two
/// of them.
fn fragments(api: Api, event: &Value) -> Vec<Fragment> {
    let patterns: &[&str] = match api {
        Api::Chat => &[
            "/choices/*/delta/content",
            "/choices/*/delta/tool_calls/*/function/arguments",
            "/choices/*/delta/reasoning_content",
            "/choices/*/delta/reasoning",
            "/choices/*/delta/refusal",
            "/choices/*/delta/reasoning_details/*/text",
            "/choices/*/delta/reasoning_details/*/summary",
            "/choices/*/delta/content/*/text",
            "/choices/*/delta/content/*/thinking/*/text",
        ],
        Api::Responses => &["/delta"],
        Api::Messages => &["/delta/text", "/delta/partial_json", "/delta/thinking"],
        Api::GenerateContent => &["/candidates/*/content/parts/*/text"],
        Api::Interactions => &["/delta/text", "/delta/arguments", "/delta/content/text"],
    };
    let outer = count(&event["output_index"]).max(count(&event["index"]));
    let inner = count(&event["content_index"]).max(count(&event["summary_index"]));
    let found = patterns
        .iter()
        .flat_map(|pattern| fragments_at(event, pattern, (outer << 32) | inner));
    found.collect()
}

/// The fragments of text at `pattern`, a JSON pointer in which `*` stands for each item of a list.
fn fragments_at(value: &Value, pattern: &str, index: u64) -> Vec<Fragment> {
    let (path, rest) = pattern.split_once("/*").unwrap_or((pattern, ""));
    let value = path.split('/').skip(1).fold(value, |it, name| &it[name]);
    if rest.is_empty() {
        let text = value.as_str().filter(|text| !text.is_empty());
        return Vec::from_iter(text.map(|text| Fragment {
            pointer: path.to_owned(),
            index,
            text: text.to_owned(),
        }));
    }
    let mut found = Vec::new();
    for (at, item) in list(value).iter().enumerate() {
        let own = match path {
            "/choices" | "/candidates" => count(&item["index"]) << 32,
            "/delta/tool_calls" => item["index"].as_u64().unwrap_or(at as u64),
            _ => u64::from(item["thought"] == true),
        };
        for mut fragment in fragments_at(item, rest, index | own) {
            fragment.pointer = format!("{path}/{at}{}", fragment.pointer);
            found.push(fragment);
        }
    }
    found
}
