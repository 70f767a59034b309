//! Reading and writing a thread's state. A line stages it as one row, whatever its [pieces](super::pieces) will be.

use crane_core::{Json, RunId};
use crane_store::chunks::SMALLEST_VALUE;
use crane_store::{ClusterFeature, Error};

use super::pieces::Pieces;
use super::rows::{self, Head, Rows};
use crate::support::background::blocking;
use crate::support::memory::{clients, is_large};
use crate::triggers::services::Services;

/// The state that the store has.
pub(super) async fn read(services: &Services, line: RunId) -> Result<Option<Json>, Error> {
    let read = || async {
        let pieces = Pieces::read(services, line).await?;
        compute(services, pieces.size(), move || pieces.join()).await
    };
    let state = Box::pin(clients::row(read)).await?;
    Ok(state.inspect(|state| services.memory.count(state)))
}

/// Whether the stored rows must be known to give the thread with this head another state. A small one just overwrites.
pub(super) fn needs_old(head: &Head, new: Option<&Json>) -> bool {
    head.extras.has_pieces || head.has_state && new.is_some_and(|new| new.size() >= SMALLEST_VALUE)
}

/// The change from the rows `old` to another state, and whether that is then in pieces.
pub(super) async fn change(
    services: &Services,
    line: RunId,
    old: Pieces,
    new: Option<Json>,
) -> Result<(Rows, bool), Error> {
    let (mut whole, had_pieces) = (old.deletion(), old.is_cut());
    whole.insert(rows::key(line, "state"), new.clone());
    let Some(new) = new else {
        return Ok((whole, false));
    };
    let bytes = old.size() + new.size();
    let cut = compute(services, bytes, move || old.change_to(&new)).await?;
    Ok(match cut {
        Some(change) if change.is_empty() => (change, had_pieces),
        // An older release would find no state.
        Some(change) if begin_chunks(services).await => (change, true),
        Some(_) | None => (whole, false),
    })
}

/// Does work that copies so many bytes, on another thread if they are many.
async fn compute<T: Send + 'static>(
    services: &Services,
    bytes: usize,
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    if !is_large(bytes) {
        return work();
    }
    let _copies = services.memory.charge(bytes);
    let stopped = || Error::Unavailable("the work on a thread's state was cut short".into());
    blocking(work).await.ok_or_else(stopped)?
}

/// Locks out the releases that cannot read chunks. Returns `false` if such a node is there, or the store fails.
async fn begin_chunks(services: &Services) -> bool {
    let begun = services.store.begin_using(ClusterFeature::Chunks).await;
    begun.unwrap_or(false)
}
