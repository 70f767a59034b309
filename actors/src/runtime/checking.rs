//! Stores and reads the record, or *mark*, that a person has checked the unknown outcomes of an ended run.
//!
//! The record is stored as a *receipt*, the store's note of a write, here of one without rows. So any node can write
//! it, and retention removes it with its run. A receipt never changes, so a correction or a withdrawal is another
//! receipt with the next number.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;

use crane_core::run::{OutcomeCheck, Precondition, Rejected, Rest};
use crane_core::{Json, Run, RunId, Seq, limits};
use crane_store::tables::CHECKS as TABLE;
use crane_store::{Receipt, RowWrite, Table, Write, checks_key, commit};
use futures_util::{StreamExt as _, stream};
use serde_json::json;

use super::{ChangeError, ReadError, Runtime};
use crate::observe::activity::{AuditKind, AuditNote};
use crate::workers::{doubt_records, late, late_warnings};

impl Runtime {
    /// Records that a person has checked the unknown outcomes of an ended run; that is durable when this returns.
    /// Another comment corrects the record. A repeat with the same comment, or without one, changes nothing.
    /// With `withdrawn`, the record states that the run is not checked after all.
    ///
    /// # Errors
    /// No such run, it has not ended or has neither a call in doubt nor undos left, the comment is too long, there are too many
    /// corrections, or the store fails.
    pub async fn mark_checked(
        &self,
        id: RunId,
        comment: Option<String>,
        withdrawn: bool,
        by: Option<Arc<str>>,
    ) -> Result<Run, ChangeError> {
        self.mark_checked_if(id, None, comment, withdrawn, by).await
    }

    /// As [`Runtime::mark_checked`], but only if the precondition holds for the state of the run that the mark covers.
    /// That is its current round and its *late results*, which workers reported after their attempts had ended.
    ///
    /// # Errors
    /// As for [`Runtime::mark_checked`], and the run refuses the mark if the precondition does not hold.
    #[doc(hidden)]
    pub async fn mark_checked_if(
        &self,
        id: RunId,
        precondition: Option<Precondition>,
        comment: Option<String>,
        withdrawn: bool,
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
        if !run.needs_check() {
            return Err(Rejected::NothingToCheck.into());
        }
        if precondition.is_some_and(|precondition| !precondition.holds_for(&run)) {
            let (input, status) = ("this mark", run.status());
            return Err(Rejected::WrongStatus { input, status }.into());
        }
        // Date the mark no earlier than any late result, so that it covers all of them even if another node's clock is
        // ahead.
        let at = run
            .late_results()
            .iter()
            .map(|late| late.at)
            .fold(self.now(), Ord::max);
        let key = checks_key(&run);
        let check = OutcomeCheck {
            by,
            at,
            comment,
            withdrawn,
        };
        run.outcome_checks = doubt_records::checks(&self.services, &key).await?;
        while is_new(&run, &check) {
            let count = run.outcome_checks.len();
            // A withdrawal is allowed above the limit, which must not keep a run off the list of unknown outcomes.
            let ends_mark = withdrawn && run.outcomes_checked().is_some();
            if count >= limits::CHECKS_PER_ROUND && !ends_mark {
                return Err(Rejected::TooManyChecks(count).into());
            }
            let stored = self.store_check(id, &numbered(&key, count), &check).await?;
            let stored = stored.ok_or(ChangeError::NotFound(id))?;
            run.outcome_checks.push(stored);
        }
        Ok(run)
    }

    /// Loads runs that the store lists as possibly having an unknown outcome, and returns those that have an unchecked
    /// one or cannot be folded. It tells the store which runs have no unknown outcome, so that they are not read again.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn with_unchecked_calls(
        &self,
        runs: Vec<RunId>,
    ) -> Result<BTreeSet<RunId>, ReadError> {
        let reads = stream::iter(runs).map(|id| async move {
            // Reading a run from memory never yields, and callers read thousands.
            tokio::task::yield_now().await;
            (id, Box::pin(self.load(id)).await)
        });
        let mut reads = pin!(reads.buffered(limits::PARALLEL_READS));
        let (mut unchecked, mut certain) = (BTreeSet::new(), Vec::new());
        while let Some((id, read)) = reads.next().await {
            match read {
                Ok(Some(run)) if run.unchecked_calls().next().is_some() => _ = unchecked.insert(id),
                // A busy run is about to change, and an older node may not tell PostgreSQL of that at once.
                Ok(Some(run)) if !run.may_need_check() && run.rest() != Rest::Busy => {
                    certain.push((id, run.seq));
                }
                Ok(_) => {}
                Err(error) if error.is_damage() => _ = unchecked.insert(id),
                Err(error) => return Err(error),
            }
        }
        self.mark_certain(certain).await;
        Ok(unchecked)
    }

    /// Takes runs out of the store's index of runs in doubt, unless they have changed since these events.
    pub(super) async fn mark_certain(&self, certain: Vec<(RunId, Seq)>) {
        if !certain.is_empty()
            && let Err(error) = self.services.store.mark_certain(certain).await
        {
            tracing::warn!(%error, "cannot record which runs have no unknown outcome");
        }
    }

    /// Returns the check that is stored under `key` afterwards: another request may have been first.
    async fn store_check(
        &self,
        id: RunId,
        key: &str,
        check: &OutcomeCheck,
    ) -> Result<Option<OutcomeCheck>, ReadError> {
        let mut write = RowWrite::new(Table::shared(TABLE), BTreeMap::new());
        write.receipt = Some(Receipt {
            key: key.to_owned(),
            run: Some(id),
            result: Json::from_value(&json!(check)),
        });
        commit(self.services.store.as_ref(), Write::Rows(write)).await?;
        let stored = doubt_records::check(&self.services, key).await?;
        if stored.as_ref() == Some(check) {
            let subject = format!("run {id}");
            let detail = match check.withdrawn {
                true => "the check of its unknown outcomes was withdrawn",
                false => "its unknown outcomes were checked",
            };
            self.activity().audit.record(AuditNote {
                by: check.by.clone(),
                run: Some(id),
                ..AuditNote::new(AuditKind::Order, "mark_checked", &subject, detail)
            });
        }
        Ok(stored)
    }

    /// A run with its late results and settlements, for a decision that must not overlook one.
    ///
    /// # Errors
    /// When the store fails, also if it has returned the run itself.
    #[doc(hidden)]
    pub async fn load_with_late_results(&self, id: RunId) -> Result<Option<Run>, ReadError> {
        let Some(mut run) = self.folded(id).await? else {
            return Ok(None);
        };
        let records = doubt_records::read(&self.services, &run).await?;
        run.learn(records);
        if run.may_have_late_results() {
            let results = late::read(&self.services, &run).await?;
            run.show_late_results(results);
        }
        Ok(Some(run))
    }

    /// Adds the checks and the late settlements, results and warnings of a run.
    /// If they cannot be read, the run is shown without them:
    /// it must stay readable in a cluster without a majority.
    pub(super) async fn with_check(&self, mut run: Run) -> Run {
        match doubt_records::read(&self.services, &run).await {
            Ok(records) => run.learn(records),
            Err(error) => tracing::warn!(run_id = %run.id, %error, "cannot read late settlements"),
        }
        if run.may_have_late_results() {
            match late::read(&self.services, &run).await {
                Ok(results) => run.show_late_results(results),
                Err(error) => tracing::warn!(run_id = %run.id, %error, "cannot read late results"),
            }
        }
        if run.may_have_late_warnings() {
            match late_warnings::read(&self.services, &run).await {
                Ok(warnings) => run.show_late_warnings(warnings),
                Err(error) => tracing::warn!(run_id = %run.id, %error, "cannot read late warnings"),
            }
        }
        if run.needs_check() {
            match doubt_records::checks(&self.services, &checks_key(&run)).await {
                Ok(checks) => run.outcome_checks = checks,
                Err(error) => {
                    tracing::warn!(run_id = %run.id, %error, "cannot read whether a run was checked");
                }
            }
        }
        run
    }
}

/// Whether `check` changes whether the run is checked, or has another comment than its latest check.
fn is_new(run: &Run, check: &OutcomeCheck) -> bool {
    let latest = run.outcome_checks.last();
    let comment = latest.and_then(|old| old.comment.as_ref());
    check.withdrawn == run.outcomes_checked().is_some()
        || check.comment.is_some() && check.comment.as_ref() != comment
}

fn numbered(key: &str, number: usize) -> String {
    format!("{key}/{number}")
}
