//! Builds the `Handover`, which a thread gives a run when its turn begins: the thread's state, and the *interrupted*
//! messages, which no completed turn has handled. A `Line` is the thread's stored queue.

use std::sync::Arc;

use crane_core::concurrency::thread::Handover;
use crane_core::{Json, RunId, RunStatus, Timestamp, ToolName, limits};
use crane_store::{ClusterFeature, Error};
use serde::Serialize;

use super::earlier;
use super::line::Line;
use super::rows::{Numbered, Work, row};

/// A message that no completed turn has handled, as an item of the list `interrupted`. `work` is what its run did
/// before it ended. A workflow's function gets the item without `work.agents`, the conversations of the run's agents.
#[derive(Serialize)]
struct Interrupted {
    run_id: RunId,
    workflow: Option<ToolName>,
    input: Option<Json>,
    status: RunStatus,
    error: Option<Arc<str>>,
    joined: Option<RunId>,
    created_at: Timestamp,
    #[serde(flatten)]
    work: Work,
}

impl Line<'_> {
    pub(super) async fn state(&self) -> Result<Option<Json>, Error> {
        match self.head.has_state {
            true => self.text(&self.key("state")).await,
            false => Ok(None),
        }
    }

    /// The handover for the run whose turn it is, which has the number `holder`. Messages with higher numbers wait for
    /// a later turn, which preserves each sender's order.
    pub(super) async fn handover(&self, holder: u64) -> Result<Handover, Error> {
        let mut handover = self.interrupted(holder).await?;
        handover.state = self.state().await?;
        Ok(handover)
    }

    /// The handover for the turn with the number `holder`, with only the interrupted messages and without the thread's
    /// state.
    pub(super) async fn interrupted(&self, holder: u64) -> Result<Handover, Error> {
        let mut handover = Handover::default();
        // A node of an earlier release could not load a run that names earlier turns.
        let turns = &self.head.earlier_turns;
        if !turns.is_empty() && self.services.may_use(ClusterFeature::Drops).await {
            handover.earlier_turns = earlier::runs_of(turns);
        }
        let (mut items, mut bytes) = (Vec::new(), 0);
        for (number, _) in self.open(limits::INTERRUPTED_MESSAGES).await? {
            if number >= holder || bytes > limits::INTERRUPTED_BYTES {
                break;
            }
            let Some(turn) = self.turn(number).await? else {
                continue;
            };
            let work = self.get(&Numbered::Work.key(self.id, number)).await?;
            let item = row(&Interrupted {
                run_id: turn.run,
                workflow: turn.workflow,
                input: turn.input,
                status: turn.status,
                error: turn.error,
                joined: turn.joined,
                created_at: turn.created_at,
                work: work.unwrap_or_default(),
            })?;
            bytes += item.size();
            items.push(item);
            handover.seen.push(turn.run);
        }
        handover.interrupted = (!items.is_empty()).then(|| row(&items)).transpose()?;
        Ok(handover)
    }
}
