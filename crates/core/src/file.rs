//! Files as values. The content of a file is stored apart, and inputs and outputs only name it:
//!
//! ```text
//!   {"$file": {"id": "5f0c…", "name": "scan.pdf", "type": "application/pdf", "bytes": 48213}}
//! ```
//!
//! Anybody can write such a value, so only its id counts: whoever reads the content takes the rest from the store.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value, json};

/// The only member of an object that stands for a file.
pub const FILE_KEY: &str = "$file";

/// The id of a file: 128 random bits, written as 32 hexadecimal digits in lower case.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct FileId(pub u128);

/// A text that is not the id of a file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid file id \"{0}\"; an id has 32 hexadecimal digits")]
pub struct InvalidFileId(String);

impl fmt::Display for FileId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Debug for FileId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for FileId {
    type Err = InvalidFileId;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        Some(text)
            .filter(|text| text.len() == 32 && text.bytes().all(is_digit))
            .and_then(|digits| u128::from_str_radix(digits, 16).ok())
            .map(Self)
            .ok_or_else(|| InvalidFileId(format!("{text:.64}")))
    }
}

impl Serialize for FileId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for FileId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

/// What a value says of its file. With serde it is the object inside `$file`; [`FileRef::to_value`] gives the whole.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileRef {
    /// Which file it is.
    pub id: FileId,
    /// Its name for people, such as `scan.pdf`.
    pub name: String,
    /// Its media type, such as `application/pdf`.
    #[serde(rename = "type")]
    pub media_type: String,
    /// The length of its content.
    pub bytes: u64,
}

impl FileRef {
    /// The value that stands for the file in inputs and outputs.
    pub fn to_value(&self) -> Value {
        json!({ FILE_KEY: self })
    }

    /// The file that a value stands for; `None` if it has no `$file`, and an error if that is malformed.
    pub fn of_value(value: &Value) -> Option<Result<Self, String>> {
        let read = Self::deserialize(value.get(FILE_KEY)?);
        Some(read.map_err(|error| {
            format!(
                "invalid file value: {:.200}; pass it on as its upload returned it",
                error.to_string()
            )
        }))
    }
}

/// The files that a JSON text names at any depth, also in values that have nothing but an id. The text is not parsed
/// as a whole, and one without files costs a single search.
pub fn files_in(json: &str) -> BTreeSet<FileId> {
    #[derive(Deserialize)]
    struct Named {
        id: FileId,
    }
    const KEY: &str = "\"$file\"";
    let mut found = BTreeSet::new();
    // Inside a string the second quote would be escaped. Each piece ends at the next key, so no byte is read twice.
    for behind in json.split(KEY).skip(1) {
        if let Some(value) = behind.trim_ascii_start().strip_prefix(':')
            && let Ok(named) = Named::deserialize(&mut serde_json::Deserializer::from_str(value))
        {
            found.insert(named.id);
        }
    }
    found
}

/// What a file is to a model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// A picture made of pixels.
    Image,
    /// A PDF document.
    Pdf,
    /// Plain text, CSV, JSON, XML, SVG and the like.
    Text,
    /// Sound.
    Audio,
    /// A film.
    Video,
    /// Anything else, which no model reads.
    Other,
}

impl FileKind {
    /// The kind of a media type, which may have parameters.
    pub fn of(media_type: &str) -> Self {
        let essence = essence(media_type);
        let (group, name) = essence.split_once('/').unwrap_or_default();
        match (group, name.rsplit('+').next().unwrap_or(name)) {
            ("text", _) | ("application" | "image", "json" | "xml" | "yaml") => Self::Text,
            ("application", "pdf") => Self::Pdf,
            ("image", _) => Self::Image,
            ("audio", _) => Self::Audio,
            ("video", _) => Self::Video,
            _ => Self::Other,
        }
    }
}

/// A media type in lower case and without its parameters.
pub fn essence(media_type: &str) -> String {
    let essence = media_type.split(';').next().unwrap_or_default();
    essence.trim().to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(id: u128) -> FileRef {
        FileRef {
            id: FileId(id),
            name: "a \"$file\": {}.png".to_owned(),
            media_type: "image/png".to_owned(),
            bytes: 3,
        }
    }

    #[test]
    fn a_value_is_read_as_it_was_written() {
        assert_eq!(FileRef::of_value(&file(7).to_value()), Some(Ok(file(7))));
        assert_eq!(FileRef::of_value(&json!({"id": "a"})), None);
        for id in ["", "+0000000000000000000000000000007", &"A".repeat(32)] {
            let mut value = file(7).to_value();
            value[FILE_KEY]["id"] = json!(id);
            let problem = FileRef::of_value(&value).unwrap().unwrap_err();
            assert!(problem.contains("32 hexadecimal digits"), "{problem}");
        }
    }

    #[test]
    fn files_are_found_at_any_depth_but_not_in_strings() {
        let value = json!({
            "a": [file(1).to_value(), {"b": file(2).to_value()}, file(1).to_value()],
            "text": file(3).to_value().to_string(),
            "word": "$file",
            "short": {"$file": {"id": FileId(4)}},
            "broken": {"$file": {"id": 5}},
        });
        let expected = BTreeSet::from([1, 2, 4].map(FileId));
        assert_eq!(files_in(&value.to_string()), expected);
        assert_eq!(files_in(&format!("{value:#}")), expected);
    }

    #[test]
    fn a_kind_follows_from_the_type() {
        for (media_type, kind) in [
            ("IMAGE/PNG", FileKind::Image),
            ("image/svg+xml", FileKind::Text),
            ("text/csv; charset=utf-8", FileKind::Text),
            ("application/ld+json", FileKind::Text),
            ("application/pdf", FileKind::Pdf),
            ("application/zip", FileKind::Other),
            ("", FileKind::Other),
        ] {
            assert_eq!(FileKind::of(media_type), kind, "{media_type}");
        }
    }
}
