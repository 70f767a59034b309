//! Finds secrets in text, as they are and in the encodings in which services send them back.

use aho_corasick::{AhoCorasick, MatchKind};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use serde_json::Value;

/// What stands in place of a secret.
pub(super) const MASK: &str = "***";

/// The maximum number of values to hide, counting the configured ones and the earlier values of files and commands.
const VALUES: usize = 1_000;
/// The most bytes of those former values. The search takes several hundred times as much memory.
const FORMER_BYTES: usize = 128 << 10;

/// Encoded values shorter than this are not searched for: they would be found by chance.
const ENCODED_CHARS: usize = 8;

/// Finds and hides some values.
#[derive(Default)]
pub(super) struct Masker {
    values: Vec<String>,
    /// How many values at the start of `values` are never evicted.
    lasting: usize,
    /// The values in all their [`forms`].
    forms: Vec<String>,
    /// `None` when there is nothing to find.
    patterns: Option<AhoCorasick>,
    /// Finds the values in text whose URL encoding was removed; `None` when there is nothing to find.
    decoded: Option<AhoCorasick>,
}

impl Masker {
    pub(super) fn new(mut values: Vec<String>) -> Self {
        values.retain(|value| value.len() >= super::SECRET_CHARS);
        let forms: Vec<String> = values.iter().flat_map(|value| forms(value)).collect();
        // An encoder may keep a `%` of the value, and then it looks like encoding itself.
        let whole = forms.iter().map(|form| form.bytes().map(folded).collect());
        let read = forms
            .iter()
            .map(|form| decode(form).map(|(byte, _)| byte).collect());
        let mut decoded: Vec<Vec<u8>> = whole.chain(read).collect();
        decoded.retain(|form| form.len() >= super::SECRET_CHARS);
        decoded.sort_unstable();
        decoded.dedup();
        Self {
            patterns: finder(&forms),
            decoded: finder(&decoded),
            forms,
            values,
            lasting: 0,
        }
    }

    /// A masker that never evicts these values.
    pub(super) fn lasting(values: Vec<String>) -> Self {
        let mut masker = Self::new(values);
        masker.lasting = masker.values.len();
        masker
    }

    /// A masker that also finds `value`, and drops the oldest value if there are too many.
    pub(super) fn with(&self, value: &str) -> Self {
        let (lasting, former) = self.values.split_at(self.lasting);
        let mut bytes = 0;
        let newest = former.iter().rev().take_while(|value| {
            bytes += value.len();
            bytes <= FORMER_BYTES
        });
        let room = VALUES.saturating_sub(lasting.len() + 1);
        let kept = &former[former.len() - newest.take(room).count()..];
        Self {
            lasting: self.lasting,
            ..Self::new([lasting, kept, &[value.to_owned()]].concat())
        }
    }

    /// A masker that finds these values in addition to its own.
    pub(super) fn including(&self, mut values: Vec<String>) -> Self {
        values.extend_from_slice(&self.values);
        Self::new(values)
    }

    pub(super) fn knows(&self, value: &str) -> bool {
        self.values.iter().any(|known| known == value)
    }

    pub(super) fn finds(&self, text: &str) -> bool {
        let is_plain = self.patterns.as_ref().is_some_and(|p| p.is_match(text));
        is_plain || self.url_encoded(text).is_some()
    }

    /// Whether a part of the text may have a value, unless that part [`is_encoded`].
    pub(super) fn may_find_plain(&self, text: &str) -> bool {
        match &self.patterns {
            Some(patterns) => patterns.is_match(text),
            None => !self.values.is_empty(),
        }
    }

    /// A hash of the values to hide. Two maskers with the same values have the same fingerprint.
    pub(super) fn fingerprint(&self) -> u128 {
        let text = serde_json::to_vec(&self.values).unwrap_or_default();
        crane_core::proxy::fingerprint(&text)
    }

    /// The offset of a secret that may continue after the end of the text; otherwise the length of the text.
    pub(super) fn partial_at(&self, text: &str) -> usize {
        self.forms
            .iter()
            .map(|form| partial_at(text, form))
            .min()
            .unwrap_or(text.len())
    }

    /// The text with the values hidden; `None` when it has none of them.
    pub(super) fn text(&self, text: &str) -> Option<String> {
        let hidden = self.plain(text);
        let rest = hidden.as_deref().unwrap_or(text);
        self.url_encoded(rest).or(hidden)
    }

    /// [`Masker::text`] for values that are not URL-encoded.
    fn plain(&self, text: &str) -> Option<String> {
        let patterns = self.patterns.as_ref().filter(|p| p.is_match(text))?;
        let mut output = String::with_capacity(text.len());
        patterns.replace_all_with(text, &mut output, |_, _, output| {
            output.push_str(MASK);
            true
        });
        Some(output)
    }

    /// [`Masker::text`] for values that are URL-encoded. Encoders differ in which characters they
    /// encode, and differ between the parts of a URL, so the text is decoded and not the value encoded.
    fn url_encoded(&self, text: &str) -> Option<String> {
        let patterns = self.decoded.as_ref();
        let patterns = patterns.filter(|_| is_encoded(text))?;
        let bytes: Vec<u8> = decode(text).map(|(byte, _)| byte).collect();
        let mut lengths = decode(text).map(|(_, length)| length);
        // How far the decoded bytes are read, where that is in the text, and what of it is copied.
        let (mut read, mut at, mut copied) = (0, 0, 0);
        let mut output = String::new();
        for found in patterns.find_iter(&bytes) {
            let before = found.start() - read;
            at += lengths.by_ref().take(before).sum::<usize>();
            let kept = text.get(copied..text.floor_char_boundary(at));
            output.push_str(kept.unwrap_or_default());
            output.push_str(MASK);
            at += lengths.by_ref().take(found.len()).sum::<usize>();
            copied = text.ceil_char_boundary(at);
            read = found.end();
        }
        if read == 0 {
            return None;
        }
        output.push_str(&text[copied..]);
        Some(output)
    }

    /// Hides the secrets in all strings, keys and numbers of a JSON value.
    pub(super) fn value(&self, value: Value) -> Value {
        if self.patterns.is_none() {
            return value;
        }
        match value {
            Value::String(text) => Value::String(self.text(&text).unwrap_or(text)),
            Value::Array(items) => items.into_iter().map(|item| self.value(item)).collect(),
            Value::Object(members) => members
                .into_iter()
                .map(|(key, item)| (self.text(&key).unwrap_or(key), self.value(item)))
                .collect(),
            Value::Number(number) if self.knows(&number.to_string()) => MASK.into(),
            Value::Number(_) | Value::Null | Value::Bool(_) => value,
        }
    }
}

/// Whether the text has a byte that may begin an escape of URLs or of JSON.
pub(super) fn is_encoded(text: &str) -> bool {
    // Without an early exit, the bytes of a chunk are compared at once.
    let note =
        |found: bool, byte: &u8| found | (*byte == b'%') | (*byte == b'+') | (*byte == b'\\');
    let mut chunks = text.as_bytes().chunks(64);
    chunks.any(|chunk| chunk.iter().fold(false, note))
}

/// The offset of the longest suffix of `text` that is a prefix of `whole`.
pub(super) fn partial_at(text: &str, whole: &str) -> usize {
    let (text, whole) = (text.as_bytes(), whole.as_bytes());
    (text.len().saturating_sub(whole.len())..text.len())
        .find(|at| text[*at..].eq_ignore_ascii_case(&whole[..text.len() - at]))
        .unwrap_or(text.len())
}

/// The inside of a JSON string with this text.
pub(super) fn escaped(text: &str) -> String {
    let text = Value::from(text).to_string();
    text[1..text.len() - 1].to_owned()
}

fn finder(patterns: &[impl AsRef<[u8]>]) -> Option<AhoCorasick> {
    if patterns.is_empty() {
        return None;
    }
    AhoCorasick::builder()
        .match_kind(MatchKind::LeftmostLongest)
        // Some services change the case of a header.
        .ascii_case_insensitive(true)
        .build(patterns)
        .ok()
}

/// The value as it may stand in an answer: as it is, in JSON inside a string, in base64.
fn forms(value: &str) -> Vec<String> {
    let mut forms = vec![value.to_owned(), escaped(value)];
    // Base64 turns three bytes into four characters, so the encoding depends on the value's offset. The characters at
    // its ends contain bits of its neighbors, and are left out.
    for (before, skipped) in [(0, 0), (1, 2), (2, 3)] {
        let mut bytes = vec![0; before];
        bytes.extend_from_slice(value.as_bytes());
        let whole = bytes.len() * 8 / 6;
        for encoded in [
            STANDARD_NO_PAD.encode(&bytes),
            URL_SAFE_NO_PAD.encode(&bytes),
        ] {
            forms.extend(
                encoded
                    .get(skipped..whole)
                    .filter(|encoded| encoded.len() >= ENCODED_CHARS)
                    .map(str::to_owned),
            );
        }
    }
    forms.sort_unstable();
    forms.dedup();
    forms
}

/// The bytes of a text without percent-encoding and optional escapes of JSON,
/// [`folded`], each with its length in the text.
fn decode(text: &str) -> impl Iterator<Item = (u8, usize)> + '_ {
    let mut rest = text.as_bytes();
    std::iter::from_fn(move || {
        let (byte, length) = match percent_encoded(rest) {
            Some(byte) => (byte, 3),
            None => json_escaped(rest).unwrap_or((*rest.first()?, 1)),
        };
        rest = &rest[length..];
        Some((folded(byte), length))
    })
}

/// The byte that the text begins with, if that is percent-encoded.
fn percent_encoded(text: &[u8]) -> Option<u8> {
    let [b'%', high, low, ..] = text else {
        return None;
    };
    let digit = |byte: u8| char::from(byte).to_digit(16);
    u8::try_from(digit(*high)? * 16 + digit(*low)?).ok()
}

/// The ASCII character that the text begins with, and its length, if a JSON encoder has chosen to escape it.
fn json_escaped(text: &[u8]) -> Option<(u8, usize)> {
    match text {
        [b'\\', b'/', ..] => Some((b'/', 2)),
        [b'\\', b'u', b'0', b'0', high, low, ..] => {
            Some((percent_encoded(&[b'%', *high, *low])?, 6))
        }
        _ => None,
    }
}

/// Maps bytes that stand for each other in URLs to one byte. Forms have `+` for a space, and paths have `/` for a
/// backslash.
fn folded(byte: u8) -> u8 {
    match byte {
        b'+' => b' ',
        b'\\' => b'/',
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const SECRET: &str = "a/\"b\"+c d=";

    #[test]
    fn hides_a_value_with_optional_escapes_of_json() {
        let masker = Masker::new(vec!["s3cr3t/VAL+ue".to_owned()]);
        let hidden = masker.text(r"a s3cr3t\/VAL\u002Bue b");
        assert_eq!(hidden.as_deref(), Some("a *** b"));
    }

    #[test]
    fn hides_a_secret_however_it_is_encoded() {
        let masker = Masker::new(vec![SECRET.to_owned()]);
        let inner = json!({"k": SECRET}).to_string();
        for (text, wanted) in [
            (format!("x {SECRET} y"), "x *** y"),
            (inner, "{\"k\":\"***\"}"),
            ("?k=a%2F%22b%22%2Bc%20d%3D&l".to_owned(), "?k=***&l"),
            ("?k=a%2f%22b%22%2bc%20d%3d&l".to_owned(), "?k=***&l"),
            ("?k=a/%22b%22%2Bc%20d%3D&l".to_owned(), "?k=***&l"),
            ("?k=a%2F%22b%22%2Bc+d%3D&l".to_owned(), "?k=***&l"),
            (
                format!("é%C3{SECRET}%20a/%22b%22+c%20d=é"),
                "é%C3***%20***é",
            ),
        ] {
            assert_eq!(masker.text(&text).as_deref(), Some(wanted), "{text}");
        }
        for before in ["", "u", "us", "use", "user:"] {
            let encoded = STANDARD_NO_PAD.encode(format!("{before}{SECRET}!"));
            assert!(masker.finds(&encoded), "{encoded}");
        }
        assert_eq!(masker.text("nothing"), None);
    }

    #[test]
    fn hides_secrets_in_all_of_a_value_and_keeps_the_rest() {
        let masker = Masker::new(vec!["s3cret".to_owned(), "123456".to_owned()]);
        let value = json!({"z": ["S3cret", 1, null], "my s3cret": {"n": 123_456, "m": 1_234_567}});
        let wanted = json!({"z": ["***", 1, null], "my ***": {"n": "***", "m": 1_234_567}});
        assert_eq!(masker.value(value.clone()).to_string(), wanted.to_string());
        assert_eq!(
            Masker::new(vec!["x".to_owned()]).value(value.clone()),
            value
        );
    }

    #[test]
    fn remembers_former_values() {
        let masker = Masker::new(vec!["first".to_owned()]).with("second");
        assert!(masker.knows("first") && masker.finds("a second first"));
        let full = Masker {
            values: (0..VALUES).map(|n| format!("value {n}")).collect(),
            ..Masker::default()
        };
        let next = full.with("next");
        assert_eq!(next.values.len(), VALUES);
        assert!(next.knows("next") && next.knows("value 1") && !next.knows("value 0"));
    }

    #[test]
    fn long_tokens_do_not_push_out_the_configured_values() {
        let full = Masker {
            values: vec!["configured".into(), "x".repeat(FORMER_BYTES), "last".into()],
            lasting: 1,
            ..Masker::default()
        };
        assert_eq!(full.with("next").values, ["configured", "last", "next"]);
    }
}
