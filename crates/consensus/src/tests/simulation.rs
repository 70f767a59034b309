//! The proof: whole clusters in one thread, on disks in memory, in virtual time, from a seed.
//!
//! ```text
//!   nemesis ── kills, power loss, wiped disks, partitions, recoveries ──┐
//!   operator ── adds, promotes, removes, transfers ─────────────────────┼──> nodes <──> network
//!   clients ── acquire shards, write, read, repeat ─────────────────────┘      │           │
//!                                                       applied, acknowledged  v    votes  v
//!                                                                              checker
//! ```
//!
//! After the faults end, the cluster must repair its members and every member must write and
//! read again.
//!
//! `CRANE_CONSENSUS_SEEDS` chooses the seeds: a count (`500`) or a range (`17..18`).

mod checker;
mod client;
mod controls;
mod nemesis;
mod network;
mod node;
mod operator;
mod profile;
mod reader;
mod world;

use std::collections::BTreeMap;
use std::ops::Range;
use std::panic;

use self::checker::{Failure, Violation};
use self::world::World;
use super::model::Defect;

/// The seeds of the short form.
const SEEDS: Range<u64> = 0..24;

/// How often each fault and each rare event has happened.
type Counts = BTreeMap<&'static str, u64>;

/// What the seeds of the short form must cause, so that no fault silently stops happening.
const EXPECTED: [&str; 15] = [
    "acknowledged commands",
    "changes of members",
    "crashes at a disk operation",
    "fenced commands",
    "kills",
    "partitions",
    "partitions, one way",
    "power losses of all",
    "reads",
    "recoveries",
    "repeated commands",
    "snapshots installed",
    "terms with a leader",
    "transfers",
    "wiped disks",
];

/// Runs one seed. Returns its counts and a hash of all its messages.
fn simulate(seed: u64, defect: Option<Defect>) -> Result<(Counts, u64), Failure> {
    let run = panic::catch_unwind(|| World::new(seed, defect).run());
    run.unwrap_or_else(|_| Violation::Panic.because("see the output above"))
}

#[test]
#[ignore = "slow"]
fn consensus_holds_under_random_faults() {
    let (seeds, mut total) = (super::seeds(SEEDS), Counts::new());
    for seed in seeds.clone() {
        let (counts, _) = simulate(seed, None).unwrap_or_else(|failure| {
            panic!("CRANE_CONSENSUS_SEEDS={seed}..{}: {failure:?}", seed + 1)
        });
        for (name, count) in counts {
            *total.entry(name).or_default() += count;
        }
    }
    eprintln!("seeds {seeds:?}: {total:#?}");
    if seeds.start == SEEDS.start && seeds.end >= SEEDS.end {
        for name in EXPECTED {
            assert!(total.get(name) > Some(&0), "no {name}");
        }
    }
}

#[test]
fn repeats_exactly_when_the_seed_is_the_same() {
    let run = |seed| simulate(seed, None).unwrap();
    let (three, five) = (run(0), run(3));
    assert_eq!((&three, &five), (&run(0), &run(3)));
    assert_ne!(three, five);
}
