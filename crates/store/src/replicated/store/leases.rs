//! Implements node leases and shard ownership for the replicated store. A lease is identified by its *generation*
//! number, and a *fence* is a shard with its ownership epoch. Changes go through the Raft log, but renewals stay in the
//! leader's memory. The module `driver::leader` explains why that is safe.

use std::time::Duration;

use crane_core::{Generation, ShardId};
use futures_core::future::BoxFuture;
use tokio::time::{Instant, sleep};

use super::{PAUSE, ReplicatedStore};
use crate::embedded::read;
use crate::leases::{Death, Leases, NodeLease, Owner, ShardTable};
use crate::metrics::{self, Trouble};
use crate::replicated::command::Change;
use crate::replicated::protocol::{Report, Request, Response};
use crate::{Error, Fence};
use crane_system::boot_time;

impl ReplicatedStore {
    /// Gets the leader's report of leases, and confirms by a Raft read (`barrier`) that the sender was still the
    /// leader. This node has then applied everything that the leader had.
    async fn report(&self, renew: Option<u64>, deadline: Instant) -> Result<Report, Error> {
        loop {
            let response = self.ask(&Request::Leases { renew }, deadline).await?;
            let confirmed = tokio::time::timeout_at(deadline, self.barrier()).await;
            match (response, confirmed) {
                (Response::Leases(report), Ok(Ok(term))) if report.term == term => {
                    return Ok(report);
                }
                _ if Instant::now() >= deadline => return Err(self.shared.unavailable()),
                _ => sleep(PAUSE).await,
            }
        }
    }

    async fn report_soon(&self) -> Result<Report, Error> {
        self.report(None, Instant::now() + self.shared.options.patience())
            .await
    }

    fn is_alive(&self, generation: Generation) -> bool {
        read(&self.shared.ownership).is_alive(generation.0)
    }

    /// Renews the lease. Without a majority it tries again, until the lease is over.
    pub(super) async fn renew_lease(&self) -> Result<(), Error> {
        let lease = &self.shared.lease;
        let generation = lease.owner().ok_or_else(|| lease.none())?.generation;
        loop {
            if lease.lose_if_over("a majority of the members did not respond") {
                return Err(lease.none());
            }
            let sent = boot_time();
            match self
                .report(Some(generation.0), Instant::now() + lease.ttl() / 3)
                .await
            {
                Ok(report)
                    if !self.is_alive(generation) || report.left(generation.0) == Some(0) =>
                {
                    return Err(lease.lose(
                        generation,
                        "it had run out, or another node has declared this one dead",
                    ));
                }
                Ok(report) if report.left(generation.0).is_some() => {
                    lease.renewed(generation, sent);
                    return Ok(());
                }
                // The leader has not applied the beginning of this lease yet.
                Ok(_) => sleep(PAUSE).await,
                Err(error @ Error::Fatal(_)) => return Err(error),
                Err(_) => metrics::error(Trouble::Renew),
            }
        }
    }

    pub(super) async fn take(&self, shards: Vec<ShardId>) -> Result<Vec<Fence>, Error> {
        let by = self.join().await?.generation.0;
        let shards = shards.into_iter().map(|shard| shard.0).collect();
        Ok(self.change(Change::Acquire { by, shards }).await?.moved)
    }

    /// Hands shards over to `heir`, or to nobody.
    pub(super) async fn hand(
        &self,
        held: Vec<Fence>,
        heir: Option<Generation>,
    ) -> Result<Vec<Fence>, Error> {
        let Some(owner) = self.owner() else {
            // Without a lease, this node has already lost its shards.
            return Ok(Vec::new());
        };
        let change = Change::Hand {
            by: owner.generation.0,
            shards: held
                .into_iter()
                .map(|fence| (fence.shard.0, fence.epoch.0))
                .collect(),
            heir: heir.map(|heir| heir.0),
        };
        Ok(self.change(change).await?.moved)
    }

    /// Releases all shards and the lease. Without a majority, the lease expires instead.
    pub(super) async fn leave(&self) {
        if let Some(owner) = self.shared.lease.give_back()
            && !self.shared.is_out_of_service()
            && let Err(error) = self
                .change(Change::Leave {
                    by: owner.generation.0,
                })
                .await
        {
            tracing::warn!(%error, "the lease could not be given back; it will run out");
        }
    }

    /// Whether this node owns a shard under a valid lease, so that no other node can have written to it and the local
    /// copy is current.
    pub(super) fn owns(&self, shard: ShardId) -> bool {
        let lease = &self.shared.lease;
        let owns = |owner: Owner| read(&self.shared.ownership).owns(owner.generation, shard);
        !lease.left().is_zero() && lease.owner().is_some_and(owns)
    }
}

impl Leases for ReplicatedStore {
    fn join(&self) -> BoxFuture<'_, Result<Owner, Error>> {
        Box::pin(async move {
            let (lease, _alone) = (&self.shared.lease, self.shared.joining.lock().await);
            lease.lose_if_over("no renewal was answered");
            match lease.owner() {
                Some(owner) if self.is_alive(owner.generation) => return Ok(owner),
                Some(owner) => {
                    drop(lease.lose(owner.generation, "another node has declared this one dead"))
                }
                None => {}
            }
            // Without a majority, this fails before anything is proposed.
            self.barrier().await?;
            let (node, ttl_ms) = (
                lease.node().to_string(),
                u64::try_from(lease.ttl().as_millis()).unwrap_or(u64::MAX),
            );
            let sent = boot_time();
            let joined = self.change(Change::Join { node, ttl_ms }).await?.joined;
            let owner = lease.granted(joined.ok_or_else(|| lease.none())?, sent);
            tracing::info!(node = %owner.node, generation = %owner.generation, "joined");
            Ok(owner)
        })
    }

    fn identity(&self) -> BoxFuture<'_, Result<String, Error>> {
        Box::pin(std::future::ready(Ok(self.status().cluster)))
    }

    fn owner(&self) -> Option<Owner> {
        self.shared.lease.owner()
    }

    fn table(&self) -> BoxFuture<'_, Result<ShardTable, Error>> {
        Box::pin(async move {
            let report = self.report_soon().await?;
            let ownership = read(&self.shared.ownership);
            let leases = ownership.living().map(|(generation, life)| NodeLease {
                owner: ownership.owner(generation),
                remaining: Duration::from_millis(report.left(generation).unwrap_or(life.ttl_ms)),
            });
            Ok(ShardTable {
                shards: ownership.rows(),
                leases: leases.collect(),
            })
        })
    }

    fn transfer(
        &self,
        held: Vec<Fence>,
        heir: Generation,
    ) -> BoxFuture<'_, Result<Vec<Fence>, Error>> {
        Box::pin(self.hand(held, Some(heir)))
    }

    fn declare_dead(&self, which: Generation, ground: Death) -> BoxFuture<'_, Result<bool, Error>> {
        Box::pin(async move {
            let term = match ground {
                Death::Gone => None,
                Death::Expired => match self.report_soon().await? {
                    report if report.left(which.0) == Some(0) => Some(report.term),
                    _ => return Ok(!self.is_alive(which)),
                },
            };
            self.change(Change::DeclareDead {
                generation: which.0,
                term,
            })
            .await?;
            Ok(!self.is_alive(which))
        })
    }
}
