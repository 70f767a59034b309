//! Converts the body of an HTTP response into the tool's output: JSON, a string decoded from its charset, or bytes as
//! base64.
//!
//! Decoding is never lossy. If some bytes are invalid in their charset, the whole body is returned as base64 instead of
//! with replacement characters.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use crane_core::{json, number};
use encoding_rs::{Encoding, UTF_8};
use serde_json::{Map, Value};

/// Where an HTML or XML document may name its own charset, in bytes from its start.
const DECLARATION_BYTES: usize = 1_024;

/// The type that a Content-Type header names (RFC 9110 section 8.3).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MediaType {
    /// Type and subtype in lower case; empty without the header.
    essence: String,
    /// The parameter `charset`.
    charset: Option<String>,
}

impl MediaType {
    /// Reads the value of the header.
    pub fn read(header: &str) -> Self {
        let mut parts = header.split(';').map(str::trim);
        let essence = parts.next().unwrap_or_default().to_ascii_lowercase();
        let charset = parts
            .filter_map(|parameter| parameter.split_once('='))
            .find(|(name, _)| name.trim().eq_ignore_ascii_case("charset"))
            .map(|(_, value)| value.trim().trim_matches('"').to_owned());
        Self { essence, charset }
    }

    /// Type and subtype in lower case; empty without the header.
    pub fn essence(&self) -> &str {
        &self.essence
    }

    /// The parameter `charset`.
    pub fn charset(&self) -> Option<&str> {
        self.charset.as_deref()
    }

    /// A body of this type as a string, without a byte order mark; `None` when it is not text.
    pub fn decode(&self, bytes: &[u8]) -> Option<String> {
        text(self, bytes).map(Cow::into_owned)
    }

    /// A body of this type as the tool returns it: `json`, `body`, or `body` with `encoding` and `type`.
    pub fn content(&self, bytes: &[u8]) -> Map<String, Value> {
        let mut content = Map::new();
        add_to(&mut content, self, bytes);
        content
    }

    fn encoding(&self) -> &'static Encoding {
        let label = self.charset.as_deref().unwrap_or_default();
        Encoding::for_label(label.as_bytes()).unwrap_or(UTF_8)
    }

    /// Whether bodies of this type are JSON.
    pub fn is_json(&self) -> bool {
        matches!(&*self.essence, "application/json" | "text/json")
            || self.essence.ends_with("+json")
    }

    /// Whether bodies of this type are never text.
    fn is_binary(&self) -> bool {
        let kind = self.essence.split('/').next().unwrap_or_default();
        matches!(kind, "image" | "audio" | "video" | "font") && !self.essence.ends_with("+xml")
    }

    /// Whether bodies of this type are text, also if they contain control characters.
    fn is_text(&self) -> bool {
        self.charset.is_some() || self.essence.starts_with("text/") || self.is_json()
    }
}

/// Adds the body to the output: as `json`, as the string `body`, or as base64 in `body` together
/// with `encoding` and `type`.
pub(super) fn add_to(output: &mut Map<String, Value>, kind: &MediaType, bytes: &[u8]) {
    // Numbers that would lose digits, such as long ids, become strings.
    match json_text(kind, bytes).and_then(|text| number::read_exact(&text).ok()) {
        Some(value) => drop(output.insert("json".to_owned(), value)),
        None => add_body(output, kind, bytes),
    }
}

/// Writes a JSON body between the texts `start` and `end`, without building its value; `None` for any other body.
pub(super) fn json_between(
    start: &str,
    kind: &MediaType,
    bytes: &[u8],
    end: &str,
) -> Option<String> {
    let text = json_text(kind, bytes)?;
    let mut output = String::with_capacity(start.len() + text.len() + end.len());
    output.push_str(start);
    json::write_exact(&text, &mut output).ok()?;
    Some(output + end)
}

fn json_text<'a>(kind: &MediaType, bytes: &'a [u8]) -> Option<Cow<'a, str>> {
    kind.is_json().then(|| text(kind, bytes))?
}

/// Adds a body that is not JSON to the output.
pub(super) fn add_body(output: &mut Map<String, Value>, kind: &MediaType, bytes: &[u8]) {
    let Some(text) = text(kind, bytes) else {
        output.insert("body".to_owned(), STANDARD.encode(bytes).into());
        output.insert("encoding".to_owned(), "base64".into());
        let essence = match &*kind.essence {
            "" => "application/octet-stream",
            essence => essence,
        };
        output.insert("type".to_owned(), essence.into());
        return;
    };
    output.insert("body".to_owned(), text.into());
}

/// The beginning of a body for a message: without what is not text, empty for a binary type.
pub(super) fn beginning(kind: &MediaType, bytes: &[u8]) -> String {
    if kind.is_binary() {
        return String::new();
    }
    let (text, _, _) = kind.encoding().decode(bytes);
    let is_text = |c: &char| !is_binary(*c) && *c != char::REPLACEMENT_CHARACTER;
    text.chars().filter(is_text).collect()
}

/// The body as a string, without a byte order mark; `None` when it is not text.
fn text<'a>(kind: &MediaType, bytes: &'a [u8]) -> Option<Cow<'a, str>> {
    if kind.is_binary() && !bytes.is_empty() {
        return None;
    }
    // A byte order mark counts more than the header, as in browsers (WHATWG Encoding, "decode").
    let (text, _, is_damaged) = kind.encoding().decode(bytes);
    if !is_damaged {
        let is_text = kind.is_text() || !text.chars().any(is_binary);
        return is_text.then_some(text);
    }
    if kind.charset.is_some() {
        return None;
    }
    let (text, _, is_damaged) = declared(bytes)?.decode(bytes);
    (!is_damaged).then_some(text)
}

/// Whether text without a declared type never contains the character.
fn is_binary(character: char) -> bool {
    character.is_control() && !matches!(character, '\t' | '\n' | '\r' | '\u{c}' | '\u{1b}')
}

/// The charset that a document names itself: `<meta charset=...>`, `<?xml encoding=...?>`.
fn declared(bytes: &[u8]) -> Option<&'static Encoding> {
    let start = &bytes[..bytes.len().min(DECLARATION_BYTES)];
    let start = String::from_utf8_lossy(start).to_ascii_lowercase();
    if !start.trim_start().starts_with('<') {
        return None;
    }
    let (_, rest) = ["charset=", "encoding="]
        .into_iter()
        .find_map(|name| start.split_once(name))?;
    let label = rest
        .trim_start_matches(['"', '\''])
        .split(['"', '\'', ' ', ';', '/', '>', '?'])
        .next()?;
    Encoding::for_label(label.as_bytes())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::json;

    use super::*;

    #[track_caller]
    fn reads(header: &str, bytes: &[u8], wanted: &Value) {
        let mut output = Map::new();
        add_to(&mut output, &MediaType::read(header), bytes);
        assert_eq!(Value::Object(output), *wanted, "{header}");
    }

    #[test]
    fn returns_json_for_every_json_type() {
        let wanted = json!({"json": {"a": "é"}});
        for header in [
            "application/json",
            "application/json; charset=utf-8",
            "text/json",
            "application/problem+JSON",
        ] {
            reads(header, "{\"a\":\"é\"}".as_bytes(), &wanted);
            reads(header, "\u{feff}{\"a\":\"é\"}".as_bytes(), &wanted);
        }
        reads(
            "application/json; charset=\"ISO-8859-1\"",
            b"{\"a\":\"\xe9\"}",
            &wanted,
        );
        let utf_16: Vec<u8> = "\u{feff}{\"a\":\"é\"}"
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect();
        reads("application/json", &utf_16, &wanted);
        reads("application/json", b"{oops", &json!({"body": "{oops"}));
        let cut = json!({"json": ["ok \u{fffd}"]});
        reads("application/json", br#"["ok \ud83d"]"#, &cut);
        reads("text/plain", b"{}", &json!({"body": "{}"}));
    }

    #[test]
    fn decodes_text_by_its_charset() {
        for (header, bytes, text) in [
            ("text/plain", "café".as_bytes(), "café"),
            ("", b"hello\n", "hello\n"),
            ("text/plain; charset=iso-8859-1", b"caf\xe9", "café"),
            ("text/html;charset=Shift_JIS;", b"\x93\xfa", "日"),
            (
                "text/html",
                b"<meta charset=latin1>caf\xe9",
                "<meta charset=latin1>café",
            ),
            (
                "application/xml",
                b"<?xml version='1.0' encoding='windows-1251'?>\xe4\xe0",
                "<?xml version='1.0' encoding='windows-1251'?>да",
            ),
            ("image/svg+xml", b"<svg/>", "<svg/>"),
            ("image/png", b"", ""),
            ("application/octet-stream", b"a,b\r\n", "a,b\r\n"),
        ] {
            reads(header, bytes, &json!({"body": text}));
        }
    }

    #[test]
    fn returns_all_bytes_as_base64_when_they_are_not_text() {
        for (header, bytes, kind) in [
            ("image/png", &b"\x89PNG"[..], "image/png"),
            ("image/gif", b"GIF89a", "image/gif"),
            ("", b"\xff\xfe\xfd", "application/octet-stream"),
            (
                "application/octet-stream",
                b"a\0b",
                "application/octet-stream",
            ),
            ("text/plain", b"a\xff", "text/plain"),
            ("text/plain; charset=utf-8", b"a\xff", "text/plain"),
            ("application/json", b"\"\xff\"", "application/json"),
        ] {
            let body = STANDARD.encode(bytes);
            let wanted = json!({"body": body, "encoding": "base64", "type": kind});
            reads(header, bytes, &wanted);
        }
    }
}
