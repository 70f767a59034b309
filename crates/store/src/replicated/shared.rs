//! The state that the threads of a replicated store share: the *driver* thread, which owns the Raft replica, the Tokio
//! runtime of the connections, and the callers of the store.
//!
//! Several fields cache which features all members support, since that matters during a rolling upgrade. A node
//! announces its features in its greeting (*hello*).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, RwLock};

use crane_core::{NodeName, Timestamp};
use tokio::runtime::Handle;

use super::inbox::Inbox;
use super::ownership::Ownership;
use super::protocol::Hello;
use super::{Options, Replication};
use crate::Error;

use crate::embedded::layout::{is_chunked, locks_out_older};
use crate::embedded::{EmbeddedStore, lock, read, write};
use crate::leases::{Lease, StoreClock};
use crate::lifecycle::Lifecycle;

pub(super) struct Shared {
    pub(super) options: Options,
    pub(super) store_clock: Option<Arc<StoreClock>>,
    /// The runtime with the connections.
    pub(super) engine: Handle,
    pub(super) inbox: Inbox,
    /// This node's local store; `None` while a copy from another member is being installed, and after the store has
    /// stopped.
    local: RwLock<Option<Arc<EmbeddedStore>>>,
    pub(super) ownership: Arc<RwLock<Ownership>>,
    pub(super) lease: Lease,
    /// Held while a lease is being acquired, since a second lease would end the first.
    pub(super) joining: tokio::sync::Mutex<()>,
    pub(super) hello: Mutex<Hello>,
    pub(super) status: Mutex<Replication>,
    /// The members whose versions are known to support stored files.
    pub(super) with_files: Mutex<BTreeSet<NodeName>>,
    /// Whether all members were found to support the table of threads (the *large table*), and no node without it was
    /// met since.
    pub(super) is_upgraded: AtomicBool,
    /// Whether all members were found to support the events added after the released ones, and no node without them was
    /// met since.
    pub(super) keeps_additions: AtomicBool,
    /// A level of features that all members were found to have. Meeting a node with a lower one lowers it.
    pub(super) feature_level: AtomicU16,
    /// The level in the latest hello of each node of this cluster, by the node's name.
    pub(super) heard_levels: Mutex<BTreeMap<String, u16>>,
    /// When this node last tried to enable the deduplication of values for the cluster (to open the *gate*), in seconds
    /// since boot; 0 before the first attempt.
    pub(super) gate_tried_at: AtomicU64,
    /// The number of voters that a cluster's founder waits for before it serves.
    pub(super) founders: AtomicUsize,
    /// Whether the node has had no leader for longer than an election takes.
    pub(super) is_cut_off: AtomicBool,
    /// Whether the node is copying the files of another one.
    pub(super) is_copying: AtomicBool,
    pub(super) lifecycle: Lifecycle,
    last_notice: Mutex<String>,
}

impl Shared {
    pub(super) fn new(
        options: Options,
        store_clock: Option<Arc<StoreClock>>,
        engine: Handle,
        local: EmbeddedStore,
    ) -> Self {
        let hello = Hello {
            node: options.node.to_string(),
            address: options.address.clone(),
            has_runs: local.has_runs(),
            has_rows: local.has_rows(),
            keeps_files: true,
            erases_runs: true,
            keeps_large_tables: true,
            keeps_additions: true,
            feature_level: crate::features::FEATURE_LEVEL,
            ..Hello::default()
        };
        Self {
            engine,
            inbox: Inbox::default(),
            local: RwLock::new(Some(Arc::new(local))),
            ownership: Arc::default(),
            lease: Lease::new(options.node.as_str(), options.ttl),
            joining: Default::default(),
            hello: Mutex::new(hello),
            status: Mutex::default(),
            with_files: Mutex::default(),
            is_upgraded: AtomicBool::new(false),
            keeps_additions: AtomicBool::new(false),
            feature_level: AtomicU16::new(0),
            heard_levels: Mutex::default(),
            gate_tried_at: AtomicU64::new(0),
            founders: AtomicUsize::new(0),
            is_cut_off: AtomicBool::new(false),
            is_copying: AtomicBool::new(false),
            lifecycle: Lifecycle::default(),
            last_notice: Mutex::default(),
            options,
            store_clock,
        }
    }

    /// The time of this node's own machine. The store's time is derived from the clocks of all voters, and this is the
    /// clock that this node contributes.
    pub(super) fn machine_now(&self) -> Timestamp {
        let clock = self.store_clock.as_ref();
        clock.map_or_else(|| (self.options.local.now)(), |clock| clock.machine())
    }

    /// Whether the store's time is known, or nobody has asked for it.
    pub(super) fn knows_time(&self) -> bool {
        (self.store_clock.as_ref()).is_none_or(|clock| clock.store().is_some())
    }

    /// This node's copy.
    pub(super) fn local(&self) -> Result<Arc<EmbeddedStore>, Error> {
        read(&self.local).clone().ok_or_else(|| self.unavailable())
    }

    pub(super) fn set_local(&self, local: Option<Arc<EmbeddedStore>>) {
        let before = std::mem::replace(&mut *write(&self.local), local);
        drop(before);
    }

    /// Whether the large table may be written without asking the members.
    pub(super) fn is_known_upgraded(&self) -> bool {
        self.is_upgraded.load(Ordering::Relaxed) || self.has_large_table()
    }

    /// The reason why a node's version is too old to become a member or to get a copy, if it is.
    pub(super) fn too_old(&self, node: &Hello) -> Option<String> {
        if !node.keeps_additions && locks_out_older(&self.options.local.dir) {
            return Some(format!(
                "the store of this cluster was rewound, which the version of crane on {} would ignore; upgrade that node",
                node.node
            ));
        }
        if !node.keeps_additions && is_chunked(&self.options.local.dir) {
            return Some(format!(
                "this cluster stores values in chunks, which the version of crane on {} cannot read; upgrade that node",
                node.node
            ));
        }
        (!node.keeps_large_tables && self.has_large_table()).then(|| {
            format!(
                "this cluster has threads, which the version of crane on {} lacks; upgrade that node",
                node.node
            )
        })
    }

    fn has_large_table(&self) -> bool {
        let local = read(&self.local);
        local.as_ref().is_some_and(|local| local.has_large_table())
    }

    /// Whether requests that need a majority fail at once.
    pub(super) fn is_out_of_service(&self) -> bool {
        self.is_cut_off.load(Ordering::Relaxed) || self.is_copying.load(Ordering::Relaxed)
    }

    /// The error of a request that got no outcome.
    pub(super) fn unavailable(&self) -> Error {
        if !self.lifecycle.is_open() {
            return self.lifecycle.stopped();
        }
        let reason = match self.is_copying.load(Ordering::Relaxed) {
            true => "this node is copying the runs of another member",
            false => "a majority of the members does not respond; see crane cluster status",
        };
        Error::Unavailable(reason.into())
    }

    /// Ends the store because of `reason`, unless it has ended already.
    pub(super) fn fail(&self, reason: &str) {
        if self.lifecycle.fail(reason) {
            tracing::error!(reason, "the store has stopped; the process must end");
        }
    }

    /// Passes a line to the operator, unless it repeats the last one.
    pub(super) fn notify(&self, line: &str) {
        let mut last = lock(&self.last_notice);
        if *last != line {
            line.clone_into(&mut last);
            drop(last);
            (self.options.notify)(line);
        }
    }
}
