//! Compares the signals that functions have read with those that their runs have accepted.
//!
//! Invariant: each accepted signal is read once, or is listed as unused. The data of a signal is its number in its run.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use crane_core::RunId;
use serde_json::Value;

use crate::world::{Global, ensure};

static READS: Global<BTreeMap<RunId, BTreeMap<u64, Read>>> = Global::new();

struct Read {
    wait: String,
    /// Whether a node has since taken an entry in which the function was blocked. Until then, a cancel may put the signal
    /// back.
    is_acknowledged: bool,
}

/// Records that a function has got a signal from a wait. Each replay must get it from the same one.
pub(crate) fn read(run: RunId, number: u64, wait: &str) {
    let first = READS.with(|reads| {
        let read = reads.entry(run).or_default().entry(number).or_insert(Read {
            wait: wait.to_owned(),
            is_acknowledged: false,
        });
        read.wait.clone()
    });
    ensure!(
        first == wait,
        run,
        "has read the signal {number} twice, in {first} and in {wait}"
    );
}

/// Records that a node knows of a read.
pub(crate) fn acknowledge(run: RunId, number: u64) {
    READS.with(|reads| {
        let read = reads.get_mut(&run).and_then(|reads| reads.get_mut(&number));
        read.expect("it was read").is_acknowledged = true;
    });
}

/// Checks an ended run, as the API shows it. The number of accepted signals is a range, since an answer may be lost.
pub(crate) fn check(run: RunId, accepted: RangeInclusive<u64>, shown: &Value) {
    let counts = shown["unused_signals"].as_object().into_iter().flatten();
    let unused: u64 = counts.filter_map(|(_, count)| count.as_u64()).sum();
    let reads = READS.with(|reads| {
        Vec::from_iter(
            reads
                .entry(run)
                .or_default()
                .iter()
                .map(|(number, read)| (*number, read.is_acknowledged)),
        )
    });
    // A function that has returned has acted on all that it has read.
    let is_completed = shown["status"] == "completed";
    let used = reads
        .iter()
        .filter(|(_, is_acknowledged)| is_completed || *is_acknowledged);
    ensure!(
        reads.len() as u64 + unused >= *accepted.start(),
        run,
        "has lost a signal: of {accepted:?}, it has read {reads:?} and lists {unused} as unused"
    );
    ensure!(
        used.count() as u64 + unused <= *accepted.end(),
        run,
        "lists a signal as unused that it has read: of {accepted:?}, it has read {reads:?} and lists {unused}"
    );
}
