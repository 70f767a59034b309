//! Finds the file in a part of a message, in the form of any wire.

use crane_core::file::{FileKind, essence};
use crane_core::limits;
use crane_core::model::{Attachment, FileContent};
use serde_json::Value;

use super::spelling::member;
use crate::wire::draft::string;

const IMAGE: &str = "image/*";
const PDF: &str = "application/pdf";

/// A file in a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Media<'a> {
    name: &'a str,
    media_type: &'a str,
    /// Its content in base64; empty if it is elsewhere.
    pub(crate) data: &'a str,
    /// Its URL, or the provider's id for it.
    place: &'a str,
}

impl<'a> Media<'a> {
    pub(crate) fn of(part: &'a Value) -> Option<Self> {
        let source = &part["source"];
        let media = match string(&part["type"]) {
            "image_url" | "input_image" | "computer_screenshot" => {
                let url = &part["image_url"];
                Self::at(IMAGE, first([&url["url"], url, &part["file_id"]]))
            }
            "file" => Self::document(&part["file"]),
            "input_file" => Self::document(part),
            "input_audio" => Self::inline("audio/*", &part["input_audio"]["data"]),
            "image_generation_call" => Self::inline(IMAGE, &part["result"]),
            kind @ ("image" | "audio" | "video" | "document") if source.is_null() => {
                Self::of_interaction(kind, part)?
            }
            kind @ ("image" | "document") => Self {
                name: string(&part["title"]),
                ..match string(&source["type"]) {
                    "base64" => Self::inline(string(&source["media_type"]), &source["data"]),
                    "url" | "file" => Self::at(
                        if kind == "image" { IMAGE } else { PDF },
                        first([&source["url"], &source["file_id"]]),
                    ),
                    _ => return None,
                }
            },
            "" => match (member(part, "inlineData"), member(part, "fileData")) {
                (Value::Null, Value::Null) => return None,
                (Value::Null, file) => Self::at(
                    member(file, "mimeType").as_str().unwrap_or(IMAGE),
                    string(member(file, "fileUri")),
                ),
                (blob, _) => Self::inline(string(member(blob, "mimeType")), &blob["data"]),
            },
            _ => return None,
        };
        Some(media)
    }

    fn of_interaction(kind: &str, part: &'a Value) -> Option<Self> {
        let media_type = part["mime_type"].as_str().unwrap_or(match kind {
            "image" => IMAGE,
            "audio" => "audio/*",
            "video" => "video/*",
            _ => PDF,
        });
        match part["data"].is_string() {
            true => Some(Self::inline(media_type, &part["data"])),
            false => Some(Self::at(media_type, part["uri"].as_str()?)),
        }
    }

    fn inline(media_type: &'a str, data: &'a Value) -> Self {
        Self {
            name: "",
            media_type,
            data: string(data),
            place: "",
        }
    }

    /// The file at a URL, which may have the content itself.
    fn at(media_type: &'a str, place: &'a str) -> Self {
        let inline = (place.strip_prefix("data:")).and_then(|url| url.split_once(";base64,"));
        Self {
            name: "",
            media_type: inline.map_or(media_type, |(own, _)| own),
            data: inline.map_or("", |(_, data)| data),
            place: if inline.is_some() { "" } else { place },
        }
    }

    fn document(file: &'a Value) -> Self {
        let data = &file["file_data"];
        let media = match data.as_str() {
            Some(bare) if !bare.starts_with("data:") => Self::inline(PDF, data),
            _ => Self::at(PDF, first([data, &file["file_url"], &file["file_id"]])),
        };
        Self {
            name: string(&file["filename"]),
            ..media
        }
    }

    fn bytes(&self) -> usize {
        self.data.trim_end_matches('=').len() * 3 / 4
    }

    /// The tokens to reserve for the file. Only for a text file does the size say anything about them.
    pub(crate) fn tokens(&self) -> usize {
        match FileKind::of(self.media_type) {
            FileKind::Image => limits::IMAGE_TOKENS,
            FileKind::Text if !self.data.is_empty() => self.bytes().div_ceil(2),
            _ => limits::DOCUMENT_TOKENS,
        }
    }

    pub(crate) fn attachment(&self) -> Attachment {
        Attachment {
            name: if self.name.is_empty() {
                "file"
            } else {
                self.name
            }
            .to_owned(),
            media_type: essence(self.media_type),
            bytes: self.bytes() as u64,
            content: match self.place {
                "" => FileContent::Base64(self.data.into()),
                place => FileContent::Url(place.to_owned()),
            },
        }
    }
}

fn first<const N: usize>(values: [&Value; N]) -> &str {
    values
        .into_iter()
        .find_map(Value::as_str)
        .unwrap_or_default()
}
