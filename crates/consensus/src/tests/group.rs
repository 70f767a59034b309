//! A cluster whose messages arrive at once, for tests that script each step.

use bytes::Bytes;

use super::disk::MemoryDisk;
use super::model::{Action, Command, Model};
use super::{member, small_options};
use crate::{ClusterId, Identity, MemberChange, Members, MessageError, Replica, Role};

pub(super) type TestReplica = Replica<MemoryDisk, Model>;

/// Node `n` is member `n + 1`.
pub(super) fn identity(node: usize) -> Identity {
    Identity {
        cluster: ClusterId(1),
        member: member(node as u64 + 1),
    }
}

/// A write to the first run.
pub(super) fn write(sequence: u64) -> Bytes {
    let command = Command {
        action: Action::Write,
        sequence,
        ..Command::FENCE
    };
    command.encode(0)
}

#[derive(Debug, Default)]
pub(super) struct Group {
    pub(super) nodes: Vec<TestReplica>,
    pub(super) disks: Vec<MemoryDisk>,
    /// Nodes that neither send nor receive.
    pub(super) isolated: Vec<usize>,
    /// All messages that were delivered.
    pub(super) delivered: Vec<Bytes>,
    pub(super) errors: Vec<MessageError>,
    restarts: u64,
}

impl Group {
    /// A cluster of voters that node 0 leads.
    pub(super) fn new(voters: usize) -> Self {
        let ids = (0..voters).map(|node| (identity(node).member, format!("node-{node}")));
        let (members, mut group) = (Members::of_voters(ids).unwrap(), Self::default());
        for node in 0..voters {
            let (disk, options) = (MemoryDisk::default(), small_options(node as u64));
            let (model, members) = (Model::default(), members.clone());
            let replica = Replica::create(disk.clone(), model, options, identity(node), members);
            group.nodes.push(replica.unwrap());
            group.disks.push(disk);
        }
        group.elect(0);
        group
    }

    /// Advances the time of one node alone, until it leads.
    pub(super) fn elect(&mut self, node: usize) {
        for _ in 0..50 {
            self.settle();
            if self.role(node) == Role::Leader {
                return;
            }
            self.nodes[node].tick();
        }
        panic!("node {node} is not elected");
    }

    /// Starts a node with an empty disk.
    pub(super) fn join(&mut self) -> usize {
        let (node, disk) = (self.nodes.len(), MemoryDisk::default());
        let options = small_options(node as u64);
        let replica = Replica::join(disk.clone(), Model::default(), options, identity(node));
        self.nodes.push(replica.unwrap());
        self.disks.push(disk);
        node
    }

    /// Adds a node with an empty disk as a learner, and lets it catch up.
    pub(super) fn add_learner(&mut self) -> usize {
        let node = self.join();
        let change = MemberChange::AddLearner(identity(node).member, "new".into());
        self.nodes[0].change_members(&change).unwrap();
        self.run(4);
        node
    }

    pub(super) fn restart(&mut self, node: usize) {
        let disk = self.disks[node].clone();
        self.restarts += 1;
        let options = small_options(100 + self.restarts);
        self.nodes[node] = Replica::open(disk, Model::default(), options).unwrap();
    }

    /// Flushes one node and delivers its messages. Returns whether it has sent any.
    pub(super) fn flush(&mut self, from: usize) -> bool {
        let mut sent = Vec::new();
        let flushed = self.nodes[from].flush(|to, bytes| sent.push((to.get() as usize - 1, bytes)));
        flushed.unwrap();
        for (to, bytes) in &sent {
            let is_cut = self.isolated.contains(&from) || self.isolated.contains(to);
            if let Some(node) = self.nodes.get_mut(*to).filter(|_| !is_cut) {
                self.errors.extend(node.receive(bytes).err());
                self.delivered.push(bytes.clone());
            }
        }
        !sent.is_empty()
    }

    /// Flushes all nodes until they send nothing more. Forged messages can prevent that.
    pub(super) fn settle(&mut self) {
        for _ in 0..30 {
            if (0..self.nodes.len()).filter(|n| self.flush(*n)).count() == 0 {
                return;
            }
        }
    }

    pub(super) fn run(&mut self, ticks: usize) {
        for _ in 0..ticks {
            self.nodes.iter_mut().for_each(Replica::tick);
            self.settle();
        }
    }

    /// Proposes these writes at one node, each in a batch of its own.
    pub(super) fn write_at(&mut self, node: usize, sequences: std::ops::Range<u64>) {
        for sequence in sequences {
            self.nodes[node].propose(write(sequence)).unwrap();
            self.settle();
        }
    }

    /// How many writes each node has applied.
    pub(super) fn written(&self) -> Vec<u64> {
        let models = self.nodes.iter().map(Replica::machine);
        models.map(|model| model.sequences[0][0]).collect()
    }

    pub(super) fn role(&self, node: usize) -> Role {
        self.nodes[node].status().role
    }

    pub(super) fn syncs(&self) -> Vec<usize> {
        self.disks.iter().map(|disk| disk.drive().syncs).collect()
    }
}
