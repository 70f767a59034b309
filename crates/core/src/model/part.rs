//! Reads the files that a step gives its model: file values, binary outputs of `http`, and the parts of messages as the
//! providers and MCP write them.

use serde_json::{Map, Value};

use super::{Attachment, ContentPart, FileContent, Message, media};
use crate::file::{FileRef, essence};
use crate::json::kind;

/// The `type` of the parts that hold a file.
const FILE_PARTS: [&str; 9] = [
    "audio",
    "document",
    "file",
    "image",
    "image_url",
    "input_audio",
    "input_file",
    "input_image",
    "resource",
];
/// The values of `type` in parts that hold text.
const TEXT_PARTS: [&str; 3] = ["text", "input_text", "output_text"];
/// The members of a part that hold the object with its data.
const WRAPPERS: [&str; 6] = [
    "source",
    "resource",
    "inline_data",
    "inlineData",
    "file",
    "input_audio",
];

/// A message of the user with this content. It has parts if the content is a file, or a list with one.
pub(crate) fn user_message(content: Value) -> Result<Message, String> {
    let items = match &content {
        Value::Array(items) => items.as_slice(),
        one => std::slice::from_ref(one),
    };
    let files: Vec<_> = items.iter().map(file_of).collect::<Result<_, _>>()?;
    if files.iter().all(Option::is_none) {
        return Ok(Message::User(text_of(content)));
    }
    let part = |(item, file): (&Value, Option<Attachment>)| match file {
        Some(file) => Some(ContentPart::File(file)),
        None => text_part(written_text(item).map_or_else(|| text_of(item.clone()), str::to_owned)),
    };
    let parts = items.iter().zip(files).filter_map(part);
    Ok(Message::Parts(parts.collect()))
}

/// The content of a message as one string, if it is a list of nothing but parts of text.
pub(crate) fn joined(content: Value) -> Value {
    let items = content.as_array().filter(|items| !items.is_empty());
    let texts: Option<Vec<&str>> = items.and_then(|items| items.iter().map(written_text).collect());
    let text = texts.map(|texts| texts.join("\n"));
    text.map_or(content, Value::String)
}

/// A string as it is, anything else as JSON without its media.
pub(crate) fn text_of(value: Value) -> String {
    match value {
        Value::String(text) => text,
        mut other => {
            media::leave_out(&mut other);
            other.to_string()
        }
    }
}

/// A part with this text, unless that is blank.
pub(crate) fn text_part(text: String) -> Option<ContentPart> {
    (!text.trim().is_empty()).then_some(ContentPart::Text(text))
}

fn written_text(part: &Value) -> Option<&str> {
    let is_text = TEXT_PARTS.iter().any(|name| part["type"] == *name);
    part["text"].as_str().filter(|_| is_text)
}

/// An item of `files`.
pub(crate) fn listed_file(item: &Value) -> Result<Attachment, String> {
    let found = match item {
        Value::String(url) => media::of_data_url(url).map(readable).transpose()?,
        other => file_of(other)?,
    };
    found.ok_or_else(|| match item.get("status") {
        Some(_) => "the response is not binary; put its text into the prompt".to_owned(),
        None => format!(
            "{} is not a file; use the value that an upload returns, or a binary output of http",
            kind(item)
        ),
    })
}

/// The file that all of a value stands for, if it does.
pub(crate) fn file_of(value: &Value) -> Result<Option<Attachment>, String> {
    let found = match FileRef::of_value(value) {
        Some(file) => Some(file?.into()),
        None => value.as_object().and_then(of_part),
    };
    found.map(readable).transpose()
}

fn readable(file: Attachment) -> Result<Attachment, String> {
    match file.content {
        // Its first bytes decide, when it is loaded.
        FileContent::Stored(_) => Ok(file),
        FileContent::Base64(_) | FileContent::Url(_) => file.check_kind().map(|()| file),
    }
}

/// The file of a part. An object that merely has a file among its members is not one, or the others would be lost.
fn of_part(members: &Map<String, Value>) -> Option<Attachment> {
    let text = |name: &str| members.get(name).and_then(Value::as_str);
    let is_typed = text("type").is_some_and(|name| FILE_PARTS.contains(&name));
    if !is_typed && members.len() != 1 && text("encoding") != Some("base64") {
        return None;
    }
    if let Some(image) = members.get("image_url") {
        return of_url(image.as_str().or(image["url"].as_str())?, "image/*");
    }
    let wrapper = WRAPPERS.iter().find_map(|name| members.get(*name));
    let inner = wrapper.and_then(Value::as_object).unwrap_or(members);
    let field = |name: &str| inner.get(name).and_then(Value::as_str);
    let mut file = match (field("type"), field("file_data"), field("format")) {
        (Some("url"), ..) if text("type") == Some("document") => {
            of_url(field("url")?, "application/pdf")
        }
        (Some("url"), ..) => of_url(field("url")?, "image/*"),
        // Its data is not base64, even if it looks so.
        (Some("text"), ..) => None,
        (_, Some(url), _) => media::of_data_url(url),
        (_, _, Some("mp3")) => media::of_base64("audio/mpeg", field("data")?),
        (_, _, Some("wav")) => media::of_base64("audio/wav", field("data")?),
        _ => media::of_members(inner),
    }?;
    if let Some(name) = field("filename").filter(|name| !name.is_empty()) {
        name.clone_into(&mut file.name);
    }
    Some(file)
}

/// The file at a URL; `assumed` is its type unless the URL tells.
fn of_url(url: &str, assumed: &str) -> Option<Attachment> {
    if !url.starts_with("https://") && !url.starts_with("http://") {
        return media::of_data_url(url);
    }
    let path = url.split(['?', '#']).next()?;
    let name = path.rsplit('/').find(|name| !name.is_empty())?;
    let extension = essence(name.rsplit('.').next()?);
    let media_type = match &*extension {
        "jpg" | "jpeg" => "image/jpeg".to_owned(),
        "png" | "gif" | "webp" => format!("image/{extension}"),
        _ => assumed.to_owned(),
    };
    Some(Attachment {
        name: format!("{name:.100}"),
        media_type,
        bytes: 0,
        content: FileContent::Url(url.to_owned()),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const PNG: &str = "iVBORw0KGgo=";

    #[test]
    fn every_known_form_is_the_same_image() {
        let url = format!("data:image/png;base64,{PNG}");
        for part in [
            json!({"type": "image_url", "image_url": {"url": url, "detail": "low"}}),
            json!({"type": "input_image", "image_url": url}),
            json!({"type": "image", "source": {"type": "base64", "media_type": "image/png", "data": PNG}}),
            json!({"type": "image", "mimeType": "image/png", "data": PNG}),
            json!({"type": "resource", "resource": {"uri": "a:b", "mimeType": "image/png", "blob": PNG}}),
            json!({"inlineData": {"mimeType": "image/png", "data": PNG.trim_end_matches('=')}}),
            json!({"type": "file", "file": {"file_data": url}}),
            json!({"status": 200, "encoding": "base64", "type": "application/octet-stream", "body": PNG}),
        ] {
            let expected = Attachment {
                name: "file.png".to_owned(),
                media_type: "image/png".to_owned(),
                bytes: 8,
                content: FileContent::Base64(PNG.into()),
            };
            assert_eq!(file_of(&part), Ok(Some(expected)), "{part}");
        }
    }

    #[test]
    fn data_that_is_no_part_stays_json() {
        for content in [
            json!([1, {"type": "image", "data": "sunset"}]),
            json!({"file": "a.txt"}),
            json!({"question": "Why?", "image_url": "https://example.com/a.png"}),
            json!([{"type": "document", "source": {"type": "text", "media_type": "text/plain", "data": "word"}}]),
        ] {
            let expected = Message::User(content.to_string());
            assert_eq!(user_message(content), Ok(expected));
        }
    }

    #[test]
    fn a_url_is_left_to_the_provider() {
        let url = "https://example.com/a.JPG?size=2";
        let file = file_of(&json!({"type": "image_url", "image_url": {"url": url}}));
        let file = file.unwrap().unwrap();
        assert_eq!((&*file.name, &*file.media_type), ("a.JPG", "image/jpeg"));
        assert_eq!(file.content, FileContent::Url(url.to_owned()));
    }
}
