//! The simulation's in-memory database, which holds the runs, leases and shard owners that all nodes share. A *life* is
//! one start of a node, and has its own lease.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crane_core::ids::SHARD_COUNT;
use crane_core::{Epoch, Generation, Json, RunId, ShardId, Timestamp};
use crane_system::boot_time;

use super::Connection;
use crate::embedded::{Clock, lock};
use crate::leases::{Death, NodeLease, Owner, ShardTable};
use crate::memory::MemoryStore;
use crate::memory::data::Data;
use crate::replicated::command::Change;
use crate::replicated::ownership::Ownership;
use crate::{Error, Fence, Write};

/// The database behind the handles of all nodes.
pub struct Database {
    /// How long a lease lives.
    pub(super) ttl: Duration,
    clock: Clock,
    contents: MemoryStore,
    ownership: Mutex<Ownership>,
    /// The period of each life's lease, by the life's number.
    terms: Mutex<BTreeMap<u64, std::ops::Range<Duration>>>,
    is_unfenced: AtomicBool,
    /// All writes that the database accepted, from which backups are made.
    log: Mutex<Vec<Write>>,
}

/// An earlier state of a [`Database`]. It has no files, and still has the runs that were removed.
#[derive(Clone, Debug)]
pub struct Backup {
    log: Vec<Write>,
}

impl Database {
    /// An empty database, whose leases live for `ttl`.
    pub fn new(ttl: Duration, clock: Clock) -> Self {
        let database = Self {
            ttl,
            clock,
            contents: MemoryStore::read_only(),
            ownership: Mutex::default(),
            terms: Mutex::default(),
            is_unfenced: AtomicBool::new(false),
            log: Mutex::default(),
        };
        database.change(&Change::Reset { epoch: 0 });
        database
    }

    /// The runs and rows, to read without a delay. It takes no writes.
    pub fn contents(&self) -> &MemoryStore {
        &self.contents
    }

    /// Turns fencing off, so that a former owner can append to a run. This is a negative control.
    pub fn unfence(&self) {
        self.is_unfenced.store(true, Ordering::Relaxed);
    }

    /// Removes those of the runs that retention may remove, and returns them.
    pub fn retire(&self, runs: Vec<RunId>) -> Vec<RunId> {
        self.contents.lock().retire(runs)
    }

    /// The present state.
    pub fn backup(&self) -> Backup {
        Backup {
            log: lock(&self.log).clone(),
        }
    }

    /// Restores the runs and rows of a backup. Like marking a rewind on PostgreSQL, it ends all leases and raises all
    /// epochs.
    ///
    /// # Errors
    /// If a write of the backup needs the removal of a run.
    pub fn rewind(&self, backup: &Backup) -> Result<(), Error> {
        let mut data = Data::default();
        for write in &backup.log {
            match write {
                Write::Append(append) => data.append_unfenced(append)?,
                Write::Rows(rows) => data.write_rows_unfenced(rows)?,
            }
        }
        *self.contents.lock() = data;
        lock(&self.log).clone_from(&backup.log);
        self.change(&Change::Reset { epoch: 0 });
        Ok(())
    }

    /// The epoch of a shard's present owner.
    pub fn epoch(&self, shard: ShardId) -> Epoch {
        lock(&self.ownership).epoch(shard)
    }

    /// All shards and leases.
    pub fn table(&self) -> ShardTable {
        let ownership = lock(&self.ownership);
        let leases = ownership.living().map(|(life, _)| NodeLease {
            owner: ownership.owner(life),
            remaining: self.remaining(life),
        });
        ShardTable {
            leases: leases.collect(),
            shards: ownership.rows(),
        }
    }

    pub(super) fn now(&self) -> Timestamp {
        (self.clock)()
    }

    pub(super) fn is_fenced(&self) -> bool {
        !self.is_unfenced.load(Ordering::Relaxed)
    }

    fn remaining(&self, life: u64) -> Duration {
        let end = lock(&self.terms).get(&life).map(|term| term.end);
        end.unwrap_or_default().saturating_sub(boot_time())
    }

    /// Makes a change, and returns the shards that have a new owner.
    fn change(&self, change: &Change) -> Vec<Fence> {
        let mut ownership = lock(&self.ownership);
        let moved = ownership.apply(change, 0, 0).moved;
        let epochs = (0..SHARD_COUNT).map(|shard| ownership.epoch(ShardId(shard)));
        self.contents.lock().epochs = epochs.collect();
        moved
    }

    pub(super) fn join(&self, node: &str) -> Generation {
        let mut ownership = lock(&self.ownership);
        let (mut terms, now) = (lock(&self.terms), boot_time());
        // Each life joins as a separate member, so that joining does not end an earlier life.
        let life = ownership.join(node, terms.len() as u64, 0);
        terms.insert(life.0, now..now + self.ttl);
        life
    }

    pub(super) fn renew(&self, Generation(life): Generation) -> bool {
        let is_alive = lock(&self.ownership).is_alive(life) && !self.remaining(life).is_zero();
        if is_alive {
            let mut terms = lock(&self.terms);
            terms.entry(life).or_default().end = boot_time() + self.ttl;
        }
        is_alive
    }

    pub(super) fn declare_dead(&self, Generation(generation): Generation, ground: Death) -> bool {
        if ground == Death::Gone || self.remaining(generation).is_zero() {
            let term = None;
            self.change(&Change::DeclareDead { generation, term });
        }
        !lock(&self.ownership).is_alive(generation)
    }

    /// Takes the shards that have no living owner. During its first lease, a new life declares no other node dead, to
    /// give it time to come back.
    pub(super) fn acquire(&self, me: &Owner, shards: &[ShardId]) -> Vec<Fence> {
        let (by, rows) = (me.generation.0, lock(&self.ownership).rows());
        let is_settled = lock(&self.terms)[&by].start + self.ttl <= boot_time();
        let owners = shards
            .iter()
            .filter_map(|shard| rows[usize::from(shard.0)].owner.as_ref());
        for owner in std::collections::BTreeSet::from_iter(owners) {
            if is_settled || owner.node == me.node {
                self.declare_dead(owner.generation, Death::Expired);
            }
        }
        let shards = shards.iter().map(|shard| shard.0).collect();
        self.change(&Change::Acquire { by, shards })
    }

    pub(super) fn hand(
        &self,
        by: Generation,
        held: &[Fence],
        heir: Option<Generation>,
    ) -> Vec<Fence> {
        if heir.is_some_and(|heir| self.remaining(heir.0).is_zero()) {
            return Vec::new();
        }
        self.change(&Change::Hand {
            by: by.0,
            shards: held
                .iter()
                .map(|fence| (fence.shard.0, fence.epoch.0))
                .collect(),
            heir: heir.map(|heir| heir.0),
        })
    }

    pub(super) fn leave(&self, Generation(by): Generation) {
        self.change(&Change::Leave { by });
    }

    /// Executes a write for the life `by`, unless it is fenced.
    pub(super) fn write(
        &self,
        write: &Write,
        by: Option<Generation>,
        from: &dyn Connection,
    ) -> Result<(), Error> {
        if let Some(Fence { shard, .. }) = fence_of(write).filter(|_| self.is_fenced()) {
            let ownership = lock(&self.ownership);
            if !by.is_some_and(|life| ownership.owns(life, shard)) {
                let current = Some(ownership.epoch(shard));
                return Err(Error::Fenced { shard, current });
            }
        }
        let mut data = self.contents.lock();
        let append = match write {
            Write::Rows(rows) => return data.write_rows(rows).map(|()| self.remember(write)),
            Write::Append(append) => append,
        };
        let stored = data.runs.get(&append.run).map_or(0, |events| events.count);
        match self.is_fenced() {
            true => data.append(append)?,
            false => data.append_unfenced(append)?,
        }
        drop(data);
        if u64::from(stored) == append.expected.0 {
            self.remember(write);
            from.appended(append);
        }
        Ok(())
    }

    fn remember(&self, write: &Write) {
        let mut write = write.clone();
        if let Write::Append(append) = &mut write {
            // Copy the payloads, since a clone would count against the node's memory.
            for payload in &mut append.payloads {
                payload.value = Json::from_trusted(payload.value.as_str());
            }
        }
        lock(&self.log).push(write);
    }
}

pub(super) fn fence_of(write: &Write) -> Option<Fence> {
    match write {
        Write::Append(append) => Some(append.fence),
        Write::Rows(rows) => rows.fence,
    }
}

impl fmt::Debug for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Database").field(&self.contents).finish()
    }
}
