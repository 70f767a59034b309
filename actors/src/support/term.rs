//! Tracks this node's ownership of shards. A *term* is the period in which the node owns one shard under one epoch. The
//! actors of the shard's runs share it, and check it to learn whether they may still start steps and write events.
//!
//! ```text
//!   Open ── closed, or the node goes down ──> Closing ── grace is over ──> CutOff ──┐
//!     └──────────── stopped, fenced, opened in a later epoch ───────────────────────┴──> Over
//! ```
//!
//! A term only goes forward. A shard that is opened again gets another one, so that an actor with
//! an old one writes under the old epoch or not at all, and starts nothing.

use std::collections::BTreeMap;

use std::sync::atomic::{AtomicU8, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use crane_core::ids::SHARD_COUNT;
use crane_core::{Epoch, RunId, ShardId, Timestamp};
use crane_store::{Error, Fence};
use tokio::sync::Notify;

use crate::support::lease::{Lease, is_loss};

/// The stage that a term has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
enum Stage {
    Open,
    Closing,
    CutOff,
    Over,
}

/// One epoch of a shard on this node.
#[derive(Debug)]
pub(crate) struct ShardTerm {
    fence: Fence,
    /// The node's lease in the cluster; `None` if this node owns the shard permanently.
    lease: Option<Arc<Lease>>,
    /// The runs to load first.
    hot: Vec<RunId>,
    pub(crate) began: Timestamp,
    stage: AtomicU8,
    advanced: Notify,
    /// Runs that have an actor, are being loaded or wait for a restart.
    load: AtomicU32,
}

impl ShardTerm {
    pub(crate) fn new(
        fence: Fence,
        lease: Option<Arc<Lease>>,
        hot: Vec<RunId>,
        began: Timestamp,
    ) -> Self {
        Self {
            fence,
            lease,
            hot,
            began,
            stage: AtomicU8::new(Stage::Open as u8),
            advanced: Notify::new(),
            load: AtomicU32::new(0),
        }
    }

    pub(crate) fn fence(&self) -> Fence {
        self.fence
    }

    pub(crate) fn shard(&self) -> ShardId {
        self.fence.shard
    }

    pub(crate) fn epoch(&self) -> Epoch {
        self.fence.epoch
    }

    pub(crate) fn hot(&self) -> &[RunId] {
        &self.hot
    }

    /// Whether the ownership depends on a lease.
    pub(crate) fn is_leased(&self) -> bool {
        self.lease.is_some()
    }

    /// This term, if it depends on a lease.
    pub(crate) fn if_leased(self: &Arc<Self>) -> Option<Arc<Self>> {
        self.is_leased().then(|| self.clone())
    }

    /// Whether no step starts any more.
    pub(crate) fn is_closing(&self) -> bool {
        self.is_past(Stage::Closing)
    }

    /// Whether running steps are cut off.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.is_past(Stage::CutOff)
    }

    /// Whether nothing is done or written any more.
    pub(crate) fn is_over(&self) -> bool {
        self.is_past(Stage::Over)
    }

    /// Whether a command to an unloaded run still starts an actor for it. A node that owns the shard permanently does
    /// so even while it shuts down. A leased shard that is closing leaves the command to the next owner.
    pub(crate) fn wakes(&self) -> bool {
        match self.is_leased() {
            true => !self.is_closing(),
            false => !self.is_over(),
        }
    }

    /// Whether work has to wait because the node's lease has no time left at the moment.
    pub(crate) fn is_put_off(&self) -> bool {
        self.lease.as_ref().is_some_and(|lease| !lease.has_time())
    }

    /// Whether a tool may be called now.
    pub(crate) fn may_call(&self) -> bool {
        !self.is_over() && !self.is_put_off()
    }

    /// Waits until there is a lease, or the term is over.
    pub(crate) async fn wait_for_lease(&self) {
        let Some(lease) = &self.lease else { return };
        tokio::select! {
            () = lease.wait() => {}
            () = self.over() => {}
        }
    }

    /// Resolves when the term is over.
    pub(crate) async fn over(&self) {
        self.reached(Stage::Over).await;
    }

    /// Resolves when no step starts any more.
    pub(crate) async fn closing(&self) {
        self.reached(Stage::Closing).await;
    }

    async fn reached(&self, stage: Stage) {
        loop {
            // Subscribes before it checks, so that a change in between is not missed.
            let advanced = self.advanced.notified();
            if self.is_past(stage) {
                return;
            }
            advanced.await;
        }
    }

    /// From here on no step starts.
    pub(crate) fn close(&self) {
        self.advance(Stage::Closing);
    }

    /// From here on running steps are cut off.
    pub(crate) fn cut_off(&self) {
        self.advance(Stage::CutOff);
    }

    /// Ends the term, after which nothing is done or written. Returns `false` if it was already over.
    pub(crate) fn end(&self) -> bool {
        self.advance(Stage::Over)
    }

    /// Takes note of a write's result, and ends the term if the error shows that this node no longer owns the shard.
    pub(crate) fn note(&self, result: &Result<(), Error>) {
        let Some(lease) = &self.lease else { return };
        lease.wrote(result);
        if let Err(error) = result
            && is_loss(error)
            && self.end()
        {
            tracing::warn!(shard = %self.fence.shard, epoch = %self.fence.epoch, %error, "shard is lost");
            lease.fenced(self.fence);
        }
    }

    /// How many runs are active.
    pub(crate) fn load(&self) -> u32 {
        self.load.load(Ordering::Acquire)
    }

    fn is_past(&self, stage: Stage) -> bool {
        self.stage.load(Ordering::Acquire) >= stage as u8
    }

    fn advance(&self, stage: Stage) -> bool {
        let is_new = self.stage.fetch_max(stage as u8, Ordering::AcqRel) < stage as u8;
        self.advanced.notify_waiters();
        is_new
    }
}

/// Counts a run as active in a term as long as it exists.
#[derive(Debug)]
pub(crate) struct UnderWay(Arc<ShardTerm>);

impl UnderWay {
    pub(crate) fn new(term: Arc<ShardTerm>) -> Self {
        term.load.fetch_add(1, Ordering::AcqRel);
        Self(term)
    }

    pub(crate) fn term(&self) -> &Arc<ShardTerm> {
        &self.0
    }
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        self.0.load.fetch_sub(1, Ordering::AcqRel);
    }
}

/// The current term of each shard on this node. The shard actors treat this table as the source of truth.
#[derive(Debug)]
pub(crate) struct ShardTerms {
    places: Box<[RwLock<Option<Arc<ShardTerm>>>]>,
    begun: AtomicU64,
}

impl Default for ShardTerms {
    fn default() -> Self {
        Self {
            places: (0..SHARD_COUNT).map(|_| RwLock::default()).collect(),
            begun: AtomicU64::new(0),
        }
    }
}

impl ShardTerms {
    /// The term of a shard, unless it is over.
    pub(crate) fn get(&self, shard: ShardId) -> Option<Arc<ShardTerm>> {
        let place = self.places.get(usize::from(shard.0))?;
        let held = place.read().unwrap_or_else(PoisonError::into_inner);
        held.clone().filter(|term| !term.is_over())
    }

    /// The fencing token of this node's latest term for a shard, even if that term is over. The store refuses the write
    /// if the shard has another owner by now.
    pub(crate) fn fence(&self, shard: ShardId) -> Option<Fence> {
        let place = self.places.get(usize::from(shard.0))?;
        let held = place.read().unwrap_or_else(PoisonError::into_inner);
        held.as_ref().map(|term| term.fence())
    }

    /// The term of a shard that accepts new runs.
    pub(crate) fn open(&self, shard: ShardId) -> Option<Arc<ShardTerm>> {
        self.get(shard).filter(|term| !term.is_closing())
    }

    /// Begins a term and ends the previous one. Returns `false` and does nothing if the new epoch is not later.
    pub(crate) fn begin(&self, term: ShardTerm) -> bool {
        let Some(place) = self.places.get(usize::from(term.shard().0)) else {
            return false;
        };
        let mut held = place.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(before) = &*held {
            if before.epoch() >= term.epoch() {
                return false;
            }
            before.end();
        }
        self.begun.fetch_add(1, Ordering::AcqRel);
        *held = Some(Arc::new(term));
        true
    }

    /// How many terms have begun so far.
    pub(crate) fn begun(&self) -> u64 {
        self.begun.load(Ordering::Acquire)
    }

    /// Ends the term of this fence, or of an earlier epoch.
    pub(crate) fn end(&self, fence: Fence) {
        if let Some(term) = self.get(fence.shard)
            && term.epoch() <= fence.epoch
        {
            term.end();
        }
    }

    /// All terms that are not over, in shard order.
    pub(crate) fn all(&self) -> Vec<Arc<ShardTerm>> {
        let shards = (0..SHARD_COUNT).map(ShardId);
        shards.filter_map(|shard| self.get(shard)).collect()
    }

    /// Active runs, by shard.
    pub(crate) fn loads(&self) -> BTreeMap<ShardId, u32> {
        let terms = self.all().into_iter();
        let loads = terms.map(|term| (term.shard(), term.load()));
        loads.filter(|(_, load)| *load > 0).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn term(epoch: u64) -> ShardTerm {
        let fence = Fence {
            shard: ShardId(3),
            epoch: Epoch(epoch),
        };
        ShardTerm::new(fence, None, Vec::new(), Timestamp(0))
    }

    #[test]
    fn a_tenure_only_goes_forward() {
        let term = term(1);
        assert!(!term.is_closing());
        term.cut_off();
        term.close();
        assert!(term.is_cut_off() && !term.is_over());
        assert!(term.end());
        assert!(!term.end());
        term.close();
        assert!(term.is_over());
    }

    #[test]
    fn an_epoch_that_is_not_later_is_not_begun() {
        let terms = ShardTerms::default();
        assert!(terms.begin(term(2)));
        assert!(!terms.begin(term(2)));
        assert!(!terms.begin(term(1)));
        let first = terms.get(ShardId(3)).unwrap();
        assert!(terms.begin(term(3)));
        assert!(first.is_over());
        terms.end(first.fence());
        assert_eq!(terms.get(ShardId(3)).unwrap().epoch(), Epoch(3));
        terms.end(Fence {
            shard: ShardId(3),
            epoch: Epoch(3),
        });
        assert!(terms.get(ShardId(3)).is_none());
        // What was owned once is not owned again in the same epoch.
        assert!(!terms.begin(term(3)));
    }
}
