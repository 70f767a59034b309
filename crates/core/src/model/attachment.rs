//! Files that are attached to the messages for a model. A run keeps only the id of a stored file, and its content is
//! loaded just before the call. A *wire* is the adapter for one provider's API format.
//!
//! ```text
//!   the run: Stored(id) ── the runtime loads it, just before the call ──> Base64 ──> a wire's part for its kind
//! ```

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::conversation::SMALL_TOKEN_BYTES;
use super::{Message, ModelRequest};
use crate::file::{FileId, FileKind, FileRef, essence};
use crate::limits;

/// File extensions that count as text when the media type is of no kind that models read. For example, browsers on
/// Windows give CSV files the type of Excel.
const TEXT_EXTENSIONS: [&str; 8] = ["csv", "json", "jsonl", "log", "md", "tsv", "txt", "yaml"];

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
        let is_named_as_text = || {
            let extension = self.name.rsplit_once('.').map_or("", |(_, end)| end);
            TEXT_EXTENSIONS
                .iter()
                .any(|known| known.eq_ignore_ascii_case(extension))
        };
        match FileKind::of(&self.media_type) {
            FileKind::Other if is_named_as_text() => FileKind::Text,
            kind => kind,
        }
    }

    /// The text that stands in its place where a model cannot be shown it.
    pub fn note(&self) -> String {
        let (bytes, kind) = (self.bytes, &self.media_type);
        format!("[{bytes} bytes of {kind:.100} are left out: you cannot be shown them.]")
    }

    /// As users see it in a conversation: a stored file as its value, any other without its content.
    pub(crate) fn shown(&self) -> Value {
        let (name, media_type, bytes) = (self.name.clone(), self.media_type.clone(), self.bytes);
        match &self.content {
            FileContent::Stored(id) => FileRef {
                id: *id,
                name,
                media_type,
                bytes,
            }
            .to_value(),
            FileContent::Base64(_) => json!({ "name": name, "type": media_type, "bytes": bytes }),
            FileContent::Url(url) => json!({ "name": name, "type": media_type, "url": url }),
        }
    }

    /// The file's size for token estimates, as the number of bytes of text that would reserve as many tokens.
    pub(crate) fn weight(&self) -> usize {
        let tokens = match self.kind() {
            FileKind::Text => return self.bytes.min(limits::MESSAGE_FILES_BYTES) as usize,
            FileKind::Image => limits::IMAGE_TOKENS,
            FileKind::Pdf | FileKind::Audio | FileKind::Video | FileKind::Other => {
                limits::DOCUMENT_TOKENS
            }
        };
        tokens * SMALL_TOKEN_BYTES as usize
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

    /// The files of this message in order, mutable so that their contents can be put in.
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

    /// Puts a note in place of each file that is not kept.
    pub fn retain_files(&mut self, mut is_kept: impl FnMut(&mut Attachment) -> bool) {
        match self {
            Self::Parts(parts) => {
                for part in parts.iter_mut() {
                    if let ContentPart::File(file) = part
                        && !is_kept(file)
                    {
                        *part = ContentPart::Text(file.note());
                    }
                }
                if parts
                    .iter()
                    .all(|part| matches!(part, ContentPart::Text(_)))
                {
                    *self = Self::User(ContentPart::text_of(parts));
                }
            }
            Self::Tool(result) => {
                for mut file in std::mem::take(&mut result.files) {
                    if is_kept(&mut file) {
                        result.files.push(file);
                    } else {
                        result.text.push('\n');
                        result.text.push_str(&file.note());
                    }
                }
            }
            Self::User(_) | Self::Assistant(_) => {}
        }
    }
}

/// Puts notes in place of all files of a message.
pub(crate) fn leave_out_files(message: &mut Message) {
    message.retain_files(|_| false);
}

/// Keeps the newest files of a conversation that fit into one request.
pub(crate) fn limit_files(messages: &mut [Message]) {
    let mut of_results = (limits::RESULT_IMAGES, limits::RESULT_IMAGES_BYTES);
    let mut of_users = (limits::MESSAGE_FILES, limits::MESSAGE_FILES_BYTES);
    for message in messages.iter_mut().rev() {
        let room = match message {
            Message::Tool(_) => &mut of_results,
            Message::User(_) | Message::Parts(_) | Message::Assistant(_) => &mut of_users,
        };
        message.retain_files(|file| {
            let left = room.0.checked_sub(1).zip(room.1.checked_sub(file.bytes));
            *room = left.unwrap_or(*room);
            left.is_some()
        });
    }
}

impl ModelRequest {
    /// The files of all its messages, in their order.
    pub fn files(&self) -> impl Iterator<Item = &Attachment> {
        self.messages.iter().flat_map(Message::files)
    }

    /// The files of all messages in order, mutable so that their contents can be put in.
    pub fn files_mut(&mut self) -> impl Iterator<Item = &mut Attachment> {
        self.messages.iter_mut().flat_map(Message::files_mut)
    }
}
