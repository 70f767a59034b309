//! The task that gets places for this node's runs of one line, and gives them back. It ends when no run waits.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crane_core::Run;
use crane_core::concurrency::Claim;
use crane_core::run::Input;
use crane_core::tenant::Tenant;
use crane_store::Error;
use crane_store::rows::Conflicts;

use super::backoff::Backoff;
use super::delayed;
use super::line::{self, Line, RoundState, state_of};
use super::local::{LocalQueue, Need, RunRound};
use super::scope::{LineName, Scope};
use crate::mail::runs::Hint;
use crate::mail::shards::Shards;
use crate::support::background::background;
use crate::support::supervised::{Supervisor, fail_point};
use crate::triggers::services::Services;

/// Reports a run that is queued or has ended; that must be durable.
pub(crate) fn report(services: &Arc<Services>, shards: &Arc<Shards>, run: &Run) {
    let queued = run.queued_for();
    let labels = run.accepted.as_deref().map(|accepted| &accepted.labels);
    for claim in run
        .claims(run.round)
        .filter(|claim| queued.is_none_or(|queued| queued == *claim))
    {
        let (line, then) = Scope::of(services, labels).lines(claim);
        if let Some(then) = then.as_ref().filter(|_| run.status().is_ended()) {
            tell(services, shards, then, (run.id, run.round), None);
        }
        let need = queued.cloned().map(|mut claim| {
            // Neither a repeated undo nor a delayed run replaces a newer run.
            claim.cancels &= !run.is_undoing() && !run.was_delayed();
            Need {
                claim,
                then,
                was_delayed: run.was_delayed(),
            }
        });
        tell(services, shards, &line, (run.id, run.round), need);
    }
}

/// Has the keeper of a line look at a run, and get it a place if it needs one.
fn tell(
    services: &Arc<Services>,
    shards: &Arc<Shards>,
    line: &LineName,
    run: RunRound,
    need: Option<Need>,
) {
    let mut queues = services.queues.lock();
    let queue = queues.entry(line.id).or_insert_with(|| {
        background(
            LineKeeper {
                services: services.clone(),
                shards: shards.clone(),
                line: line.clone(),
                cancelled: BTreeSet::new(),
                owes_hint: false,
                checking: None,
            }
            .run(),
        );
        LocalQueue::default()
    });
    queue.queued.extend(need.map(|need| (run, need)));
    queue.unchecked.insert(run);
    queue.changed.notify_one();
}

/// Removes what crashes have left in lines that no run waits in.
pub(crate) async fn sweep(services: &Services) -> Result<(), Error> {
    for name in line::all(services).await? {
        if !services.is_elsewhere(name.id.shard()) {
            let mut line = Line::read(services, &name).await?;
            // If this fails, the line is in use, or the next sweep finds it.
            if line.remove_ended().await.is_ok() {
                let _ = line.first().await;
            }
        }
    }
    delayed::sweep(services).await
}

struct LineKeeper {
    services: Arc<Services>,
    shards: Arc<Shards>,
    line: LineName,
    /// Runs of the line that it has cancelled, and that may take a while to end.
    cancelled: BTreeSet<RunRound>,
    /// Whether the next run may be able to start because of a change that was made here.
    owes_hint: bool,
    /// The run that it has last taken from the unchecked ones.
    checking: Option<RunRound>,
}

impl LineKeeper {
    async fn run(mut self) {
        let mut supervisor = Supervisor::new("key keeper");
        while supervisor.needs_restart(Box::pin(self.keep())).await {
            self.owes_hint = true;
            self.local(|queue| queue.unchecked.extend(self.checking));
        }
    }

    async fn keep(&mut self) {
        let changed = self.local(|queue| queue.changed.clone());
        let mut backoff = Backoff::new();
        while !self.is_done() {
            let mut is_timer = backoff.wait(&changed).await;
            let mut conflicts = Conflicts::default();
            loop {
                match conflicts.check(self.advance(std::mem::take(&mut is_timer)).await) {
                    Ok(None) => {}
                    Ok(Some(true)) => conflicts = Conflicts::default(),
                    Ok(Some(false)) => break,
                    Err(error) => {
                        tracing::debug!(%error, "a concurrency key cannot be checked, will be tried again");
                        break;
                    }
                }
            }
        }
    }

    fn local<T>(&self, with: impl FnOnce(&mut LocalQueue) -> T) -> T {
        with(self.services.queues.lock().entry(self.line.id).or_default())
    }

    fn claim(&self, run: RunRound) -> Option<Claim> {
        self.local(|queue| queue.queued.get(&run).map(|need| need.claim.clone()))
    }

    /// Forgets runs that have moved, and the line if no run is left.
    fn is_done(&self) -> bool {
        let mut queues = self.services.queues.lock();
        let queue = queues.entry(self.line.id).or_default();
        queue
            .queued
            .retain(|(run, _), _| !self.services.is_elsewhere(run.shard()));
        let is_done =
            self.services.is_stopping() || queue.queued.is_empty() && queue.unchecked.is_empty();
        if is_done {
            queues.remove(&self.line.id);
        }
        is_done
    }

    /// Admits the next run if it is here and has a place; returns whether it did.
    async fn advance(&mut self, is_timer: bool) -> Result<bool, Error> {
        let services = self.services.clone();
        let mut line = Line::read(&services, &self.line).await?;
        if is_timer {
            line.remove_ended().await?;
            if line.head.waiting == 0 {
                // Their entries have expired just before they became durable.
                self.local(|queue| queue.unchecked.extend(queue.queued.keys()));
            }
        }
        while let Some(run) = self.local(|queue| queue.unchecked.pop_first()) {
            self.checking = Some(run);
            fail_point("key keeper");
            if let Err(error) = self.check(&mut line, run).await {
                self.local(|queue| queue.unchecked.insert(run));
                return Err(error);
            }
        }
        let first = line.first().await?;
        let mut next = line
            .head
            .holders
            .iter()
            .copied()
            .find(|run| self.claim(*run).is_some());
        let fits = |run: &RunRound| {
            self.claim(*run)
                .is_some_and(|claim| line.head.holders.len() < claim.limit)
        };
        if next.is_none()
            && let Some(run) = first.filter(fits)
        {
            line.grant(run).await?;
            next = Some(run);
        }
        if let Some(run) = next {
            drop(line);
            self.owes_hint = true;
            return self.admit(run).await;
        }
        if std::mem::take(&mut self.owes_hint)
            && let Some((run, _)) = first
        {
            services.hint(run.shard(), Hint::Line(self.line.id));
        }
        self.cancel_older(line).await?;
        Ok(false)
    }

    /// Makes sure that a queued run is in the line, and that an ended one is not.
    async fn check(&mut self, line: &mut Line<'_>, run: RunRound) -> Result<(), Error> {
        if self.local(|queue| queue.queued.get(&run).is_some_and(|need| need.was_delayed)) {
            Box::pin(delayed::join_overdue(&self.services, line, self.line.id)).await?;
        }
        let is_in_line = line.contains(run).await?;
        if state_of(&self.services, run).await? == RoundState::Open {
            return if is_in_line {
                Ok(())
            } else {
                line.join(run).await
            };
        }
        self.local(|queue| queue.queued.remove(&run));
        self.owes_hint = true;
        if is_in_line {
            line.remove(run).await
        } else {
            Ok(())
        }
    }

    /// Lets a holder start, or go on to the line of its tenant; returns whether that is done.
    async fn admit(&self, run: RunRound) -> Result<bool, Error> {
        let Some(Need { claim, then, .. }) = self.local(|queue| queue.queued.get(&run).cloned())
        else {
            return Ok(false);
        };
        let is_passed_on = match then {
            Some(then) => self.pass_on(run, &claim, &then).await?,
            None => false,
        };
        let is_done = is_passed_on || self.start(run, &claim).await;
        if is_done {
            self.local(|queue| queue.queued.remove(&run));
        }
        Ok(is_done)
    }

    /// Leaves a holder to the keeper of its tenant's line, if that line exists. One that is made later inherits it.
    async fn pass_on(&self, run: RunRound, claim: &Claim, to: &LineName) -> Result<bool, Error> {
        let line = Line::read(&self.services, to).await?;
        if line.len() == 0 {
            return Ok(false);
        }
        let mut claim = claim.clone();
        if claim.cancels {
            // Bound runs may have passed it, and it replaces no newer run.
            let store = &self.services.store;
            let own = store.summary(run.0).await?.map(|it| it.created_at);
            for (other, _) in line.runs().await? {
                let other = store.summary(other).await?.map(|it| it.created_at);
                claim.cancels &= other.is_some() && other <= own;
            }
        }
        let need = Need {
            claim,
            then: None,
            was_delayed: false,
        };
        tell(&self.services, &self.shards, to, run, Some(need));
        Ok(true)
    }

    /// Tells a run that it has its place; returns whether that is durable.
    async fn start(&self, (run, round): RunRound, claim: &Claim) -> bool {
        let verdict = self.shards.ask(run, Input::Admit(claim.line(), round));
        matches!(verdict.await, Ok(Ok(())))
    }

    /// Those of the line's runs that must go so that the newest one here that asks for it has a place, oldest first. A
    /// run replaces only runs of its own tenant, and waits for the others.
    async fn replaced(&self, runs: Vec<RunRound>) -> Result<Vec<RunRound>, Error> {
        let tenants = &self.services.tenants;
        let mut owners = Vec::with_capacity(runs.len());
        for (run, _) in &runs {
            owners.push(match tenants.label() {
                Some(_) => tenants.of_stored(*run).await?,
                None => Some(Tenant::default()),
            });
        }
        // For each tenant: the place of its newest run that asks, and how many runs before that are too many.
        let mut excess = BTreeMap::new();
        for (position, (run, owner)) in runs.iter().zip(&owners).enumerate() {
            if let Some(claim) = self.claim(*run).filter(|claim| claim.cancels) {
                let count = (position + 1).saturating_sub(claim.limit);
                excess.insert(owner, (position, count));
            }
        }
        let mut replaced = Vec::new();
        for (position, (run, owner)) in runs.into_iter().zip(&owners).enumerate() {
            if let Some((newest, count)) = excess.get_mut(owner)
                && owner.is_some()
                && position < *newest
                && *count > 0
            {
                *count -= 1;
                replaced.push(run);
            }
        }
        Ok(replaced)
    }

    /// Cancels the runs that newer ones replace.
    async fn cancel_older(&mut self, line: Line<'_>) -> Result<(), Error> {
        let is_asked = self.local(|queue| queue.queued.values().any(|need| need.claim.cancels));
        let Some(port) = self.services.runs().filter(|_| is_asked) else {
            return Ok(());
        };
        let runs = line.runs().await?;
        drop(line);
        let runs = self.replaced(runs).await?;
        self.cancelled.retain(|run| runs.contains(run));
        // Holders last, so that no run starts only to be cancelled.
        for run in runs.into_iter().rev() {
            if !self.cancelled.contains(&run)
                && state_of(&self.services, run).await? == RoundState::Open
                && port.cancel(run.0).await.is_ok()
            {
                tracing::info!(run = %run.0, "a newer run with the same concurrency key or schedule has cancelled this run");
                self.cancelled.insert(run);
            }
        }
        Ok(())
    }
}
