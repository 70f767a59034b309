//! Reads other runs before a turn that depends on what stands in them: the child runs and started runs inside a call
//! that times out, for example, or the earlier turns of a thread. The run machine says which it needs.

use std::collections::{HashMap, HashSet, VecDeque};

use crane_core::event::{Sighting, Standing};
use crane_core::run::{Command, EarlierCall, RunsToRead};
use crane_core::{Run, RunId, RunStatus, limits};
use crane_store::{ClusterFeature, Error};
use ractor::ActorProcessingErr;

use super::{Refused, RunState};
use crate::mail::queued::Queued;
use crate::support::error::ReadError;
use crate::workers::doubt_records::Informed;

impl RunState {
    /// The other runs on which the next turn depends.
    pub(super) fn runs_to_read(&self) -> Option<RunsToRead> {
        let next = self.queue.iter().take(limits::TURN_INPUTS);
        let now = || self.services.clock.now();
        (self.run).runs_to_read(next.map(|queued| &queued.input), now)
    }

    /// Reads these runs, and tells the run what it has found before any other input. The actor waits for that, since a
    /// call that began meanwhile could pay twice.
    pub(super) async fn read_other_runs(
        &mut self,
        runs: RunsToRead,
    ) -> Result<(), ActorProcessingErr> {
        if !runs.earlier_turns.is_empty() {
            let mut calls = Vec::new();
            for turn in runs.earlier_turns {
                calls.extend(self.calls_of_turn(turn).await.map_err(Refused)?);
            }
            (self.run).use_earlier_calls(calls, self.services.clock.now());
        }
        // A node of an earlier release could not load a run that has recorded a sighting.
        if !runs.inside.is_empty()
            && (self.services.confirms(ClusterFeature::Drops).await).unwrap_or(false)
        {
            let mut sightings = Vec::new();
            for (step, run) in runs.inside {
                let seen = self.sight(run).await.map_err(Refused)?;
                sightings.extend(seen.map(|seen| (step, seen)));
            }
            let seen = Command::OtherRunsSeen(sightings.into());
            self.queue.push_front(Queued::silent(seen));
        }
        Ok(())
    }

    /// The calls of an earlier turn and of the runs below it. Of a turn that has completed, only those in doubt count.
    async fn calls_of_turn(&mut self, turn: RunId) -> Result<Vec<EarlierCall>, Error> {
        let (mut calls, mut is_completed) = (Vec::<EarlierCall>::new(), false);
        self.read_down(turn, usize::MAX, |run, unread| {
            is_completed |= run.id == turn && run.status() == RunStatus::Completed;
            calls.extend(run.calls_for_later_turns());
            unread.extend(run.children_for_later_turns());
        })
        .await?;
        calls.retain(|call| !is_completed || call.is_in_doubt());
        Ok(calls)
    }

    /// What stands in a run and in the runs below it; `None` if it was removed.
    async fn sight(&mut self, top: RunId) -> Result<Option<Sighting>, Error> {
        let mut seen = None;
        // For a run that is not read, go by what the run above it knows.
        let mut known = HashMap::new();
        self.read_down(top, limits::OTHER_RUNS_READ, |run, unread| {
            let (own, below) = run.as_seen();
            seen.get_or_insert(own);
            for (id, stands) in below {
                known.entry(id).or_insert(stands);
                unread.push_back(id);
            }
            known.insert(run.id, own.stands);
            if own.stands == Standing::Reconcile {
                unread.clear();
            }
        })
        .await?;
        let stands = known.into_values().max().unwrap_or_default();
        Ok(seen.map(|seen| Sighting { stands, ..seen }))
    }

    /// Shows `visit` a run, and then the runs that it adds to the unread ones, each once and up to `most` in all.
    async fn read_down(
        &mut self,
        top: RunId,
        most: usize,
        mut visit: impl FnMut(&Run, &mut VecDeque<RunId>),
    ) -> Result<(), Error> {
        let (mut unread, mut read) = (VecDeque::from([top]), HashSet::new());
        while read.len() < most
            && let Some(id) = unread.pop_front()
        {
            if read.insert(id)
                && let Some(other) = self.other_run(id).await?
            {
                visit(&other.run, &mut unread);
            }
        }
        Ok(())
    }

    /// Loads another run with what has been learned of its calls since its end; `None` if it was removed. A damaged one
    /// counts as removed, so that this run can continue.
    async fn other_run(&mut self, id: RunId) -> Result<Option<Box<Informed>>, Error> {
        loop {
            match Informed::load(&self.services, id).await {
                Ok(informed) => return Ok(informed),
                // Retry until the outage ends, or until the node loses its lease.
                Err(ReadError::Store(Error::Unavailable(_)))
                    if !self.term.is_over() && !self.term.is_closing() =>
                {
                    tokio::time::sleep(limits::RELOAD_PAUSE).await;
                }
                Err(ReadError::Store(error)) if !matches!(error, Error::Corrupt { .. }) => {
                    return Err(error);
                }
                Err(error) => {
                    tracing::error!(run_id = %self.run.id, other_run = %id, %error, "a run on which this one depends cannot be read");
                    return Ok(None);
                }
            }
        }
    }
}
