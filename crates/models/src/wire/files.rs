//! Encodes the files in a model request: which types each provider's format (*wire*) accepts, and the JSON part for
//! each.

use std::borrow::Cow;
use std::mem::take;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use crane_core::file::FileKind;
use crane_core::model::{
    Attachment, CallResult, ContentPart, FileContent, Message, ModelFailure, ModelRequest,
};
use crane_core::tool::ErrorKind;
use serde_json::{Value, json};

use crate::failure::free;
use crate::parts::filled;
use crate::provider::Wire;

/// Fails if a user's message has a file that the wire cannot take.
pub(crate) fn check(wire: Wire, request: &ModelRequest) -> Result<(), ModelFailure> {
    let of_user = |message: &&Message| matches!(message, Message::Parts(_));
    let files = request.messages.iter().filter(of_user);
    for file in files.flat_map(Message::files) {
        let problem = match (&file.content, file.kind()) {
            _ if is_taken(wire, file) => continue,
            (FileContent::Base64(_), FileKind::Text) if text(file).is_some() => continue,
            (FileContent::Base64(_), FileKind::Text) => {
                "it is not text in UTF-8 or UTF-16; convert it".to_owned()
            }
            (FileContent::Base64(_), _) => format!(
                "the wire {} takes {}; convert it, or use a model that takes it",
                wire.as_str(),
                taken(wire)
            ),
            (FileContent::Url(_), _) => format!(
                "the wire {} does not take it as a URL; fetch it with http, and pass that output",
                wire.as_str()
            ),
            (FileContent::Stored(_), _) => "its content has not been loaded".to_owned(),
        };
        let (name, kind) = (&file.name, &file.media_type);
        let message = format!("cannot send the file \"{name:.100}\" of type {kind:.64}: {problem}");
        return Err(free(ErrorKind::Permanent, message));
    }
    Ok(())
}

fn taken(wire: Wire) -> &'static str {
    match wire {
        Wire::OpenAi => "PNG, JPEG, GIF, WebP, PDF, WAV, MP3 and text",
        Wire::OpenAiResponses | Wire::Anthropic => "PNG, JPEG, GIF, WebP, PDF and text",
        Wire::Gemini => "PNG, JPEG, WebP, HEIC, PDF, sound, video and text",
    }
}

/// Whether the wire has a part for the file as it is.
fn is_taken(wire: Wire, file: &Attachment) -> bool {
    let is_url = match file.content {
        FileContent::Stored(_) => return false,
        FileContent::Base64(_) => false,
        FileContent::Url(_) => true,
    };
    match (file.kind(), file.media_type.as_str()) {
        (_, "image/png" | "image/jpeg" | "image/webp") => true,
        (_, "image/*") => is_url,
        (_, "image/gif") => wire != Wire::Gemini,
        (FileKind::Pdf, _) => wire != Wire::OpenAi || !is_url,
        (FileKind::Audio, _) if wire == Wire::OpenAi => !is_url && sound_format(file).is_some(),
        (_, "image/heic" | "image/heif") | (FileKind::Audio | FileKind::Video, _) => {
            wire == Wire::Gemini
        }
        (FileKind::Image | FileKind::Text | FileKind::Other, _) => false,
    }
}

fn sound_format(file: &Attachment) -> Option<&'static str> {
    match file.media_type.as_str() {
        "audio/wav" | "audio/x-wav" | "audio/wave" => Some("wav"),
        "audio/mpeg" | "audio/mp3" => Some("mp3"),
        _ => None,
    }
}

/// The content of a text file under its name.
fn text(file: &Attachment) -> Option<String> {
    let (FileContent::Base64(data), FileKind::Text) = (&file.content, file.kind()) else {
        return None;
    };
    let content = crane_core::text::decode(STANDARD.decode(data.as_bytes()).ok()?).ok()?;
    Some(format!("[file {}]\n{content}", file.name))
}

/// The parts of a user's message.
pub(super) fn parts(wire: Wire, parts: &[ContentPart]) -> Vec<Value> {
    let parts = parts.iter().map(|part| match part {
        ContentPart::Text(text) => text_part(wire, text),
        ContentPart::File(file) if is_taken(wire, file) => file_part(wire, file),
        ContentPart::File(file) => text_part(wire, &text(file).unwrap_or_else(|| file.note())),
    });
    parts.collect()
}

/// The text of a result, with a note for each image that the wire cannot take, and the parts for the others.
pub(super) fn result(wire: Wire, result: &CallResult) -> (Cow<'_, str>, Vec<Value>) {
    let (mut text, mut parts) = (Cow::from(&result.text), Vec::new());
    for file in &result.files {
        match is_taken(wire, file) {
            true => parts.push(file_part(wire, file)),
            false => text.to_mut().extend(["\n", file.note().as_str()]),
        }
    }
    (text, parts)
}

/// The content of a result that has images.
pub(super) fn behind_text(wire: Wire, text: &str, images: Vec<Value>) -> Value {
    let text = text_part(wire, filled(text));
    std::iter::once(text).chain(images).collect()
}

fn text_part(wire: Wire, text: &str) -> Value {
    match wire {
        Wire::OpenAi | Wire::Anthropic => json!({"type": "text", "text": text}),
        Wire::OpenAiResponses => json!({"type": "input_text", "text": text}),
        Wire::Gemini => json!({"text": text}),
    }
}

fn file_part(wire: Wire, file: &Attachment) -> Value {
    let (data, url) = match &file.content {
        FileContent::Base64(data) => (&**data, None),
        FileContent::Url(url) => ("", Some(url)),
        FileContent::Stored(_) => return text_part(wire, &file.note()),
    };
    let (media_type, kind) = (&file.media_type, file.kind());
    let place = || url.map_or_else(|| format!("data:{media_type};base64,{data}"), String::clone);
    // OpenAI tells the type of a document by the end of its name.
    let pdf_name = || match file.name.to_lowercase().ends_with(".pdf") {
        true => file.name.clone(),
        false => format!("{}.pdf", file.name),
    };
    match (wire, kind, url) {
        (Wire::OpenAi, FileKind::Pdf, _) => {
            json!({"type": "file", "file": {"filename": pdf_name(), "file_data": place()}})
        }
        (Wire::OpenAi, FileKind::Audio, _) => {
            let sound = json!({"data": data, "format": sound_format(file)});
            json!({"type": "input_audio", "input_audio": sound})
        }
        (Wire::OpenAi, ..) => json!({"type": "image_url", "image_url": {"url": place()}}),
        (Wire::OpenAiResponses, FileKind::Pdf, Some(url)) => {
            json!({"type": "input_file", "file_url": url})
        }
        (Wire::OpenAiResponses, FileKind::Pdf, None) => {
            json!({"type": "input_file", "filename": pdf_name(), "file_data": place()})
        }
        (Wire::OpenAiResponses, ..) => {
            json!({"type": "input_image", "image_url": place(), "detail": "auto"})
        }
        (Wire::Anthropic, ..) => {
            let source = match url {
                Some(url) => json!({"type": "url", "url": url}),
                None => json!({"type": "base64", "media_type": media_type, "data": data}),
            };
            match kind == FileKind::Pdf {
                true => json!({"type": "document", "source": source, "title": file.name}),
                false => json!({"type": "image", "source": source}),
            }
        }
        (Wire::Gemini, _, None) => json!({"inlineData": {"mimeType": media_type, "data": data}}),
        (Wire::Gemini, _, Some(url)) if media_type == "image/*" => {
            json!({"fileData": {"fileUri": url}})
        }
        (Wire::Gemini, _, Some(url)) => {
            json!({"fileData": {"mimeType": media_type, "fileUri": url}})
        }
    }
}

/// The images in the results of a request.
pub(crate) fn of_results(request: &ModelRequest) -> impl Iterator<Item = &Attachment> {
    let is_result = |message: &&Message| matches!(message, Message::Tool(_));
    let results = request.messages.iter().filter(is_result);
    results.flat_map(Message::files)
}

/// Moves the images of each answer's results into one message of the user behind those results.
pub(crate) fn move_behind_results(request: &mut ModelRequest) {
    let mut moved = Vec::new();
    let mut messages = take(&mut request.messages).into_iter().peekable();
    while let Some(mut message) = messages.next() {
        if let Message::Tool(result) = &mut message
            && !result.files.is_empty()
        {
            let title = format!("The images in the result of {}:", result.name);
            moved.push(ContentPart::Text(title));
            moved.extend(result.files.drain(..).map(ContentPart::File));
        }
        request.messages.push(message);
        if !moved.is_empty() && !matches!(messages.peek(), Some(Message::Tool(_))) {
            request.messages.push(Message::Parts(take(&mut moved)));
        }
    }
}

/// Puts notes in place of the images of all results.
pub(crate) fn leave_out_of_results(request: &mut ModelRequest) {
    for message in &mut request.messages {
        if let Message::Tool(result) = message {
            for file in result.files.drain(..) {
                result.text.extend(["\n", file.note().as_str()]);
            }
        }
    }
}
