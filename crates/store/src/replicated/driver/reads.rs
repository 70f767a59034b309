//! Tracks the callers that wait for the Raft leader without writing: readers, who need a confirmed commit index
//! (ReadIndex), and callers who sent the leader a request.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use crane_consensus::{FileDisk, Replica};
use tokio::sync::oneshot;

use crate::replicated::inbox::Reader;
use crate::replicated::machine::Machine;
use crate::replicated::protocol::Response;
use crate::replicated::shared::Shared;

/// The id of every request to be admitted as a member.
pub(super) const ADMISSION: u64 = 0;
/// The time after which an unconfirmed read is requested again. After twice this time, a request is dropped and its
/// caller repeats it.
const RETRY: Duration = Duration::from_millis(400);

struct Batch {
    readers: Vec<Reader>,
    begun: Duration,
    asked_at: Duration,
}

/// Readers that wait until this node has applied all that was committed when they came. Those that come together
/// share one round of heartbeats.
#[derive(Default)]
pub(super) struct Reads {
    new: Vec<Reader>,
    asked: BTreeMap<u64, Batch>,
    last_id: u64,
}

impl Reads {
    pub(super) fn push(&mut self, reader: Reader) {
        self.new.push(reader);
    }

    pub(super) fn is_idle(&self) -> bool {
        self.asked.is_empty()
    }

    /// Passes the new readers to the replica.
    pub(super) fn ask(&mut self, replica: &mut Replica<FileDisk, Machine>, now: Duration) {
        if !self.new.is_empty() {
            self.last_id += 1;
            replica.read_index(self.last_id);
            let readers = std::mem::take(&mut self.new);
            self.asked.insert(
                self.last_id,
                Batch {
                    readers,
                    begun: now,
                    asked_at: now,
                },
            );
        }
    }

    /// Lets the readers continue that the replica has confirmed.
    pub(super) fn release(&mut self, replica: &mut Replica<FileDisk, Machine>) {
        for id in replica.take_reads() {
            for reader in self
                .asked
                .remove(&id)
                .into_iter()
                .flat_map(|batch| batch.readers)
            {
                // The reader may have stopped waiting.
                let _ = reader.send(Ok(replica.status().term));
            }
        }
    }

    /// Asks again for overdue reads, and fails those that have waited too long.
    pub(super) fn expire(
        &mut self,
        replica: &mut Replica<FileDisk, Machine>,
        now: Duration,
        patience: Duration,
        shared: &Shared,
    ) {
        self.asked.retain(|id, batch| {
            let is_hopeless = now - batch.begun > patience || shared.is_out_of_service();
            if is_hopeless {
                for reader in batch.readers.drain(..) {
                    let _ = reader.send(Err(shared.unavailable()));
                }
            } else if now - batch.asked_at > RETRY {
                batch.asked_at = now;
                replica.read_index(*id);
            }
            !is_hopeless
        });
    }
}

/// Requests whose response has not arrived.
pub(super) struct Requests {
    waiting: HashMap<u64, (oneshot::Sender<Response>, Duration)>,
    last_id: u64,
}

impl Requests {
    /// Ids start at a `random` number, so that a response to a request from before a restart is not mistaken for a
    /// current one.
    pub(super) fn new(random: u64) -> Self {
        Self {
            waiting: HashMap::new(),
            last_id: random >> 1,
        }
    }

    /// Returns the id of a new request.
    pub(super) fn add(&mut self, responder: oneshot::Sender<Response>, now: Duration) -> u64 {
        self.last_id += 1;
        self.waiting.insert(self.last_id, (responder, now));
        self.last_id
    }

    pub(super) fn complete(&mut self, id: u64, response: Response) {
        if let Some((responder, _)) = self.waiting.remove(&id) {
            // The caller may have stopped waiting.
            let _ = responder.send(response);
        }
    }

    pub(super) fn expire(&mut self, now: Duration) {
        self.waiting.retain(|_, (_, sent)| now - *sent <= 2 * RETRY);
    }

    pub(super) fn is_idle(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn clear(&mut self) {
        self.waiting.clear();
    }
}
