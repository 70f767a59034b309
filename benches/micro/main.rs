//! Measures single functions of the hot path, one at a time: `cargo bench --bench micro [FILTER]`.
//!
//! What never lives here: anything that waits for a disk or another thread (that is
//! `benches/scale`), and checks: tests hold what is right, benches measure what it costs.

mod domain;
mod fixtures;
#[path = "../common/quick.rs"]
mod quick;
mod recording;
#[path = "../common/runs.rs"]
mod runs;
mod storage;

use criterion::Criterion;

fn main() {
    let mut criterion = Criterion::default().configure_from_args();
    domain::measure(&mut criterion);
    storage::measure(&mut criterion);
    recording::measure(&mut criterion);
    criterion.final_summary();
}
