//! Opens, closes and stops shards on a node that owns them under a lease ([`super::Owning::Leased`]). A *fence* is a
//! shard with the epoch in which the node may write to it. *Hot* runs are those that were active, or waiting for a
//! slot, on the previous owner.
//!
//! ```text
//!   open_shard ──> open ── close_shard ──> closing ──> gone      steps end or are cut off, journaled
//!                    └──── stop_shard, fenced ───────> gone      at once, nothing is written
//! ```

use std::collections::{BTreeMap, HashMap};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use crane_core::breaker::{Mode, Snapshot, State};
use crane_core::{Epoch, RunId, ShardId, Timestamp, limits};
use crane_store::Fence;
use tokio::sync::oneshot;

use super::Runtime;
use crate::mail::shards::{ShardMsg, Shards};
use crate::step;
use crate::support::term::ShardTerm;
use crate::tools::entry::ToolMsg;
use crate::tools::{EndpointView, rows};

impl Runtime {
    /// Continues the runs of a shard, writing under this fence; `hot` first. Returns at once: the
    /// runs are read in the background, and what arrives for them meanwhile is carried out. Does
    /// nothing when the shard was open here in this or a later epoch already, or is owned for good.
    pub fn open_shard(&self, fence: Fence, hot: Vec<RunId>) {
        if self.services.lease.is_none() || !self.services.own(fence, hot) {
            let Fence { shard, epoch } = fence;
            tracing::warn!(%shard, %epoch, "shard is not opened: it was in this or a later epoch already");
            return;
        }
        self.shards.send(fence.shard, ShardMsg::Owned);
    }

    /// Stops everything in a shard, at once and without writing anything. Callers that wait are
    /// answered that it is not here. It may be opened again, in a later epoch, as soon as this
    /// returns.
    pub fn stop_shard(&self, fence: Fence) {
        if self.services.lease.is_none() {
            return;
        }
        self.services.terms.end(fence);
        self.shards.send(fence.shard, ShardMsg::Owned);
    }

    /// Closes a shard gracefully: from now on it accepts no runs and starts no step. Running steps may
    /// end within `grace`; what still runs then is cut off, and that is journaled. Returns the runs
    /// that were active and have not ended. Afterwards nothing of the shard is left here.
    pub async fn close_shard(&self, fence: Fence, grace: Duration) -> Vec<RunId> {
        if self.services.lease.is_none() {
            return Vec::new();
        }
        let open = self.services.terms.get(fence.shard);
        match open.filter(|term| term.fence() == fence) {
            Some(term) => self.close(&[term], grace).await,
            None => Vec::new(),
        }
    }

    /// The epoch in which a shard is open on this node, which means that it accepts runs and commands.
    pub fn epoch_of(&self, shard: ShardId) -> Option<Epoch> {
        let term = self.services.terms.open(shard);
        term.map(|term| term.epoch())
    }

    /// Whether this node owns a shard, even one that is being closed.
    pub fn holds(&self, shard: ShardId) -> bool {
        self.services.lease.is_none() || self.services.terms.get(shard).is_some()
    }

    /// The fences under which this node may write; those of shards that are being closed as well.
    pub fn owned(&self) -> Vec<Fence> {
        self.services.fences()
    }

    /// Active runs by shard: those that have an actor or are about to. Shards without any are left
    /// out.
    pub fn loads(&self) -> BTreeMap<ShardId, u32> {
        self.services.terms.loads()
    }

    /// Whether this node can do its work: its shards answer, a write would become durable, an
    /// attempt of a step comes to its end.
    pub async fn self_test(&self) -> bool {
        let probed = self.probe().await;
        for answer in [&probed.shards, &probed.journal] {
            if let Some(trouble) = &answer.trouble {
                tracing::warn!(trouble, "self-test failed");
                return false;
            }
        }
        let stepped = step::self_test(self.services.clone(), crate::node::probe::DEADLINE).await;
        if !stepped {
            tracing::warn!("self-test failed: no attempt of a step came to its end");
        }
        stepped
    }

    /// Records that another node's breaker is open until `until`; `tool` is its name as in [`Runtime::breakers_open`].
    /// This node does not refuse calls to the tool, but makes only a few at a time until they succeed.
    pub fn advise_breaker(&self, tool: &str, until: Timestamp) {
        let (tool, endpoint) = rows::split(tool);
        if let Some(tool) = self.services.tools.guarded(tool) {
            let now = self.services.clock.now();
            if tool.gates.advise(&endpoint.map(Arc::from), until, now) {
                tool.send(ToolMsg::Look);
            }
        }
    }

    /// The breakers that opened automatically, for the peers: the name of the tool, with that of the
    /// endpoint where it has several.
    pub fn breakers_open(&self) -> Vec<(String, Snapshot)> {
        let now = self.services.clock.now();
        let mut open = Vec::new();
        for tool in self.services.tools.current().guarded() {
            for (endpoint, EndpointView { breaker, .. }) in tool.gates.views(now) {
                if breaker.state == State::Open && breaker.mode == Mode::Auto {
                    open.push((rows::key(tool.spec().name.as_str(), &endpoint), breaker));
                }
            }
        }
        open
    }

    /// Closes these: no step starts, running ones may end for `grace` and are cut off then. Returns
    /// the runs that were active and have not ended.
    pub(super) async fn close(&self, terms: &[Arc<ShardTerm>], grace: Duration) -> Vec<RunId> {
        self.task_service().0.hand_over(terms).await;
        let mut by_actor: HashMap<usize, Vec<ShardId>> = HashMap::new();
        for term in terms {
            term.close();
            let index = Shards::index_of(term.shard(), self.shards.count());
            by_actor.entry(index).or_default().push(term.shard());
        }
        let closed = by_actor.into_values().map(|shards| async move {
            let (sender, answer) = oneshot::channel();
            if let Some(first) = shards.first().copied() {
                self.shards.send(first, ShardMsg::Close(shards, sender));
            }
            // An actor that fails takes its runs with it.
            answer.await.unwrap_or_default()
        });
        let mut closed = pin!(futures_util::future::join_all(closed));
        let mut hurry = self.services.hurry.subscribe();
        let in_time = tokio::select! {
            // Even with a grace period of zero, a shard without running steps is not cut off.
            biased;
            hot = &mut closed => Some(hot),
            () = tokio::time::sleep(grace) => None,
            // The sender belongs to the services, which live as long as this future.
            _ = hurry.wait_for(|hurry| *hurry) => None,
        };
        let hot = match in_time {
            Some(hot) => hot,
            None => {
                self.interrupt(terms);
                let cut_off = tokio::time::timeout(limits::CUT_OFF, closed).await;
                cut_off.unwrap_or_else(|_| {
                    tracing::warn!("steps could not be cut off; they count as lost");
                    Vec::new()
                })
            }
        };
        for term in terms.iter().filter(|term| term.is_leased()) {
            term.end();
            self.shards.send(term.shard(), ShardMsg::Owned);
        }
        hot.into_iter().flatten().collect()
    }

    fn interrupt(&self, terms: &[Arc<ShardTerm>]) {
        let shards = terms.len();
        tracing::warn!(
            shards,
            "steps are still running and are cut off; they will run again"
        );
        for term in terms {
            term.cut_off();
        }
        for actor in self.shards.all() {
            actor.send(ShardMsg::Interrupt);
        }
    }
}
