//! Loads what the run machine needs for its next decision: payloads, which are large values stored apart from the
//! events, and the earlier conversation that an agent continues. Large payloads wait for *room* in the node's memory
//! budget. `term` is the node's ownership of the run's shard.

use crane_core::model::EarlierStep;
use crane_core::run::Command;
use crane_core::tool::ToolError;
use crane_core::{Json, StepIndex, limits};
use crane_store::Error;
use ractor::ActorProcessingErr;
use tokio::time::Instant;

use super::{Refused, RunState};
use crate::mail::queued::Queued;
use crate::run::conversations::{self, Gap};
use crate::support::error::ReadError;
use crate::support::payloads::DAMAGED;

impl RunState {
    /// Reads payloads now, or when there is room for them.
    pub(super) async fn load(&mut self, references: &[Json]) -> Result<(), ActorProcessingErr> {
        match self.has_room_for(references) {
            true => self.read(references).await,
            false => Ok(()),
        }
    }

    /// Reads payloads and puts them in front of all other inputs. The actor waits for them, since nothing of its run
    /// can start meanwhile.
    pub(super) async fn read(&mut self, references: &[Json]) -> Result<(), ActorProcessingErr> {
        let loaded = loop {
            match self.services.payloads.read_all(references).await {
                Ok(loaded) => break loaded,
                // Retry until the outage ends, or until the node loses its lease.
                Err(ReadError::Store(Error::Unavailable(_)))
                    if !self.term.is_over() && !self.term.is_closing() =>
                {
                    tokio::time::sleep(limits::RELOAD_PAUSE).await;
                }
                Err(ReadError::Store(error)) if !matches!(error, Error::Corrupt { .. }) => {
                    return Err(Box::new(Refused(error)));
                }
                Err(error) => {
                    tracing::error!(run_id = %self.run.id, %error, "a payload cannot be read");
                    // `Poison` fails the run. It comes first in the queue, so that the run has ended before it could
                    // ask for the payload again.
                    self.queue
                        .push_front(Queued::silent(Command::Loaded(Vec::new())));
                    self.queue
                        .push_front(Queued::silent(Command::Poison(DAMAGED.into())));
                    return Ok(());
                }
            }
        };
        self.queue
            .push_front(Queued::silent(Command::Loaded(loaded)));
        Ok(())
    }

    /// Reads the earlier conversation that an agent continues, and puts it in front of all other inputs. The actor
    /// waits until it is read.
    pub(super) async fn recall(
        &mut self,
        agent: StepIndex,
        earlier: &EarlierStep,
    ) -> Result<(), ActorProcessingErr> {
        // Release this run's memory reservation, since reading the other run may have to wait for room.
        if let Some(memory) = &self.memory {
            memory.hold.set(0);
        }
        let (tenant, begun) = (
            self.services.tenants.share(&self.run).tenant,
            Instant::now(),
        );
        let recalled = loop {
            let (problem, pause) = match self.services.runs() {
                // A node restores its runs before its router is connected.
                None => (
                    "this node cannot read other runs".to_owned(),
                    limits::LAZY_DELAY,
                ),
                Some(runs) => match conversations::recall(&*runs, earlier, &tenant).await {
                    Ok(history) => break Ok(history),
                    Err(Gap::Refusal(error)) => break Err(error),
                    Err(Gap::Outage(error)) => (error.message, limits::RELOAD_PAUSE),
                },
            };
            if self.term.is_over() || self.term.is_closing() {
                return Err(Box::new(Refused(Error::Unavailable(problem.into()))));
            }
            if begun.elapsed() >= limits::STEP_TIMEOUT {
                break Err(ToolError::transient(problem));
            }
            tokio::time::sleep(pause).await;
        };
        let recalled = recalled
            .map_err(|error| ToolError::new(error.kind, format!("continue: {}", error.message)));
        self.queue
            .push_front(Queued::silent(Command::Recalled(agent, recalled)));
        Ok(())
    }
}
