//! Stores *late warnings*: what a cancelled function says about its skipped clean-up calls after its run has ended. An
//! ended run takes no events, so each is an [attachment](crane_store::attach), and is added when the run is read.
//!
//! The attachments of a run are numbered without gaps, so a run that has none costs its readers one read.

use crane_core::warning::Warning;
use crane_core::workflow::Answer;
use crane_core::{Json, Run, limits};
use crane_store::{Error, attach, attachment};

use crate::support::error::ReadError;
use crate::tasks::token::TaskId;
use crate::triggers::services::Services;

/// Stores those of an entry's `if_cancelled` that have come too late for the journal, and adds them to its answer. If
/// the store is away, the answer becomes `later`, so that the worker sends the entry again.
pub(super) async fn keep(services: &Services, id: TaskId, sent: &[Warning], answer: &mut Answer) {
    if sent.is_empty() {
        return;
    }
    match Box::pin(keep_due(services, id, sent)).await {
        Ok(kept) => answer.warnings.extend(kept),
        // The run was erased.
        Err(ReadError::Store(Error::RowChanged { .. })) => {}
        Err(ReadError::Store(Error::Unavailable(_) | Error::LeaseLost { .. })) => {
            *answer = Answer::later();
        }
        Err(error) => tracing::warn!(run_id = %id.run, %error, "a late warning was not stored"),
    }
}

async fn keep_due(
    services: &Services,
    id: TaskId,
    sent: &[Warning],
) -> Result<Vec<Warning>, ReadError> {
    let Some(mut run) = services.load(id.run).await? else {
        return Ok(Vec::new());
    };
    // The declarations say which kinds a workflow is quiet about.
    run.use_catalog(services.tools.current());
    let due = run.late_warnings(id.step, id.attempt, sent);
    for warning in &due {
        keep_one(services, &run, warning).await?;
    }
    Ok(due)
}

/// Stores a warning under the first free number, unless the run has it already or has no room.
async fn keep_one(services: &Services, run: &Run, warning: &Warning) -> Result<(), Error> {
    for number in 0..limits::WARNINGS {
        let mut found = stored(services, run, number).await?;
        if found.is_none() {
            let value = Json::from_value(&serde_json::json!(warning));
            attach(services.store.as_ref(), run.id, &name(run, number), value).await?;
            // Another function of the run may have taken the number first.
            found = stored(services, run, number).await?;
            if found.as_ref() == Some(warning) {
                services.metrics.count_warning(warning);
            }
        }
        if found.is_none_or(|it| it.kind == warning.kind && it.message == warning.message) {
            break;
        }
    }
    Ok(())
}

/// The late warnings of a run, oldest first.
pub(crate) async fn read(services: &Services, run: &Run) -> Result<Vec<Warning>, Error> {
    let mut found = Vec::new();
    while let Some(warning) = stored(services, run, found.len()).await? {
        found.push(warning);
    }
    Ok(found)
}

async fn stored(services: &Services, run: &Run, number: usize) -> Result<Option<Warning>, Error> {
    let value = attachment(services.store.as_ref(), run.id, &name(run, number)).await?;
    let warning = value.map(|value| serde_json::from_str(value.as_str()));
    let invalid = |error| Error::Schema(format!("invalid late warning: {error}"));
    warning.transpose().map_err(invalid)
}

/// The time of its creation tells the run from an earlier one with the same id.
fn name(run: &Run, number: usize) -> String {
    format!("warnings/{}/{number}", run.created_at.0)
}
