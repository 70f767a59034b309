//! Removes base64 images, audio and documents from JSON before it is sent to a model, which would charge for such text
//! but cannot read it. Images in a tool's result are attached as files instead. Other media are replaced by a short
//! note, and the surrounding JSON is kept.

use serde_json::{Map, Value};

use super::{Attachment, FileContent};
use crate::file::{FileRef, essence};
use crate::limits;

const MEDIA_TYPES: [&str; 4] = ["image/", "audio/", "video/", "application/pdf"];
/// The images that providers take.
const IMAGE_TYPES: [&str; 4] = ["image/png", "image/jpeg", "image/gif", "image/webp"];
/// Where MCP, the providers and the tool `http` put the data, and its type.
const DATA_FIELDS: [&str; 3] = ["data", "blob", "body"];
const TYPE_FIELDS: [&str; 4] = ["mimeType", "mime_type", "media_type", "type"];
/// The first bytes of known file types, in base64. Servers often name no type or a wrong one, which providers refuse.
const BEGINNINGS: [(&str, &str); 4] = [
    ("iVBORw0KGg", "image/png"),
    ("/9j/", "image/jpeg"),
    ("R0lGOD", "image/gif"),
    ("JVBERi0", "application/pdf"),
];

/// This JSON with notes in place of its media; `None` if it has none.
pub(crate) fn noted(json: &str) -> Option<String> {
    Search::for_images(0).in_text(json)
}

/// Replaces the media in this JSON with notes, as `noted` does, and also returns the images that a model can be shown.
/// The text has `[image 1]` in place of the data of the first image.
pub(crate) fn with_images(json: &str) -> (Option<String>, Vec<Attachment>) {
    let mut search = Search::for_images(limits::RESULT_IMAGES);
    (search.in_text(json), search.images)
}

/// Puts notes in place of the media in a value. Returns whether it had any.
pub(crate) fn leave_out(value: &mut Value) -> bool {
    Search::for_images(0).replace(value)
}

/// A walk over a value that takes its media out.
struct Search {
    images: Vec<Attachment>,
    most: usize,
}

impl Search {
    fn for_images(most: usize) -> Self {
        let images = Vec::new();
        Self { images, most }
    }

    fn in_text(&mut self, json: &str) -> Option<String> {
        // Most results have none, and each is read for every request.
        let words = ["image", "audio", "video", "application", "base64", "blob"];
        if !words.iter().any(|word| json.contains(word)) {
            return None;
        }
        let mut value = serde_json::from_str(json).ok()?;
        self.replace(&mut value).then(|| value.to_string())
    }

    /// Returns whether the value has changed.
    fn replace(&mut self, value: &mut Value) -> bool {
        // It stays, so that the model can hand the file to another tool.
        if let Some(Ok(file)) = FileRef::of_value(value) {
            let file = Attachment::from(file);
            if self.has_room_for(&file) && !self.images.contains(&file) {
                self.images.push(file);
            }
            return false;
        }
        match value {
            Value::String(text) => {
                let file = of_data_url(text).filter(|file| is_media(&file.media_type));
                file.map(|file| *text = self.take(file)).is_some()
            }
            Value::Array(items) => self.in_all(items.iter_mut()),
            Value::Object(members) => {
                // MCP and `http` say that their data is binary.
                let is_binary = members.contains_key("blob")
                    || members.get("encoding").is_some_and(|name| name == "base64");
                let kind = type_of(members).filter(|kind| is_binary || is_media(kind));
                let kind = kind.map(str::to_owned);
                let mut has_data = kind.is_some_and(|kind| self.replace_data(members, &kind));
                if let Some(Value::Object(sound)) = members.get_mut("input_audio") {
                    has_data |= self.replace_data(sound, "audio");
                }
                self.in_all(members.values_mut()) || has_data
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => false,
        }
    }

    fn in_all<'v>(&mut self, values: impl Iterator<Item = &'v mut Value>) -> bool {
        let mut has_changed = false;
        for value in values {
            has_changed |= self.replace(value);
        }
        has_changed
    }

    fn replace_data(&mut self, members: &mut Map<String, Value>, kind: &str) -> bool {
        let found = data_of(members, kind);
        found
            .map(|(field, file)| members.insert(field.to_owned(), self.take(file).into()))
            .is_some()
    }

    fn has_room_for(&self, file: &Attachment) -> bool {
        self.images.len() < self.most
            && file.bytes <= limits::RESULT_IMAGE_BYTES
            && IMAGE_TYPES.contains(&&*file.media_type)
    }

    /// Returns what stands in place of the data.
    fn take(&mut self, file: Attachment) -> String {
        if !self.has_room_for(&file) {
            return file.note();
        }
        self.images.push(file);
        format!("[image {}]", self.images.len())
    }
}

fn is_media(kind: &str) -> bool {
    MEDIA_TYPES.iter().any(|media| kind.starts_with(media))
}

/// The media type that an object names.
fn type_of(members: &Map<String, Value>) -> Option<&str> {
    let mut named = TYPE_FIELDS
        .iter()
        .filter_map(|field| members.get(*field)?.as_str());
    named.find(|kind| kind.contains('/'))
}

/// The member of an object that has base64, and its file.
fn data_of(members: &Map<String, Value>, kind: &str) -> Option<(&'static str, Attachment)> {
    let of_field =
        |field: &'static str| Some((field, of_base64(kind, members.get(field)?.as_str()?)?));
    DATA_FIELDS.into_iter().find_map(of_field)
}

/// The file of an object with a type and its data.
pub(super) fn of_members(members: &Map<String, Value>) -> Option<Attachment> {
    data_of(members, type_of(members)?).map(|(_, file)| file)
}

/// The file in a URL such as `data:image/png;base64,...`.
pub(super) fn of_data_url(url: &str) -> Option<Attachment> {
    let (kind, data) = url.strip_prefix("data:")?.split_once(";base64,")?;
    of_base64(kind, data)
}

/// The file with this data; `None` if that is not base64, in either alphabet.
pub(super) fn of_base64(kind: &str, data: &str) -> Option<Attachment> {
    let data = data.trim_end().trim_end_matches('=');
    let mut standard = String::with_capacity(data.len() + 2);
    for byte in data.bytes() {
        match byte {
            b'\r' | b'\n' => {}
            b'-' | b'+' => standard.push('+'),
            b'_' | b'/' => standard.push('/'),
            _ if byte.is_ascii_alphanumeric() => standard.push(char::from(byte)),
            _ => return None,
        }
    }
    let bytes = Some(standard.len() as u64 * 3 / 4).filter(|bytes| *bytes > 0)?;
    // One digit alone is not a byte.
    standard.truncate(standard.len() - usize::from(standard.len() % 4 == 1));
    standard.push_str(&"=="[..standard.len().next_multiple_of(4) - standard.len()]);
    let known = BEGINNINGS
        .iter()
        .find(|(start, _)| standard.starts_with(start));
    let media_type = known.map_or_else(|| essence(kind), |(_, kind)| (*kind).to_owned());
    let extension = media_type.rsplit('/').next().unwrap_or_default();
    Some(Attachment {
        name: format!("file.{extension:.16}"),
        media_type,
        bytes,
        content: FileContent::Base64(standard.into()),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const DATA: &str = "iVBORw0KGgo=";

    #[test]
    fn a_note_replaces_the_data_in_every_known_form() {
        let forms = |data: &str, url: &str| {
            json!({"text": "kept", "content": [
                {"type": "image", "mimeType": "image/png", "data": data},
                {"type": "resource", "resource": {"uri": "a:b", "mimeType": "image/png", "blob": data}},
                {"type": "image", "source": {"type": "base64", "media_type": "image/png", "data": data}},
                {"inline_data": {"mime_type": "image/png", "data": data}},
                {"status": 200, "type": "image/png", "encoding": "base64", "body": data},
                {"type": "image_url", "image_url": {"url": url}},
            ]})
            .to_string()
        };
        let note = "[8 bytes of image/png are left out: you cannot be shown them.]";
        let written = forms(DATA, &format!("data:image/png;base64,{DATA}"));
        assert_eq!(noted(&written), Some(forms(note, note)));
        let sound = json!({"input_audio": {"format": "wav", "data": "UklGRgAAAAA="}});
        assert!(
            noted(&sound.to_string())
                .unwrap()
                .contains("8 bytes of audio")
        );
    }

    #[test]
    fn what_a_model_can_read_stays() {
        for value in [
            json!({"type": "image_url", "image_url": {"url": "https://example.com/a.png"}}),
            json!({"type": "image/svg+xml", "body": "<svg/>"}),
            json!({"type": "application/json", "data": DATA}),
            json!({"type": "image", "data": "sunset"}),
            json!("data:image/png;base64,AAAA is how such a URL begins"),
        ] {
            assert_eq!(noted(&value.to_string()), None, "{value}");
        }
    }
}
