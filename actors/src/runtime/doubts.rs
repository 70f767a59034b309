//! What people ask about calls that have ended in doubt: an answer, another look-up, a list, and which of them may be
//! undone. The run's actor decides none of this, since the run may have ended. Each request reads the run with its
//! [records](crate::workers::doubt_records), and adds one.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;

use crane_core::event::Settled;
use crane_core::run::{
    Command, DoubtRecord, LateFinding, LateSettlement, Rejected, Rest, Signal, SignalTo,
};
use crane_core::{Address, Run, RunId, StepIndex, limits};
use crane_store::ClusterFeature;
use futures_util::{StreamExt as _, stream};

use super::commands::Change;
use super::{ChangeError, ReadError, Runtime};
use crate::jobs::kept_undos;
use crate::observe::activity::{AuditKind, AuditNote};
use crate::workers::bodies::ReportedBodies;
use crate::workers::doubt_records::Informed;
use crate::workers::sweeper::Sweeper;

const TOO_NEW: &str = "a call that has ended can be settled only once all nodes run this release; finish the upgrade, or \
    name the call in a retry";

impl Runtime {
    /// Whether all nodes can read the events that follow from settling a call that has ended.
    ///
    /// # Errors
    /// When the store fails.
    #[doc(hidden)]
    pub async fn settles_ended_calls(&self) -> Result<bool, ReadError> {
        Ok(self.services.confirms(ClusterFeature::Drops).await?)
    }

    /// Takes a signal that answers for a call that has ended in doubt, and returns the run; `None` for any other signal.
    pub(super) async fn answer_ended_call(
        &self,
        id: RunId,
        signal: &Signal,
    ) -> Result<Option<Box<Run>>, ChangeError> {
        // Most signals are told apart without reading the run.
        let is_for_step = matches!(signal.to, SignalTo::Step(_) | SignalTo::Question(..));
        if !is_for_step || !signal.data.as_str().contains(r#""outcome""#) {
            return Ok(None);
        }
        let mut known = self.informed(id).await?;
        let Some(step) = known.run.ended_call_of(signal) else {
            return Ok(None);
        };
        let (services, now) = (&self.services, self.now());
        // It checks an assumed result against the call's type.
        known.run.use_catalog(services.tools.current());
        let is_possible = self.settles_ended_calls().await?;
        if !self.holds(id.shard()) {
            return Err(ChangeError::Elsewhere(id.shard()));
        }
        let decide = |run: &Run| match run.answer_ended_call(step, signal, now, &services.limits)? {
            Some(_) if !is_possible => Err(Rejected::UnfitAnswer(TOO_NEW.to_owned())),
            record => Ok(record),
        };
        if let Some(DoubtRecord::Settled(settlement)) = known.add(services, decide).await? {
            self.audit_settlement(id, &settlement);
        }
        self.tell_if_open(&known).await?;
        if let Err(error) = kept_undos::resume(services, id).await {
            tracing::warn!(run_id = %id, %error, "kept undos did not go on, will be tried again");
            services.ended_doubts.plan(id, now, 0);
        }
        Ok(self.load(id).await?.map(Box::new))
    }

    /// Looks up a call that has ended in doubt, and returns the run afterwards; `None` if the step is no such call.
    pub(super) async fn look_up_ended_call(
        &self,
        id: RunId,
        step: &Address,
    ) -> Result<Option<Box<Run>>, ChangeError> {
        let Some(run) = self.folded(id).await?.filter(Run::may_have_doubt_records) else {
            return Ok(None);
        };
        let mut run = Box::new(Informed::of(&self.services, run).await?.run);
        let step = run.find(step.as_str());
        let Some(step) = step.filter(|step| run.can_look_up_late(*step)) else {
            return Ok(None);
        };
        if !self.settles_ended_calls().await? {
            return Ok(None);
        }
        run.watch_bodies(|| ReportedBodies::of(&self.services));
        let sweeper = Sweeper::new(&self.services, &self.shards);
        let patience = Some(limits::REQUESTED_LOOK_UP_WAIT);
        let (known, is_settled) = sweeper.look_up_late(&run, step, patience).await?;
        if is_settled {
            self.tell_if_open(&known).await?;
            // Whoever looks before an undo orders that next, and should be the one to reopen the run.
            let soon = self.now().after(limits::HELD_SWEEP);
            self.services.ended_doubts.plan(id, soon, 0);
        }
        Ok(Some(Box::new(known.run)))
    }

    /// Records what a person's order to undo means for a call in doubt.
    ///
    /// # Errors
    /// There is no such run, or the store fails.
    #[doc(hidden)]
    pub async fn prepare_undo(
        &self,
        (id, step): (RunId, StepIndex),
        order: UndoOrder,
        by: Option<Arc<str>>,
    ) -> Result<(), ChangeError> {
        let (mut known, at) = (self.informed(id).await?, self.now());
        let decide = |run: &Run| {
            let call = run.address(step).zip(run.step(step));
            let Some((address, state)) = call.filter(|_| run.has_ended_in_doubt(step)) else {
                return Ok(None);
            };
            Ok(match (order, run.last_finding(step)) {
                (UndoOrder::AsFound, Some(LateFinding::Found(output))) => {
                    Some(DoubtRecord::Settled(LateSettlement {
                        step: address,
                        attempt: state.attempt,
                        how: Settled::Reconciled,
                        output: Some(output.clone()),
                        by: by.clone(),
                        at,
                        comment: None,
                    }))
                }
                (UndoOrder::Anyway, _) => (run.is_undo_withheld(step))
                    .then_some(DoubtRecord::UndoAllowed(address, state.attempt)),
                (UndoOrder::AsFound | UndoOrder::Withhold, _) => (!run.is_undo_withheld(step))
                    .then_some(DoubtRecord::UndoWithheld(address, state.attempt)),
            })
        };
        if let Some(DoubtRecord::Settled(settlement)) = known.add(&self.services, decide).await? {
            self.audit_settlement(id, &settlement);
        }
        Ok(())
    }

    /// Of runs that the store lists as in doubt, those that do have calls in doubt to show, each with their number.
    ///
    /// # Errors
    /// When the store fails.
    #[doc(hidden)]
    pub async fn with_doubts(&self, runs: Vec<RunId>) -> Result<BTreeMap<RunId, usize>, ReadError> {
        let reads = stream::iter(runs).map(|id| async move {
            // Reading a run from memory never yields, and callers read thousands.
            tokio::task::yield_now().await;
            Box::pin(self.load(id)).await
        });
        let mut reads = pin!(reads.buffered(limits::PARALLEL_READS));
        let (mut found, mut certain) = (BTreeMap::new(), Vec::new());
        while let Some(read) = reads.next().await {
            match read {
                Ok(Some(run)) if !run.all_doubts().is_empty() => {
                    let is_listed = run.traits().unlisted.is_none();
                    found.extend(is_listed.then(|| (run.id, run.all_doubts().len())));
                }
                // A busy run is about to change, and an older node may not tell PostgreSQL of that at once.
                Ok(Some(run)) if !run.may_need_check() && run.rest() != Rest::Busy => {
                    certain.push((run.id, run.seq));
                }
                Err(error) if !error.is_damage() => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
        self.mark_certain(certain).await;
        Ok(found)
    }

    async fn informed(&self, id: RunId) -> Result<Box<Informed>, ChangeError> {
        let run = self.folded(id).await?.ok_or(ChangeError::NotFound(id))?;
        Ok(Box::new(Informed::of(&self.services, run).await?))
    }

    /// Gives a run its records. If it is open, or has been opened since it was read, it turns them into events.
    async fn tell_if_open(&self, known: &Informed) -> Result<(), ChangeError> {
        let summary = self.summary(known.run.id).await?;
        if summary.is_some_and(|summary| !summary.status.is_ended()) {
            let change = Change::new(Command::TimerFired, None).knowing(known.records.clone());
            Box::pin(self.change_and_show(known.run.id, change, |_| ())).await?;
        }
        Ok(())
    }

    fn audit_settlement(&self, id: RunId, settlement: &LateSettlement) {
        let (step, how) = (&settlement.step, settlement.how.as_str());
        let detail = format!("the call in doubt {step} was {how}");
        self.activity().audit.record(AuditNote {
            by: settlement.by.clone(),
            run: Some(id),
            ..AuditNote::new(AuditKind::Order, "answer", &format!("run {id}"), &detail)
        });
    }
}

/// What becomes of the undo of a call in doubt, when a person orders the undos of its run.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UndoOrder {
    /// A look-up has just found the call, so it is done, and is undone.
    AsFound,
    /// The person wants it undone although it is in doubt.
    Anyway,
    /// It is not undone.
    Withhold,
}
