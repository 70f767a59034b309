//! Reads from a stored request how a model was asked to answer (its *manner*): as streamed text, as whole text, or as
//! structured data.
//!
//! A workflow may call models for the user's answer, but also to classify a message or to write a draft that a
//! guardrail checks. By default a chat page sees only streamed text, since the program may still block or change any
//! other answer. The manner comes from the request, so it is known before the first word arrives.

use serde::Deserialize;
use serde_json::Value;

/// How a model call answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Manner {
    /// The answer is text that is streamed to the caller.
    Streamed,
    /// The answer is text that the caller gets all at once, and may check before anybody reads it.
    Whole,
    /// The answer is structured data for the program.
    Data,
    /// The answer has no text, or the request cannot be read.
    Silent,
}

/// What the start of a stored request says about its manner.
pub(super) enum Start {
    /// The request stores its own settings, which ask for this manner.
    Own(Manner),
    /// The request shares the settings of the call with this id.
    Like(String),
}

/// The request settings that decide the manner, in the wire formats of all providers.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Head {
    stream: Value,
    response_format: Value,
    text: Value,
    output_config: Value,
    output_format: Value,
    #[serde(alias = "generationConfig")]
    generation_config: Value,
    guided_json: Value,
    structured_outputs: Value,
}

impl Head {
    fn asks_for_data(&self) -> bool {
        let gemini = &self.generation_config;
        let formats = [
            &self.response_format,
            &self.text["format"],
            &self.output_config["format"],
            &self.output_format,
            &self.guided_json,
            &self.structured_outputs,
            // Gemini takes a schema only together with one of these.
            &gemini["responseMimeType"],
            &gemini["response_mime_type"],
            &gemini["responseFormat"]["text"]["schema"],
        ];
        let is_plain = |it: &Value| it.is_null() || it["type"] == "text" || *it == "text/plain";
        !formats.into_iter().all(is_plain)
    }
}

impl Start {
    /// Reads the first bytes of a stored request; `None` if they do not have all of its settings.
    pub(super) fn read(request: &str) -> Option<Self> {
        // Find the member `head` or `head_of` by a search, since the text may be cut off and so cannot be parsed as a
        // whole. Only strings precede it, in which quotes are escaped, so the first match is the member itself.
        let (before, member) = request.split_once(r#","head"#)?;
        if let Some(id) = member.strip_prefix(r#"_of":"#) {
            return first(id).map(Self::Like);
        }
        let head: Head = first(member.strip_prefix(r#"":"#)?)?;
        let route = route(before);
        Some(Self::Own(if route.ends_with("/embeddings") {
            Manner::Silent
        } else if head.asks_for_data() {
            Manner::Data
        } else if route.contains("streamGenerateContent") || head.stream == true {
            Manner::Streamed
        } else {
            Manner::Whole
        }))
    }
}

/// The route in the first bytes of a stored request.
pub(super) fn route(request: &str) -> String {
    let rest = request.strip_prefix(r#"{"route":"#);
    rest.and_then(first).unwrap_or_default()
}

/// Parses the JSON value at the start of `text`, and ignores the rest.
fn first<T: for<'de> Deserialize<'de>>(text: &str) -> Option<T> {
    T::deserialize(&mut serde_json::Deserializer::from_str(text)).ok()
}
