//! Finds the task that kills its workers, among the tasks that die with it.
//!
//! A task whose last attempt was lost with its worker is a *suspect*. A worker gets one suspect at a time, and a loss
//! counts against a task only if no other suspect was running there ([`Company`]). Meanwhile, the other suspects wait
//! in a [`Line`].
//!
//! ```text
//!   lost ──> in line ──> first ── a worker runs no suspect ──> runs alone: a loss counts
//!               └──────────┴───── its patience runs out ─────> runs beside others: no loss counts
//! ```
//!
//! A suspect may run for hours, so the others cannot wait for its end. Nor may they all start at once when their time
//! is up, or they would die together again and again. So the line lets them go one by one. A crash then spares those
//! that have not started yet, and points to those that started last, which go first in the next round.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::limits::{FIRST_SUSPECT_WAIT, SUSPECT_WAIT, WORKER_LOSSES};
use crate::time::Timestamp;

/// Why a task is a suspect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Suspicion {
    /// How many of its attempts in a row were lost with their workers.
    pub losses: u32,
    /// When the last of them began on its worker.
    pub taken_at: Timestamp,
}

impl Suspicion {
    /// The longest time for which the task is kept apart. Most crashes do not repeat, so it is short at first, and
    /// doubles with each loss.
    pub fn patience(self) -> Duration {
        let factor = 2_u32.saturating_pow(self.losses.saturating_sub(1));
        FIRST_SUSPECT_WAIT.saturating_mul(factor).min(SUSPECT_WAIT)
    }

    /// Its share of the time over which a line is spread. The culprit has been in every crash, so the tasks with the
    /// most losses get nearly all of it.
    fn weight(self) -> u128 {
        16_u128.pow(self.losses.min(WORKER_LOSSES))
    }
}

/// A suspect's place in a line: the one that began last before its loss comes first.
type Place<K> = (Reverse<Timestamp>, K);

#[derive(Clone, Copy, Debug)]
struct Waiter {
    weight: u128,
    /// Until then it starts only on a worker that runs no suspect.
    earliest: Duration,
    latest: Duration,
}

/// The suspects that wait for the same workers.
///
/// A line has a clock of its own, which stands still while it has no worker. Otherwise a worker that is slow to restart
/// would find that everybody's patience has run out, and get all suspects at once.
#[derive(Debug)]
pub struct Line<K> {
    waiters: BTreeMap<Place<K>, Waiter>,
    by_latest: BTreeSet<(Duration, Place<K>)>,
    /// The sum of the waiters' weights.
    weight: u128,
    clock: Duration,
    /// When the next waiter may follow the one that was let go last.
    next_at: Duration,
}

impl<K> Default for Line<K> {
    fn default() -> Self {
        Self {
            waiters: BTreeMap::new(),
            by_latest: BTreeSet::new(),
            weight: 0,
            clock: Duration::ZERO,
            next_at: Duration::ZERO,
        }
    }
}

impl<K: Copy + Ord> Line<K> {
    /// Adds a suspect that waits for `patience` at most.
    pub fn push(&mut self, key: K, suspicion: Suspicion, patience: Duration) {
        let place = (Reverse(suspicion.taken_at), key);
        self.remove(place);
        let waiter = Waiter {
            weight: suspicion.weight(),
            earliest: self.clock + patience / 3,
            latest: self.clock + patience,
        };
        self.weight += waiter.weight;
        self.by_latest.insert((waiter.latest, place));
        self.waiters.insert(place, waiter);
        // The gap belonged to a suspect that may have died since.
        self.next_at = self.clock;
    }

    /// The suspect that the next worker without one gets.
    pub fn first(&self) -> Option<K> {
        self.waiters.keys().next().map(|(_, key)| *key)
    }

    /// How many suspects wait behind the first.
    pub fn behind_first(&self) -> usize {
        self.waiters.len().saturating_sub(1)
    }

    /// Removes the first suspect.
    pub fn pop(&mut self) {
        if let Some(place) = self.waiters.keys().next().copied() {
            self.remove(place);
        }
    }

    /// Lets time pass. Removes and returns the suspects that may now start beside others.
    pub fn advance(&mut self, by: Duration) -> Vec<K> {
        let (before, mut freed) = (self.clock, Vec::new());
        self.clock += by;
        while let Some(&(latest, place)) = self.by_latest.first()
            && latest <= self.clock
        {
            self.remove(place);
            freed.push(place.1);
        }
        while let Some((&place, &waiter)) = self.waiters.first_key_value()
            && let due = waiter.earliest.max(self.next_at).max(before)
            && due <= self.clock
        {
            let left = waiter.latest.saturating_sub(due).as_micros();
            let gap = u64::try_from(left * waiter.weight / self.weight).unwrap_or_default();
            self.next_at = due + Duration::from_micros(gap);
            self.remove(place);
            freed.push(place.1);
        }
        freed
    }

    fn remove(&mut self, place: Place<K>) {
        if let Some(waiter) = self.waiters.remove(&place) {
            self.by_latest.remove(&(waiter.latest, place));
            self.weight -= waiter.weight;
        }
    }
}

/// What a task is on its worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It is no suspect.
    Clear,
    /// A suspect that is running.
    Running,
    /// A suspect that only waits for work outside of its worker.
    Waiting,
}

/// When suspects were last seen running on one worker. The tasks of a dead worker are given up at different times, and
/// by different nodes, so the last of them would otherwise seem to have been alone.
#[derive(Clone, Copy, Debug, Default)]
pub struct Company {
    any_at: Option<Timestamp>,
    several_at: Option<Timestamp>,
}

impl Company {
    /// Notes how many suspects are running now.
    pub fn note(&mut self, running: usize, now: Timestamp) {
        self.any_at = (running > 0).then_some(now).or(self.any_at);
        self.several_at = (running > 1).then_some(now).or(self.several_at);
    }

    /// Whether the loss of a task counts against it, if its worker died at some time after `alive_at`.
    pub fn blames(self, role: Role, alive_at: Timestamp) -> bool {
        match role {
            Role::Clear => self.any_at < Some(alive_at),
            Role::Running => self.several_at < Some(alive_at),
            Role::Waiting => false,
        }
    }
}
