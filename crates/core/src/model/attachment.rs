//! Files in the messages of a conversation.
//!
//! ```text
//!   the run: Stored(id) ── the runtime loads it, just before the call ──> Base64 ──> a wire's part for its kind
//! ```

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Message, ModelRequest};
use crate::file::{FileId, FileKind, FileRef, essence};

/// A part of a user's message that has files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ContentPart {
    /// Text, which is not blank.
    Text(String),
    /// A file.
    File(Attachment),
}

/// A file for a model.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attachment {
    /// Its name; never empty.
    pub name: String,
    /// Its media type, in lower case and without parameters; `image/*` for an image whose URL does not tell.
    pub media_type: String,
    /// The length of its content; 0 for a URL.
    pub bytes: u64,
    /// Where the content is.
    pub content: FileContent,
}

/// Where the content of an [`Attachment`] is.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FileContent {
    /// In the store. A wire never gets this.
    Stored(FileId),
    /// Here, in standard base64 with padding.
    Base64(Arc<str>),
    /// At an `http` or `https` URL, which the provider fetches.
    Url(String),
}

impl fmt::Debug for FileContent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stored(id) => write!(f, "file {id}"),
            Self::Base64(data) => write!(f, "{} bytes of base64", data.len()),
            Self::Url(url) => f.write_str(url),
        }
    }
}

impl Attachment {
    /// What it is to a model.
    pub fn kind(&self) -> FileKind {
        FileKind::of(&self.media_type)
    }

    /// The text that stands in its place where a model cannot be shown it.
    pub fn note(&self) -> String {
        let (bytes, kind) = (self.bytes, &self.media_type);
        format!("[{bytes} bytes of {kind:.64} are left out: you cannot be shown them.]")
    }
}

impl From<FileRef> for Attachment {
    fn from(file: FileRef) -> Self {
        Self {
            name: Some(file.name)
                .filter(|name| !name.is_empty())
                .unwrap_or_else(|| "file".to_owned()),
            media_type: essence(&file.media_type),
            bytes: file.bytes,
            content: FileContent::Stored(file.id),
        }
    }
}

impl ContentPart {
    /// The text of a message, with the name of each file in its place.
    pub fn text_of(parts: &[Self]) -> String {
        let texts = parts.iter().map(|part| match part {
            Self::Text(text) => text.clone(),
            Self::File(file) => format!("[file {}]", file.name),
        });
        texts.collect::<Vec<_>>().join("\n")
    }
}

impl Message {
    /// Its files, in their order.
    pub fn files(&self) -> impl Iterator<Item = &Attachment> {
        let (parts, files): (&[ContentPart], &[Attachment]) = match self {
            Self::Parts(parts) => (parts, &[]),
            Self::Tool(result) => (&[], &result.files),
            Self::User(_) | Self::Assistant(_) => (&[], &[]),
        };
        let of_parts = parts.iter().filter_map(|part| match part {
            ContentPart::File(file) => Some(file),
            ContentPart::Text(_) => None,
        });
        of_parts.chain(files)
    }

    /// The same, to put their contents in.
    pub fn files_mut(&mut self) -> impl Iterator<Item = &mut Attachment> {
        let (parts, files): (&mut [ContentPart], &mut [Attachment]) = match self {
            Self::Parts(parts) => (parts, &mut []),
            Self::Tool(result) => (&mut [], &mut result.files),
            Self::User(_) | Self::Assistant(_) => (&mut [], &mut []),
        };
        let of_parts = parts.iter_mut().filter_map(|part| match part {
            ContentPart::File(file) => Some(file),
            ContentPart::Text(_) => None,
        });
        of_parts.chain(files)
    }
}

impl ModelRequest {
    /// The files of all its messages, in their order.
    pub fn files(&self) -> impl Iterator<Item = &Attachment> {
        self.messages.iter().flat_map(Message::files)
    }

    /// The same, to put their contents in.
    pub fn files_mut(&mut self) -> impl Iterator<Item = &mut Attachment> {
        self.messages.iter_mut().flat_map(Message::files_mut)
    }
}
