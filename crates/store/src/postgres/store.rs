//! Opens and closes `PostgresStore`, starts its background tasks on its own Tokio runtime (the *engine*), and queues
//! writes. Each *writer* task has a queue and a database connection, and `Lanes` chooses the writer for a write. The
//! *historian* is the maintenance task, which also deletes old runs.

mod traits;

use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex};

use crane_core::limits;
use futures_core::future::BoxFuture;
use futures_util::FutureExt;
use tokio::runtime::Handle;

use tokio::task::JoinHandle;

use super::connect::{Connector, Purpose};
use super::historian::Jobs;
use super::lanes::Lanes;
use super::migrate::{self, MIGRATIONS};
use super::pool::Pool;
use super::problem::Problem;
use super::queue::{Job, Queue, Task, Waiter};
use super::shared::{Delays, Outage, Shared};
use super::tenant_index::{self, TenantIndex};
use super::writer::Writer;
use super::{Options, batch, failover, historian, lock, renewal, shards};
use crate::engine::Engine;
use crate::leases::Lease;
use crate::metrics::Metrics;
use crate::{Ack, Error, Write};

/// The store has two threads, so that a lease renewal need not wait while the other thread is busy.
const THREADS: usize = 2;

/// The store of a cluster: a handle to its writers, its historian and its connections.
pub struct PostgresStore {
    pub(super) shared: Arc<Shared>,
    queues: Vec<Arc<Queue>>,
    lanes: Arc<Lanes>,
    engine: Engine,
    /// The tasks of the writers and the historian, until closing has joined them.
    workers: Mutex<Vec<JoinHandle<()>>>,
}

impl PostgresStore {
    /// Connects, checks the server, brings its schema up to date. Takes no lease.
    ///
    /// # Errors
    /// [`Error::Unsuitable`] with what to do about it, [`Error::Unavailable`] when the database was
    /// not reached for as long as a lease lives.
    // Taken by value, since the caller has no further use for the options.
    #[allow(clippy::needless_pass_by_value)]
    pub fn open(options: Options) -> BoxFuture<'static, Result<Self, Error>> {
        Box::pin(async move {
            let engine = Engine::start("crane-postgres", THREADS)?;
            let handle = engine.handle().clone();
            let begun = crane_system::boot_time();
            let connector = Connector::new(&options, handle.clone())?;
            let shared = Arc::new(Shared {
                connector,
                lease: Lease::new(&options.node, options.ttl),
                renewal: Default::default(),
                pool: Pool::new(options.readers, Purpose::Read),
                describing: Pool::new(1, Purpose::Describe),
                jobs: Jobs::new(options.sql_views, options.retention.age),
                chunks: Default::default(),
                counts: Default::default(),
                tenant_index: options.tenant_label.as_deref().map(TenantIndex::new),
                metrics: Metrics::default(),
                clock: Arc::clone(&options.now),
                store_clock: options.store_clock.clone(),
                retention: options.retention,
                fenced: options.is_fenced(),
                lifecycle: Default::default(),
                outage: Outage::default(),
                failover: Default::default(),
                is_upgraded: Default::default(),
                additions_kept_at: u64::MAX.into(),
                level_reached_at: u64::MAX.into(),
            });
            let opened = Arc::clone(&shared);
            let made_ready = handle.spawn(async move { make_ready(&opened).await });
            match made_ready.await {
                Ok(result) => result?,
                Err(_) => return Err(Error::Fatal("a thread of the store has died".into())),
            }
            let took = crane_system::boot_time() - begun;
            shared.metrics.recovery_seconds.record(took);
            tracing::info!(place = %shared.connector.place, ?took, "opened the store");
            let store = Self {
                queues: (0..limits::STORE_WRITERS).map(|_| Arc::default()).collect(),
                lanes: Arc::default(),
                shared,
                engine,
                workers: Mutex::default(),
            };
            store.start_workers();
            Ok(store)
        })
    }

    fn start_workers(&self) {
        let engine = self.engine.handle();
        let mut workers = lock(&self.workers);
        for (number, queue) in self.queues.iter().enumerate() {
            let writer = Writer::new(Arc::clone(&self.shared), Arc::clone(queue));
            let work = writer.run(Arc::clone(&self.lanes), number);
            workers.push(supervised(engine, &self.shared, "a writer", work));
        }
        let historian = historian::run(Arc::clone(&self.shared));
        workers.push(supervised(engine, &self.shared, "the historian", historian));
        // These tasks have nothing to finish, so closing does not wait for them.
        let watch = failover::watch(Arc::clone(&self.shared));
        drop(supervised(
            engine,
            &self.shared,
            "the watch over the server",
            watch,
        ));
        let index = tenant_index::keep(Arc::clone(&self.shared));
        drop(supervised(
            engine,
            &self.shared,
            "the index of tenants",
            index,
        ));
    }

    /// Runs work on the store's own threads, so that it does not depend on being polled.
    fn on_engine<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T, Error>> + Send + 'static,
    ) -> BoxFuture<'_, Result<T, Error>> {
        Box::pin(async move {
            let task = self.engine.handle().spawn(work);
            task.await.unwrap_or_else(|_| Err(self.shared.stopped()))
        })
    }

    fn write(&self, write: Write, ack: Ack) {
        let shard = match &write {
            Write::Append(append) => append.run.shard().0,
            // Use the fence's shard, so that the write is ordered after the earlier writes of that shard and its runs.
            Write::Rows(write) => write.fence.map_or(0, |fence| fence.shard.0),
        };
        let task = Task::Write(write);
        let ticket = self.lanes.enter(shard, batch::size(&task));
        let queue = &self.queues[ticket.writer];
        let ack = Box::new(move |outcome| {
            ack(outcome);
            drop(ticket);
        });
        self.queue(queue, task, ack);
    }

    /// Queues a task. If the store is closed, the error is delivered from another task, because the caller may hold
    /// locks.
    fn queue(&self, queue: &Queue, task: Task, ack: Ack) {
        let waiter = Waiter::new(ack);
        if let Some(job) = queue.push(Job { task, waiter }) {
            let error = self.shared.stopped();
            drop(
                self.engine
                    .handle()
                    .spawn(async move { job.waiter.tell(Err(error)) }),
            );
        }
    }

    /// Writes what is queued, lets the historian finish, and then releases the lease.
    async fn finish(&self) {
        for queue in &self.queues {
            queue.close();
        }
        self.shared.jobs.close();
        let workers = std::mem::take(&mut *lock(&self.workers));
        for worker in workers {
            // A panic was reported where it happened.
            let _ = worker.await;
        }
        let shared = Arc::clone(&self.shared);
        let left = self.on_engine(async move {
            shards::leave(&shared).await;
            renewal::close(&shared).await;
            Ok(())
        });
        // If the store's threads are already gone, nothing can be released.
        let _ = left.await;
        self.shared.pool.close();
        self.shared.describing.close();
    }
}

/// Migrates, and waits for the database if it is not there yet.
async fn make_ready(shared: &Shared) -> Result<(), Error> {
    let until = crane_system::boot_time() + shared.lease.ttl();
    let mut delays = Delays::new(shared.lease.ttl());
    loop {
        let result = async {
            migrate::migrate(&shared.connector, MIGRATIONS.len()).await?;
            // A pooled connection gets the checks that the migration's connection skips.
            let loan = shared.pool.get(&shared.connector).await?;
            // Nothing is written or removed before the store's clock is known.
            failover::look(shared, loan.conn()?).await
        };
        let problem = match result.await {
            Ok(()) => return Ok(()),
            Err(problem) => problem,
        };
        let delay = delays.next();
        let passes = matches!(problem, Problem::Lost(_) | Problem::Busy { .. });
        if !passes || crane_system::boot_time() + delay > until {
            return Err(migrate::explain(problem, &shared.connector));
        }
        tokio::time::sleep(delay).await;
    }
}

/// Spawns on the store's threads; a panic stops the store.
fn supervised(
    engine: &Handle,
    shared: &Arc<Shared>,
    name: &'static str,
    work: impl Future<Output = ()> + Send + 'static,
) -> JoinHandle<()> {
    let shared = Arc::clone(shared);
    engine.spawn(async move {
        if AssertUnwindSafe(work).catch_unwind().await.is_err() {
            shared.fail(&format!("{name} panicked"));
        }
    })
}

impl fmt::Debug for PostgresStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PostgresStore")
            .field("place", &self.shared.connector.place)
            .field("node", &self.shared.lease.node())
            .field("owner", &self.shared.lease.owner())
            .finish_non_exhaustive()
    }
}

impl Drop for PostgresStore {
    fn drop(&mut self) {
        for queue in &self.queues {
            queue.close();
        }
        // A store that is dropped without being closed ends as in a crash: its lease simply expires.
        self.shared.lifecycle.close();
    }
}
