//! Splits the body of a response into frames without changing a byte. A frame is an event of a stream, an element of a
//! JSON array or the punctuation between elements, or one whole document. The first byte decides the layout, since
//! content types are often wrong.

use std::mem::take;

use crane_core::json::replace_lone_surrogates;
use serde_json::Value;

/// Cuts one body.
#[derive(Debug, Default)]
pub(crate) struct Frames {
    /// `None` while there was only white space.
    layout: Option<Layout>,
    /// The frame that is not complete yet.
    pending: Vec<u8>,
    /// Where its last line begins.
    line: usize,
}

#[derive(Debug)]
enum Layout {
    Events,
    Array(Nesting),
    Document,
}

/// Where a byte is in an element of an array.
#[derive(Debug, Default)]
struct Nesting {
    /// The nesting depth of objects.
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
}

/// What a frame says.
pub(crate) enum Content {
    Json(Value),
    /// The end marker that follows the last event of a stream.
    Done,
    /// A comment, a ping or punctuation.
    Nothing,
    Invalid(serde_json::Error),
}

impl Frames {
    /// For a body that is one frame, whatever it looks like.
    pub(crate) fn whole() -> Self {
        Self {
            layout: Some(Layout::Document),
            ..Self::default()
        }
    }

    /// Takes the next bytes, which may end anywhere, and returns the frames that they complete.
    pub(crate) fn push(&mut self, bytes: &[u8]) -> Vec<Vec<u8>> {
        if self.layout.is_none() {
            self.layout = bytes.trim_ascii_start().first().map(|first| match first {
                b'{' => Layout::Document,
                b'[' => Layout::Array(Nesting::default()),
                _ => Layout::Events,
            });
        }
        let mut frames = Vec::new();
        match &mut self.layout {
            None | Some(Layout::Document) => self.pending.extend_from_slice(bytes),
            Some(Layout::Events) => {
                for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
                    self.pending.extend_from_slice(piece);
                    if piece.ends_with(b"\n") {
                        if self.pending[self.line..].trim_ascii().is_empty() {
                            frames.push(take(&mut self.pending));
                        }
                        self.line = self.pending.len();
                    }
                }
            }
            Some(Layout::Array(nesting)) => {
                for byte in bytes {
                    let before = nesting.depth;
                    nesting.pass(*byte);
                    if (before, nesting.depth) == (0, 1) && !self.pending.is_empty() {
                        frames.push(take(&mut self.pending));
                    }
                    self.pending.push(*byte);
                    if (before, nesting.depth) == (1, 0) {
                        frames.push(take(&mut self.pending));
                    }
                }
            }
        }
        frames
    }

    /// The size of the frame that is not complete yet.
    pub(crate) fn pending_bytes(&self) -> usize {
        self.pending.len()
    }

    /// The last frame, at the end of the body.
    pub(crate) fn rest(&mut self) -> Option<Vec<u8>> {
        self.line = 0;
        Some(take(&mut self.pending)).filter(|rest| !rest.is_empty())
    }
}

impl Nesting {
    fn pass(&mut self, byte: u8) {
        match (self.is_in_string, byte) {
            _ if self.is_escaped => self.is_escaped = false,
            (true, b'\\') => self.is_escaped = true,
            (_, b'"') => self.is_in_string = !self.is_in_string,
            (false, b'{') => self.depth += 1,
            (false, b'}') => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }
    }
}

impl Content {
    pub(crate) fn of(frame: &[u8]) -> Self {
        let frame = frame.strip_prefix("\u{feff}".as_bytes()).unwrap_or(frame);
        // Gemini also ends a stream of events with a bare error.
        let mut data = match frame.trim_ascii_start().starts_with(b"{") {
            true => frame.to_vec(),
            false => {
                let lines = frame.split_inclusive(|byte| *byte == b'\n');
                Vec::from_iter(lines.filter_map(|line| line.strip_prefix(b"data:"))).concat()
            }
        };
        match data.trim_ascii() {
            b"[DONE]" => return Self::Done,
            b"" | b"ping" => return Self::Nothing,
            _ => {}
        }
        let parsed = serde_json::from_slice(&data).or_else(|_| {
            replace_lone_surrogates(&mut data);
            serde_json::from_str(&String::from_utf8_lossy(&data))
        });
        parsed.map_or_else(Self::Invalid, Self::Json)
    }
}
