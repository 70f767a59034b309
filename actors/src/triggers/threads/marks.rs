//! Revokes chat passes (the tokens of chat pages) when their thread or tenant is erased. Erasing writes a *mark*, a row
//! with the id of the erasing job.
//!
//! A pass is not stored, so it carries the marks that existed when it was made, and is refused once there is a newer
//! one. That needs no comparison of clocks.
//!
//! The first row in the table of threads locks older releases out of a store, so erasing writes no mark until the first
//! pass has been made.

use std::collections::BTreeMap;

use crane_core::concurrency::thread::Thread;
use crane_core::{Json, RunId, Timestamp, limits};
use crane_store::{ClusterFeature, Error, Row, RowWrite, Write, commit};
use serde::{Deserialize, Serialize};

use super::rows::{self, ERASED, PASSES, parse, row};
use super::updates::{Writing, all_lines};
use crate::mail::submit::subject::Subject;
use crate::triggers::services::Services;

/// The jobs that have recently erased a thread, and its tenant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EraseMarks {
    #[serde(skip_serializing_if = "Option::is_none")]
    thread: Option<RunId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tenant: Option<RunId>,
}

impl EraseMarks {
    /// Whether the thread or its tenant was erased since it had the marks `then`.
    pub fn revokes(&self, then: &Self) -> bool {
        let is_new = |now: Option<RunId>, then| now.is_some() && now != then;
        is_new(self.thread, then.thread) || is_new(self.tenant, then.tenant)
    }
}

#[derive(Serialize, Deserialize)]
struct Mark {
    job: RunId,
    at: Timestamp,
}

/// The marks of a thread as they are now.
pub(crate) async fn read(services: &Services, thread: &Thread) -> Result<EraseMarks, Error> {
    let mut marks = EraseMarks::default();
    if services.store.supports(ClusterFeature::LargeTables).await? {
        marks.thread = job_in(services, &key(thread.line())).await?;
        if let Some(tenant) = &thread.tenant {
            marks.tenant = job_in(services, &key_of_tenant(tenant)).await?;
        }
    }
    Ok(marks)
}

/// The marks for a new pass. From now on, erasing leaves marks in this store.
pub(crate) async fn watch(services: &Services, thread: &Thread) -> Result<EraseMarks, Error> {
    if !has_passes(services).await? {
        let write = change(PASSES.to_owned(), Some(Json::null()));
        commit(services.store.as_ref(), Write::Rows(write)).await?;
    }
    read(services, thread).await
}

/// Marks the thread or the tenant that a job erases, whether or not it has any rows.
pub(crate) async fn set(services: &Services, subject: &Subject, job: RunId) -> Result<(), Error> {
    let (key, line) = match subject {
        Subject::Thread(line) => (key(*line), *line),
        Subject::Tenant(name) => (key_of_tenant(name), all_lines()),
        Subject::Run(_) | Subject::Turn(..) => return Ok(()),
    };
    if !has_passes(services).await? || job_in(services, &key).await? == Some(job) {
        return Ok(());
    }
    let at = services.clock.now();
    let write = change(key, Some(row(&Mark { job, at })?));
    let writing = Writing::to_line(services, line);
    let result = commit(services.store.as_ref(), Write::Rows(write)).await;
    writing.end(&result);
    result
}

/// Deletes a mark if all passes from before it have expired, unless it has just been replaced.
pub(super) async fn remove_if_old(services: &Services, row: Row) -> Result<(), Error> {
    let mark: Mark = parse(&row.value)?;
    if services.clock.for_expiry().since(mark.at) < limits::ERASE_MARK {
        return Ok(());
    }
    let mut write = change(row.key.clone(), None);
    write.expected.insert(row.key, Some(row.value));
    match commit(services.store.as_ref(), Write::Rows(write)).await {
        Err(Error::RowChanged { .. }) => Ok(()),
        other => other,
    }
}

async fn has_passes(services: &Services) -> Result<bool, Error> {
    let store = &services.store;
    Ok(store.supports(ClusterFeature::LargeTables).await?
        && store.row(&rows::table(), PASSES).await?.is_some())
}

async fn job_in(services: &Services, key: &str) -> Result<Option<RunId>, Error> {
    let row = services.store.row(&rows::table(), key).await?;
    let mark: Option<Mark> = row.as_ref().map(parse).transpose()?;
    Ok(mark.map(|mark| mark.job))
}

fn change(key: String, value: Option<Json>) -> RowWrite {
    RowWrite::new(rows::table(), BTreeMap::from([(key, value)]))
}

fn key(id: RunId) -> String {
    format!("{ERASED}{id}")
}

/// The key of a tenant's mark. It contains a hash, since the name itself is to be erased.
fn key_of_tenant(name: &str) -> String {
    key(RunId::from_key("crane.erased", name))
}
