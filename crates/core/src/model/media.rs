//! Keeps images, sound and documents from reaching a model as base64 text, which it is paid for and cannot read.
//! A note stands in place of the data, and all around it stays.

use serde_json::{Map, Value};

const MEDIA_TYPES: [&str; 4] = ["image/", "audio/", "video/", "application/pdf"];
/// Where MCP, the providers and the tool `http` put the data, and its type.
const DATA_FIELDS: [&str; 3] = ["data", "blob", "body"];
const TYPE_FIELDS: [&str; 4] = ["mimeType", "mime_type", "media_type", "type"];

/// This JSON with notes in place of its media; `None` if it has none.
pub(crate) fn noted(json: &str) -> Option<String> {
    // Most results have none, and each is read for every request.
    if !["image", "audio", "video", "application"]
        .iter()
        .any(|word| json.contains(word))
    {
        return None;
    }
    let mut value = serde_json::from_str(json).ok()?;
    leave_out(&mut value).then(|| value.to_string())
}

/// Puts notes in place of the media in a value. Returns whether it had any.
pub(crate) fn leave_out(value: &mut Value) -> bool {
    match value {
        Value::String(text) => {
            let note = text
                .strip_prefix("data:")
                .and_then(|url| url.split_once(";base64,"))
                .filter(|(kind, _)| is_media(kind))
                .and_then(|(kind, data)| note(kind, data));
            note.map(|note| *text = note).is_some()
        }
        Value::Array(items) => in_all(items.iter_mut()),
        Value::Object(members) => {
            let kind = type_of(members);
            let mut has_data = kind.is_some_and(|kind| replace_data(members, &kind));
            if let Some(Value::Object(sound)) = members.get_mut("input_audio") {
                has_data |= replace_data(sound, "audio");
            }
            in_all(members.values_mut()) || has_data
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

fn in_all<'v>(values: impl Iterator<Item = &'v mut Value>) -> bool {
    values.map(leave_out).filter(|had_media| *had_media).count() > 0
}

fn is_media(kind: &str) -> bool {
    MEDIA_TYPES.iter().any(|media| kind.starts_with(media))
}

/// The media type that an object names.
fn type_of(members: &Map<String, Value>) -> Option<String> {
    let mut named = TYPE_FIELDS
        .iter()
        .filter_map(|field| members.get(*field)?.as_str());
    named.find(|kind| is_media(kind)).map(str::to_owned)
}

fn replace_data(members: &mut Map<String, Value>, kind: &str) -> bool {
    DATA_FIELDS.iter().any(|field| {
        let note = members
            .get(*field)
            .and_then(|data| note(kind, data.as_str()?));
        note.map(|note| members.insert((*field).to_owned(), note.into()))
            .is_some()
    })
}

/// What stands in place of the data; `None` if that is not base64.
fn note(kind: &str, data: &str) -> Option<String> {
    let data = data.trim_end().trim_end_matches('=');
    let is_base64 = |byte: u8| byte.is_ascii_alphanumeric() || b"+/-_\r\n".contains(&byte);
    (!data.is_empty() && data.bytes().all(is_base64)).then(|| {
        let bytes = data.len() * 3 / 4;
        format!("[{bytes} bytes of {kind:.64} are left out: you cannot be shown them.]")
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
        let sound = json!({"input_audio": {"format": "wav", "data": DATA}});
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
