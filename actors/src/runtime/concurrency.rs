//! What concurrency keys and threads need of the handle of a node: retries, hints, and the line of a request.

use std::sync::Arc;

use crane_core::concurrency::Claim;
use crane_core::event::Labels;
use crane_core::run::{Input, Run};
use crane_core::{Round, RunId};

use super::{ChangeError, ReadError, Runtime};
use crate::mail::runs::Hint;
use crate::mail::submit::{Request, SubmitError};
use crate::support::error::finding;
use crate::triggers::concurrency::entry;
use crate::triggers::concurrency::thread::{self, entry::Kind};

impl Runtime {
    /// Acts on a hint of another node.
    pub fn take_hint(&self, hint: Hint) {
        match hint {
            Hint::Schedules => self.services.schedules_changed.notify_one(),
            Hint::Line(line) => self.services.queues.wake(line),
            Hint::Thread(line) => thread::keeper::take_hint(&self.services, &self.shards, line),
        }
    }

    /// Puts a new run into its lines. A child run must neither wait for its parent nor cancel it.
    pub(super) async fn enter(
        &self,
        id: RunId,
        request: &Request,
        labels: &Labels,
        claims: &[Claim],
    ) -> Result<(), SubmitError> {
        if let (Some(order), [claim]) = (&request.order, claims)
            && order.held_lines.contains(&claim.line())
        {
            let problem = format!(
                "the parent run, or a run above it, holds the key {:?}; give its children another key",
                claim.key
            );
            return Err(SubmitError::Invalid(vec![finding(
                "plan.concurrency.key",
                problem,
            )]));
        }
        let tenant = self.services.tenants.of(labels);
        Ok(entry::enter(&self.services, (id, Round(1)), &tenant, claims).await??)
    }

    /// Makes a change that begins another round of an ended run, for which it needs its places again.
    pub(super) async fn reopen(
        &self,
        id: RunId,
        input: Input,
        by: Option<Arc<str>>,
    ) -> Result<Run, ChangeError> {
        let known = if self.holds(id.shard()) {
            self.load(id).await?
        } else {
            None
        };
        // A joined run refuses.
        let is_reopenable = |run: &Run| run.status().is_reopenable() && run.joined().is_none();
        let Some(run) = known.filter(is_reopenable) else {
            return self.change(id, input, by).await;
        };
        let round = run.round.next();
        let claims = Vec::from_iter(run.claims(round).cloned());
        let tenant = self.services.tenants.share(&run).tenant;
        let (thread, kind) = (run.thread().cloned(), Kind::of_retry(&run));
        drop(run);
        entry::enter(&self.services, (id, round), &tenant, &claims)
            .await
            .map_err(ReadError::from)??;
        let changed = match &thread {
            Some(thread) => {
                Box::pin(self.reopen_turn((id, round), (thread, kind), (input, by))).await
            }
            None => self.change(id, input, by).await,
        };
        if changed.is_err() {
            entry::withdraw(&self.services, (id, round), &claims).await;
        }
        changed
    }
}
