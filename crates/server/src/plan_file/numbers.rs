//! Finds numbers that lose information when they are parsed, such as `01234`, `+49301234567` and
//! `123456789012345678901234567890`. They are meant as strings, and only lack their quotes.

use std::fmt;

use crane_core::number;
use serde::de::{self, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use super::{Position, strict};

/// What is wrong with a number, and what to do; `None` if its value keeps everything.
fn lost(text: &str) -> Option<String> {
    let text = text.trim();
    let unsigned = text.trim_start_matches(['+', '-']);
    let is_whole = unsigned.bytes().all(|byte| byte.is_ascii_digit());
    let has_zeros =
        unsigned.starts_with('0') && unsigned[1..].starts_with(|c: char| c.is_ascii_digit());
    // 0x1f, 0o17 and 0b11, which YAML has as well.
    let is_decimal = !unsigned[..unsigned.len().min(2)].contains(['x', 'o', 'b']);
    let what = if has_zeros {
        "its leading zeros"
    } else if is_whole && text.starts_with('+') {
        "its plus sign"
    } else if is_decimal && !number::is_exact(text) {
        "some of its digits"
    } else {
        return None;
    };
    Some(format!(
        "the number {text} would lose {what}; put it in quotes"
    ))
}

/// The first such number in a valid JSON text.
pub(super) fn in_json(text: &str) -> Option<(Position, String)> {
    let place = number::inexact(text).next()?;
    let before = &text[..place.start];
    let line_start = before.rfind('\n').map_or(0, |end| end + 1);
    let position = Position {
        line: before.matches('\n').count() as u64 + 1,
        column: before[line_start..].chars().count() as u64 + 1,
    };
    Some((position, lost(&text[place])?))
}

/// Whether parsing may have lost a part of this number as it was written. That is rare, so only then is the document
/// read a second time.
pub(super) fn is_suspicious(value: f64) -> bool {
    // 01234 is read as 1234.0.
    value.fract() == 0.0 || format!("{value:e}").len() > 15
}

/// Reads a YAML document again beside its value, and fails at the first such number.
#[derive(Clone, Copy)]
pub(super) struct Recheck<'v>(pub(super) &'v Value);

impl<'de> DeserializeSeed<'de> for Recheck<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        match self.0 {
            Value::Number(_) => deserializer.deserialize_str(self),
            Value::Array(_) => deserializer.deserialize_seq(self),
            Value::Object(_) => deserializer.deserialize_map(self),
            Value::Null | Value::Bool(_) | Value::String(_) => {
                deserializer.deserialize_ignored_any(IgnoredAny).map(drop)
            }
        }
    }
}

impl<'de> Visitor<'de> for Recheck<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the same document as before")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<(), E> {
        lost(text).map_or(Ok(()), |problem| Err(E::custom(problem)))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        for value in self.0.as_array().into_iter().flatten() {
            items.next_element_seed(Recheck(value))?;
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        let nothing = Map::new();
        let map = self.0.as_object().unwrap_or(&nothing);
        while let Some(strict::Key(key)) = members.next_key()? {
            let value = map.get(&key).unwrap_or(&Value::Null);
            members.next_value_seed(Recheck(value))?;
        }
        Ok(())
    }
}
