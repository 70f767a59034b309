//! Finds the run that keeps crashing a node. Runs whose attempts were lost in several crashes in a row are restarted
//! one after another, so that the next crash points to its cause. This module computes that schedule.
//!
//! ```text
//!   0 s          5 s                                          18 s
//!   ├── quiet ───┼─ trial ─┼─ the other likely ones, in turn ─┼ the rest
//!
//!   0 s          5 s                10 s          15 s
//!   ├── quiet ───┼─ likely ones ────┼ the rest ───┼─ trial of an accused run ─ ...
//! ```
//!
//! A crash clears the runs that had not restarted yet. Of the others, the one that restarted last comes first the next
//! time, so a few crashes bring the cause to the front, however many runs there are. The run at the front is on *trial*
//! until the next one restarts, and only a crash during its trial is blamed on it. A run is *accused* if one more such
//! crash would fail it as `poisoned`. An accused run restarts last, so that the node first has to survive all other
//! runs, and any kills from outside.
//!
//! The module `suspects` does the like for a task that keeps killing its worker.

#[doc(hidden)]
pub mod suspects;

use std::cmp::Reverse;
use std::time::Duration;

use crate::limits::{
    QUARANTINE_CONTROL, QUARANTINE_DOUBLINGS, QUARANTINE_LOSSES, QUARANTINE_QUIET,
    QUARANTINE_SPREAD, SHORTEST_TRIAL, SUSPICIOUS_AGE,
};
use crate::time::Timestamp;

/// The evidence against a run. Of two suspects, the greater one is the more probable cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Suspect {
    /// Whether the next crash that is blamed on it poisons it.
    pub is_accused: bool,
    /// Whether it was running at the last crash, or was blamed for the last one that it met.
    pub is_likely: bool,
    /// When its lost attempt started.
    pub attempted_at: Timestamp,
    /// Attempts of its step that were lost in a row.
    pub losses: u32,
}

/// When a suspected run continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restart<T> {
    /// The run.
    pub run: T,
    /// The time from the beginning of the quarantine.
    pub after: Duration,
    /// For how long a crash is blamed on it, unless another run restarts earlier.
    pub trial: Option<Duration>,
}

/// The restarts of these runs, earliest first.
pub fn schedule<T>(mut runs: Vec<(Suspect, T)>) -> Vec<Restart<T>> {
    // A step that takes long to crash its node can be distinguished from the others only by longer gaps.
    let losses = runs.iter().map(|(suspect, _)| suspect.losses).max();
    let doublings = losses.unwrap_or(0).saturating_sub(QUARANTINE_LOSSES);
    let stretch = 1_u32 << doublings.min(QUARANTINE_DOUBLINGS);

    runs.sort_by_key(|(suspect, _)| Reverse(*suspect));
    let mut likely = runs.split_off(runs.partition_point(|(suspect, _)| suspect.is_accused));
    let accused = runs;
    let rest = match likely.partition_point(|(suspect, _)| suspect.is_likely) {
        0 => Vec::new(),
        count => likely.split_off(count),
    };
    let end = match accused.is_empty() {
        true => QUARANTINE_SPREAD,
        false => QUARANTINE_CONTROL / 2,
    };
    let restarts = in_turn(likely, Duration::ZERO, end)
        .chain(rest.into_iter().map(|(_, run)| (run, end, false)))
        .chain(in_turn(accused, QUARANTINE_CONTROL, QUARANTINE_SPREAD));
    let restart = |(run, after, is_on_trial): (T, Duration, bool)| Restart {
        run,
        after: QUARANTINE_QUIET + after * stretch,
        trial: is_on_trial.then_some(SUSPICIOUS_AGE * stretch),
    };
    restarts.map(restart).collect()
}

/// Spreads runs over a span of time; the first is on trial.
fn in_turn<T>(
    runs: Vec<(Suspect, T)>,
    from: Duration,
    to: Duration,
) -> impl Iterator<Item = (T, Duration, bool)> {
    let second = from + SHORTEST_TRIAL;
    let gap = (to - second) / u32::try_from(runs.len().max(1)).unwrap_or(u32::MAX);
    (0_u32..)
        .zip(runs)
        .map(move |(place, (_, run))| match place {
            0 => (run, from, true),
            place => (run, second + gap * place, false),
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn suspect(is_accused: bool, is_likely: bool, at: i64) -> Suspect {
        Suspect {
            is_accused,
            is_likely,
            attempted_at: Timestamp(at),
            losses: 2,
        }
    }

    #[test]
    fn the_latest_comes_first_and_the_accused_last() {
        let runs = vec![
            (suspect(false, false, 9), "cleared"),
            (suspect(true, true, 5), "accused"),
            (suspect(false, true, 1), "early"),
            (suspect(false, true, 2), "late"),
        ];
        let restarts = schedule(runs).into_iter();
        let restarts = restarts.map(|one| (one.run, one.after.as_secs(), one.trial.is_some()));
        let expected = [
            ("late", 5, true),
            ("early", 8, false),
            ("cleared", 10, false),
            ("accused", 15, true),
        ];
        assert_eq!(Vec::from_iter(restarts), expected);
    }

    #[test]
    fn any_number_of_runs_restarts_within_eighteen_seconds() {
        for count in [1, 2, 3, 60, 10_000] {
            for accused in [0, 1, count] {
                let run = |at| (suspect(at < accused, at % 3 != 2, at), at);
                let restarts = schedule((0..count).map(run).collect());
                assert_eq!(i64::try_from(restarts.len()), Ok(count));
                assert!(restarts.is_sorted_by_key(|restart| restart.after));
                assert!(
                    restarts
                        .iter()
                        .all(|one| one.after <= Duration::from_secs(18))
                );
            }
        }
    }
}
