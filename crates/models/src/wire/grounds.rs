//! Extracts the *grounds* of a model's answer from its events: its reasoning, and the sources that it cites. Only the
//! members that are named here are read, so the grounds contain no signatures, encrypted content, quotations or file
//! ids.

use std::mem::{replace, take};

use crane_core::limits;
use crane_core::model::{Grounds, Reply, Source};
use serde_json::Value;
use url::Url;

use super::draft::{Draft, list, string, text_of};
use crate::provider::Wire;

/// The grounds of an answer while it arrives.
#[derive(Debug, Default)]
pub(crate) struct GroundsReader {
    grounds: Grounds,
    /// How many bytes of the reasoning `news` has returned so far.
    told: usize,
    /// The bytes that were read between `<think>` and `</think>`.
    thought: usize,
    /// Which of several reasoning fields a server with the format `openai` used first.
    form: Option<usize>,
    /// Whether the text has begun.
    is_later: bool,
    /// Whether the next reasoning begins a paragraph.
    is_new_block: bool,
    /// Whether reasoning comes in pieces, which the whole items only repeat.
    has_pieces: bool,
}

impl GroundsReader {
    /// Reads an event that `draft` has just read.
    pub(crate) fn read(&mut self, wire: Wire, draft: &Draft, event: &Value) {
        match wire {
            Wire::OpenAi => self.read_openai(draft, event),
            Wire::OpenAiResponses => self.read_responses(event),
            Wire::Anthropic => self.read_anthropic(event),
            Wire::Gemini => self.read_gemini(&event["candidates"][0]),
        }
        self.note_text(draft);
    }

    /// Like [`GroundsReader::read`], for Gemini's Interactions.
    pub(crate) fn read_interaction(&mut self, draft: &Draft, event: &Value) {
        let delta = &event["delta"];
        if delta["type"] == "thought_summary" {
            self.think(string(&delta["content"]["text"]));
        }
        let mut annotated = vec![delta];
        for step in list(&event["steps"]).iter().chain(event.get("step")) {
            if step["type"] == "thought" {
                self.is_new_block = true;
                self.think(&text_of(&step["summary"]));
            }
            annotated.extend(list(&step["content"]));
        }
        for cited in annotated.iter().flat_map(|part| list(&part["annotations"])) {
            match string(&cited["type"]) {
                "url_citation" => self.cite(true, &cited["url"], &cited["title"]),
                "place_citation" => self.cite(true, &cited["url"], &cited["name"]),
                _ => self.cite(false, &cited["document_uri"], &cited["file_name"]),
            }
        }
        self.note_text(draft);
    }

    fn note_text(&mut self, draft: &Draft) {
        let has_text = !draft.text.is_empty() || draft.stop.is_some();
        if has_text && !replace(&mut self.is_later, true) && !self.grounds.reasoning.is_empty() {
            // The secret filter holds back text that may begin a secret. The newline flushes it before the answer is
            // shown.
            self.grounds.reasoning.push('\n');
        }
    }

    /// The reasoning before the text that was added since the last call.
    pub(crate) fn news(&mut self) -> &str {
        let all = &self.grounds.reasoning;
        &all[replace(&mut self.told, all.len())..]
    }

    /// The grounds of the finished answer, if it has any.
    pub(crate) fn finish(mut self, reply: &Reply) -> Option<Grounds> {
        // A `<think>` block that was never closed has become the text.
        if self.thought > 0 && reply.text.trim_start().starts_with("<think>") {
            self.grounds.reasoning.clear();
        }
        (self.grounds != Grounds::default()).then_some(self.grounds)
    }

    fn read_openai(&mut self, draft: &Draft, chunk: &Value) {
        let choice = &chunk["choices"][0];
        let is_whole = choice["delta"].is_null();
        let delta = &choice[if is_whole { "message" } else { "delta" }];
        let thought = draft.think.thought().get(self.thought..);
        let thought = thought.unwrap_or_default();
        self.thought += thought.len();
        let details = list(&delta["reasoning_details"]).iter();
        let details = details.flat_map(|detail| [&detail["text"], &detail["summary"]]);
        let parts = list(&delta["content"]).iter();
        // Servers send the same words in several of these forms.
        let forms: [String; 5] = [
            string(&delta["reasoning_content"]).to_owned(),
            string(&delta["reasoning"]).to_owned(),
            details.map(string).collect(),
            parts.map(|part| text_of(&part["thinking"])).collect(),
            thought.to_owned(),
        ];
        let first = forms.iter().position(|form| !form.is_empty());
        self.form = self.form.or(first);
        if let Some(form) = self.form {
            self.think(&forms[form]);
        }
        for annotation in list(&delta["annotations"]) {
            self.annotate(annotation);
        }
        // Perplexity and xAI list their pages beside the choices, and Azure its customer's documents in the message.
        for page in list(&chunk["search_results"]) {
            self.cite(true, &page["url"], &page["title"]);
        }
        for url in list(&chunk["citations"]) {
            self.cite(true, url, &Value::Null);
        }
        for document in list(&delta["context"]["citations"]) {
            self.cite(false, &document["url"], &document["title"]);
        }
    }

    fn read_responses(&mut self, event: &Value) {
        match string(&event["type"]) {
            "response.reasoning_summary_text.delta" | "response.reasoning_text.delta" => {
                self.has_pieces = true;
                self.think(string(&event["delta"]));
            }
            "response.output_item.added" | "response.reasoning_summary_part.added" => {
                self.is_new_block = true;
            }
            "response.output_text.annotation.added" => self.annotate(&event["annotation"]),
            "response.output_item.done" => self.read_item(&event["item"], self.has_pieces),
            "response.completed" | "response.incomplete" | "" => {
                let is_known = self.grounds.reasoning.len() + self.grounds.later.len() > 0;
                for item in list(&event.get("response").unwrap_or(event)["output"]) {
                    self.read_item(item, is_known);
                }
            }
            _ => {}
        }
    }

    fn read_item(&mut self, item: &Value, is_reasoning_known: bool) {
        for part in list(&item["summary"]).iter().chain(list(&item["content"])) {
            if item["type"] == "reasoning" && !is_reasoning_known {
                self.is_new_block = true;
                self.think(string(&part["text"]));
            }
            for annotation in list(&part["annotations"]) {
                self.annotate(annotation);
            }
        }
    }

    /// Chat Completions has the members of an annotation under the name of its type.
    fn annotate(&mut self, annotation: &Value) {
        let kind = string(&annotation["type"]);
        let cited = annotation.get(kind).unwrap_or(annotation);
        match kind {
            "url_citation" => self.cite(true, &cited["url"], &cited["title"]),
            _ => self.cite(false, &Value::Null, &cited["filename"]),
        }
    }

    fn read_anthropic(&mut self, event: &Value) {
        let whole = list(&event["content"]).iter();
        let pieces = [&event["content_block"], &event["delta"]];
        for block in whole.chain(pieces) {
            self.is_new_block |= block["type"] == "thinking";
            self.think(string(&block["thinking"]));
            let citations = list(&block["citations"]).iter();
            for cited in citations.chain(block.get("citation")) {
                match string(&cited["type"]) {
                    "web_search_result_location" => self.cite(true, &cited["url"], &cited["title"]),
                    "search_result_location" => self.cite(false, &cited["source"], &cited["title"]),
                    _ => self.cite(false, &Value::Null, &cited["document_title"]),
                }
            }
        }
    }

    fn read_gemini(&mut self, candidate: &Value) {
        for part in list(&candidate["content"]["parts"]) {
            if part["thought"] == true {
                self.think(string(&part["text"]));
            }
        }
        for chunk in list(&candidate["groundingMetadata"]["groundingChunks"]) {
            for (kind, url, is_web) in [
                ("web", "uri", true),
                ("maps", "uri", true),
                ("image", "sourceUri", true),
                ("retrievedContext", "uri", false),
            ] {
                self.cite(is_web, &chunk[kind][url], &chunk[kind]["title"]);
            }
        }
        // The second name is that of Vertex AI.
        for name in ["citationSources", "citations"] {
            for cited in list(&candidate["citationMetadata"][name]) {
                self.cite(true, &cited["uri"], &cited["title"]);
            }
        }
    }

    fn think(&mut self, piece: &str) {
        let text = match self.is_later {
            true => &mut self.grounds.later,
            false => &mut self.grounds.reasoning,
        };
        if !piece.is_empty() && take(&mut self.is_new_block) && !text.is_empty() {
            text.push_str("\n\n");
        }
        text.push_str(piece);
    }

    /// Adds a source unless it is known. A long string is left out and not cut, which could split a secret.
    fn cite(&mut self, is_web: bool, url: &Value, title: &Value) {
        let [url, title] = [url, title].map(|value| {
            let text = string(value);
            let fits = (1..=limits::SOURCE_NAME_BYTES).contains(&text.len());
            fits.then(|| text.to_owned())
        });
        let mut source = Source::default();
        (source.url, source.title) = (url.filter(|url| is_link(url)), title);
        source.web = is_web && source.url.is_some();
        let sources = &mut self.grounds.sources;
        let known = sources.iter().position(|it| {
            (it.web, &it.url) == (source.web, &source.url)
                && (it.url.is_some() || it.title == source.title)
        });
        if let Some(known) = known {
            sources[known].title = sources[known].title.take().or(source.title);
        } else if source != Source::default() && sources.len() < limits::ANSWER_SOURCES {
            sources.push(source);
        }
    }
}

/// Whether a page can link to it as it is written, and gets no credentials with it.
fn is_link(text: &str) -> bool {
    (text.starts_with("https://") || text.starts_with("http://"))
        && !text.contains(char::is_control)
        && Url::parse(text).is_ok_and(|url| url.username().is_empty() && url.password().is_none())
}
