//! Carries the messages about *caps* between nodes. Caps are cluster-wide limits on the rate, tokens and concurrency of
//! calls, and one node, their owner, grants the capacity. What the messages mean is decided in [`crane_core::cap`].
//!
//! ```text
//!   any node ── Report ──> the owner of the caps' shard     the reply has the grants
//!            <── Nudge ──                                   "report now": grants wait, or the owner is new
//! ```
//!
//! Without caps, nothing is sent.

mod losses;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crane_actors::Runtime;
use crane_cluster::gateway::CallError;
use crane_cluster::gateway::envelope::{self, Reply};
use crane_core::cap::{self, Report, Stalled, Usage};
use crane_core::ids::SHARD_COUNT;
use crane_core::{Epoch, NodeName, ShardId, limits};
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::cluster_view::{ClusterView, Place};
use crate::wire::CAPS;
use losses::Losses;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Message {
    /// A node's report, with the revision of the caps that it knows.
    Report(u64, Report),
    Nudge,
    Usage,
    /// The caps have changed. The reply also shows whether a node's version supports caps at all.
    Refresh,
    /// Asks any node for its callers that wait for a slot under a cap.
    Stalled,
}

/// The use of each cap that is in use, and the node that owns the caps.
pub type CapUsage = (NodeName, BTreeMap<Arc<str>, Usage>);

/// The connection from this node to the owner of the caps and, if this node is the owner, to the others. Cheap to
/// clone.
#[derive(Clone, Debug)]
pub struct CapLink {
    runtime: Runtime,
    cluster: Arc<dyn ClusterView>,
}

impl CapLink {
    pub(crate) fn new(runtime: Runtime, cluster: Arc<dyn ClusterView>) -> Self {
        Self { runtime, cluster }
    }

    /// Sends reports and nudges, and watches for failed nodes, in a cluster whose leases last for `lease`. Runs until
    /// it is dropped.
    pub async fn keep(&self, lease: Duration) {
        // An earlier call may have been dropped with a report under way.
        self.runtime.caps().disconnect();
        tokio::join!(
            self.keep_reporting(),
            self.keep_nudging(),
            self.keep_observing(lease)
        );
    }

    async fn keep_reporting(&self) {
        let caps = self.runtime.caps();
        loop {
            let report = caps.next_report(self.cluster.me()).await;
            let message = Message::Report(caps.revision(), report);
            match self.ask_owner(&message).await {
                Some((_, reply)) => caps.accept(reply),
                None => {
                    caps.disconnect();
                    tokio::time::sleep(limits::CAP_RETRY).await;
                }
            }
        }
    }

    /// Sends nudges concurrently, so that a node that does not respond delays no other.
    async fn keep_nudging(&self) {
        let caps = self.runtime.caps();
        let mut calls = FuturesUnordered::new();
        loop {
            tokio::select! {
                nodes = caps.next_nudges() => {
                    calls.extend(nodes.into_iter().map(|node| self.nudge(node)));
                }
                Some(()) = calls.next() => {}
            }
        }
    }

    async fn nudge(&self, node: NodeName) {
        if let Some(Reply::NotUnderstood(_)) =
            self.call(&node, Epoch::default(), &Message::Nudge).await
        {
            self.runtime.caps().exempt(node);
        }
    }

    async fn keep_observing(&self, lease: Duration) {
        let (caps, mut changes) = (self.runtime.caps(), self.cluster.changed());
        let (mut losses, mut place) = (Losses::default(), Place::Unowned);
        let mut living = BTreeSet::new();
        loop {
            let has_news = losses.observe(self.cluster.lives());
            let known = std::mem::replace(&mut living, &losses.living() | &self.other_owners());
            if has_news || known != living {
                let longer = self.runtime.longer_leases_of_caps(lease);
                caps.observe(living.clone(), losses.lost_ago(), (lease, longer));
            }
            let before = std::mem::replace(&mut place, self.cluster.place(cap::SHARD));
            if before != place && !caps.is_empty() {
                caps.nudge();
            }
            if changes.changed().await.is_err() {
                return;
            }
        }
    }

    /// The other nodes that own shards. One that gossip has lost may still reach the store, and go on with its calls.
    fn other_owners(&self) -> BTreeSet<NodeName> {
        let owners = (0..SHARD_COUNT).filter_map(|shard| self.cluster.owner(ShardId(shard)).0);
        let nodes = owners.map(|owner| owner.node);
        nodes.filter(|node| node != self.cluster.me()).collect()
    }

    /// How the caps are used in the whole cluster; `None` if their owner does not respond.
    pub async fn usage(&self) -> Option<CapUsage> {
        match self.runtime.caps().usage() {
            Some(usage) => Some((self.cluster.me().clone(), usage)),
            None => self.ask_owner(&Message::Usage).await,
        }
    }

    /// Lets all other nodes read the caps anew. Returns those of a version without caps, which would ignore them.
    pub async fn announce(&self) -> BTreeSet<NodeName> {
        let calls = self.cluster.peers().into_iter().map(|peer| async move {
            let reply = self
                .call(&peer.node, Epoch::default(), &Message::Refresh)
                .await;
            matches!(reply, Some(Reply::NotUnderstood(_))).then_some(peer.node)
        });
        join_all(calls).await.into_iter().flatten().collect()
    }

    /// The response of the owner, if that is another node and responds.
    async fn ask_owner<T: DeserializeOwned>(&self, message: &Message) -> Option<(NodeName, T)> {
        let Place::Remote { node, epoch } = self.cluster.place(cap::SHARD) else {
            self.cluster.refresh();
            return None;
        };
        match self.call(&node, epoch, message).await? {
            Reply::Done(bytes) => return Some((node, serde_json::from_slice(&bytes).ok()?)),
            Reply::NotOwner { owner, epoch } => self.cluster.learn(cap::SHARD, owner, epoch),
            reply => tracing::debug!(%node, ?reply, "the owner of the caps has not replied"),
        }
        None
    }

    async fn call(&self, node: &NodeName, epoch: Epoch, message: &Message) -> Option<Reply> {
        call(&*self.cluster, node, epoch, message).await
    }

    /// Responds to the message of another node.
    pub(crate) async fn respond(&self, request: &envelope::Request) -> Reply {
        let caps = self.runtime.caps();
        let message = match serde_json::from_slice(&request.body) {
            Ok(message) => message,
            Err(error) => return Reply::NotUnderstood(error.to_string()),
        };
        // Refresh first, or the owner would mistake a cap that it has not heard of for a deleted one.
        let is_behind = match &message {
            Message::Report(revision, _) => *revision != caps.revision(),
            Message::Refresh => true,
            Message::Nudge | Message::Usage | Message::Stalled => false,
        };
        if is_behind && let Err(error) = caps.refresh().await {
            return Reply::Failed(error.to_string());
        }
        match message {
            Message::Report(_, report) => self.as_owner(caps.exchange(report, request.epoch)),
            Message::Usage => self.as_owner(caps.usage()),
            Message::Stalled => done(&self.runtime.stalled_callers()),
            Message::Nudge => {
                caps.nudge();
                Reply::Done(Vec::new())
            }
            Message::Refresh => Reply::Done(Vec::new()),
        }
    }

    fn as_owner(&self, response: Option<impl Serialize>) -> Reply {
        let Some(response) = response else {
            let (owner, epoch) = self.cluster.owner(cap::SHARD);
            return Reply::NotOwner { owner, epoch };
        };
        done(&response)
    }
}

fn done(response: &impl Serialize) -> Reply {
    let bytes = serde_json::to_vec(response);
    bytes.map_or_else(|error| Reply::Failed(error.to_string()), Reply::Done)
}

/// The callers on other nodes that wait for a slot under a cap. A node that does not respond is skipped.
pub(crate) async fn stalled_elsewhere(cluster: &dyn ClusterView) -> Vec<Stalled> {
    let calls = cluster.peers().into_iter().map(|peer| async move {
        match call(cluster, &peer.node, Epoch::default(), &Message::Stalled).await {
            Some(Reply::Done(bytes)) => serde_json::from_slice(&bytes).unwrap_or_default(),
            Some(_) | None => Vec::<Stalled>::new(),
        }
    });
    join_all(calls).await.concat()
}

async fn call(
    cluster: &dyn ClusterView,
    node: &NodeName,
    epoch: Epoch,
    message: &Message,
) -> Option<Reply> {
    let request = envelope::Request {
        kind: CAPS,
        run: None,
        epoch,
        trace: None,
        deadline: limits::CAP_HEARTBEAT,
        hops: 0,
        body: serde_json::to_vec(message).ok()?,
    };
    let reply = cluster.call(node, &request).await;
    let note = |error: &CallError| tracing::debug!(%node, %error, "a message about caps was lost");
    reply.inspect_err(note).ok()
}
