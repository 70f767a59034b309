//! Loads the large input of a step on demand. The input stays in the store while the step waits, and is parsed only
//! when the node's memory budget has room. A `Hold` is a reservation in that budget.

use std::sync::{Mutex, PoisonError};

use crane_core::run::StartStep;
use crane_core::tool::ToolError;
use crane_core::{Json, Run, RunId, json, limits};

use crate::ports::secrets::{Filled, GivenSecret};
use crate::support::error::ReadError;
use crate::support::memory::{COPIES, Hold, is_large};
use crate::tools::services::Services;

/// The large input of an attempt whose start is durable.
#[derive(Debug)]
pub(crate) struct LargeInput {
    run: RunId,
    /// The step's start order, with a payload reference in place of the input.
    pub(crate) start: StartStep,
    /// The input's text as the run produced it, which saves a read if there is memory for it at once.
    at_hand: Mutex<Option<Json>>,
    pub(crate) hold: Hold,
}

impl LargeInput {
    /// Moves a large input out of `start`, and leaves the payload reference there. Returns `None` if the input is
    /// small.
    pub(crate) fn take(services: &Services, run: &Run, start: &mut StartStep) -> Option<Box<Self>> {
        if !is_large(start.input.size()) {
            return None;
        }
        let text = start.input.clone();
        let state = run
            .step(start.step)
            .filter(|state| state.attempt == start.attempt);
        if let Some(stored) = state.and_then(|state| state.input.as_ref()) {
            start.input = stored.clone();
        }
        Some(Box::new(Self {
            at_hand: Mutex::new(Some(text)),
            ..Self::stored(run.id, start.clone(), services.memory.hold())
        }))
    }

    /// The large input of a `start` that contains only the payload reference.
    pub(crate) fn stored(run: RunId, start: StartStep, hold: Hold) -> Self {
        Self {
            run,
            start,
            at_hand: Mutex::default(),
            hold,
        }
    }

    /// Waits for room, and returns what [`fill`] does.
    pub(crate) async fn parse(
        &self,
        services: &Services,
    ) -> Result<(Filled, Vec<GivenSecret>), ToolError> {
        let mut text = self
            .at_hand
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        let copies = COPIES * self.start.input.size();
        let mut needed = copies;
        loop {
            if !self.hold.try_cover(needed) {
                // Free the text and the reservation while waiting. The hold keeps its position in the queue for memory.
                text = None;
                self.hold.set(0);
                self.hold.cover(needed).await;
            }
            let read = match text.take() {
                Some(text) => text,
                None => self.read(services).await?,
            };
            if needed > copies {
                return fill(services, self.run, &self.start, &read).await;
            }
            needed += json::parsed_bytes(read.as_str()).max(1);
            text = Some(read);
        }
    }

    async fn read(&self, services: &Services) -> Result<Json, ToolError> {
        loop {
            match services.payloads.read(&self.start.input).await {
                Ok(text) => return Ok(text),
                Err(ReadError::Store(crane_store::Error::Unavailable(_)))
                    if !services.is_stopping() =>
                {
                    tokio::time::sleep(limits::RELOAD_PAUSE).await;
                }
                Err(error) => {
                    tracing::error!(run_id = %self.run, %error, "the input of a step cannot be read");
                    return Err(match error.is_damage() {
                        true => ToolError::permanent(
                            "the stored input is damaged; `crane check` shows where",
                        ),
                        false => ToolError::transient(
                            "the stored input cannot be read; the log has the reason",
                        ),
                    });
                }
            }
        }
    }
}

/// Parses an input and fills in its secrets and links. Also returns the links, which must be masked in the output.
pub(crate) async fn fill(
    services: &Services,
    run: RunId,
    start: &StartStep,
    input: &Json,
) -> Result<(Filled, Vec<GivenSecret>), ToolError> {
    if start.secrets.is_empty() && start.links.is_empty() {
        return Ok((input.to_value().into(), Vec::new()));
    }
    let store = services.store.as_ref();
    let links = services.links.give(store, run, input, &start.links).await?;
    let filled = services
        .secrets
        .fill(&start.tool, input, &start.secrets, &links)
        .await?;
    let links = links
        .into_iter()
        .map(|link| GivenSecret::new("link", link.url));
    Ok((filled, links.collect()))
}
