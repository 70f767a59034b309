//! Reads a run's child runs and started runs before a turn that depends on what stands in them, such as one in which
//! the call around them times out. The run machine says which it needs, and gets what was seen as a command.

use std::collections::{BTreeMap, HashSet};

use crane_core::event::{Sighting, Standing};
use crane_core::run::Command;
use crane_core::{Run, RunId, StepIndex, limits};
use crane_store::{ClusterFeature, Error};

use super::RunState;
use crate::mail::queued::Queued;
use crate::support::error::ReadError;

impl RunState {
    /// The other runs on which the next turn depends, by their steps.
    pub(super) fn runs_to_read(&self) -> BTreeMap<StepIndex, RunId> {
        let next = self.queue.iter().take(limits::TURN_INPUTS);
        let now = self.services.clock.now();
        (self.run).runs_to_read(next.map(|queued| &queued.input), now)
    }

    /// Reads these runs, and puts what it has seen in front of all other inputs. The actor waits until they are read.
    pub(super) async fn read_other_runs(&mut self, runs: BTreeMap<StepIndex, RunId>) {
        // A node of an earlier release could not load a run that has recorded a sighting.
        if !matches!(
            self.services.confirms(ClusterFeature::Drops).await,
            Ok(true)
        ) {
            return;
        }
        let mut sightings = Vec::new();
        for (step, run) in runs {
            sightings.extend(self.sight(run).await.map(|seen| (step, seen)));
        }
        let seen = Command::OtherRunsSeen(sightings.into());
        self.queue.push_front(Queued::silent(seen));
    }

    /// What stands in a run and in the runs below it; `None` if it cannot be read.
    async fn sight(&mut self, id: RunId) -> Option<Sighting> {
        let (mut seen, mut below) = self.other_run(id).await?.as_seen();
        let mut read = HashSet::from([id]);
        while seen.stands < Standing::Reconcile
            && let Some((id, known)) = below.pop()
        {
            let run = match read.len() < limits::OTHER_RUNS_READ && read.insert(id) {
                true => self.other_run(id).await,
                false => None,
            };
            // Without the run itself, go by what the run above it knows.
            let stands = run.map_or(known, |run| {
                let (own, further) = run.as_seen();
                below.extend(further);
                own.stands
            });
            seen.stands = seen.stands.max(stands);
        }
        Some(seen)
    }

    /// Loads another run; `None` if it was removed or cannot be read.
    async fn other_run(&mut self, id: RunId) -> Option<Run> {
        loop {
            match self.services.load(id).await.map_err(ReadError::from) {
                Ok(run) => return run,
                // Retry until the outage ends, or until the node loses its lease.
                Err(ReadError::Store(Error::Unavailable(_)))
                    if !self.term.is_over() && !self.term.is_closing() =>
                {
                    tokio::time::sleep(limits::RELOAD_PAUSE).await;
                }
                Err(error) => {
                    tracing::warn!(run_id = %self.run.id, other_run = %id, %error, "a child run or started run cannot be read");
                    return None;
                }
            }
        }
    }
}
