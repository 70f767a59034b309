//! Conditions: faults that last for a period, such as a cut link. They may overlap, and each ends by itself.

use std::collections::BTreeMap;

use super::{Global, Machine, Millis, now};

static ENDS: Global<BTreeMap<Condition, Millis>> = Global::new();

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Condition {
    /// Nothing gets from the first machine to the second.
    Cut(Machine, Machine),
    /// The streams of a node break at their next bytes.
    Resets(Machine),
    /// Some messages are slow, and some datagrams are lost or repeated.
    SlowNetwork,
    SlowStore,
    /// The database carries out statements, and loses some answers.
    LostAnswers,
    /// Some reads of a node fail.
    FailedReads(Machine),
    /// The database refuses new runs.
    FullDisk,
    /// Some HTTP responses are lost.
    LostResponses,
    /// No HTTP gets through.
    ProxyDown,
    /// A node that has ended does not start again.
    Down(Machine),
    /// Some process is paused.
    Paused,
}

impl Condition {
    pub(crate) fn hold(self, time: Millis) {
        ENDS.with(|ends| {
            let end = ends.entry(self).or_default();
            *end = (now() + time).max(*end);
        });
    }

    pub(crate) fn holds(self) -> bool {
        ENDS.with(|ends| ends.get(&self).is_some_and(|end| *end > now()))
    }
}

/// When the last condition ends, or has ended.
pub(crate) fn last_end() -> Millis {
    ENDS.with(|ends| ends.values().max().copied().unwrap_or(0))
}
