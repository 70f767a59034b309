//! Catches up a member that is too far behind for the leader's log, by copying the leader's files.
//!
//! A Raft snapshot here holds only a log index, and the replica refuses it until the local store has reached that
//! index. The refused messages are kept and delivered again after the copy, which is safe since any message may arrive
//! late.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use crane_consensus::MemberId;
use tokio::task::AbortHandle;

use super::Driver;
use crate::embedded::EmbeddedStore;
use crate::embedded::copy::StoreCopy;
use crate::replicated::directory::NodeFile;
use crate::replicated::inbox::Input;
use crate::replicated::transfer;
use crate::{Error, RunStore as _};
use crane_system::boot_time;

/// How many distinct snapshot messages are kept. A copy makes several passes over the files, and covers the snapshots
/// that were sent before its last pass.
const SNAPSHOTS: usize = 256;
/// The pause after a copy.
const PAUSE: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Copying {
    /// The refused snapshot messages, newest first.
    snapshots: VecDeque<Bytes>,
    not_before: Duration,
    /// The number of the latest copy.
    number: u64,
    /// The copy in progress, and the last command of the local store when it began.
    task: Option<(AbortHandle, u64)>,
    /// As [`NodeFile::is_caught_up`].
    is_caught_up: bool,
}

impl Copying {
    pub(super) fn new(root: &Path) -> Result<Self, Error> {
        Ok(Self {
            is_caught_up: NodeFile::read(root)?.is_caught_up,
            ..Self::default()
        })
    }
}

impl Driver {
    /// Keeps a snapshot that the replica has refused, and begins to copy the files of its sender.
    pub(super) fn copy_from(&mut self, sender: u64, snapshot: Bytes) {
        let snapshots = &mut self.copying.snapshots;
        if snapshots.front() != Some(&snapshot) {
            snapshots.push_front(snapshot);
            snapshots.truncate(SNAPSHOTS);
        }
        let address = MemberId::new(sender).and_then(|sender| self.address_of(sender));
        if let Some(address) = address.map(str::to_owned)
            && self.now >= self.copying.not_before
            && self.copying.task.is_none()
        {
            self.copying.number += 1;
            let (shared, number) = (Arc::clone(&self.shared), self.copying.number);
            let task = self.shared.engine.spawn(async move {
                let outcome = transfer::fetch(&shared, sender, &address).await;
                shared.inbox.push(Input::Copied(number, outcome));
            });
            self.copying.task = Some((task.abort_handle(), self.replica.machine().index()));
            self.shared.is_copying.store(true, Ordering::Relaxed);
        }
    }

    /// Cancels the copy if the log reached this node after all. The copy might lack commands that the replica has
    /// applied since, and will never apply again.
    pub(super) fn end_needless_copy(&mut self) {
        let index = self.replica.machine().index();
        if let Some((task, _)) = self
            .copying
            .task
            .take_if(|(_, begun_at)| *begun_at != index)
        {
            task.abort();
            self.copying.snapshots.clear();
            self.shared.is_copying.store(false, Ordering::Relaxed);
        }
    }

    /// Notes when the log has all commands of the store.
    pub(super) fn check_caught_up(&mut self) -> Result<(), Error> {
        if !self.copying.is_caught_up
            && self.replica.status().applied_index >= self.replica.machine().index()
        {
            self.set_caught_up(true)?;
        }
        Ok(())
    }

    fn set_caught_up(&mut self, is_caught_up: bool) -> Result<(), Error> {
        self.copying.is_caught_up = is_caught_up;
        NodeFile::update(&self.shared.options.local.dir, |file| {
            file.is_caught_up = is_caught_up
        })
    }

    /// Replaces the local store with a copy, if that has succeeded and is still needed.
    pub(super) fn install(
        &mut self,
        number: u64,
        copied: Result<StoreCopy, Error>,
    ) -> Result<(), Error> {
        if self
            .copying
            .task
            .take_if(|_| number == self.copying.number)
            .is_none()
        {
            return Ok(());
        }
        match copied {
            Ok(copy) => self.replace_local(copy)?,
            Err(error) => {
                self.shared.notify(&format!("{error}; trying again"));
                self.copying.not_before = self.now + PAUSE;
            }
        }
        self.shared.is_copying.store(false, Ordering::Relaxed);
        Ok(())
    }

    fn replace_local(&mut self, copy: StoreCopy) -> Result<(), Error> {
        // The copy may include commands from this node, whose outcomes the node would never learn.
        self.give_up();
        self.shared.set_local(None);
        self.shared
            .engine
            .block_on(self.replica.machine().local.close())?;
        self.set_caught_up(false)?;
        copy.accept(&self.shared.options.local.dir)?;
        let local = Arc::new(EmbeddedStore::open_replica(&self.shared.options.local)?);
        self.replica.machine_mut().load(Arc::clone(&local))?;
        self.shared.set_local(Some(local));
        for snapshot in std::mem::take(&mut self.copying.snapshots) {
            if self.replica.receive(&snapshot).is_ok() {
                break;
            }
        }
        // Snapshots that have queued up meanwhile are newer, but the log has probably kept what follows this one.
        self.now = boot_time();
        self.copying.not_before = self.now + PAUSE;
        self.shared.notify("the copy is complete");
        Ok(())
    }
}
