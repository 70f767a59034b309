//! Payloads: inputs and outputs that are too large for an event. They are stored apart under their hash, and the
//! event has a reference in their place.
//!
//! ```text
//!   on disk     @HASH:BYTES:ITEMS                         no JSON begins like that, so no user can write one
//!   for users   {"$payload": {"bytes": N, "hash": ".."}}  never read back as a reference
//! ```
//!
//! Nothing here reads or writes a payload. docs/adr/006 has the reasons.

use std::fmt;
use std::str::FromStr;

use crate::expr::items;
use crate::json::Json;

/// The name of a payload: the BLAKE3 hash of its JSON text.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct PayloadHash(pub [u8; 32]);

impl PayloadHash {
    /// The hash of this text.
    pub fn of(text: &[u8]) -> Self {
        Self(blake3::hash(text).into())
    }
}

impl fmt::Display for PayloadHash {
    /// 64 hexadecimal digits.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&blake3::Hash::from(self.0).to_hex())
    }
}

impl fmt::Debug for PayloadHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for PayloadHash {
    type Err = blake3::HexError;

    fn from_str(digits: &str) -> Result<Self, Self::Err> {
        blake3::Hash::from_hex(digits).map(|hash| Self(hash.into()))
    }
}

/// A payload with its name.
#[derive(Clone, PartialEq, Eq)]
pub struct Payload {
    /// The hash that references to it have.
    pub hash: PayloadHash,
    /// The value, which is never a reference.
    pub value: Json,
}

impl Payload {
    /// This value under its hash.
    pub fn of(value: Json) -> Self {
        let hash = PayloadHash::of(value.as_str().as_bytes());
        Self { hash, value }
    }

    /// The reference that takes its place in an event.
    pub fn reference(&self) -> Json {
        let text = self.value.as_str().trim_ascii();
        let items = match text.starts_with('[') {
            true => items(text).count(),
            false => 0,
        };
        PayloadRef::new(self.hash, self.value.size(), items).into()
    }
}

impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "payload {} of {} bytes", self.hash, self.value.size())
    }
}

/// What is known of a payload without reading it.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct PayloadRef {
    /// Its name.
    pub hash: PayloadHash,
    /// Length of its JSON text in bytes.
    pub bytes: usize,
    /// Its length if it is a list, else 0. The fold of a loop needs no more of its list than that.
    pub items: usize,
    /// The items of a list that is not stored as a whole: see [`list_of`].
    parts: Box<[Json]>,
    /// The reference as users see it.
    shown: Box<str>,
}

/// A part of the text of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fragment<'a> {
    /// Text that is in memory.
    Text(&'a str),
    /// All of a stored payload.
    Stored(&'a PayloadRef),
}

impl Fragment<'_> {
    /// Its length in bytes.
    pub fn size(&self) -> usize {
        match self {
            Self::Text(text) => text.len(),
            Self::Stored(payload) => payload.bytes,
        }
    }
}

impl PayloadRef {
    fn new(hash: PayloadHash, bytes: usize, items: usize) -> Self {
        Self {
            hash,
            bytes,
            items,
            parts: Box::default(),
            shown: format!(r#"{{"$payload":{{"bytes":{bytes},"hash":"{hash}"}}}}"#).into(),
        }
    }

    /// Whether a store has it under its hash; otherwise it is put together from its [`fragments`].
    pub fn is_stored(&self) -> bool {
        self.parts.is_empty()
    }

    /// The JSON text that users see in place of the value.
    pub(crate) fn shown(&self) -> &str {
        &self.shown
    }

    /// The form on disk.
    pub(crate) fn encode(&self) -> String {
        debug_assert!(self.is_stored(), "an event names stored payloads only");
        format!("@{}:{}:{}", self.hash, self.bytes, self.items)
    }

    /// The reference with this form on disk; `None` for any other text.
    pub(crate) fn decode(text: &str) -> Option<Self> {
        let mut fields = text.strip_prefix('@')?.split(':');
        let hash = fields.next()?.parse().ok()?;
        let bytes = fields.next()?.parse().ok()?;
        Some(Self::new(hash, bytes, fields.next()?.parse().ok()?))
    }
}

/// The list of these values. If one of them is a reference, the list is one too, and no payload is read for it:
/// its hash is that of the list with the references in it.
pub(crate) fn list_of(values: Vec<Json>) -> Json {
    let texts: Vec<&str> = values.iter().map(Json::as_str).collect();
    let text = format!("[{}]", texts.join(","));
    if values.iter().all(|value| value.reference().is_none()) {
        return Json::from_trusted(text);
    }
    // Differs from the hash of each stored payload, and of a list in which a user has imitated a reference.
    let mut hasher = blake3::Hasher::new_derive_key("crane list of payloads");
    for value in &values {
        hasher.update(&[u8::from(value.reference().is_some())]);
    }
    let hash = PayloadHash(hasher.update(text.as_bytes()).finalize().into());
    let bytes = 1 + values.iter().map(|value| value.size() + 1).sum::<usize>();
    let mut list = PayloadRef::new(hash, bytes, values.len());
    list.parts = values.into();
    list.into()
}

/// The parts of the text of a value, in order.
pub fn fragments(value: &Json) -> Vec<Fragment<'_>> {
    match value.reference() {
        None => vec![Fragment::Text(value.as_str())],
        Some(payload) if payload.is_stored() => vec![Fragment::Stored(payload)],
        Some(list) => {
            let mut all = Vec::with_capacity(2 * list.parts.len() + 1);
            for part in &list.parts {
                all.push(Fragment::Text(if all.is_empty() { "[" } else { "," }));
                all.extend(fragments(part));
            }
            all.push(Fragment::Text("]"));
            all
        }
    }
}

/// Whether a value in a response of the API has the form of a reference, so that a client must ask for the value.
pub fn is_left_out(value: &Json) -> bool {
    value.as_str().starts_with(r#"{"$payload":"#)
}
