//! Resolves the *seeds*, the configured nodes through which gossip joins the cluster. A name may have several
//! addresses, and they may change.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use tracing::debug;

use crate::network;

/// Longest time for one name.
pub(crate) const LOOKUP: Duration = Duration::from_secs(2);

/// The seeds that are socket addresses already, and so need no look-up.
pub(crate) fn addresses(seeds: &[String]) -> Vec<String> {
    let is_address = |seed: &&String| seed.parse::<SocketAddr>().is_ok();
    seeds.iter().filter(is_address).cloned().collect()
}

/// All addresses of all seeds, but `own`. All are looked up at once.
pub(crate) async fn look_up(seeds: Vec<String>, own: SocketAddr) -> BTreeSet<SocketAddr> {
    let looked_up = seeds.iter().map(async |seed| {
        let found = tokio::time::timeout(LOOKUP, network::current().resolve(seed)).await;
        match found {
            Ok(Ok(addresses)) => Some(addresses),
            Ok(Err(error)) => {
                debug!(%seed, %error, "a seed is not found");
                None
            }
            Err(_) => {
                debug!(%seed, "looking a seed up takes too long");
                None
            }
        }
    });
    let looked_up = join_all(looked_up).await;
    let mut found: BTreeSet<SocketAddr> = looked_up.into_iter().flatten().flatten().collect();
    found.remove(&own);
    found
}
