//! The reads of the simulated clients. Each must see all that was applied anywhere before it began,
//! which includes all that was acknowledged.

use super::checker::{Failure, Violation};
use super::world::World;
use crate::tests::model::Defect;

/// Rounds after which a read is repeated.
const TIMEOUT: usize = 12;
/// The ids of a client's reads. It uses them again and again, also after a restart.
pub(super) const READ_IDS: usize = 3;

/// A read in progress.
#[derive(Clone, Copy, Debug)]
pub(super) struct Read {
    /// The last command that was applied anywhere when the read began.
    must_see: u64,
    /// The round of the last attempt.
    since: usize,
}

impl World {
    /// Sometimes begins a read at a node, or repeats one.
    pub(super) fn begin_read(&mut self, at: usize) {
        let (node, id) = (&mut self.nodes[at], self.random.below(3 * READ_IDS));
        let (Some(replica), Some(slot)) = (&mut node.replica, node.client.reads.get_mut(id)) else {
            return;
        };
        let must_see = match *slot {
            Some(read) if self.now < read.since + TIMEOUT => return,
            Some(read) => read.must_see,
            None => self.checker.last_index(),
        };
        let since = self.now;
        *slot = Some(Read { must_see, since });
        replica.read_index(id as u64);
    }

    /// Checks the reads that a node can serve after a flush.
    pub(super) fn finish_reads(&mut self, at: usize) -> Result<(), Failure> {
        let node = &mut self.nodes[at];
        let (is_checked, leads) = (node.identity.cluster == self.cluster, node.leads());
        let Some(replica) = node.replica.as_mut().filter(|_| is_checked) else {
            return Ok(());
        };
        let (mut ids, applied) = (replica.take_reads(), replica.status().applied_index);
        if self.defect == Some(Defect::LeaderReadsLocally) && leads {
            ids.extend(0..READ_IDS as u64);
        }
        for id in ids {
            let node = &mut self.nodes[at];
            match node.client.reads[id as usize].take() {
                Some(Read { must_see, .. }) if applied < must_see => {
                    let detail = format!("node {at} reads at {applied}, not at {must_see}");
                    return Violation::StaleRead.because(detail);
                }
                Some(_) => node.read_at = self.now,
                None if self.defect == Some(Defect::LeaderReadsLocally) => continue,
                None => return Violation::Error.because(format!("unknown read {id}")),
            }
            self.count("reads");
        }
        Ok(())
    }
}
