//! The adapter through which the cluster's shard ownership opens, stops and closes shards of the runtime. A `Fence` is
//! a shard with its ownership epoch, and `hot` lists the runs to restore first. `unfenced` is a switch for tests that
//! makes the node ignore the loss of its lease and its shards.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crane_actors::activity::{AuditKind, AuditNote};
use crane_actors::{Leased, Runtime};
use crane_cluster::ownership::protocol::Elapsed;
use crane_cluster::ports::RunHost;
use crane_core::{Epoch, NodeName, RunId, ShardId};
use crane_store::Fence;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::unfenced;
use crate::cluster::Link;

/// Opens, stops and closes shards of the runtime on behalf of ownership.
pub(super) struct Host {
    pub(super) runtime: Runtime,
    pub(super) link: Arc<Link>,
    /// How long running steps may continue in a shard that is being closed.
    pub(super) grace: Duration,
}

/// The runtime's side of its lease: it reads the remaining time from `link` and reports writes to it.
pub(super) fn leased(link: &Arc<Link>) -> Leased {
    let (left, fenced, wrote) = (link.clone(), link.clone(), link.clone());
    Leased {
        left: Arc::new(move || left.left()),
        fenced: Arc::new(move |fence| fenced.fenced(fence)),
        wrote: Arc::new(move |ok| wrote.wrote(ok)),
    }
}

impl RunHost for Host {
    fn lease_until(&self, until: Elapsed) {
        match unfenced::is_asked_for() {
            true => self.link.lease_until(Elapsed(Duration::MAX)),
            false => self.link.lease_until(until),
        }
    }

    fn open_shard(&self, shard: ShardId, epoch: Epoch, hot: Vec<RunId>) {
        self.runtime.open_shard(Fence { shard, epoch }, hot);
    }

    fn took_over(&self, from: &NodeName, shards: usize) {
        let (subject, detail) = (
            format!("node {from}"),
            format!("another node took over {shards} of its shards"),
        );
        self.runtime.activity().audit.record(AuditNote::new(
            AuditKind::Takeover,
            "take",
            &subject,
            &detail,
        ));
    }

    fn stop_shard(&self, shard: ShardId, epoch: Epoch) {
        if unfenced::is_asked_for() {
            return;
        }
        self.runtime.stop_shard(Fence { shard, epoch });
    }

    fn close_shard(&self, shard: ShardId, epoch: Epoch) -> BoxFuture<'static, Vec<RunId>> {
        let (runtime, grace) = (self.runtime.clone(), self.link.grace(self.grace));
        async move { runtime.close_shard(Fence { shard, epoch }, grace).await }.boxed()
    }

    fn self_test(&self) -> BoxFuture<'static, bool> {
        let runtime = self.runtime.clone();
        async move { runtime.self_test().await }.boxed()
    }

    fn loads(&self) -> BTreeMap<ShardId, u32> {
        self.runtime.loads()
    }
}
