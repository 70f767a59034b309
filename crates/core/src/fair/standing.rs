//! The measures by which the fair queue compares tenants: the concurrency slots (*places*) that each holds, and its
//! recent usage. Both are divided by the tenant's weight. A *turn* is the serving of one entry.

use std::collections::BTreeMap;

/// The fixed-point scale of usage: what a cost of 1 adds at weight 1. It is divided by larger weights.
const UNIT: u128 = 1 << 32;

/// A tenant's weight, places in use and recent usage.
#[derive(Clone, Copy, Debug)]
pub(super) struct Standing {
    weight: u32,
    pub(super) in_use: usize,
    /// The tenant's weighted usage, as a virtual time on the queue's [`Clock`]. Each turn moves it forward.
    pub(super) used: u128,
}

impl Default for Standing {
    fn default() -> Self {
        Self {
            weight: 1,
            in_use: 0,
            used: 0,
        }
    }
}

impl Standing {
    pub(super) fn set_weight(&mut self, weight: u32) {
        self.weight = weight.max(1);
    }

    /// The tenant's places in use, divided by its weight.
    pub(super) fn places(&self) -> u128 {
        self.weighted(self.in_use as u64)
    }

    /// Whether this tenant has fewer weighted places than `other` would have with one more. Places cannot be split, so
    /// recent usage decides between such tenants. Otherwise, weights of 3:1 would divide two places evenly.
    pub(super) fn is_close_to(&self, other: &Self) -> bool {
        self.places() < other.weighted(other.in_use as u64 + 1)
    }

    fn weighted(&self, amount: u64) -> u128 {
        u128::from(amount) * UNIT / u128::from(self.weight)
    }
}

/// The virtual time of a queue, which advances only when entries are served. A tenant that begins to wait starts from
/// this time, so being idle earns no credit.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Clock {
    pub(super) now: u128,
    /// The most that any tenant has used.
    latest: u128,
}

impl Clock {
    /// How many missed turns a waiting tenant may catch up on. It gets one more for each place in use, since places may
    /// become free in bursts.
    const CREDIT: u128 = 16;

    /// Counts a turn. If nobody waits after it, all use is forgiven.
    pub(super) fn charge(&mut self, standing: &mut Standing, cost: u64, is_last: bool) {
        let step = standing.weighted(cost.max(1));
        let credit = step.saturating_mul(Self::CREDIT + standing.in_use as u128);
        let start = standing.used.max(self.now.saturating_sub(credit));
        standing.used = start.saturating_add(step);
        self.latest = self.latest.max(standing.used);
        self.now = self.now.max(if is_last { self.latest } else { start });
    }
}

/// Removes unused members of a map whenever it has doubled. Those that come and go all the time cost no allocation.
#[derive(Debug, Default)]
pub(super) struct Sweep {
    kept: usize,
}

impl Sweep {
    /// Call this before a member is added.
    pub(super) fn run<K: Ord, V>(&mut self, map: &mut BTreeMap<K, V>, keeps: impl Fn(&V) -> bool) {
        if map.len() >= 2 * self.kept + 16 {
            map.retain(|_, member| keeps(member));
            self.kept = map.len();
        }
    }
}
