//! Watches a node while it serves, and shuts it down in order.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::Node;
use crate::life::{Life, Phase};
use crate::output;

/// Why a node stopped, other than by a requested, orderly shutdown.
#[derive(Debug)]
#[non_exhaustive]
pub enum Stop {
    /// The store has stopped, or the runtime has given up, for this reason.
    Failed(Arc<str>),
    /// Other nodes cannot reach this one any more, for this reason. It has left in order.
    CutOff(String),
    /// The listener ended unexpectedly.
    Deaf,
    /// The last writes are not durable.
    Closing(crane_store::Error),
}

impl Node {
    /// Runs the schedules until `life` leaves the serving phase or the node fails, and then shuts everything down in
    /// order.
    ///
    /// `stop_workers` is first polled when the stop begins. `connections` ends when the last connection has, after
    /// [`Phase::Closing`].
    #[doc(hidden)]
    pub fn attend<'a>(
        &'a self,
        life: &'a Life,
        grace: Duration,
        stop_workers: BoxFuture<'a, ()>,
        mut connections: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, Result<(), Stop>> {
        let serving = async move {
            let cut_off = tokio::select! {
                () = life.reached(Phase::Leaving) => None,
                reason = self.cut_off() => Some(reason),
                reason = self.runtime.failed() => return Err(Stop::Failed(reason)),
                () = &mut connections => return Err(Stop::Deaf),
            };
            if let Some(reason) = &cut_off {
                output::note(&format!("cut off from the cluster: {reason}"));
            }
            let stopped = self.stop(life, grace, stop_workers, connections).await;
            stopped.map_err(Stop::Closing)?;
            cut_off.map_or(Ok(()), |reason| Err(Stop::CutOff(reason)))
        };
        Box::pin(async move {
            tokio::select! {
                stopped = serving => stopped,
                // This never ends.
                () = self.runtime.keep_schedules() => Ok(()),
            }
        })
    }

    /// Waits until other nodes cannot reach this one any more, for good, and returns the reason.
    async fn cut_off(&self) -> String {
        match self.cluster() {
            Some(cluster) => cluster.failed().await,
            None => std::future::pending().await,
        }
    }

    /// Shuts the node down. Requests that arrived in time still get their response: a node of a cluster can forward
    /// them until its own connections have ended.
    async fn stop(
        &self,
        life: &Life,
        grace: Duration,
        stop_workers: BoxFuture<'_, ()>,
        connections: BoxFuture<'_, ()>,
    ) -> Result<(), crane_store::Error> {
        let Some(cluster) = self.cluster() else {
            life.advance(Phase::Draining);
            // Workers first: the node has to record their last results.
            let begun = Instant::now();
            stop_workers.await;
            self.close(grace.saturating_sub(begun.elapsed())).await?;
            life.advance(Phase::Closing);
            connections.await;
            return Ok(());
        };
        life.advance(Phase::Leaving);
        tokio::join!(stop_workers, cluster.hand_over());
        self.let_go().await;
        life.advance(Phase::Closing);
        connections.await;
        cluster.leave().await;
        // Steps that still run had the whole drain timeout already. The store is closed last: a replicated
        // one counts toward the majority until then.
        match self.close(Duration::ZERO).await {
            Err(error @ crane_store::Error::Fatal(_)) => return Err(error),
            // Other nodes own its shards by now, or will when its lease has run out.
            Err(error) => tracing::warn!(%error, "left while the store was unavailable"),
            Ok(()) => {}
        }
        Ok(())
    }
}
