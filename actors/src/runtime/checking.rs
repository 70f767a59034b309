//! Stores and reads the record that a person has checked the unknown outcomes of an ended run.
//!
//! The record is the receipt of a write without rows. So any node can write it, and retention removes it with its
//! run. A receipt never changes, so a correction is a further one with the next number.

use std::collections::BTreeMap;
use std::sync::Arc;

use crane_core::run::{OutcomeCheck, Rejected};
use crane_core::{Json, Run, RunId, limits};
use crane_store::{Receipt, RowWrite, Table, Write, commit};
use serde_json::json;

use super::{ChangeError, ReadError, Runtime};
use crate::activity::{AuditKind, AuditNote};

const TABLE: &str = "crane.checks";

impl Runtime {
    /// Records that a person has checked the unknown outcomes of an ended run; that is durable when this returns.
    /// Another comment corrects the record. A repeat with the same comment, or without one, changes nothing.
    ///
    /// # Errors
    /// No such run, it has not ended or has no unknown outcome, the comment is too long, there are too many
    /// corrections, or the store fails.
    pub async fn mark_checked(
        &self,
        id: RunId,
        comment: Option<String>,
        by: Option<Arc<str>>,
    ) -> Result<Run, ChangeError> {
        let most = limits::CHECK_COMMENT_CHARS;
        let length = comment.as_deref().map_or(0, |text| text.chars().count());
        if length > most {
            let problem = format!("the comment has {length} characters; use at most {most}");
            return Err(Rejected::TooLarge(problem.into()).into());
        }
        let mut run = self.load(id).await?.ok_or(ChangeError::NotFound(id))?;
        if !run.status().is_ended() {
            return Err(Rejected::CheckBeforeEnd.into());
        }
        if run.unknown_calls().next().is_none() {
            return Err(Rejected::NothingToCheck.into());
        }
        let (key, at) = (key(&run), self.now());
        let check = OutcomeCheck { by, at, comment };
        let differs = |old: &OutcomeCheck| check.comment.is_some() && old.comment != check.comment;
        let (mut count, mut latest) = self.latest_check(&key).await?;
        while latest.as_deref().is_none_or(differs) {
            if count >= limits::CHECKS_PER_ROUND {
                return Err(Rejected::TooManyChecks(count).into());
            }
            latest = self.store_check(id, &numbered(&key, count), &check).await?;
            count += 1;
        }
        run.outcomes_checked = latest;
        Ok(run)
    }

    /// Returns the check that is stored under `key` afterwards: another request may have been first.
    async fn store_check(
        &self,
        id: RunId,
        key: &str,
        check: &OutcomeCheck,
    ) -> Result<Option<Arc<OutcomeCheck>>, ReadError> {
        let mut write = RowWrite::new(Table::shared(TABLE), BTreeMap::new());
        write.receipt = Some(Receipt {
            key: key.to_owned(),
            run: Some(id),
            result: Json::from_value(&json!(check)),
        });
        commit(self.services.store.as_ref(), Write::Rows(write)).await?;
        let stored = self.stored_check(key).await?;
        if stored.as_deref() == Some(check) {
            let (subject, detail) = (format!("run {id}"), "its unknown outcomes were checked");
            self.activity().audit.record(AuditNote {
                by: check.by.clone(),
                run: Some(id),
                ..AuditNote::new(AuditKind::Order, "mark_checked", &subject, detail)
            });
        }
        Ok(stored)
    }

    /// Adds the check of a run, if it has one. If that cannot be read, the run is shown as not checked: it must stay
    /// readable in a cluster without a majority.
    pub(super) async fn with_check(&self, mut run: Run) -> Run {
        if run.has_ended_with_unknown_calls() {
            match self.latest_check(&key(&run)).await {
                Ok((_, check)) => run.outcomes_checked = check,
                Err(error) => {
                    tracing::warn!(run_id = %run.id, %error, "cannot read whether a run was checked");
                }
            }
        }
        run
    }

    /// How many checks a round has, and the last of them.
    async fn latest_check(
        &self,
        key: &str,
    ) -> Result<(usize, Option<Arc<OutcomeCheck>>), ReadError> {
        let (mut count, mut latest) = (0, None);
        while let Some(check) = self.stored_check(&numbered(key, count)).await? {
            (count, latest) = (count + 1, Some(check));
        }
        Ok((count, latest))
    }

    async fn stored_check(&self, key: &str) -> Result<Option<Arc<OutcomeCheck>>, ReadError> {
        let table = Table::shared(TABLE);
        let stored = self.services.store.receipt(&table, key).await?;
        let check = stored.map(|json| serde_json::from_str(json.as_str()).map(Arc::new));
        check
            .transpose()
            .map_err(|error| ReadError::Damaged(format!("invalid check {key}: {error}")))
    }
}

/// A later round can have other unknown outcomes, and so can a later run with the same idempotency key.
fn key(run: &Run) -> String {
    format!("{}/{}/{}", run.id, run.created_at.0, run.round)
}

fn numbered(key: &str, number: usize) -> String {
    format!("{key}/{number}")
}
