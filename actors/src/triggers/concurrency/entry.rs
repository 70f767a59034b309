//! Adds a run to the queues (*lines*) of its concurrency keys before the run is created or retried. That fixes its
//! position, and a refused request leaves no run behind.
//!
//! A `Claim` names a key and its limits, a *place* is one of the key's slots, and a *round* is a run's first execution
//! or one of its retries. Besides its shared queue, a key can have one for each tenant. `then` is the tenant's queue,
//! in which a run of the shared queue also needs a slot if that queue exists.

use crane_core::concurrency::Claim;
use crane_core::{Round, Run, RunId};
use crane_store::Error;
use crane_store::rows::Conflicts;
use futures_util::future::try_join;

use super::line::{Line, RoundState, state_of};
use super::local::RunRound;
use super::scope::{LineName, Scope};
use crate::support::error::Occupied;
use crate::triggers::services::Services;

/// Puts a run into its queues, unless one of them refuses it. Returns the queues that it has joined. If this round of
/// the run turns out to exist already, the caller has to [`retract`] the new entries.
pub(crate) async fn enter(
    services: &Services,
    run: RunRound,
    scope: &Scope,
    claims: &[Claim],
) -> Result<Result<Vec<LineName>, Box<Occupied>>, Error> {
    let mut lines = Vec::new();
    for claim in claims {
        let (line, then) = scope.lines(claim);
        let mut conflicts = Conflicts::default();
        let mut may_guess = line.within.is_none() && claims.len() == 1;
        let joined = loop {
            let attempt = join(services, run, claim, (&line, then.as_ref()), may_guess).await;
            may_guess = false;
            if let Some(joined) = conflicts.check(attempt)? {
                break joined;
            }
        };
        let has_place = match joined {
            Ok(has_place) => has_place,
            Err(holder) => {
                withdraw(services, run, &lines).await;
                let is_foreign = services.tenants.label().is_some()
                    && line.within.is_none()
                    && services.tenants.of_stored(holder).await?.as_ref() != Some(&scope.tenant);
                return Ok(Err(Box::new(Occupied {
                    claim: claim.clone(),
                    holder,
                    is_foreign,
                })));
            }
        };
        lines.push(line);
        // The run joins the next queue only once it has a slot in this one. Otherwise two runs could wait for each
        // other.
        if !has_place {
            break;
        }
    }
    Ok(Ok(lines))
}

/// Joins one queue. Returns whether a slot is free for the run, or, if the queue is full, the run that occupies it.
async fn join(
    services: &Services,
    run: RunRound,
    claim: &Claim,
    (name, then): (&LineName, Option<&LineName>),
    may_guess: bool,
) -> Result<Result<bool, RunId>, Error> {
    // Read the tenant's queue first, since no code may lock it while holding the lock of the shared queue.
    let occupied = match then.filter(|_| claim.max_queued == 0) {
        Some(then) => occupant(&mut Line::read(services, then).await?, run, claim).await?,
        None => None,
    };
    let mut line = Line::guess(services, name).await?;
    // Read a busy queue instead of trusting the cache. If one node wrote to it without a pause, no other node's write
    // would succeed.
    if !may_guess || occupied.is_some() || line.head.waiting > 0 || line.len() >= claim.limit {
        let ((), state) = try_join(line.refresh(), state_of(services, run)).await?;
        // The run exists, so this request is a repeat.
        if state != RoundState::Missing {
            return Ok(Ok(false));
        }
    }
    line.inherit(claim.limit).await?;
    if let Some(holder) = occupied.or(occupant(&mut line, run, claim).await?) {
        // If the request is a repeat, its run may have been created and have left the queue between the two reads
        // above.
        let is_new = state_of(services, run).await? == RoundState::Missing;
        return Ok(if is_new { Err(holder) } else { Ok(false) });
    }
    line.join(run).await?;
    line.save().await?;
    Ok(Ok(line.len() <= claim.limit))
}

/// The oldest run of a line that has no room for this one.
async fn occupant(
    line: &mut Line<'_>,
    run: RunRound,
    claim: &Claim,
) -> Result<Option<RunId>, Error> {
    let most = claim.limit + claim.max_queued;
    if line.len() < most || line.contains(run).await? {
        return Ok(None);
    }
    line.remove_ended().await?;
    let first = line.first().await?;
    // If there is neither a holder nor a waiting run, another node has changed the queue, and the next write fails.
    let oldest = line.head.holders.first().copied().or(first);
    Ok(oldest.filter(|_| line.len() >= most).map(|(run, _)| run))
}

/// Removes the entries of a run that was refused after all. If that fails, they expire.
pub(crate) async fn withdraw(services: &Services, run: RunRound, lines: &[LineName]) {
    leave_all(services, run, lines, false).await;
}

/// Removes the entries that a repeated request has made for a stored run, unless that run needs them.
pub(crate) async fn retract(services: &Services, run: &Run, mut lines: Vec<LineName>) {
    // A delayed run would hold up the line until it is due.
    let is_due = run
        .delayed_until()
        .is_none_or(|at| at <= services.clock.now());
    if run.round == Round(1) && !run.status().is_ended() && is_due {
        lines.retain(|line| !line.is_claimed_by(services, run));
    }
    leave_all(services, (run.id, Round(1)), &lines, true).await;
}

async fn leave_all(services: &Services, run: RunRound, lines: &[LineName], is_stray: bool) {
    for line in lines {
        let mut conflicts = Conflicts::default();
        while let Ok(None) = conflicts.check(leave(services, run, line, is_stray).await) {}
        services.queues.wake(line.id);
    }
}

async fn leave(
    services: &Services,
    run: RunRound,
    name: &LineName,
    is_stray: bool,
) -> Result<(), Error> {
    let mut line = Line::read(services, name).await?;
    if is_stray || state_of(services, run).await? != RoundState::Open {
        line.remove(run).await?;
    }
    line.save().await
}
