//! Remembers which commits PostgreSQL acknowledged, so that the store can detect when a failover or a restore lost one.
//!
//! Each writer is a *series*, and so are the lease renewals. The statements of a series run one after the other, and
//! each stores its number in the table `commits`. So a server has everything that it acknowledged to a series if it has
//! the last acknowledged number, or a later one.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};

/// The two last parameters of a statement that calls `note_commit`.
#[derive(Clone, Copy)]
pub(crate) struct Commit {
    pub(crate) series: i64,
    pub(crate) number: i64,
}

impl Default for Commit {
    /// Begins a new series. Its id is random, since a rewound server would give out the same ids again.
    fn default() -> Self {
        let random = RandomState::new().hash_one(crane_system::boot_time());
        Self {
            series: i64::from_ne_bytes(random.to_ne_bytes()),
            number: 0,
        }
    }
}

impl Commit {
    /// Moves on to the next attempt of the series, and returns it.
    pub(crate) fn advance(&mut self) -> Self {
        self.number += 1;
        *self
    }
}

/// What the server has confirmed to this store.
#[derive(Clone, Default)]
pub(crate) struct Confirmed {
    /// The last number of each series.
    pub(crate) numbers: BTreeMap<i64, i64>,
    /// The incarnation of the last lease, also when that has ended.
    pub(crate) incarnation: i64,
}

impl Confirmed {
    /// Records a commit. This must happen before the commit is acknowledged to anybody.
    pub(crate) fn note(&mut self, commit: Commit) {
        self.numbers.insert(commit.series, commit.number);
    }

    /// Forgets the commits in `covered`, for which a rewind was already marked.
    pub(crate) fn forget(&mut self, covered: &Self) {
        (self.numbers).retain(|series, number| covered.numbers.get(series) != Some(&*number));
    }
}
