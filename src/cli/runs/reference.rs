//! Which run a command means: a whole id, the first characters of one, or `last`.

use std::str::FromStr;

use crane_core::RunId;

use crate::cli::failure::Failure;

/// Fewest characters of an id that name a run.
const FEWEST: usize = 4;
/// Runs that are named when several start with the same characters.
const NAMED: usize = 5;

/// A run as the user names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reference {
    /// A whole id.
    Id(RunId),
    /// The first characters of an id, in lower case.
    Prefix(String),
    /// The run that was created last.
    Last,
}

impl FromStr for Reference {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(id) = text.parse() {
            return Ok(Self::Id(id));
        }
        let is_part = |c: char| c.is_ascii_hexdigit() || c == '-';
        match text {
            "last" => Ok(Self::Last),
            _ if text.len() >= FEWEST && text.chars().all(is_part) => {
                Ok(Self::Prefix(text.to_ascii_lowercase()))
            }
            _ => Err(format!(
                "use the id of a run, its first {FEWEST} or more characters, or `last`; `crane runs \
                 list` shows the ids"
            )),
        }
    }
}

/// The only one of `ids` that starts with `prefix`.
pub(super) fn only(prefix: &str, ids: impl Iterator<Item = RunId>) -> Result<RunId, Failure> {
    let fitting: Vec<RunId> = ids
        .filter(|id| id.to_string().starts_with(prefix))
        .collect();
    match fitting.as_slice() {
        [] => Err(Failure::failed(format!(
            "run not found: no id starts with {prefix}; `crane runs list` shows the ids"
        ))),
        [id] => Ok(*id),
        several => {
            let named = several.iter().take(NAMED).map(RunId::to_string);
            let named: Vec<String> = named.collect();
            let more = if several.len() > NAMED { ", ..." } else { "" };
            Err(Failure::failed(format!(
                "{} runs start with {prefix}: {}{more}; give more characters",
                several.len(),
                named.join(", ")
            )))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "0199d3a0-1f2e-7c3b-9a4d-5e6f708192a3";
    const OTHER: &str = "0199d3a0-1f2f-7c3b-9a4d-5e6f708192a3";

    #[test]
    fn a_run_is_named_by_its_id_its_beginning_or_last() {
        let read = |text: &str| text.parse::<Reference>();
        assert_eq!(read(ONE), Ok(Reference::Id(ONE.parse().unwrap())));
        assert_eq!(read("0199D3"), Ok(Reference::Prefix("0199d3".to_owned())));
        assert_eq!(read("last"), Ok(Reference::Last));
        for wrong in ["", "019", "first", "0199x", "latest"] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_beginning_must_fit_exactly_one_run() {
        let ids = || [ONE, OTHER].into_iter().map(|id| id.parse().unwrap());
        assert_eq!(only("0199d3a0-1f2e", ids()).unwrap().to_string(), ONE);
        let several = only("0199", ids()).unwrap_err().message().unwrap();
        assert!(several.contains("2 runs start with 0199"), "{several}");
        assert!(several.contains(OTHER), "{several}");
        let none = only("0200", ids()).unwrap_err().message().unwrap();
        assert!(none.contains("no id starts with 0200"), "{none}");
    }
}
