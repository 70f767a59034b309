//! Stores and reads what people and look-ups have found out about the calls of a run that have ended in doubt.
//!
//! The records are numbered [attachments](crane_store::attach), so any node can write one, and they are copied, restored
//! and removed with their run. A number is written only once. A writer that loses its number to another one reads that
//! record and decides again, so two answers never both settle a call.

use crane_core::run::{DoubtRecord, OutcomeCheck, Rejected};
use crane_core::{Json, Run, RunId};
use crane_store::tables::CHECKS;
use crane_store::{Error, Table, attach, attachment, checks_key, doubt_records_name};

use super::late;
use crate::support::error::{ChangeError, ReadError};
use crate::triggers::services::Services;

/// A reader's copy of a run that knows everything that is stored beside it.
#[derive(Debug)]
pub(crate) struct Informed {
    pub(crate) run: Run,
    pub(crate) records: Vec<DoubtRecord>,
}

impl Informed {
    /// Loads a run for a decision. Unlike a read for display, it fails unless everything could be read.
    pub(crate) async fn load(
        services: &Services,
        id: RunId,
    ) -> Result<Option<Box<Self>>, ReadError> {
        match services.load(id).await? {
            Some(run) => Ok(Some(Box::new(Self::of(services, run).await?))),
            None => Ok(None),
        }
    }

    /// Adds the records, the late results and the checks to a run that is folded from its events.
    pub(crate) async fn of(services: &Services, mut run: Run) -> Result<Self, ReadError> {
        let records = read(services, &run).await?;
        run.learn(records.clone());
        if run.may_have_late_results() {
            let results = late::read(services, &run).await?;
            run.show_late_results(results);
        }
        if run.needs_check() {
            run.outcome_checks = checks(services, &checks_key(&run)).await?;
        }
        Ok(Self { run, records })
    }

    /// Stores the record that `decide` returns, if any; that is durable when this returns. Returns that record.
    pub(crate) async fn add(
        &mut self,
        services: &Services,
        decide: impl Fn(&Run) -> Result<Option<DoubtRecord>, Rejected>,
    ) -> Result<Option<DoubtRecord>, ChangeError> {
        let (store, id) = (services.store.as_ref(), self.run.id);
        while let Some(record) = decide(&self.run)? {
            let name = name(&self.run, self.records.len());
            let text = serde_json::to_string(&record).map_err(invalid)?;
            match attach(store, id, &name, Json::from_string(text)).await {
                Err(Error::RowChanged { .. }) => return Err(ChangeError::NotFound(id)),
                written => written.map_err(ReadError::from)?,
            }
            let stored = read_one(services, id, &name).await?;
            let stored = stored.ok_or(ChangeError::NotFound(id))?;
            let is_own = stored == record;
            self.records.push(stored);
            self.run.learn(self.records.clone());
            if is_own {
                return Ok(Some(record));
            }
        }
        Ok(None)
    }
}

/// The records of a run, the oldest first.
pub(crate) async fn read(services: &Services, run: &Run) -> Result<Vec<DoubtRecord>, ReadError> {
    let mut records = Vec::new();
    if run.may_have_doubt_records() {
        while let Some(record) = read_one(services, run.id, &name(run, records.len())).await? {
            records.push(record);
        }
    }
    Ok(records)
}

async fn read_one(
    services: &Services,
    run: RunId,
    name: &str,
) -> Result<Option<DoubtRecord>, ReadError> {
    let stored = attachment(services.store.as_ref(), run, name).await?;
    let record = stored.map(|json| serde_json::from_str(json.as_str()));
    record.transpose().map_err(invalid)
}

fn name(run: &Run, number: usize) -> String {
    format!("{}/{number}", doubt_records_name(run))
}

fn invalid(error: impl std::fmt::Display) -> ReadError {
    ReadError::Damaged(format!("invalid record of a call in doubt: {error}"))
}

/// The checks of a round, oldest first. `key` is the round's [`checks_key`].
pub(crate) async fn checks(services: &Services, key: &str) -> Result<Vec<OutcomeCheck>, ReadError> {
    let mut checks = Vec::new();
    while let Some(check) = check(services, &format!("{key}/{}", checks.len())).await? {
        checks.push(check);
    }
    Ok(checks)
}

/// The check that is stored under a numbered key.
pub(crate) async fn check(
    services: &Services,
    key: &str,
) -> Result<Option<OutcomeCheck>, ReadError> {
    let stored = services.store.receipt(&Table::shared(CHECKS), key).await?;
    let check = stored.map(|json| serde_json::from_str(json.as_str()));
    check
        .transpose()
        .map_err(|error| ReadError::Damaged(format!("invalid check {key}: {error}")))
}
