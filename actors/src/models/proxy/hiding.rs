//! Hides secrets in a proxied response, even if a stream splits a secret over several events. A *piece* is one event of
//! the stream. A *fragment* is its part of a string that the client joins, and a `Strand` tracks one such string.
//!
//! A piece without a secret stays as it is, byte for byte. One that ends with what may be the beginning of a secret
//! waits for the next.

use std::collections::BTreeMap;
use std::mem::take;

use bytes::Bytes;
use serde_json::Value;

use crate::ports::secrets::Secrets;
use crate::ports::secrets::filter::TextFilter;
use crate::ports::wires::{Fragment, Piece};

/// The filter of one response.
pub(super) struct PieceFilter<'a> {
    secrets: &'a Secrets,
    /// The strings that the latest event with fragments extended.
    strands: BTreeMap<(String, u64), Strand>,
    waiting: Vec<Piece>,
}

struct Strand {
    filter: TextFilter,
    /// The fragments that are held back, each with the index of its piece in `waiting`.
    fragments: Vec<(usize, Fragment)>,
    /// The text of those fragments, with secrets hidden.
    shown: String,
}

impl Strand {
    /// Rewrites the waiting fragments to match the filtered text. If the string `is_whole`, that includes what the
    /// filter still holds back.
    fn settle(&mut self, waiting: &mut [Piece], is_whole: bool) {
        let (fragments, mut shown) = (take(&mut self.fragments), take(&mut self.shown));
        if is_whole {
            shown.push_str(self.filter.rest());
        }
        if String::from_iter(fragments.iter().map(|(_, part)| part.text.as_str())) != shown {
            for (at, fragment) in fragments {
                waiting[at].bytes = with_text(&waiting[at].bytes, &fragment, take(&mut shown));
            }
        }
    }
}

impl<'a> PieceFilter<'a> {
    pub(super) fn new(secrets: &'a Secrets) -> Self {
        Self {
            secrets,
            strands: BTreeMap::new(),
            waiting: Vec::new(),
        }
    }

    /// Takes a piece with its fragments, and returns those that may be shown now.
    pub(super) fn push(&mut self, piece: Piece, mut fragments: Vec<Fragment>) -> Vec<Piece> {
        // A string may move within a list from one event to the next.
        let name = |part: &Fragment| (part.pointer.replace(char::is_numeric, ""), part.index);
        fragments.retain(|part| !part.text.is_empty());
        let names = Vec::from_iter(fragments.iter().map(name));
        if !names.is_empty() {
            let mut ended = take(&mut self.strands);
            self.strands
                .extend(names.iter().filter_map(|name| ended.remove_entry(name)));
            for strand in ended.values_mut() {
                strand.settle(&mut self.waiting, true);
            }
        }
        let mut ready = self.release();
        for (name, fragment) in names.into_iter().zip(fragments) {
            let strand = self.strands.entry(name).or_insert_with(|| Strand {
                filter: self.secrets.text_filter(),
                fragments: Vec::new(),
                shown: String::new(),
            });
            strand.shown.push_str(&strand.filter.push(&fragment.text));
            strand.fragments.push((self.waiting.len(), fragment));
        }
        self.waiting.push(piece);
        ready.extend(self.release());
        ready
    }

    /// Returns the pieces that are still held back. Unless the answer `is_whole`, a possible beginning of a secret is
    /// removed from their end.
    pub(super) fn finish(&mut self, is_whole: bool) -> Vec<Piece> {
        for strand in take(&mut self.strands).values_mut() {
            strand.settle(&mut self.waiting, is_whole);
        }
        self.release()
    }

    /// The waiting pieces, unless a string ends with what may begin a secret.
    fn release(&mut self) -> Vec<Piece> {
        if self.strands.values().any(|it| !it.filter.rest().is_empty()) {
            return Vec::new();
        }
        let mut pieces = take(&mut self.waiting);
        for strand in self.strands.values_mut() {
            strand.settle(&mut pieces, false);
        }
        for piece in &mut pieces {
            if let Some(hidden) = hidden(self.secrets, &piece.bytes) {
                piece.bytes = hidden;
            }
        }
        pieces
    }
}

/// An event whose fragment has another text. One that cannot be read is left out.
fn with_text(bytes: &[u8], fragment: &Fragment, text: String) -> Bytes {
    let changed = rewrite(&String::from_utf8_lossy(bytes), |mut event| {
        *event.pointer_mut(&fragment.pointer)? = text.into();
        Some(event)
    });
    changed.unwrap_or_default().into()
}

/// The piece without the secrets in it; `None` if it has none. JSON stays valid.
fn hidden(secrets: &Secrets, bytes: &[u8]) -> Option<Bytes> {
    let text = String::from_utf8_lossy(bytes);
    let plain = secrets.mask_text(text.to_string());
    if plain == text {
        return None;
    }
    let rewritten = rewrite(&text, |value| secrets.mask(Ok(value)).ok());
    Some(rewritten.unwrap_or(plain).into())
}

/// Changes a document, or the data of an event.
fn rewrite(text: &str, change: impl FnOnce(Value) -> Option<Value>) -> Option<String> {
    if let Ok(document) = crane_core::json::parse(text) {
        return Some(change(document)?.to_string());
    }
    let data = String::from_iter(text.lines().filter_map(|line| line.strip_prefix("data:")));
    let data = change(crane_core::json::parse(&data).ok()?)?;
    let name = text.lines().find(|line| line.starts_with("event:"));
    let name = name.map(|line| format!("{line}\n")).unwrap_or_default();
    Some(format!("{name}data: {data}\n\n"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::ports::secrets::{Secret, Source};

    fn secrets() -> Secrets {
        let secret = Secret {
            source: Source::Value(Ok("sk-\"sésame\"".to_owned())),
            tools: Vec::new(),
        };
        Secrets::new([("KEY".to_owned(), secret)].into())
    }

    fn event(index: u64, text: &str) -> Piece {
        Piece {
            bytes: format!("event: delta\r\ndata:  {}\r\n\r\n", json!({ "text": text })).into(),
            fragment: Some(Fragment {
                pointer: "/text".to_owned(),
                index,
                text: text.to_owned(),
            }),
            ..Piece::default()
        }
    }

    fn filtered(pieces: &[Piece]) -> Vec<Bytes> {
        let secrets = secrets();
        let mut filter = PieceFilter::new(&secrets);
        let push =
            |piece: &Piece| filter.push(piece.clone(), Vec::from_iter(piece.fragment.clone()));
        let mut shown = Vec::from_iter(pieces.iter().flat_map(push));
        shown.extend(filter.finish(true));
        shown.into_iter().map(|piece| piece.bytes).collect()
    }

    #[test]
    fn hides_a_secret_wherever_events_cut_it() {
        let text = Vec::from_iter("it is sk-\"sésame\", says sk".chars());
        for length in 1..=text.len() {
            let events = text
                .chunks(length)
                .map(|part| event(0, &String::from_iter(part)));
            let joined = filtered(&Vec::from_iter(events)).into_iter().map(|bytes| {
                let data = str::from_utf8(&bytes)
                    .unwrap()
                    .split_once("data:")
                    .unwrap()
                    .1;
                let data: Value = serde_json::from_str(data).unwrap();
                data["text"].as_str().unwrap().to_owned()
            });
            assert_eq!(String::from_iter(joined), "it is ***, says sk", "{length}");
        }
    }

    #[test]
    fn keeps_the_bytes_and_the_order_of_all_else() {
        let ping = Piece {
            bytes: ": ping\n\n".into(),
            ..Piece::default()
        };
        let pieces = [
            event(0, "a sk"),
            ping,
            event(0, "y, sk-"),
            event(1, "\"sésame\""),
        ];
        assert_eq!(filtered(&pieces), pieces.map(|piece| piece.bytes));
    }

    #[test]
    fn hides_a_key_that_an_error_repeats() {
        let piece = |text: String| Piece {
            bytes: text.into(),
            ..Piece::default()
        };
        let document = json!({ "error": "wrong key sk-\"sésame\"" }).to_string();
        let pieces = [document, "<p>sk-\"sésame\"</p>".to_owned()].map(piece);
        assert_eq!(
            filtered(&pieces),
            [r#"{"error":"wrong key ***"}"#, "<p>***</p>"]
        );
    }
}
