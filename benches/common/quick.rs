//! With `CRANE_BENCH_QUICK=1`, a benchmark does a fiftieth of its work. That shows whether it runs. Its figures mean
//! nothing. `benches/quick.py` does the same for Python.

use std::ops::Div;

/// A count or a time: as it is, or a fiftieth of it in a quick run.
#[allow(clippy::disallowed_methods, reason = "only benchmarks read it")]
pub(crate) fn scaled<T: Div<u32, Output = T>>(full: T) -> T {
    let is_quick = std::env::var("CRANE_BENCH_QUICK").is_ok_and(|value| value == "1");
    if is_quick { full / 50 } else { full }
}
