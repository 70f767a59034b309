//! The routes for backups of the store. A backup may take longer than any request, so it runs in the background, and
//! the list of backups shows its outcome.

use std::collections::VecDeque;
use std::panic::AssertUnwindSafe;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::Json;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use crane_actors::clock::Clock;
use crane_api_types::{Backup, ErrorType, NewBackup};
use futures_util::FutureExt as _;
use tokio::task::JoinSet;

use super::audit::Auditor;
use super::operate::{BODY_BYTES, invalid};
use crate::api::http::body;
use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::state::Api;
use crate::backup::check_target;
use crate::life::Phase;
use crate::node::Node;

/// How many backups the list keeps.
const KEPT: usize = 16;

pub(super) fn routes() -> Routes {
    Routes::default().under_base(handlers!(post_backup, get_backups))
}

/// The last backups of this process, newest first. Only the newest can be running.
#[derive(Debug, Default)]
pub(in crate::api) struct BackupList {
    list: Arc<Mutex<VecDeque<Backup>>>,
    task: Mutex<JoinSet<()>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl BackupList {
    /// Starts `backup` of the store of `node`, unless another one is running.
    fn start(&self, node: Node, backup: Backup) -> Result<(), ApiError> {
        let mut list = lock(&self.list);
        if let Some(other) = list.front().filter(|other| other.status == "running") {
            let detail = format!("a backup to {} is running; wait for its end", other.path);
            return Err(ApiError::new(ErrorType::Conflict, detail));
        }
        list.truncate(KEPT - 1);
        list.push_front(backup.clone());
        let list = self.list.clone();
        let mut task = lock(&self.task);
        while task.try_join_next().is_some() {}
        task.spawn(async move {
            let ended = write(&node, backup).await;
            if let Some(newest) = lock(&list).front_mut() {
                *newest = ended;
            }
        });
        Ok(())
    }
}

/// Writes the backup, and returns it with its outcome.
async fn write(node: &Node, mut backup: Backup) -> Backup {
    let writing = async { node.store().backup(PathBuf::from(&backup.path)).await };
    let outcome = match AssertUnwindSafe(writing).catch_unwind().await {
        Ok(outcome) => outcome.map_err(|error| error.to_string()),
        Err(_) => Err("an internal error; see the log of the node".to_owned()),
    };
    let path = &backup.path;
    match outcome {
        Ok(written) => {
            tracing::info!(path, bytes = written.bytes, "a backup has completed");
            backup.status = "completed".to_owned();
            (backup.files, backup.bytes) = (Some(written.files), Some(written.bytes));
        }
        Err(error) => {
            tracing::warn!(path, error, "a backup has failed");
            backup.status = "failed".to_owned();
            backup.error = Some(error);
        }
    }
    backup
}

/// Starts a backup of the store into a directory on the machine of this node, while runs continue.
///
/// The backup is consistent, and in a cluster it has the runs of all nodes; without a majority it may lack the
/// latest ones. `GET /admin/backups` of the same node has its outcome; `crane store restore` reads it.
#[utoipa::path(
    post, path = "/admin/backups", tag = "operating", operation_id = "start_backup",
    request_body = NewBackup,
    responses(
        (status = ACCEPTED, description = "The backup is running", body = Backup),
        (status = CONFLICT, description = "Another backup is running, or the runs are in PostgreSQL", body = crane_api_types::ApiError),
        (status = SERVICE_UNAVAILABLE, description = "The node is stopping", body = crane_api_types::ApiError),
    ),
)]
async fn post_backup(
    auditor: Auditor,
    State(api): State<Api>,
    request: Request,
) -> Result<(StatusCode, Json<Backup>), ApiError> {
    let NewBackup { path } =
        body::read_options(request, body::BodyLimit::fixed(BODY_BYTES)).await?;
    if path.is_empty() {
        return Err(invalid("path", "is missing"));
    }
    let Some(data) = api.node.data().map(PathBuf::from) else {
        let detail = "this node has no data directory; to back up PostgreSQL, use pg_dump";
        return Err(ApiError::new(ErrorType::Conflict, detail));
    };
    if api.life.phase() != Phase::Serving {
        return Err(ApiError::stopping());
    }
    let target = PathBuf::from(&path);
    let checked = tokio::task::spawn_blocking(move || check_target(&data, &target)).await;
    let checked = checked.map_err(ApiError::internal)?;
    checked.map_err(|reason| invalid("path", reason))?;
    let backup = Backup {
        node: api.name.clone(),
        path,
        started_at: Clock::system().now(),
        status: "running".to_owned(),
        files: None,
        bytes: None,
        error: None,
    };
    api.backups().start(api.node.clone(), backup.clone())?;
    let detail = format!("a backup to {} was started", backup.path);
    auditor.record("backup", &format!("node {}", api.name), &detail);
    Ok((StatusCode::ACCEPTED, Json(backup)))
}

/// Lists the last 16 backups of this node since its start, newest first.
#[utoipa::path(
    get, path = "/admin/backups", tag = "operating", operation_id = "list_backups",
    responses((status = OK, description = "The backups", body = Vec<Backup>)),
)]
async fn get_backups(State(api): State<Api>) -> Json<Vec<Backup>> {
    Json(lock(&api.backups().list).iter().cloned().collect())
}
