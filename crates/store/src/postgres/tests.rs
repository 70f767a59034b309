//! The store in PostgreSQL against the suite, with a private server; the folder beside this file
//! holds what only this store promises.

#![allow(clippy::unwrap_used)]

mod check;
mod chunks;
mod fences;
mod files;
mod format1;
mod history;
mod kit;
mod large;
mod outage;
mod paused;
mod payloads;
mod proxy;
mod publications;
mod rewound;
mod server;
mod setup;
mod shards;
mod threads;

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;

use super::Options;
use crate::RunStore;
use crate::conformance::{Open, Retire};
use kit::TestClock;
use server::Server;

/// Opens the store in a database of its own each time.
fn open_and_retire() -> (Open, Retire) {
    let server = Server::shared();
    let url = server.url(&server.database());
    let clock = TestClock::default();
    let ticking = clock.clone();
    let open: Open = Box::new(move || {
        let options = Options::new(&url, "a", ticking.as_clock());
        async move {
            let store = kit::open(options).await.unwrap();
            let store: Arc<dyn RunStore> = Arc::new(store);
            store
        }
        .boxed()
    });
    let retire: Retire = Box::new(move |store| {
        clock.advance(Duration::from_secs(365 * 24 * 3600));
        async move { store.checkpoint().await.unwrap() }.boxed()
    });
    (open, retire)
}

crate::conformance_suite!(#[ignore = "needs PostgreSQL"] open_and_retire().0, retire: open_and_retire());
