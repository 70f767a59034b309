//! Converts a prefix of a run id into a range of ids, which an index can look up.

use std::ops::RangeInclusive;

use crane_core::RunId;

/// The ids that begin with `prefix`; `None` if no id can.
pub(crate) fn range(prefix: &str) -> Option<RangeInclusive<RunId>> {
    let filled = |byte| {
        let filler = RunId::from_bytes([byte; 16]).to_string();
        let text = format!("{prefix}{}", filler.get(prefix.len()..)?);
        text.parse::<RunId>().ok()
    };
    Some(filled(0)?..=filled(u8::MAX)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_has_exactly_the_ids_with_the_prefix() {
        let text = "0199d3a0-1f2e-7c3b-9a4d-5e6f708192a3";
        let id: RunId = text.parse().unwrap();
        let other: RunId = "0199d3a0-1f2f-0000-0000-000000000000".parse().unwrap();
        for length in 0..=text.len() {
            let ids = range(&text[..length].to_uppercase()).unwrap();
            assert!(ids.contains(&id), "{length}");
            assert_eq!(ids.contains(&other), length < 13, "{length}");
        }
        for wrong in ["0199-", "0199d3a01", "x", "é", &format!("{text}0")] {
            assert_eq!(range(wrong), None, "{wrong}");
        }
    }
}
