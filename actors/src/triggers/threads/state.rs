//! Reads and writes the state that a thread passes from turn to turn. A change of the thread stages the state as a
//! single row. A large state is split into [pieces](super::pieces) only when the change is committed.

use crane_core::{Json, RunId};
use crane_store::chunks::SMALLEST_VALUE;
use crane_store::{ClusterFeature, Error};

use super::pieces::Pieces;
use super::rows::{self, Head, Rows};
use crate::support::background::blocking;
use crate::support::memory::{clients, is_large};
use crate::triggers::services::Services;

/// Reads a thread's stored state.
pub(super) async fn read(services: &Services, line: RunId) -> Result<Option<Json>, Error> {
    let read = || async {
        let pieces = Pieces::read(services, line).await?;
        compute(services, pieces.size(), move || pieces.join()).await
    };
    let state = Box::pin(clients::row(read)).await?;
    Ok(state.inspect(|state| services.memory.count(state)))
}

/// Whether the old state's rows must be read in order to write the `new` state. A small state simply overwrites an old
/// one that is not in pieces.
pub(super) fn needs_old(head: &Head, new: Option<&Json>) -> bool {
    head.extras.has_pieces || head.has_state && new.is_some_and(|new| new.size() >= SMALLEST_VALUE)
}

/// The row changes that replace the state `old` by `new`, and whether the new state is stored in pieces.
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
        // Use pieces only if all nodes support them, since an older release would find no state.
        Some(change) if begin_chunks(services).await => (change, true),
        Some(_) | None => (whole, false),
    })
}

/// Runs work that copies this many bytes, on a blocking thread if that is a large amount.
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
