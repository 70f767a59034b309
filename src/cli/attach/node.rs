//! `crane attach --node`: the embedded node that all *scripts* (users' programs with an SDK) of a data directory share.
//! Each process that needs the node holds a shared lock on the file `users`, and the node exits after the last of them
//! has released it.
//!
//! It resumes all runs and fires schedules as `crane serve` does, but it listens only on a free loopback port, with the
//! token that the process which started it chose.

use std::fs::File;
use std::io;
use std::sync::Arc;

use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::LOOK;
use crate::cli::endpoint::LocalEndpoint;
use crate::cli::failure::Failure;
use crate::cli::folder::Folder;
use crate::cli::place::Data;
use crate::cli::session::{self, Access, LocalNode};
use crate::cli::supervised::WorkOptions;
use crate::life::{Life, Phase};
use crate::metrics;

/// Serves until no process needs the node any more.
pub(super) async fn serve(data: &Data) -> Result<u8, Failure> {
    // The terminal and the process group of the first script may end long before the last script.
    let _ = rustix::process::setsid();
    let config = data.find()?;
    let folder = Folder::of(&config.node.data);
    let token = folder.token().map_err(|error| folder.unusable(&error))?;
    let users = folder.users().map_err(|error| folder.unusable(&error))?;
    // Install the metrics before the node opens, since the node looks up its metric handles then.
    metrics::install().map_err(|error| Failure::failed(error.to_string()))?;
    let work = async |local: &LocalNode| {
        let (runtime, life) = (local.node.runtime(), Life::default());
        let endpoint = LocalEndpoint::with_token(&local.node, &config, life.clone(), token);
        let endpoint = endpoint
            .map_err(|error| Failure::failed(format!("cannot listen on 127.0.0.1: {error}")))?;
        runtime.set_public_url(config.api.public_url.as_deref().unwrap_or(endpoint.url()));
        let unused = until_unused(users, || runtime.has_proxied_calls());
        tokio::select! {
            _ = unused => {}
            () = life.reached(Phase::Leaving) => {}
            () = Box::pin(runtime.keep_schedules()) => {}
        }
        Ok(0)
    };
    let workers = WorkOptions::default();
    Box::pin(session::with_node(data, Access::ResumeAll, &workers, work)).await
}

/// Returns with an exclusive lock on `users`, once no process needs the node and no model call of a script is running.
/// Such a call is paid for already, and the script's next process can still get its answer.
async fn until_unused(users: File, has_calls: impl Fn() -> bool) -> io::Result<()> {
    let users = Arc::new(users);
    loop {
        let waiting = users.clone();
        spawn_blocking(move || waiting.lock()).await??;
        if !has_calls() {
            // The system releases the lock when this process has ended.
            std::mem::forget(users);
            return Ok(());
        }
        // Meanwhile the node holds the lock shared, like a user. New scripts can then attach, and the last script need
        // not wait for the node to end.
        users.unlock()?;
        users.lock_shared()?;
        while has_calls() {
            sleep(LOOK).await;
        }
        users.unlock()?;
    }
}
