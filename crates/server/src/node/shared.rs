//! Opens the PostgreSQL database that the nodes share. It waits a limited time for the database, and then takes a lease
//! under a name that no other living node has.

use std::sync::Arc;
use std::time::Duration;

use crane_actors::clock::Clock;
use crane_core::limits;
use crane_store::Error;
use crane_store::leases::{Leases, NodeLease, StoreClock};
use crane_store::postgres::{Options, PostgresStore};
use tokio::time::Instant;

use super::{Joined, OpenError};
use crate::config::{Config, PostgresConfig};
use crate::output;

/// Opens the store, retrying for a while if it is unavailable, and takes a lease.
pub(super) async fn open(
    config: &Config,
    postgres: &PostgresConfig,
    clock: &Clock,
    store_clock: &Arc<StoreClock>,
) -> Result<Joined, OpenError> {
    let begun = Instant::now();
    let mut noted = false;
    loop {
        let error = match try_open(config, postgres, clock, store_clock).await {
            Err(OpenError::Store(error @ Error::Unavailable(_))) => error,
            opened => return opened,
        };
        let patience = output::duration(limits::START_WAIT);
        if begun.elapsed() >= limits::START_WAIT {
            return Err(OpenError::Away { patience, error });
        }
        if !std::mem::replace(&mut noted, true) {
            output::note(&format!("{error}; trying for {patience}"));
        }
        tokio::time::sleep(limits::START_PAUSE).await;
    }
}

async fn try_open(
    config: &Config,
    postgres: &PostgresConfig,
    clock: &Clock,
    store_clock: &Arc<StoreClock>,
) -> Result<Joined, OpenError> {
    let now = clock.clone();
    let (url, name) = (postgres.url.reveal(), config.node.name.as_str());
    let options = Options {
        url_file: postgres.url.file(),
        store_clock: Some(store_clock.clone()),
        schema: postgres.schema.clone(),
        ttl: config.cluster.lease,
        ca: postgres.ca.clone(),
        allow_unsafe: postgres.allow_unsafe,
        durable_without_fsync: postgres.is_durable_without_fsync(),
        sql_views: postgres.sql_views,
        tenant_label: config.tenant_label.as_deref().map(str::to_owned),
        retention: config.store.retention,
        #[cfg(debug_assertions)]
        unfenced: super::unfenced::for_store(),
        ..Options::new(url, name, Arc::new(move || now.now()))
    };
    let store = Arc::new(PostgresStore::open(options).await?);
    join(store, config).await
}

/// Takes out a lease under the node's name.
pub(super) async fn join(store: Arc<dyn Leases>, config: &Config) -> Result<Joined, OpenError> {
    check_name(store.as_ref(), &config.node.name, config.cluster.lease).await?;
    Ok(Joined::of(store).await?)
}

/// Refuses a name that another living node has. A node that was just killed also leaves a lease behind, so only a lease
/// that is being renewed counts.
async fn check_name(store: &dyn Leases, name: &str, ttl: Duration) -> Result<(), OpenError> {
    let before = namesakes(store, name).await?;
    if before.is_empty() {
        return Ok(());
    }
    // Longer than the time between two renewals.
    let pause = ttl / 3;
    tokio::time::sleep(pause).await;
    let after = namesakes(store, name).await?;
    let is_renewed = |now: &&NodeLease| {
        let mut earlier = before.iter();
        let was = earlier.find(|was| was.owner == now.owner);
        was.is_none_or(|was| now.remaining + pause / 2 > was.remaining)
    };
    match after.iter().find(is_renewed) {
        Some(_) => Err(OpenError::NameTaken(name.to_owned())),
        None => Ok(()),
    }
}

async fn namesakes(store: &dyn Leases, name: &str) -> Result<Vec<NodeLease>, Error> {
    let leases = store.table().await?.leases.into_iter();
    let living =
        leases.filter(|lease| !lease.remaining.is_zero() && lease.owner.node.as_str() == name);
    Ok(living.collect())
}
