//! Enables chunked storage, in which similar values share their bytes, in a replicated store. The *gate* is the
//! cluster-wide switch for this feature.
//!
//! Values can always be stored whole, so the gate opens only when every member has said that it can read chunks. A
//! member that is down may have an older version, and would stop at the command.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::future::join_all;
use tokio::sync::oneshot;

use super::ReplicatedStore;
use crate::Error;
use crate::embedded::layout::is_chunked;
use crate::embedded::lock;
use crate::replicated::command::Change;
use crate::replicated::inbox::Input;
use crate::replicated::links;
use crate::replicated::session::Job;
use crate::replicated::shared::Shared;

/// The value of [`Shared::gate_tried_at`] once the gate is open.
const OPEN: u64 = u64::MAX;

impl ReplicatedStore {
    /// As [`RunStore::begin_chunks`](crate::RunStore::begin_chunks). Only the first attempt is waited for, so that a
    /// silent member does not delay every caller.
    pub(super) async fn open_gate(&self) -> Result<bool, Error> {
        let tried_at = &self.shared.gate_tried_at;
        if tried_at.load(Ordering::Relaxed) == 0 {
            let opening = self.shared.engine.spawn(open(Arc::clone(&self.shared)));
            opening.await.map_err(|_| self.shared.unavailable())?;
        }
        self.want_chunks();
        Ok(tried_at.load(Ordering::Relaxed) == OPEN)
    }

    /// Tries to open the gate in the background, at most once in a second.
    pub(super) fn want_chunks(&self) {
        let second = crane_system::boot_time().as_secs();
        if self
            .shared
            .gate_tried_at
            .fetch_max(second, Ordering::Relaxed)
            < second
        {
            drop(self.shared.engine.spawn(open(Arc::clone(&self.shared))));
        }
    }
}

async fn open(shared: Arc<Shared>) {
    let dir = &shared.options.local.dir;
    if !is_chunked(dir) && all_members_read_chunks(&shared).await {
        let (responder, outcome) = oneshot::channel();
        shared
            .inbox
            .push(Input::Job(Job::Change(Change::BeginChunks, responder)));
        // The directory shows whether it was applied.
        let _ = outcome.await;
    }
    if is_chunked(dir) {
        shared.gate_tried_at.store(OPEN, Ordering::Relaxed);
    }
}

async fn all_members_read_chunks(shared: &Shared) -> bool {
    let members = lock(&shared.status).members.clone();
    let mut greetings = Vec::new();
    for member in &members {
        if member.node != shared.options.node {
            greetings.push(links::dial(shared, &member.address));
        }
    }
    let answers = join_all(greetings).await;
    !members.is_empty()
        && answers
            .iter()
            .all(|answer| matches!(answer, Ok((_, hello)) if hello.keeps_additions))
}
