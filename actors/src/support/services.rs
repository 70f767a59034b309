//! What all parts of a node use: the store, the clock, the limits, and which shards it owns. A *term* is one period in
//! which the node owns a shard, and its *fence* is that shard with the epoch under which the node writes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crane_core::{Limits, ShardId};
use crane_store::{Append, ClusterFeature, Error, Fence, RunStore, Write};
use tokio::sync::watch;

use super::clock::Clock;
use super::error::ReadError;
use super::features::KnownFeatures;
use super::lease::Lease;
use super::memory::Memory;
use super::payloads::PayloadReader;
use super::rewinds::KnownRewinds;
use super::term::{ShardTerm, ShardTerms};

/// The lowest layer of the node's shared state.
pub(crate) struct Services {
    pub(crate) store: Arc<dyn RunStore>,
    pub(crate) payloads: PayloadReader,
    /// Changes whenever the upload of a file begins.
    pub(crate) uploads: watch::Sender<()>,
    pub(crate) memory: Memory,
    pub(crate) clock: Clock,
    pub(crate) limits: Limits,
    /// What this node owns.
    pub(crate) terms: ShardTerms,
    pub(crate) rewinds: KnownRewinds,
    pub(crate) features: KnownFeatures,
    /// The lease under which this node owns shards; `None` if it owns them for good.
    pub(crate) lease: Option<Arc<Lease>>,
    /// Set when the node is going down.
    pub(crate) stopping: AtomicBool,
}

impl Services {
    /// The fences under which this node may write.
    pub(crate) fn fences(&self) -> Vec<Fence> {
        let terms = self.terms.all();
        terms.iter().map(|term| term.fence()).collect()
    }

    /// Whether a leased shard is not owned by this node, or no longer accepts anything.
    pub(crate) fn is_elsewhere(&self, shard: ShardId) -> bool {
        self.lease.is_some() && self.terms.open(shard).is_none()
    }

    /// The term of a shard, which a reader of one of its runs must watch because it can end; `None` if the node owns
    /// its shards permanently.
    pub(crate) fn watched(&self, shard: ShardId) -> Result<Option<Arc<ShardTerm>>, ReadError> {
        if self.lease.is_none() {
            return Ok(None);
        }
        let term = self.terms.get(shard);
        term.map(Some).ok_or(ReadError::NotOwner(shard))
    }

    /// Queues events of a run under the epoch of its term; `then` is called with the outcome, on
    /// another thread.
    pub(crate) fn append(
        &self,
        term: &Arc<ShardTerm>,
        append: Append,
        then: impl FnOnce(Result<(), Error>) + Send + 'static,
    ) {
        debug_assert_eq!(append.fence, term.fence());
        let ack: crane_store::Ack = match term.if_leased() {
            None => Box::new(then),
            Some(term) => Box::new(move |result| {
                term.note(&result);
                then(result);
            }),
        };
        crane_store::files::name_files(self.store.as_ref(), &append);
        self.store.submit(Write::Append(append), ack);
    }

    /// Whether all nodes were last known to support a feature.
    pub(crate) async fn may_use(&self, feature: ClusterFeature) -> bool {
        self.features.supports(&self.store, feature).await
    }

    /// As [`Self::may_use`], without waiting for the store.
    pub(crate) fn may_use_now(&self, feature: ClusterFeature) -> bool {
        self.features.supported(&self.store, feature)
    }

    /// Whether all nodes support a feature, for a caller that cannot do without it. A "no" is always the store's own, and
    /// never the mere lack of an answer.
    pub(crate) async fn confirms(
        &self,
        feature: ClusterFeature,
    ) -> Result<bool, crane_store::Error> {
        Ok(self.may_use(feature).await || self.store.supports(feature).await?)
    }

    /// Whether the node is going down.
    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }
}

impl std::fmt::Debug for Services {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Services")
            .field("store", &self.store)
            .field("limits", &self.limits)
            .finish_non_exhaustive()
    }
}

/// Makes the `Services` of a module dereference to their field `below`, which has this type.
macro_rules! stands_on {
    ($below:ty) => {
        impl std::ops::Deref for Services {
            type Target = $below;

            fn deref(&self) -> &$below {
                &self.below
            }
        }

        impl std::fmt::Debug for Services {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                self.below.fmt(f)
            }
        }
    };
}
pub(crate) use stands_on;
