//! The replicated store against the suite, as a follower among three. The folder beside this file has what only this
//! store promises.

#![allow(clippy::unwrap_used, clippy::disallowed_methods)]

mod chunks;
mod copies;
mod erasure;
mod files;
mod founding;
mod kit;
mod large;
mod leases;
mod members;
mod network;
mod random;
mod retention;

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::sync::OnceCell;

use crate::RunStore;
use crate::conformance::{Open, Retire};
use kit::{Site, join};

/// Opens the node `c`, after `others` have founded its cluster.
fn open_among(others: &'static [&'static str]) -> (Open, Retire) {
    let site = Arc::new(Site::new(|options| options.local.segment_bytes = 256 << 10));
    let (clock, running) = (site.clock.clone(), Arc::new(OnceCell::new()));
    let open: Open = Box::new(move || {
        let (site, running) = (Arc::clone(&site), Arc::clone(&running));
        async move {
            running.get_or_init(|| site.start_all(others)).await;
            Arc::new(join(&site, "c", others).await) as Arc<dyn RunStore>
        }
        .boxed()
    });
    let retire: Retire = Box::new(move |store| {
        clock.advance(Duration::from_secs(365 * 24 * 3600));
        async move { store.checkpoint().await.unwrap() }.boxed()
    });
    (open, retire)
}

mod as_one_of_three {
    use super::open_among;

    crate::conformance_suite!(#[ignore = "slow"] open_among(&["a", "b"]).0, retire: open_among(&["a", "b"]));
}
