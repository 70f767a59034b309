//! What the tests of this folder share: nodes in one process, and ways to write and wait.

use std::path::PathBuf;
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use crane_core::ids::SHARD_COUNT;
use crane_core::{NodeName, ShardId};
use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use super::network::Switch;
use crate::conformance::TestClock;
use crate::embedded::tests::kit::{ModelRun, assert_holds, memory_dir};
use crate::embedded::{self, lock};
use crate::leases::{Death, Leases as _};
use crate::replicated::{Options, ReplicatedStore};
use crate::{Error, Fence, RunStore as _, Write, commit};

pub(super) const THREE: [&str; 3] = ["a", "b", "c"];
/// Long enough for a machine that is busy with other tests.
pub(super) const PATIENCE: Duration = Duration::from_secs(60);

/// The files that the nodes of one test keep open, at most.
const FILES: u64 = 512;
/// The number of permits that tests hold, and the signal that one has come back.
static PERMITS: (Mutex<u64>, Condvar) = (Mutex::new(0), Condvar::new());

/// A test's share of the files that the process may open. Under a low limit, tests take turns.
struct Permit;

thread_local! {
    /// Each test has a thread, and may have several sites.
    static PERMIT: Permit = {
        // One share is left to the other tests.
        let most = (crane_system::allow_open_files(1 << 14) / FILES).max(2) - 1;
        *PERMITS.1.wait_while(lock(&PERMITS.0), |held| *held >= most).unwrap() += 1;
        Permit
    };
}

impl Drop for Permit {
    fn drop(&mut self) {
        *lock(&PERMITS.0) -= 1;
        PERMITS.1.notify_one();
    }
}

/// The directories and the network of a test.
pub(super) struct Site {
    root: tempfile::TempDir,
    pub(super) switch: Arc<Switch>,
    pub(super) clock: TestClock,
    notices: Arc<Mutex<Vec<String>>>,
    change: fn(&mut Options),
}

impl Site {
    /// A site whose nodes have the options that `change` makes.
    pub(super) fn new(change: fn(&mut Options)) -> Self {
        PERMIT.with(|_| ());
        Self {
            root: memory_dir(),
            switch: Arc::default(),
            clock: TestClock::default(),
            notices: Arc::default(),
            change,
        }
    }

    /// A site with small files and short leases.
    pub(super) fn small() -> Self {
        Self::new(|options| {
            options.local.segment_bytes = 64 << 10;
            options.log_bytes = 256 << 10;
            options.ttl = Duration::from_secs(3);
        })
    }

    pub(super) fn dir(&self, node: &str) -> PathBuf {
        self.root.path().join(node)
    }

    /// The options of a node's directory alone.
    pub(super) fn local(&self, node: &str) -> embedded::Options {
        let mut local = embedded::Options::new(self.dir(node), self.clock.as_clock());
        (local.disk_reserve, local.segment_bytes) = (0, 64 << 10);
        local
    }

    pub(super) fn options(&self, node: &str, seeds: &[&str]) -> Options {
        let notices = Arc::clone(&self.notices);
        let mut options = Options {
            seeds: seeds.iter().map(|seed| (*seed).to_owned()).collect(),
            ttl: PATIENCE,
            notify: Arc::new(move |line| lock(&notices).push(line.to_owned())),
            ..Options::new(
                self.local(node),
                NodeName::new(node),
                node.to_owned(),
                self.switch.plug(node),
            )
        };
        (self.change)(&mut options);
        options
    }

    /// Starts nodes that have each other as seeds.
    pub(super) async fn start_all(&self, nodes: &[&str]) -> Vec<ReplicatedStore> {
        join_all(nodes.iter().map(|node| join(self, node, nodes))).await
    }

    pub(super) fn wipe(&self, node: &str) {
        std::fs::remove_dir_all(self.dir(node)).unwrap();
    }

    /// How many lines for the operator contain `words`.
    pub(super) fn notices(&self, words: &str) -> usize {
        lock(&self.notices)
            .iter()
            .filter(|line| line.contains(words))
            .count()
    }
}

pub(super) async fn open(options: Options) -> Result<ReplicatedStore, Error> {
    let opened = timeout(PATIENCE, ReplicatedStore::open(options)).await;
    opened.expect("the node becomes a member or is refused")
}

pub(super) async fn join(site: &Site, node: &str, seeds: &[&str]) -> ReplicatedStore {
    open(site.options(node, seeds)).await.unwrap()
}

/// Waits until `look` has a result.
pub(super) async fn eventually<T>(what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    let begun = Instant::now();
    loop {
        if let Some(found) = look().await {
            return found;
        }
        assert!(begun.elapsed() < PATIENCE, "waited in vain: {what}");
        sleep(Duration::from_millis(20)).await;
    }
}

/// The place of the leader among `stores`, once it knows that itself.
pub(super) async fn leader(stores: &[ReplicatedStore]) -> usize {
    let leads = |store: &ReplicatedStore| store.status().leader.as_ref() == Some(store.name());
    eventually("a leader", async || stores.iter().position(leads)).await
}

pub(super) fn all_shards() -> Vec<ShardId> {
    (0..SHARD_COUNT).map(ShardId).collect()
}

/// Takes all shards from their owners.
pub(super) async fn take_over(store: &ReplicatedStore) -> Vec<Fence> {
    eventually("all shards", async || {
        let me = store.join().await.ok()?;
        for lease in store
            .table()
            .await
            .ok()?
            .leases
            .into_iter()
            .filter(|lease| lease.owner != me)
        {
            store
                .declare_dead(lease.owner.generation, Death::Gone)
                .await
                .ok()?;
        }
        let fences = store.acquire(all_shards()).await.ok()?;
        (fences.len() == usize::from(SHARD_COUNT)).then_some(fences)
    })
    .await
}

/// Adds events of about so many bytes to a run.
pub(super) async fn extend(
    store: &ReplicatedStore,
    fences: &[Fence],
    run: &mut ModelRun,
    bytes: usize,
) -> Result<(), Error> {
    let mut extended = run.clone();
    let append = extended.next(fences[usize::from(run.run.shard().0)].epoch, bytes, false);
    commit(store, Write::Append(append)).await?;
    *run = extended;
    Ok(())
}

/// Takes all shards and writes the run with this number.
pub(super) async fn write_run(store: &ReplicatedStore, number: u64, bytes: usize) -> ModelRun {
    let mut run = ModelRun::new(number);
    extend(store, &take_over(store).await, &mut run, bytes)
        .await
        .unwrap();
    run
}

pub(super) async fn expect_run(store: &ReplicatedStore, run: &ModelRun) {
    eventually("a majority", async || store.probe().await.ok()).await;
    assert_holds(store.load(run.run).await.unwrap(), run);
}

/// The names of the voters.
pub(super) fn voters(store: &ReplicatedStore) -> Vec<String> {
    let members = store
        .status()
        .members
        .into_iter()
        .filter(|member| member.is_voter);
    members.map(|member| member.node.to_string()).collect()
}
