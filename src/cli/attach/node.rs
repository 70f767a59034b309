//! `crane attach --node`: the node that the scripts of a data directory share, and that ends after the last of them.
//!
//! It resumes all runs and keeps schedules as `crane serve` does, but it listens only on a port of its own, with the
//! token that its starter has chosen.

use tokio::task::spawn_blocking;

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
    // Before the node, which looks up its handles when it is opened.
    metrics::install().map_err(|error| Failure::failed(error.to_string()))?;
    let work = async |local: &LocalNode| {
        let (runtime, life) = (local.node.runtime(), Life::default());
        let endpoint = LocalEndpoint::with_token(&local.node, &config, life.clone(), token);
        let endpoint = endpoint
            .map_err(|error| Failure::failed(format!("cannot listen on 127.0.0.1: {error}")))?;
        runtime.set_public_url(config.api.public_url.as_deref().unwrap_or(endpoint.url()));
        // The system releases the lock when this process has ended.
        let unused = spawn_blocking(move || users.lock().map(|()| std::mem::forget(users)));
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
