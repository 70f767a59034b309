//! A store in memory that several nodes share, for the simulation. It has leases, and starts no thread.
//!
//! ```text
//!   SharedStore (one for each process) ── Connection: delays, losses ──> Database
//! ```
//!
//! It behaves as the store on PostgreSQL does: a statement whose answer is lost is sent again until the lease is over.

mod database;
mod traits;
mod writer;

use std::fmt;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crane_core::limits;
use crane_system::boot_time;
use futures_core::future::BoxFuture;
use tokio::sync::oneshot;

use crate::leases::{Lease, Owner, StoreClock};
use crate::{Append, Error, Write};
pub use database::{Backup, Database};
use writer::Lane;

/// A node's connection to the database, through which the simulation injects delays and losses.
pub trait Connection: fmt::Debug + Send + Sync + 'static {
    /// Carries a statement to the database, runs `work` there, and carries the answer back.
    fn exchange(
        &self,
        statement: Statement<'_>,
        work: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, Reply>;

    /// Called at the moment at which new events become durable.
    fn appended(&self, _append: &Append) {}
}

/// What a node asks of the database.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Statement<'a> {
    /// Reads runs, rows or files, or does housekeeping.
    Read,
    /// Reads or changes leases and the owners of shards.
    Ownership,
    /// Makes these writes.
    Write(&'a [Write]),
}

/// What has become of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reply {
    /// It was carried out, and its answer has arrived.
    Answered,
    /// No answer has come. It may have been carried out.
    Lost,
    /// No answer has come, and the statement may have been carried out. Unlike with `Lost`, a read fails at once.
    Failed,
}

/// One process's handle of a [`Database`].
#[derive(Debug)]
pub struct SharedStore {
    database: Arc<Database>,
    connection: Arc<dyn Connection>,
    lease: Lease,
    clock: Arc<StoreClock>,
    lanes: [Lane; 2],
    is_closed: AtomicBool,
    /// Since when writes have been failing to reach the database, if they are.
    outage: Mutex<Option<Duration>>,
}

impl SharedStore {
    /// A handle for the node with this name. It writes only while [`SharedStore::work`] is polled.
    pub fn new(
        database: Arc<Database>,
        connection: Arc<dyn Connection>,
        node: &str,
        clock: Arc<StoreClock>,
    ) -> Self {
        Self {
            lease: Lease::new(node, database.ttl),
            database,
            connection,
            clock,
            lanes: Default::default(),
            is_closed: AtomicBool::new(false),
            outage: Mutex::default(),
        }
    }

    /// Sends a statement once.
    async fn send<T: Send + 'static>(
        &self,
        statement: Statement<'_>,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, Reply> {
        let (sender, mut answer) = oneshot::channel();
        let work = Box::pin(async move { drop(sender.send(work.await)) });
        match self.connection.exchange(statement, work).await {
            Reply::Answered => answer.try_recv().map_err(|_| Reply::Lost),
            other => Err(other),
        }
    }

    /// Sends a statement, and repeats it after each lost reply until the duration of a lease has passed.
    fn ask<T: Send + 'static>(
        &self,
        statement: Statement<'static>,
        work: impl Fn(Arc<Database>) -> BoxFuture<'static, Result<T, Error>> + Send + 'static,
    ) -> BoxFuture<'_, Result<T, Error>> {
        Box::pin(async move {
            let until = boot_time() + self.lease.ttl();
            loop {
                match self.send(statement, work(self.database.clone())).await {
                    Ok(answer) => return answer,
                    Err(Reply::Lost) if boot_time() < until => pause().await,
                    Err(_) => return Err(unavailable()),
                }
            }
        })
    }

    /// Asks about leases and owners.
    fn ask_owners<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Database) -> T + Clone + Send + 'static,
    ) -> BoxFuture<'_, Result<T, Error>> {
        self.ask(Statement::Ownership, move |database| {
            let work = work.clone();
            Box::pin(async move { Ok(work(&database)) })
        })
    }

    async fn take_lease(&self) -> Result<Owner, Error> {
        self.lease.lose_if_over("no renewal was answered");
        if let Some(owner) = self.lease.owner() {
            return Ok(owner);
        }
        let (node, sent) = (self.lease.node().clone(), boot_time());
        let joined = self.ask_owners(move |database| (database.join(&node), database.now()));
        let (generation, time) = joined.await?;
        let now = boot_time();
        self.clock.read_database(time, time.after(now - sent), now);
        self.end_outage();
        Ok(self.lease.granted(generation, sent))
    }

    async fn renew_lease(&self) -> Result<(), Error> {
        let lease = &self.lease;
        lease.lose_if_over("nobody asked for it in time");
        let (life, sent) = (
            lease.owner().ok_or_else(|| lease.none())?.generation,
            boot_time(),
        );
        let renewal = self.ask_owners(move |database| database.renew(life));
        match tokio::time::timeout(lease.left() + lease.ttl() / 10, renewal).await {
            Ok(Ok(true)) => {
                lease.renewed(life, sent);
                Ok(())
            }
            Ok(Ok(false)) => Err(lease.lose(life, "it had run out, or was ended by another node")),
            Ok(Err(_)) | Err(_) => Err(lease.lose(life, "no renewal was answered")),
        }
    }
}

async fn pause() {
    tokio::time::sleep(limits::STORE_PAUSE).await;
}

fn unavailable() -> Error {
    Error::Unavailable("the database does not answer".into())
}

#[cfg(test)]
mod tests;
