//! One machine: a disk, and a process that may be running on it.

use std::cell::RefCell;
use std::rc::Rc;

use raft::eraftpb::HardState;

use super::client::Client;
use crate::log::{Batch, Log};
use crate::tests::disk::MemoryDisk;
use crate::tests::model::{Defect, Model, Observation};
use crate::{Identity, Members, Options, Replica, Role};

#[derive(Debug)]
pub(super) struct Node {
    pub(super) identity: Identity,
    pub(super) disk: MemoryDisk,
    pub(super) replica: Option<Replica<MemoryDisk, Model>>,
    pub(super) client: Client,
    pub(super) observations: Rc<RefCell<Vec<Observation>>>,
    /// The round in which the process starts, or continues after a stall.
    pub(super) wakes_at: usize,
    /// The highest index that a process on this disk has applied.
    pub(super) highest_applied: u64,
    /// The members after the last flush.
    pub(super) members: Members,
    pub(super) was_added: bool,
    /// The round of its client's last acknowledgment.
    pub(super) acknowledged_at: usize,
    /// The round in which its client's last read ended.
    pub(super) read_at: usize,
}

impl Node {
    /// A machine with an empty disk.
    pub(super) fn new(identity: Identity, defect: Option<Defect>) -> Self {
        let disk = MemoryDisk::default();
        disk.drive().syncs_late = defect == Some(Defect::RespondBeforeSync);
        Self {
            identity,
            disk,
            replica: None,
            client: Client::default(),
            observations: Rc::default(),
            wakes_at: 0,
            highest_applied: 0,
            members: Members::default(),
            was_added: false,
            acknowledged_at: 0,
            read_at: 0,
        }
    }

    /// An empty state for a new process.
    pub(super) fn model(&self, defect: Option<Defect>) -> Model {
        Model::new(defect, Rc::clone(&self.observations))
    }

    pub(super) fn leads(&self) -> bool {
        let replica = self.replica.as_ref();
        replica.is_some_and(|replica| replica.status().role == Role::Leader)
    }

    /// Ends the process. Its writes stay readable, whether they are synced or not.
    pub(super) fn kill(&mut self, wakes_at: usize) {
        self.replica = None;
        self.client = Client::default();
        self.disk.drive().fails_after = None;
        self.wakes_at = wakes_at;
    }

    /// Changes the log of a stopped node to what it would be if votes were not stored.
    pub(super) fn forget_vote(&self, options: &Options) {
        self.disk.drive().fails_after = None;
        let mut log = Log::open(self.disk.clone(), options).unwrap();
        let hard_state = HardState {
            vote: 0,
            ..log.hard_state().clone()
        };
        let batch = Batch {
            hard_state: &hard_state,
            checkpoint: None,
            entries: &[],
        };
        log.append(batch).unwrap();
    }
}
