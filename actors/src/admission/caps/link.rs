//! The methods with which the router exchanges messages about caps (cluster-wide limits). Each node *reports* its usage
//! and demand to the node that owns the caps, which replies with grants. A *nudge* asks a node to report now. The
//! `holder` keeps this node's grants. It has *claims* while calls run or wait under caps, and *news* when it has
//! something to report.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crane_core::cap::{Reply, Report, Surroundings, Usage};
use crane_core::{Epoch, NodeName, Timestamp, limits};

use super::Caps;

impl Caps {
    /// A fingerprint of this node's copy of the caps' definitions, by which two nodes can tell whether their copies
    /// differ.
    pub fn revision(&self) -> u64 {
        let caps = self.0.rows.current();
        let times = caps.values().map(|cap| cap.updated_at.0.unsigned_abs());
        times.fold(0, u64::wrapping_add)
    }

    /// Reads what other nodes have changed.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn refresh(&self) -> Result<(), crane_store::Error> {
        self.0.rows.refresh().await
    }

    /// Records which other nodes are alive, how long ago one last failed, and how long the calls of a failed node may
    /// go on: in general, and for the caps on tools with longer leases.
    pub fn observe(
        &self,
        living: BTreeSet<NodeName>,
        lost_ago: Option<Duration>,
        (lease, longer_leases): (Duration, BTreeMap<Arc<str>, Duration>),
    ) {
        let (mut state, now) = self.lock();
        state.observe(Surroundings {
            living,
            lost_at: lost_ago.map(|ago| now.before(ago)),
            lease,
            longer_leases,
        });
        self.0.has_work.notify_one();
    }

    /// Waits until a report to the owner on another node is due, and builds it. Follow it with [`Self::accept`] or
    /// [`Self::disconnect`].
    pub async fn next_report(&self, me: &NodeName) -> Report {
        let mut is_heartbeat = false;
        loop {
            let has_claims = match self.report(me, is_heartbeat) {
                Ok(report) => return report,
                Err(has_claims) => has_claims,
            };
            is_heartbeat = tokio::select! {
                () = self.0.has_report.notified() => false,
                () = tokio::time::sleep(limits::CAP_HEARTBEAT), if has_claims => true,
            };
        }
    }

    /// The report if one is due; otherwise whether calls run or wait under caps.
    fn report(&self, me: &NodeName, is_heartbeat: bool) -> Result<Report, bool> {
        let (mut state, now) = self.lock();
        let (is_nudged, has_claims) = (
            std::mem::take(&mut state.is_nudged),
            state.holder.has_claims(),
        );
        let is_owner = state.owner().is_some();
        if is_owner || !(is_nudged || (is_heartbeat && has_claims) || state.holder.has_news()) {
            return Err(has_claims);
        }
        let mut report = state.holder.report(now);
        let lost_at: Option<Timestamp> = state.surroundings.as_ref().and_then(|all| all.lost_at);
        report.node = Some(me.clone());
        report.lost_ago = lost_at.map(|at| now.since(at));
        self.0.reports.increment(1);
        Ok(report)
    }

    /// Takes in the owner's reply.
    pub fn accept(&self, reply: Reply) {
        let (mut state, now) = self.lock();
        state.is_nudged |= reply.wants_all();
        state.holder.accept(reply, now);
        self.0.has_work.notify_one();
    }

    /// Records that the last report got no reply.
    pub fn disconnect(&self) {
        self.lock().0.holder.disconnect();
        self.0.has_work.notify_one();
    }

    /// Makes a report due, for example because the owner asked for one or because the caps have a new owner.
    pub fn nudge(&self) {
        self.lock().0.is_nudged = true;
        self.0.has_report.notify_one();
    }

    /// Responds to the report of another node; `None` unless this one owns the caps in `epoch`. A report for an earlier
    /// owner may be older than that owner's last grants.
    pub fn exchange(&self, report: Report, epoch: Epoch) -> Option<Reply> {
        let (mut state, now) = self.lock();
        let owner = state.owner().filter(|owner| owner.epoch() == epoch)?;
        let reply = owner.exchange(report, now);
        self.0.has_work.notify_one();
        Some(reply)
    }

    /// Waits until this node, as the owner, wants reports from other nodes, and returns their names.
    pub async fn next_nudges(&self) -> BTreeSet<NodeName> {
        loop {
            let nodes = self.lock().0.owner().map(|owner| owner.take_nudges());
            if let Some(nodes) = nodes.filter(|nodes| !nodes.is_empty()) {
                return nodes;
            }
            self.0.has_nudges.notified().await;
        }
    }

    /// Records that a node did not understand the request for a report, and so runs a version without caps.
    pub fn exempt(&self, node: NodeName) {
        if let Some(owner) = self.lock().0.owner() {
            owner.exempt(node);
        }
        self.0.has_work.notify_one();
    }

    /// The use of each cap that is in use; `None` unless this node owns the caps.
    pub fn usage(&self) -> Option<BTreeMap<Arc<str>, Usage>> {
        self.lock().0.owner().map(|owner| owner.usage())
    }
}
