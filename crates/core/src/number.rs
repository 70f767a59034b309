//! Detects numbers in JSON text that would lose digits when parsed.
//!
//! JSON has no limit for numbers, but Crane keeps only integers of up to 64 bits and doubles, so
//! `123456789012345678901234567890` would become `1.2345678901234568e29`. Such a number is usually an id, so it is
//! either refused or kept as a string, and never changed.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::ops::Range;

use serde::de::IgnoredAny;
use serde_json::Value;

/// Digits that every double keeps.
const SAFE_DIGITS: usize = 15;
/// Digits of the longest double; a number with more is never exact.
const MOST_DIGITS: usize = 767;

/// Whether the number `text` keeps all its digits when it is read.
///
/// A whole number must fit into 64 bits. A fraction must print back the same with as many digits: `0.1`
/// and `52.520006599999995` do, `3.14159265358979323846` does not.
pub fn is_exact(text: &str) -> bool {
    let unsigned = text.trim_start_matches(['+', '-']);
    if unsigned.bytes().all(|byte| byte.is_ascii_digit()) {
        return text.parse::<i64>().is_ok() || text.parse::<u64>().is_ok();
    }
    let (Ok(value), Some(written)) = (text.parse::<f64>(), Digits::of(unsigned)) else {
        return false;
    };
    let count = written.digits.len();
    if count == 0 || (count <= SAFE_DIGITS && value.is_normal()) {
        return true;
    }
    let kept = format!("{:.*e}", count - 1, value.abs());
    // At a power of two, the shortest form is not always the nearest one.
    let shortest = format!("{:e}", value.abs());
    let is_written = |form: &str| Digits::of(form).as_ref() == Some(&written);
    count <= MOST_DIGITS && (is_written(&kept) || is_written(&shortest))
}

/// A positive number as its digits, without zeros at either end, and the power of ten of the first one.
#[derive(Debug, PartialEq, Eq)]
struct Digits {
    digits: String,
    power: i64,
}

impl Digits {
    fn of(unsigned: &str) -> Option<Self> {
        let (mantissa, exponent) = match unsigned.split_once(['e', 'E']) {
            Some((mantissa, exponent)) => (mantissa, exponent.parse().ok()?),
            None => (unsigned, 0_i64),
        };
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = format!("{whole}{fraction}");
        let digits = all.trim_start_matches('0');
        let zeros = all.len() - digits.len();
        let power = i64::try_from(whole.len()).ok()? - i64::try_from(zeros).ok()? - 1;
        Some(Self {
            power: power.checked_add(exponent)?,
            digits: digits.trim_end_matches('0').to_owned(),
        })
    }
}

/// A finite number with all its digits, so that long ones are compared exactly.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Decimal {
    /// How it stands to zero.
    sign: Ordering,
    /// The power of ten of its first digit, and its digits. Their order is that of the magnitudes.
    magnitude: (i64, String),
}

impl Decimal {
    /// The number that a text spells, such as `-12`, `0.50` or `1E+3`.
    pub(crate) fn read(text: &str) -> Option<Self> {
        let text = text.trim();
        let is_part = |byte| matches!(byte, b'0'..=b'9' | b'+' | b'-' | b'.' | b'e' | b'E');
        (text.bytes().all(is_part) && text.parse::<f64>().is_ok()).then_some(())?;
        let Digits { digits, power } = Digits::of(text.trim_start_matches(['+', '-']))?;
        let (sign, power) = match (digits.is_empty(), text.starts_with('-')) {
            (true, _) => (Ordering::Equal, 0),
            (false, true) => (Ordering::Less, power),
            (false, false) => (Ordering::Greater, power),
        };
        let magnitude = (power, digits);
        Some(Self { sign, magnitude })
    }
}

impl Ord for Decimal {
    fn cmp(&self, other: &Self) -> Ordering {
        self.sign.cmp(&other.sign).then_with(|| match self.sign {
            Ordering::Less => other.magnitude.cmp(&self.magnitude),
            Ordering::Equal | Ordering::Greater => self.magnitude.cmp(&other.magnitude),
        })
    }
}

impl PartialOrd for Decimal {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The places of the numbers in a valid JSON text that would lose digits.
pub fn inexact(json: &str) -> impl Iterator<Item = Range<usize>> {
    let bytes = json.as_bytes();
    let mut at = 0;
    std::iter::from_fn(move || {
        while let Some(byte) = bytes.get(at) {
            let start = at;
            match byte {
                b'"' => at = end_of_string(bytes, at),
                b'-' | b'0'..=b'9' => {
                    let is_part = |byte: &u8| byte.is_ascii_digit() || b"+-.eE".contains(byte);
                    at += bytes[at..].iter().take_while(|byte| is_part(byte)).count();
                    let number = &json[start..at];
                    let is_short = number.len() <= SAFE_DIGITS && !number.contains(['e', 'E']);
                    if !is_short && !is_exact(number) {
                        return Some(start..at);
                    }
                }
                _ => at += 1,
            }
        }
        None
    })
}

/// The place behind the string that starts at `start`.
pub(crate) fn end_of_string(bytes: &[u8], start: usize) -> usize {
    let mut at = start + 1;
    loop {
        at += plain_bytes(bytes.get(at..).unwrap_or_default());
        let Some(byte) = bytes.get(at) else {
            return at;
        };
        match byte {
            b'"' => return at + 1,
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
}

/// How many of the first bytes are certainly neither quotes nor backslashes. It looks at eight of them at once.
fn plain_bytes(bytes: &[u8]) -> usize {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    let (words, rest) = bytes.as_chunks::<8>();
    for (place, word) in words.iter().enumerate() {
        // The lowest bit that is set belongs to the first byte that equals `byte`.
        let find = |byte: u8| {
            let others = u64::from_le_bytes(*word) ^ (ONES * u64::from(byte));
            others.wrapping_sub(ONES) & !others & (ONES << 7)
        };
        let found = find(b'"') | find(b'\\');
        if found != 0 {
            return 8 * place + found.trailing_zeros() as usize / 8;
        }
    }
    bytes.len() - rest.len()
}

/// Reads JSON that another program has written. A number that would lose digits becomes a string with
/// all of them, and a lone surrogate becomes U+FFFD.
///
/// # Errors
/// When the text is not valid JSON.
pub fn read_exact(json: &str) -> serde_json::Result<Value> {
    // First the check whether it is JSON at all, which the places rely on.
    let value = crate::json::parse(json)?;
    match quoted(json) {
        Cow::Borrowed(_) => Ok(value),
        Cow::Owned(json) => crate::json::parse(&json),
    }
}

/// The text with quotes around each number that would lose digits; unchanged if it is not JSON.
pub fn quote_inexact(json: &str) -> Cow<'_, str> {
    match quoted(json) {
        Cow::Owned(_) if serde_json::from_str::<IgnoredAny>(json).is_err() => Cow::Borrowed(json),
        quoted => quoted,
    }
}

/// A valid JSON text in which numbers that would lose digits are strings.
fn quoted(json: &str) -> Cow<'_, str> {
    let mut text = String::new();
    let mut copied = 0;
    for place in inexact(json) {
        text.push_str(&json[copied..place.start]);
        text.push('"');
        text.push_str(&json[place.clone()]);
        text.push('"');
        copied = place.end;
    }
    match copied {
        0 => Cow::Borrowed(json),
        _ => Cow::Owned(text + &json[copied..]),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_number_is_exact_when_it_prints_back_the_same() {
        for exact in [
            "0",
            "-7",
            "1.10",
            "0.1",
            "1e3",
            "1E-7",
            "0.0",
            "18446744073709551615",
            "-9223372036854775808",
            "52.520006599999995",
            "5.960464477539063e-08",
            "0.30000000000000004",
            "100000000000000000000.0",
            "1.7976931348623157e308",
            "5e-324",
        ] {
            assert!(is_exact(exact), "{exact}");
        }
        for lost in [
            "18446744073709551616",
            "-9223372036854775809",
            "100000000000000000000",
            "123456789012345678901234567890",
            "3.14159265358979323846",
            "0.1234567890123456789",
            "12345678901234567.8",
            "1e-400",
            "1e99999999999999999999",
        ] {
            assert!(!is_exact(lost), "{lost}");
        }
    }

    #[test]
    fn reads_numbers_that_would_change_as_strings() {
        let json = r#"{"id": 123456789012345678901, "text": "9999999999999999999999 \" 1",
            "list": [1.5, -98765432109876543210, 7], "n": 1e2}"#;
        let read = read_exact(json).unwrap();
        let expected = json!({
            "id": "123456789012345678901", "text": "9999999999999999999999 \" 1",
            "list": [1.5, "-98765432109876543210", 7], "n": 100.0,
        });
        assert_eq!(read, expected);
        assert!(read_exact("{").is_err());
        assert!(read_exact("01").is_err());
    }

    #[test]
    fn reads_half_a_pair_beside_a_long_number() {
        let read = read_exact(r#"{"ok \ud83d": 25000000000000000000}"#).unwrap();
        assert_eq!(read, json!({ "ok \u{fffd}": "25000000000000000000" }));
    }

    #[test]
    fn quotes_numbers_only_in_json() {
        assert_eq!(
            quote_inexact("[1, 25000000000000000000]"),
            r#"[1, "25000000000000000000"]"#
        );
        assert_eq!(quote_inexact("[1-2-3-4-5-6-7-8-9]"), "[1-2-3-4-5-6-7-8-9]");
    }

    proptest! {
        #[test]
        fn what_a_double_prints_is_exact(value in proptest::num::f64::NORMAL | proptest::num::f64::ZERO) {
            prop_assert!(is_exact(&format!("{value:?}")), "{value:?}");
            prop_assert!(is_exact(&format!("{value:.16e}")), "{value:.16e}");
        }

        #[test]
        fn a_written_value_reads_back_the_same(numbers in proptest::collection::vec(any::<f64>(), 0..9), text in ".*") {
            let finite: Vec<f64> = numbers.into_iter().filter(|number| number.is_finite()).collect();
            let value = json!({ "text": text, "numbers": finite });
            let read = read_exact(&value.to_string()).unwrap();
            prop_assert_eq!(&read["text"], &value["text"]);
            prop_assert_eq!(&read["numbers"], &value["numbers"]);
        }
    }
}
