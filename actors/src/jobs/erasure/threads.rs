//! The part of an erasure job that deals with threads: it erases whole threads, or single runs that may belong to one.
//! A thread is identified by its `line`. The type `Turn` is one iteration of the job, whereas a thread's *turn* is one
//! of its runs.

use crane_core::tool::ToolError;
use crane_core::{RunId, limits};

use super::turn::{Turn, failed};
use crate::triggers::threads::erasing::{self, Released};

impl Turn<'_> {
    /// Erases a thread with its runs. Returns whether nothing is left.
    pub(super) async fn erase_thread(
        &mut self,
        line: RunId,
        job: RunId,
    ) -> Result<bool, ToolError> {
        let services = self.services;
        loop {
            if self.is_over() {
                return Ok(false);
            }
            match erasing::close(services, line, job).await.map_err(failed)? {
                Ok(released) => break self.release(released).await?,
                Err(open) if open.is_empty() => tokio::time::sleep(limits::ABORT_PAUSE).await,
                Err(open) => _ = self.stop(&self.existing(&open).await?).await?,
            }
        }
        while !self.is_over() {
            let remains = erasing::remains(services, line).await.map_err(failed)?;
            // Erase the runs first, since they can be found only through these rows.
            if !self.erase_runs(&remains.runs()).await? {
                break;
            }
            let purged = erasing::purge(services, (line, Some(job)), &remains).await;
            self.release(purged.map_err(failed)?.unwrap_or_default())
                .await?;
            if remains.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Erases all threads of a tenant with their runs. Returns whether nothing is left.
    pub(super) async fn erase_threads_of(
        &mut self,
        tenant: &str,
        job: RunId,
    ) -> Result<bool, ToolError> {
        loop {
            let lines = erasing::lines_of(self.services, tenant).await;
            let lines = lines.map_err(failed)?;
            if lines.is_empty() {
                return Ok(true);
            }
            for line in lines {
                if !self.erase_thread(line, job).await? {
                    return Ok(false);
                }
            }
        }
    }

    /// Erases one run, which may be a turn of a thread. Returns whether nothing is left.
    pub(super) async fn erase_run(&mut self, run: RunId) -> Result<bool, ToolError> {
        match erasing::line_of(self.services, run).await.map_err(failed)? {
            Some(line) => self.erase_turn(line, run).await,
            None => self.erase_runs(&[run]).await,
        }
    }

    /// Erases a turn, and the messages that have joined it, since these have its result.
    pub(super) async fn erase_turn(&mut self, line: RunId, turn: RunId) -> Result<bool, ToolError> {
        let services = self.services;
        let scan = erasing::scan(services, line, turn).await.map_err(failed)?;
        let joined = Vec::from_iter(scan.runs.iter().copied().filter(|run| *run != turn));
        self.scan = Some(scan);
        // Erase the turn last, so that a retry can still find the other runs.
        for run in joined.into_iter().chain([turn]) {
            let is_own = erasing::line_of(services, run).await.map_err(failed)? == Some(line);
            // If retention deleted the run, its forks may remain, or an unrelated run may have its id.
            let is_foreign = !is_own && !self.existing(&[run]).await?.is_empty();
            if self.is_over() || !is_foreign && !self.erase_runs(&[run]).await? {
                return Ok(false);
            }
            if !is_own {
                let files = self.forget_turn(line, run).await?;
                self.release(files).await?;
            }
        }
        Ok(true)
    }

    async fn forget_turn(&mut self, line: RunId, run: RunId) -> Result<Released, ToolError> {
        let forgotten = erasing::forget(self.services, line, run, self.scan.as_ref()).await;
        let forgotten = forgotten.map_err(failed)?;
        self.counts.has_left_state |= forgotten.is_some();
        Ok(forgotten.unwrap_or_default())
    }

    /// Removes what threads keep about these runs. Returns the files that the removed data referred to.
    pub(super) async fn forget_turns(&mut self, runs: &[RunId]) -> Result<Released, ToolError> {
        let mut files = Released::new();
        if erasing::has_threads(self.services).await.map_err(failed)? {
            for run in runs {
                let found = erasing::line_of(self.services, *run).await;
                if let Some(line) = found.map_err(failed)? {
                    files.extend(self.forget_turn(line, *run).await?);
                }
            }
        }
        Ok(files)
    }

    async fn release(&mut self, files: Released) -> Result<(), ToolError> {
        self.remove_files(&Vec::from_iter(files)).await
    }
}
