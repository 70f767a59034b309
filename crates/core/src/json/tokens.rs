//! Checks and rewrites JSON text token by token. A parsed value takes up to fifty times the memory of its text, so
//! large values are never parsed where this is enough.

use std::borrow::Cow;
use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

use super::Json;
use crate::number;

/// The approximate memory that a parsed value needs for each item or member, and again for each member's name, in
/// bytes.
const PARSED_VALUE_BYTES: usize = 100;
const PARSED_NAME_BYTES: usize = 140;
/// The depth at which the parser refuses a value.
const PARSER_DEPTH: usize = 128;

/// The strings (with their quotes), numbers, words and punctuation marks of JSON text, each with its offset.
pub(crate) fn tokens(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let bytes = text.as_bytes();
    let mut at = 0;
    std::iter::from_fn(move || {
        while bytes.get(at)?.is_ascii_whitespace() {
            at += 1;
        }
        let start = at;
        match bytes[at] {
            b'"' => at = number::end_of_string(bytes, at),
            b'{' | b'}' | b'[' | b']' | b',' | b':' => at += 1,
            _ => {
                let is_end =
                    |byte: u8| matches!(byte, b',' | b'}' | b']') || byte.is_ascii_whitespace();
                while at < bytes.len() && !is_end(bytes[at]) {
                    at += 1;
                }
            }
        }
        Some((start, text.get(start..at)?))
    })
}

/// The content of a JSON string; `None` for any other token.
pub fn content(token: &str) -> Option<Cow<'_, str>> {
    let inside = token.strip_prefix('"')?.strip_suffix('"')?;
    match inside.contains('\\') {
        true => serde_json::from_str(token).ok().map(Cow::Owned),
        false => Some(Cow::Borrowed(inside)),
    }
}

/// About how many bytes the parsed form of this text takes.
pub fn parsed_bytes(text: &str) -> usize {
    let bytes = |(_, token): (usize, &str)| match token.as_bytes() {
        [b',' | b'[' | b'{'] => PARSED_VALUE_BYTES,
        [b':'] => PARSED_NAME_BYTES,
        other => other.len(),
    };
    tokens(text).map(bytes).sum()
}

/// Valid JSON text with the tokens replaced for which `replace` returns other JSON; `None` if nothing is replaced.
pub fn replace_tokens(
    text: &str,
    mut replace: impl FnMut(&str) -> Option<String>,
) -> Option<String> {
    let (mut output, mut copied) = (String::new(), 0);
    for (at, token) in tokens(text) {
        if let Some(other) = replace(token) {
            if copied == 0 {
                output.reserve(text.len());
            }
            output.push_str(&text[copied..at]);
            output.push_str(&other);
            copied = at + token.len();
        }
    }
    (copied > 0).then(|| output + &text[copied..])
}

/// Adds JSON that another program has written to `output`, as [`number::read_exact`] would read it and Crane would
/// write it. Only a name that an object repeats stays repeated; every reader takes its last value.
///
/// # Errors
/// When the text is not valid JSON. Nothing is added then.
pub fn write_exact(text: &str, output: &mut String) -> serde_json::Result<()> {
    super::parse::<Valid>(text)?;
    output.reserve(text.len());
    let rest = rewrite(text, output)?;
    output.push_str(rest);
    Ok(())
}

/// A value as [`write_exact`] writes it, in one pass, and without a copy if it is written so already. Its syntax must
/// have been checked, as it is when a [`Json`] is deserialized.
///
/// # Errors
/// When it is nested too deeply, or has a number out of range.
pub fn exact(sent: &Json) -> serde_json::Result<Json> {
    let mut output = String::new();
    let rest = rewrite(sent.as_str(), &mut output)?;
    Ok(match rest.len() == sent.as_str().len() {
        true => sent.clone(),
        false => Json::from_string(output + rest),
    })
}

/// Writes a text with valid syntax up to its last change, and returns the rest.
fn rewrite<'t>(text: &'t str, output: &mut String) -> serde_json::Result<&'t str> {
    let (mut kept, mut depth, mut buffer) = (0..0, 0_usize, Vec::new());
    for (at, token) in tokens(text) {
        let is_usual = match token.as_bytes() {
            [b'"', ..] => has_usual_escapes(token),
            b"-0" => false,
            [b'-' | b'0'..=b'9', rest @ ..] => {
                rest.len() < 18 && rest.iter().all(u8::is_ascii_digit)
                    || is_usual_fraction(token, &mut buffer)
            }
            [b'[' | b'{'] => {
                depth += 1;
                if depth == PARSER_DEPTH {
                    super::parse::<Valid>(text)?;
                }
                true
            }
            [b']' | b'}'] => {
                depth = depth.saturating_sub(1);
                true
            }
            _ => true,
        };
        if at != kept.end || !is_usual {
            output.reserve(text.len() - kept.start);
            output.push_str(&text[kept]);
            kept = at..at;
        }
        kept.end = at + token.len();
        if !is_usual {
            // The error of the whole text has the right line and column.
            let whole_error = |_| super::parse::<Valid>(text).map(|_| Value::Null);
            output.push_str(&number::read_exact(token).or_else(whole_error)?.to_string());
            kept.start = kept.end;
        }
    }
    Ok(&text[kept])
}

/// Whether a string has only the short escapes that Crane writes too.
fn has_usual_escapes(token: &str) -> bool {
    // Most strings are short, and a search takes longer to prepare than a look at each of their bytes.
    if token.len() < 32 && token.bytes().all(|byte| byte != b'\\') {
        return true;
    }
    let mut rest = token;
    while let Some((_, escaped)) = rest.split_once('\\') {
        let is_short = |first| matches!(first, '"' | '\\' | 'b' | 'f' | 'n' | 'r' | 't');
        match escaped.strip_prefix(is_short) {
            Some(behind) => rest = behind,
            None => return false,
        }
    }
    true
}

/// Whether a number is the shortest form of a double, as Crane writes it.
fn is_usual_fraction(token: &str, buffer: &mut Vec<u8>) -> bool {
    buffer.clear();
    let is_written = |value: f64| serde_json::to_writer(&mut *buffer, &value).is_ok();
    token.parse().is_ok_and(is_written) && buffer.as_slice() == token.as_bytes()
}

/// Any value, of which nothing is kept. Unlike serde's `IgnoredAny` it is refused wherever a [`Value`] is: for its
/// depth, or for a number out of range.
struct Valid;

impl<'de> Deserialize<'de> for Valid {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self)
    }
}

impl<'de> Visitor<'de> for Valid {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_str<E>(self, _: &str) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self, A::Error> {
        while items.next_element::<Self>()?.is_some() {}
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self, A::Error> {
        while members.next_entry::<Self, Self>()?.is_some() {}
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn writes_and_refuses_what_the_parser_does() {
        let deep = "[".repeat(200) + &"]".repeat(200);
        for text in [
            r#" { "a" : [ 1 , -0, -7, 1e2, 1.50, 0.1, true, null, {} , [] ] , "b\u0041\/" : "é\u00e9\n\"\\" } "#,
            "[123456789012345678901, 18446744073709551615, -9223372036854775808, 3.14159265358979323846]",
            "999999999999999999",
            r#""\ud83d\ude00""#,
            r#""\ud83d""#,
            "1e999",
            "[1,]",
            "{} x",
            "",
            &deep,
        ] {
            let mut output = String::new();
            let written = write_exact(text, &mut output).map(|()| output).ok();
            let parsed = number::read_exact(text).map(|value| value.to_string()).ok();
            assert_eq!(written, parsed, "{text}");
        }
    }

    fn assert_exact(text: &str) {
        let written = exact(&Json::from_trusted(text)).map(|json| json.to_string());
        let parsed = number::read_exact(text).map(|value| value.to_string());
        let shown = |error: serde_json::Error| error.to_string();
        assert_eq!(written.map_err(shown), parsed.map_err(shown), "{text}");
    }

    #[test]
    fn one_pass_refuses_what_the_parser_does() {
        for depth in 126..130 {
            assert_exact(&("[".repeat(depth) + &"]".repeat(depth)));
        }
        for text in [
            "[1, 1e999]",
            "[] ",
            " 1",
            "[1e2]",
            "-0",
            "-0.0",
            "5.960464477539063e-8",
        ] {
            assert_exact(text);
        }
    }

    proptest::proptest! {
        #[test]
        fn one_pass_writes_what_the_parser_does(
            double in proptest::num::f64::NORMAL | proptest::num::f64::SUBNORMAL,
            number in r"-?(0|[1-9][0-9]{0,21})(\.[0-9]{1,19})?([eE][+-]?[0-9]{1,3})?",
            string in r#"([a-z ]{0,12}|é|\\["\\/bfnrt]|\\u(001f|000a|00E9|d83d|de00)){0,12}"#,
            space in " ?",
        ) {
            let double = Value::from(double);
            assert_exact(&format!(r#"[{double},{space}{{"{string}":{number}}},"{string}"]"#));
        }
    }

    #[test]
    fn replaces_tokens_and_copies_nothing_without_one() {
        let hide = |token: &str| (content(token)? == "s").then(|| "\"*\"".to_owned());
        let hidden = replace_tokens(r#"{"s":["\u0073","t"]}"#, hide);
        assert_eq!(hidden.unwrap(), r#"{"*":["*","t"]}"#);
        assert_eq!(replace_tokens(r#"["t"]"#, hide), None);
    }
}
