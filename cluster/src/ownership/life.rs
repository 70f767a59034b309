//! The lifecycle of a node in the cluster. It goes from `Joining` to `Up` once it has a lease, has passed its self-test
//! and has seen the other nodes for a while. It goes back if it loses the lease or cannot write its journal. A *life*
//! is one generation of its lease.

use super::Machine;
use super::protocol::{Action, Elapsed, Phase};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct State {
    /// Until this time the node only observes the cluster, and takes no shards.
    settled_at: Elapsed,
    /// Whether the node was up before. The others then know it, so it need not wait again.
    known: bool,
    healthy: bool,
    testing: bool,
    test_at: Elapsed,
    /// Since when the journal has failed to write.
    failing_since: Option<Elapsed>,
}

impl State {
    /// Whether writes to the journal fail.
    pub(super) fn is_failing(&self) -> bool {
        self.failing_since.is_some()
    }
}

impl Machine {
    /// The store has begun a life of this node.
    pub(super) fn begin_life(&mut self) {
        self.life.settled_at = if self.life.known {
            self.now
        } else {
            self.now.after(self.config.settle)
        };
        self.view.read_at(self.now);
    }

    /// The lease is lost.
    pub(super) fn end_life(&mut self) {
        match self.phase {
            Phase::Up => self.phase = Phase::Joining,
            // The shards that it still had are no longer its own to hand over.
            Phase::Draining => self.phase = Phase::Left,
            Phase::Joining | Phase::Left => {}
        }
    }

    pub(super) fn self_tested(&mut self, ok: bool) {
        self.life.testing = false;
        self.life.healthy = ok;
        self.life.test_at = self.now.after(self.config.ttl / 4);
        if ok {
            self.life.failing_since = None;
        }
    }

    pub(super) fn journal_write(&mut self, ok: bool) {
        if ok {
            self.life.failing_since = None;
        } else if self.life.failing_since.is_none() {
            self.life.failing_since = Some(self.now);
        }
    }

    pub(super) fn go_on_in_life(&mut self, out: &mut Vec<Action>) {
        self.notice_illness(out);
        if self.phase != Phase::Joining || self.lease.generation.is_none() {
            return;
        }
        if !self.life.healthy {
            if !self.life.testing && self.now >= self.life.test_at {
                self.life.testing = true;
                out.push(Action::SelfTest);
            }
            return;
        }
        let settled = self.now >= self.life.settled_at
            && (self.life.known || self.peers.all_settled(self.now, self.config.settle));
        if settled && self.has_lease() && self.view.is_known() {
            self.phase = Phase::Up;
            self.life.known = true;
        }
    }

    /// Gives up all shards if journal writes have failed for half a lease. A node that gossips and renews its lease but
    /// cannot write would otherwise keep them without making progress.
    fn notice_illness(&mut self, out: &mut Vec<Action>) {
        let ill = self
            .life
            .failing_since
            .is_some_and(|since| self.now.since(since) >= self.config.ttl / 2);
        if !ill || !self.life.healthy {
            return;
        }
        self.life.healthy = false;
        self.life.test_at = self.now.after(self.config.ttl / 4);
        // The shard table still shows them as this node's. `follow_table` releases them, since their epochs are over.
        self.drop_all(out);
        if self.phase == Phase::Up {
            self.phase = Phase::Joining;
        }
    }
}
