//! The warnings that runs have got, by kind.

use crane_core::warning::{Warning, WarningKind};
use metrics::{Counter, counter};

/// The label of all kinds that this version does not know: an SDK may send any.
const OTHER: &str = "other";

/// A counter for each known kind, and a last one for the others.
#[derive(Debug)]
pub(super) struct WarningCounts(Vec<Counter>);

impl WarningCounts {
    pub(super) fn new() -> Self {
        let of_kind = |kind: &'static str| {
            let counter = counter!("crane_run_warnings_total", "kind" => kind);
            counter.increment(0);
            counter
        };
        let kinds = WarningKind::NAMES.iter().copied().chain([OTHER]);
        Self(kinds.map(of_kind).collect())
    }

    pub(super) fn count(&self, warnings: &[Warning]) {
        for warning in warnings {
            let known = WarningKind::NAMES
                .iter()
                .position(|kind| **kind == *warning.kind);
            self.0[known.unwrap_or(WarningKind::NAMES.len())].increment(warning.count.into());
        }
    }
}
