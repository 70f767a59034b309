//! Hides secrets in the pieces of a response, also one that a stream spreads over several events.
//!
//! A piece without a secret stays as it is, byte for byte. One that ends with what may be the beginning of a secret
//! waits for the next.

use bytes::Bytes;
use serde_json::Value;

use crate::ports::secrets::Secrets;
use crate::ports::secrets::filter::TextFilter;
use crate::ports::wires::{Fragment, Piece};

/// The filter of one response.
pub(super) struct PieceFilter<'a> {
    secrets: &'a Secrets,
    /// The string that the last fragment belongs to.
    strand: Option<Strand>,
    waiting: Vec<Piece>,
}

struct Strand {
    pointer: String,
    index: u64,
    filter: TextFilter,
    /// What the filter has made of the fragments that wait.
    shown: String,
}

impl<'a> PieceFilter<'a> {
    pub(super) fn new(secrets: &'a Secrets) -> Self {
        Self {
            secrets,
            strand: None,
            waiting: Vec::new(),
        }
    }

    /// Takes a piece, and returns those that may be shown now.
    pub(super) fn push(&mut self, piece: Piece) -> Vec<Piece> {
        let mut ready = Vec::new();
        if let Some(fragment) = piece.fragment.as_ref().filter(|part| !part.text.is_empty()) {
            let continues = |strand: &Strand| {
                strand.index == fragment.index && strand.pointer == fragment.pointer
            };
            if !self.strand.as_ref().is_some_and(continues) {
                ready = self.finish();
            }
            let strand = self.strand.get_or_insert_with(|| Strand {
                pointer: fragment.pointer.clone(),
                index: fragment.index,
                filter: self.secrets.text_filter(),
                shown: String::new(),
            });
            let shown = strand.filter.push(&fragment.text);
            strand.shown.push_str(&shown);
        }
        self.waiting.push(piece);
        let shown = match &mut self.strand {
            Some(strand) if !strand.filter.rest().is_empty() => return ready,
            Some(strand) => std::mem::take(&mut strand.shown),
            None => String::new(),
        };
        ready.extend(self.release(shown));
        ready
    }

    /// Ends the current string, and returns the pieces that have waited.
    pub(super) fn finish(&mut self) -> Vec<Piece> {
        let strand = self.strand.take();
        let shown = strand.map(|strand| strand.shown + strand.filter.rest());
        self.release(shown.unwrap_or_default())
    }

    /// The waiting pieces, whose fragments together are to read `shown`.
    fn release(&mut self, mut shown: String) -> Vec<Piece> {
        let mut pieces = std::mem::take(&mut self.waiting);
        let fragments = pieces.iter().filter_map(|piece| piece.fragment.as_ref());
        let is_changed = String::from_iter(fragments.map(|part| part.text.as_str())) != shown;
        for piece in &mut pieces {
            let fragment = piece.fragment.as_ref();
            if let Some(fragment) = fragment.filter(|part| is_changed && !part.text.is_empty()) {
                piece.bytes = with_text(&piece.bytes, fragment, std::mem::take(&mut shown));
            }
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
        let mut shown = Vec::from_iter(pieces.iter().flat_map(|piece| filter.push(piece.clone())));
        shown.extend(filter.finish());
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
