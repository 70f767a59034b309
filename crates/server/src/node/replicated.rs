//! Opening this node's copy of the replicated store. The node waits for the other nodes without a limit,
//! since they may start much later, and prints what it waits for.

use std::path::Path;
use std::sync::Arc;

use crane_actors::clock::Clock;
use crane_core::{NodeName, limits};
use crane_store::leases::StoreClock;
use crane_store::replicated::{Options, ReplicatedStore};
use crane_store::{Error, RunStore as _};

use super::{Joined, OpenError, store_options};
use crate::cluster::Port;
use crate::config::Config;
use crate::output;
use crate::server::systemd;

/// Returns when this node is a member and its copy is up to date.
pub(super) async fn open(
    config: &Config,
    port: &Port,
    clock: &Clock,
    store_clock: Arc<StoreClock>,
) -> Result<Arc<ReplicatedStore>, OpenError> {
    refuse_separate_store(&config.node.data)?;
    let (local, name) = (
        store_options(config, clock),
        NodeName::new(config.node.name.clone()),
    );
    let options = Options {
        seeds: config.cluster.seeds.clone(),
        ttl: config.cluster.lease,
        log_bytes: config.store.log_bytes,
        copy_rate: config.store.copy_rate,
        notify: Arc::new(report),
        #[cfg(debug_assertions)]
        unfenced: super::unfenced::for_store(),
        ..Options::new(local, name, port.address.clone(), port.streams.clone())
    };
    Ok(Arc::new(
        ReplicatedStore::open_with_clock(options, Some(store_clock)).await?,
    ))
}

/// Refuses a data directory from an older kind of cluster, in which each node had its own store. The operator has to
/// choose which store to keep, since founding a replicated cluster changes it for good.
fn refuse_separate_store(data: &Path) -> Result<(), Error> {
    let file = data.join("generation");
    if !file.exists() {
        return Ok(());
    }
    let (data, file) = (data.display(), file.display());
    let problem = format!(
        "{data} is from a cluster in which each node kept its own runs. Nodes now replicate one store, and stores \
         cannot be merged. Nothing was changed. Stop all nodes, and then:\n  \
         on the one node whose data the cluster keeps: rm {file}\n  \
         on each other node: mv {data} {data}.old\n\
         Start all nodes again. To finish the other runs: crane serve --data {data}.old, without cluster settings"
    );
    Err(Error::Unsuitable(problem.into()))
}

/// Takes out a lease. The majority may be lost again since [`open`]; the node then continues to wait.
pub(super) async fn join(store: &Arc<ReplicatedStore>) -> Result<Joined, OpenError> {
    let mut is_reported = false;
    loop {
        match Joined::of(store.clone()).await {
            Ok(joined) => return Ok(joined),
            Err(error @ Error::Unavailable(_)) => {
                if !std::mem::replace(&mut is_reported, true) {
                    report(&format!("{error}; waiting for the other nodes"));
                }
                tokio::time::sleep(limits::START_PAUSE).await;
            }
            Err(error) => {
                if let Err(error) = store.close().await {
                    tracing::warn!(%error, "the store was not closed cleanly");
                }
                return Err(error.into());
            }
        }
    }
}

fn report(progress: &str) {
    output::note(progress);
    systemd::status(progress);
}
