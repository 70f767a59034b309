//! Separates the reasoning that some models write at the start of their text, between `<think>` and `</think>`.

use std::mem::take;

const OPEN: &str = "<think>";
const CLOSE: &str = "</think>";

/// The start of a text that arrives in pieces.
#[derive(Debug, Default)]
pub(crate) struct ThinkBlock {
    /// What was not passed on as text, exactly as it came.
    held: String,
    place: Place,
}

/// The parser's state: where the next piece belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    /// Before the block. This many bytes of white space have arrived, and perhaps part of the opening tag.
    Before(usize),
    Inside,
    /// In the white space behind the block.
    Behind,
    Text,
}

impl Default for Place {
    fn default() -> Self {
        Self::Before(0)
    }
}

impl ThinkBlock {
    /// Takes the next piece, and adds to `text` what is known to be text.
    pub(crate) fn push(&mut self, piece: &str, text: &mut String) {
        match self.place {
            Place::Before(blank) => {
                self.held.push_str(piece);
                let start = self.held[blank..].trim_start();
                let blank = self.held.len() - start.len();
                if start.starts_with(OPEN) {
                    self.move_on(Place::Inside, blank + OPEN.len(), text);
                } else if OPEN.starts_with(start) {
                    self.place = Place::Before(blank);
                } else {
                    text.push_str(&take(&mut self.held));
                    self.place = Place::Text;
                }
            }
            Place::Inside => {
                let from = self
                    .held
                    .floor_char_boundary(self.held.len().saturating_sub(CLOSE.len()));
                self.held.push_str(piece);
                if let Some(found) = self.held[from..].find(CLOSE) {
                    self.move_on(Place::Behind, from + found + CLOSE.len(), text);
                }
            }
            Place::Behind => {
                let (blank, rest) = piece.split_at(piece.len() - piece.trim_start().len());
                self.held.push_str(blank);
                if !rest.is_empty() {
                    text.push_str(rest);
                    self.place = Place::Text;
                }
            }
            Place::Text => text.push_str(piece),
        }
    }

    /// Switches to the state `place`, and parses the held text again from the byte `from` on.
    fn move_on(&mut self, place: Place, from: usize, text: &mut String) {
        let rest = self.held.split_off(from);
        self.place = place;
        self.push(&rest, text);
    }

    /// What is known to stand between the tags.
    pub(crate) fn thought(&self) -> &str {
        let inside = self
            .held
            .trim_start()
            .strip_prefix(OPEN)
            .unwrap_or_default();
        let mut starts = (0..CLOSE.len()).rev().map(|bytes| &CLOSE[..bytes]);
        let thought = match self.place {
            Place::Before(_) => None,
            Place::Inside => starts.find_map(|start| inside.strip_suffix(start)),
            Place::Behind | Place::Text => inside.trim_end().strip_suffix(CLOSE),
        };
        thought.unwrap_or_default()
    }

    /// What is held at the end of the answer, as reasoning and as text. A block without its end is text, so that
    /// nothing is lost, unless the answer `is_interrupted` by its limit or by calls.
    pub(crate) fn held(&self, is_interrupted: bool) -> (&str, &str) {
        match self.place {
            Place::Inside if is_interrupted => (&self.held, ""),
            Place::Before(_) | Place::Inside => ("", &self.held),
            Place::Behind | Place::Text => (&self.held, ""),
        }
    }
}
