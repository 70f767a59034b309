//! Halves of UTF-16 pairs in JSON. JavaScript and Python write them when a string is cut inside of an emoji, and a
//! Rust string cannot hold them. Each becomes U+FFFD.

use serde::de::DeserializeOwned;

/// Reads JSON that another program has written, with U+FFFD for each lone surrogate.
///
/// # Errors
/// When the text is not JSON of this type.
pub fn parse<T: DeserializeOwned>(json: &str) -> serde_json::Result<T> {
    parse_with(json, |json| serde_json::from_str(json))
}

/// Reads JSON with `parser`, with U+FFFD for each lone surrogate. Only a text that the parser refuses is searched for
/// surrogates, so ordinary JSON costs nothing more.
///
/// # Errors
/// The parser's error. Its positions are valid for `json`.
pub fn parse_with<T, E>(json: &str, parser: impl Fn(&str) -> Result<T, E>) -> Result<T, E> {
    parser(json).or_else(|error| match without_lone_surrogates(json) {
        Some(repaired) => parser(&repaired),
        None => Err(error),
    })
}

/// A copy in which the escape of each lone surrogate is that of U+FFFD; `None` for a text without one.
pub fn without_lone_surrogates(json: &str) -> Option<String> {
    next_lone(json.as_bytes(), 0)?;
    let mut bytes = json.as_bytes().to_vec();
    replace_lone_surrogates(&mut bytes);
    String::from_utf8(bytes).ok()
}

/// Replaces the escape of each lone surrogate with that of U+FFFD, for text that a library parses.
pub fn replace_lone_surrogates(json: &mut [u8]) {
    let mut from = 0;
    while let Some(at) = next_lone(json, from) {
        from = at + 6;
        json[at..from].copy_from_slice(br"\ufffd");
    }
}

/// Where the next escape of a lone surrogate begins.
fn next_lone(json: &[u8], mut at: usize) -> Option<usize> {
    loop {
        at += json.get(at..)?.iter().position(|byte| *byte == b'\\')?;
        at += match (code_unit(json, at), code_unit(json, at + 6)) {
            (Some(0xd800..=0xdbff), Some(0xdc00..=0xdfff)) => 12,
            (Some(0xd800..=0xdfff), _) => return Some(at),
            _ => 2,
        };
    }
}

fn code_unit(json: &[u8], at: usize) -> Option<u16> {
    let digits = json.get(at..at + 6)?.strip_prefix(br"\u")?;
    u16::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use proptest::prelude::*;
    use serde_json::Value;

    use super::*;

    #[test]
    fn replaces_only_halves_without_a_partner() {
        let mut json = *br"\ud83d\uD83D\ude00\ude00 \\ud83d \u00e4 \ud8";
        replace_lone_surrogates(&mut json);
        assert_eq!(&json, br"\ufffd\uD83D\ude00\ufffd \\ud83d \u00e4 \ud8");
    }

    #[test]
    fn parses_again_only_after_a_repair() {
        for (json, passes) in [(r#""\ud83d\ude00""#, 1), ("[\\", 1), (r#""\ud83d""#, 2)] {
            let count = Cell::new(0);
            let _ = parse_with(json, |json| {
                count.set(count.get() + 1);
                serde_json::from_str::<Value>(json)
            });
            assert_eq!(count.get(), passes, "{json}");
        }
    }

    #[test]
    fn reports_the_error_behind_a_surrogate() {
        let error = parse::<Value>(r#"["\ud83d",]"#).unwrap_err();
        assert_eq!(error.to_string(), "trailing comma at line 1 column 11");
    }

    proptest! {
        #[test]
        fn reads_any_code_units_as_a_lossy_decoder_does(
            units in proptest::collection::vec(prop_oneof![0xd7ff_u16..0xe001, Just(0x5c), Just(0x75)], 0..8),
        ) {
            let escaped = units.iter().map(|unit| match unit {
                0x5c => r"\\".to_owned(),
                0x75 => "u".to_owned(),
                unit => format!("\\u{unit:04X}"),
            });
            let json = format!("\"{}\"", String::from_iter(escaped));
            prop_assert_eq!(parse::<String>(&json).unwrap(), String::from_utf16_lossy(&units));
        }
    }
}
