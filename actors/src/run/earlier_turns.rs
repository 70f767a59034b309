//! Tells a thread's turn what has become of the calls of earlier turns. Their runs are read before the turn first
//! decides anything, and again for as long as one of those calls is in doubt, since a person may settle it meanwhile.

use crane_core::run::EarlierCall;
use crane_core::{Run, RunId, StepIndex, limits};
use crane_store::Error;
use ractor::ActorProcessingErr;
use tokio::time::Instant;

use super::{Refused, RunState};
use crate::support::error::ReadError;
use crate::triggers::services::Services;
use crate::workers::doubt_records::Informed;

impl RunState {
    /// Whether the run must not take a turn before [`Self::read_earlier_turns`].
    pub(super) fn must_read_earlier_turns(&self) -> bool {
        let is_outdated = |at: Instant| {
            self.run.knows_earlier_doubts() && at.elapsed() > limits::EARLIER_DOUBTS_FRESH
        };
        !self.run.earlier_turns().is_empty() && self.earlier_turns_read.is_none_or(is_outdated)
    }

    /// Reads the calls of the earlier turns. The actor waits for that, since a call that began meanwhile could pay twice.
    pub(super) async fn read_earlier_turns(&mut self) -> Result<(), ActorProcessingErr> {
        let turns = self.run.earlier_turns().to_vec();
        let calls = loop {
            match calls_of(&self.services, &turns).await {
                Ok(calls) => break calls,
                Err(Error::Unavailable(_)) if !self.term.is_over() && !self.term.is_closing() => {
                    tokio::time::sleep(limits::RELOAD_PAUSE).await;
                }
                Err(error) => return Err(Box::new(Refused(error))),
            }
        };
        self.run.use_earlier_calls(calls);
        self.earlier_turns_read = Some(Instant::now());
        Ok(())
    }
}

async fn calls_of(services: &Services, turns: &[RunId]) -> Result<Vec<EarlierCall>, Error> {
    let mut calls = Vec::new();
    for turn in turns {
        let run = read(services, *turn).await?;
        for call in run
            .map(|run| run.calls_for_later_turns())
            .unwrap_or_default()
        {
            match call.child {
                Some(child) if !has_doubts(services, child).await? => {}
                Some(_) | None => calls.push(call),
            }
        }
    }
    Ok(calls)
}

/// Whether a call of this run, or of one below it, is still in doubt.
async fn has_doubts(services: &Services, top: RunId) -> Result<bool, Error> {
    let mut open = vec![top];
    while let Some(id) = open.pop() {
        let Some(run) = read(services, id).await? else {
            continue;
        };
        let mut steps = (0..run.steps.len()).map(StepIndex::from_position);
        if steps.any(|step| run.reconcile(step).is_some() && run.effect_state(step).is_in_doubt()) {
            return Ok(true);
        }
        open.extend((run.steps_with_unsettled_child()).filter_map(|step| run.child(step)));
    }
    Ok(false)
}

/// An ended run with what has been learned of its calls since. A damaged one counts as removed, so that its thread can
/// continue.
async fn read(services: &Services, id: RunId) -> Result<Option<Run>, Error> {
    match Informed::load(services, id).await {
        Ok(informed) => Ok(informed.map(|informed| informed.run)),
        Err(ReadError::Store(error)) if !matches!(error, Error::Corrupt { .. }) => Err(error),
        Err(error) => {
            tracing::error!(run_id = %id, %error, "an earlier turn of a thread cannot be read");
            Ok(None)
        }
    }
}
