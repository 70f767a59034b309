//! Detects images and PDFs by their first bytes, since the names and media types of uploads are often wrong.

use super::Attachment;
use crate::file::FileKind;

/// The media types whose content is checked with [`type_of`], each with its name in error messages.
const RECOGNIZED: [(&str, &str); 6] = [
    ("application/pdf", "a PDF"),
    ("image/gif", "a GIF image"),
    ("image/jpeg", "a JPEG image"),
    ("image/jpg", "a JPEG image"),
    ("image/png", "a PNG image"),
    ("image/webp", "a WebP image"),
];
/// How far into a PDF its readers look for the header.
const PDF_HEADER_BYTES: usize = 1024;

fn type_of(content: &[u8]) -> Option<&'static str> {
    match content {
        [0x89, b'P', b'N', b'G', ..] => Some("image/png"),
        [0xff, 0xd8, 0xff, ..] => Some("image/jpeg"),
        [b'G', b'I', b'F', b'8', b'7' | b'9', b'a', ..] => Some("image/gif"),
        [
            b'R',
            b'I',
            b'F',
            b'F',
            _,
            _,
            _,
            _,
            b'W',
            b'E',
            b'B',
            b'P',
            ..,
        ] => Some("image/webp"),
        [b'%', b'P', b'D', b'F', b'-', ..] => Some("application/pdf"),
        _ => None,
    }
}

impl Attachment {
    /// The type under which a model gets this file, which has this content.
    ///
    /// # Errors
    /// It is empty, it is not what its type says, or no model reads that type.
    pub fn type_by_content(&self, content: &[u8]) -> Result<String, String> {
        let (name, given, kind) = (&self.name, &self.media_type, self.kind());
        let is_text = kind == FileKind::Text && std::str::from_utf8(content).is_ok();
        let has_pdf_header = || {
            let mut windows = content.windows(5).take(PDF_HEADER_BYTES);
            windows.any(|bytes| bytes == b"%PDF-")
        };
        let claimed = RECOGNIZED.iter().find(|(known, _)| given == known);
        match (type_of(content), claimed) {
            _ if is_text => Ok(given.clone()),
            _ if content.is_empty() => Err(format!(
                "the file \"{name:.100}\" is empty; upload it again"
            )),
            (Some(found), _) => Ok(found.to_owned()),
            _ if kind == FileKind::Pdf && has_pdf_header() => Ok(given.clone()),
            (None, Some((_, what))) => Err(format!(
                "the file \"{name:.100}\" has the type {given}, but its content is not {what}; check the file, or give \
                 its right type at the upload"
            )),
            (None, None) => self.check_kind().map(|()| given.clone()),
        }
    }

    /// Refuses a file of a type that no model reads.
    pub(super) fn check_kind(&self) -> Result<(), String> {
        match self.kind() {
            FileKind::Other => Err(format!(
                "no model can read \"{:.100}\", which has the type {:.255}; if that is wrong, give its right type at the \
                 upload, and otherwise convert it to a PDF, an image or text",
                self.name, self.media_type
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::FileContent;

    const DOCX: &str = "application/vnd.openxmlformats-officedocument.wordprocessingml.document";

    fn decided(name: &str, media_type: &str, content: &[u8]) -> Result<String, String> {
        let file = Attachment {
            name: name.to_owned(),
            media_type: media_type.to_owned(),
            bytes: content.len() as u64,
            content: FileContent::Base64("".into()),
        };
        file.type_by_content(content)
    }

    #[test]
    fn the_first_bytes_decide() {
        let cases: [(&str, &[u8], &str); 7] = [
            ("application/octet-stream", b"%PDF-1.7", "application/pdf"),
            ("application/pdf", b"\n%PDF-1.7", "application/pdf"),
            ("image/jpg", b"\xff\xd8\xff\xe0", "image/jpeg"),
            ("image/jpeg", b"\x89PNG\r\n\x1a\n", "image/png"),
            ("image/png", b"RIFF1234WEBP", "image/webp"),
            ("text/plain", b"GIF89a is a format", "text/plain"),
            ("image/heic", b"1234ftypheic", "image/heic"),
        ];
        for (given, content, wanted) in cases {
            assert_eq!(decided("a", given, content).as_deref(), Ok(wanted));
        }
        assert!(decided("a.CSV", "application/vnd.ms-excel", b"a,b").is_ok());
    }

    #[test]
    fn what_no_model_reads_is_refused() {
        for (given, content, wanted) in [
            ("image/png", "", "is empty"),
            ("application/pdf", "<html>", "is not a PDF"),
            ("application/vnd.ms-excel", "a", "at the upload"),
            (DOCX, "PK", DOCX),
        ] {
            let problem = decided("a", given, content.as_bytes()).unwrap_err();
            assert!(problem.contains(wanted), "{problem}");
        }
    }
}
