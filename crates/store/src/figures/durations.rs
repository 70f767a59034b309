//! A histogram of durations. Each bucket (*cell*) is 1/20 wider than the one before, so that a percentile is accurate
//! to within 3 %.

use std::iter;
use std::sync::LazyLock;

/// The microseconds at which cells 1, 2 and so on begin, up to several years. Cell 0 has all that is shorter.
pub(crate) static BOUNDS: LazyLock<Vec<i64>> = LazyLock::new(|| {
    let bounds = iter::successors(Some(1_i64), |bound| Some(bound + (bound / 20).max(1)));
    bounds.take_while(|bound| *bound < 1 << 48).collect()
});

/// The cell of a duration in microseconds.
pub(crate) fn cell(micros: i64) -> usize {
    BOUNDS.partition_point(|bound| *bound <= micros)
}

/// How many durations are in each cell.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Durations(Vec<u64>);

impl Durations {
    pub(crate) fn add(&mut self, cell: usize, count: u64) {
        if self.0.len() <= cell {
            self.0.resize(cell + 1, 0);
        }
        self.0[cell] += count;
    }

    /// The shortest duration that `percent` percent of all durations do not exceed, in milliseconds; `None` if there
    /// are none.
    pub fn percentile_ms(&self, percent: u64) -> Option<f64> {
        let rank = (self.0.iter().sum::<u64>() * percent).div_ceil(100).max(1);
        let mut seen = 0;
        let cell = self.0.iter().position(|count| {
            seen += count;
            seen >= rank
        })?;
        let first = cell.checked_sub(1).map_or(0, |before| BOUNDS[before]);
        let last = BOUNDS.get(cell).map_or(first, |next| next - 1);
        Some(first.midpoint(last) as f64 / 1e3)
    }
}
