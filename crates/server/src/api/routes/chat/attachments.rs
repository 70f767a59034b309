//! Decodes and stores the files attached to a chat message, and recognizes them when the message is posted again.
//!
//! A page must send the contents. The node fetches no URL for it, and accepts no file that the page merely names.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use crane_actors::files::{FileError, Files, NewFile};
use crane_core::file::{FileId, FileRef};
use crane_core::limits;
use percent_encoding::percent_decode_str;

use super::posted::{Content, PostedFile};
use super::{files, refusal};
use crate::api::http::error::ApiError;
use crate::api::routes::files::{media, valid_name};

const ONLY_DATA: &str = "must have its content in a data: URL, such as data:image/png;base64,iVBOR...; the node \
                         fetches no other URL";

/// The files of a message, in their order.
#[derive(Debug)]
pub(super) struct Attachments(Vec<Attachment>);

#[derive(Debug)]
enum Attachment {
    /// New content, with a draft of its reference whose id is not final.
    New(FileRef, Vec<u8>),
    /// The URL of a stored file. It is accepted only if the message had that file when it was sent before.
    Linked(FileId),
    /// A file that the message has had before.
    Known(FileRef),
}

impl Attachments {
    /// Decodes and checks what a page has posted.
    pub(super) fn read(posted: Vec<PostedFile>) -> Result<Self, ApiError> {
        let (count, most) = (posted.len(), limits::POSTED_FILES);
        if count > most {
            let problem = format!("too many files in one message: {count}, the limit is {most}");
            return Err(refusal::invalid("files", problem));
        }
        let read = |(index, file)| read(file).map_err(|problem| refused(index, problem));
        let all: Result<_, _> = posted.into_iter().enumerate().map(read).collect();
        all.map(Self)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Marks the attachments that are among the message's `earlier` files as known. Returns whether the message has
    /// exactly those files again.
    pub(super) async fn recognize(
        &mut self,
        store: &Files,
        earlier: &[FileRef],
    ) -> Result<bool, ApiError> {
        for (index, attachment) in self.0.iter_mut().enumerate() {
            let found = match &*attachment {
                Attachment::Linked(id) => earlier.iter().find(|file| file.id == *id),
                Attachment::New(new, content) => match earlier.get(index) {
                    Some(file) if is_same(store, file, new, content).await? => Some(file),
                    Some(_) | None => None,
                },
                Attachment::Known(_) => None,
            };
            if let Some(file) = found {
                *attachment = Attachment::Known(file.clone());
            }
        }
        let is_at = |(own, file): (&Attachment, &FileRef)| matches!(own, Attachment::Known(own) if own.id == file.id);
        Ok(self.0.len() == earlier.len() && self.0.iter().zip(earlier).all(is_at))
    }

    /// The file references that the run's input will have. The ids of new files are not final.
    pub(super) fn drafts(&self) -> Result<Vec<FileRef>, ApiError> {
        let draft = |(index, attachment): (usize, &Attachment)| match attachment {
            Attachment::New(file, _) | Attachment::Known(file) => Ok(file.clone()),
            Attachment::Linked(_) => Err(refused(index, ONLY_DATA)),
        };
        self.0.iter().enumerate().map(draft).collect()
    }

    /// Stores the new files for a tenant, and returns the references of all. The id of each stored file is added to
    /// `stored`, even if a later one fails.
    pub(super) async fn store(
        &self,
        store: &Files,
        tenant: Option<&str>,
        stored: &mut Vec<FileId>,
    ) -> Result<Vec<FileRef>, ApiError> {
        let mut all = self.drafts()?;
        for (attachment, file) in self.0.iter().zip(&mut all) {
            let Attachment::New(_, content) = attachment else {
                continue;
            };
            let new = NewFile {
                name: file.name.clone(),
                media_type: file.media_type.clone(),
                tenant: tenant.map(str::to_owned),
                run: None,
            };
            let mut upload = store.begin(new).await?;
            upload.write(content).await?;
            *file = upload.finish().await?;
            stored.push(file.id);
        }
        Ok(all)
    }
}

fn refused(index: usize, problem: impl Into<String>) -> ApiError {
    refusal::invalid(&format!("files[{index}]"), problem)
}

/// Whether a stored file has this name, type and content.
async fn is_same(
    store: &Files,
    file: &FileRef,
    new: &FileRef,
    content: &[u8],
) -> Result<bool, FileError> {
    if (&file.name, &file.media_type, file.bytes) != (&new.name, &new.media_type, new.bytes) {
        return Ok(false);
    }
    match store.record(file.id).await {
        Ok(record) => Ok(store.read(&record).await? == content),
        Err(FileError::Unknown(_)) => Ok(false),
        Err(error) => Err(error),
    }
}

fn read(file: PostedFile) -> Result<Attachment, String> {
    let (type_in_url, content) = match &file.content {
        Content::Base64(text) => ("", base64(text.as_bytes())?),
        Content::Url(url) => match url.split_at_checked("data:".len()) {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("data:") => {
                data_url(rest, file.media_type.as_deref().unwrap_or_default())?
            }
            _ => {
                return files::named_by(url)
                    .map(Attachment::Linked)
                    .ok_or_else(|| ONLY_DATA.to_owned());
            }
        },
    };
    let name = valid_name(file.name).map_err(|problem| format!("its name {problem}"))?;
    let given = file.media_type.as_deref().filter(|given| !given.is_empty());
    // The AI SDK allows a type such as `image/*`.
    let given = given
        .filter(|given| !given.ends_with("/*"))
        .unwrap_or(type_in_url);
    let media_type = media::normalized(given, &name)
        .ok_or("its media type is malformed; use one such as application/pdf or image/png")?;
    let draft = FileRef {
        id: FileId(0),
        name,
        media_type,
        bytes: content.len() as u64,
    };
    Ok(Attachment::New(draft, content))
}

/// Parses the media type and the content that follow `data:` (RFC 2397). Browsers copy the `given` type there
/// unescaped, even if it contains a comma, as the type of a recording can.
fn data_url<'a>(rest: &'a str, given: &str) -> Result<(&'a str, Vec<u8>), String> {
    let behind = rest.strip_prefix(given).unwrap_or(rest);
    let (_, data) = behind.split_once(',').ok_or(ONLY_DATA)?;
    let head = &rest[..rest.len() - data.len() - 1];
    let bytes = Cow::from(percent_decode_str(data));
    match head.rsplit_once(';') {
        Some((media_type, last)) if last.trim().eq_ignore_ascii_case("base64") => {
            Ok((media_type, base64(&bytes)?))
        }
        Some(_) | None => Ok((head, bytes.into_owned())),
    }
}

/// As in browsers, white space does not count, and padding is optional.
fn base64(text: &[u8]) -> Result<Vec<u8>, String> {
    let decode = |text: &[u8]| {
        let unpadded = text.strip_suffix(b"==").or(text.strip_suffix(b"="));
        STANDARD_NO_PAD.decode(unpadded.unwrap_or(text))
    };
    let decoded = decode(text).or_else(|_| {
        let letters = text.iter().filter(|byte| !byte.is_ascii_whitespace());
        decode(&Vec::from_iter(letters.copied()))
    });
    decoded.map_err(|_| {
        "its content is not valid base64; encode it with the standard alphabet".to_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn posted(url: &str, media_type: Option<&str>) -> Result<Attachment, String> {
        read(PostedFile {
            content: Content::Url(url.to_owned()),
            media_type: media_type.map(str::to_owned),
            name: Some("scan.pdf".to_owned()),
        })
    }

    #[test]
    fn a_data_url_gives_its_content_and_its_type() {
        for (url, given, media_type, content) in [
            ("data:image/png;base64,aGk=", None, "image/png", "hi"),
            (
                "DATA:Image/PNG;BASE64,aG\nk",
                Some("image/*"),
                "image/png",
                "hi",
            ),
            (
                "data:text/plain;base64,aGk%3D",
                Some("text/csv"),
                "text/csv",
                "hi",
            ),
            (
                "data:text/plain;charset=UTF-8,a%20b,c",
                None,
                "text/plain; charset=utf-8",
                "a b,c",
            ),
            ("data:;base64,", Some(""), "application/pdf", ""),
            (
                "data:video/webm;codecs=vp8,opus;base64,aGk=",
                Some("video/webm;codecs=vp8,opus"),
                "video/webm",
                "hi",
            ),
        ] {
            let Ok(Attachment::New(file, bytes)) = posted(url, given) else {
                panic!("{url} is refused");
            };
            assert_eq!(
                (file.media_type.as_str(), &bytes[..]),
                (media_type, content.as_bytes())
            );
        }
    }

    #[test]
    fn anything_else_is_refused() {
        for (url, problem) in [
            ("https://example.com/scan.pdf", "data: URL"),
            (
                "/api/v1/files/0123456789abcdef0123456789abcdef",
                "data: URL",
            ),
            ("data:image/png;base64", "data: URL"),
            ("daté:,x", "data: URL"),
            ("", "data: URL"),
            ("data:image/png;base64,a=b=", "base64"),
            ("data:png,x", "media type"),
        ] {
            assert!(posted(url, None).unwrap_err().contains(problem), "{url}");
        }
    }
}
