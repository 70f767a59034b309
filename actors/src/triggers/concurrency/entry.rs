//! A run joins its lines before it is created or opened again. That fixes its order, and a refusal leaves no run.

use crane_core::concurrency::Claim;
use crane_core::tenant::Tenant;
use crane_store::Error;
use crane_store::rows::Conflicts;

use super::line::{Line, RoundState, state_of};
use super::local::RunRound;
use crate::support::error::Occupied;
use crate::triggers::services::Services;

/// Puts a run of this tenant into its lines, unless one of them refuses it.
pub(crate) async fn enter(
    services: &Services,
    run: RunRound,
    tenant: &Tenant,
    claims: &[Claim],
) -> Result<Result<(), Box<Occupied>>, Error> {
    for (position, claim) in claims.iter().enumerate() {
        let mut conflicts = Conflicts::default();
        let joined = loop {
            if let Some(joined) = conflicts.check(join(services, run, claim).await)? {
                break joined;
            }
        };
        match joined {
            Ok(true) => {}
            // It joins the next line when it has this place. Otherwise two runs could wait for each other.
            Ok(false) => break,
            Err(mut occupied) => {
                withdraw(services, run, &claims[..position]).await;
                if services.tenants.label().is_some() {
                    let holder = services.tenants.of_stored(occupied.holder).await?;
                    occupied.is_foreign = holder.as_ref() != Some(tenant);
                }
                return Ok(Err(occupied));
            }
        }
    }
    Ok(Ok(()))
}

/// Returns whether the line has a place for the run.
async fn join(
    services: &Services,
    run: RunRound,
    claim: &Claim,
) -> Result<Result<bool, Box<Occupied>>, Error> {
    let mut line = Line::read(services, claim.line()).await?;
    // A repeated request.
    if state_of(services, run).await? != RoundState::Missing {
        return Ok(Ok(false));
    }
    let most = claim.limit + claim.max_queued;
    if line.len() >= most && !line.contains(run).await? {
        line.remove_ended().await?;
        let first = line.first().await?;
        // Without either, another node has changed the line, and the write below fails.
        if let Some((holder, _)) = line.head.holders.first().copied().or(first)
            && line.len() >= most
        {
            return Ok(Err(Box::new(Occupied {
                claim: claim.clone(),
                holder,
                is_foreign: false,
            })));
        }
    }
    line.join(run).await?;
    Ok(Ok(line.len() <= claim.limit))
}

/// Removes the entries of a run that was refused after all. If that fails, they expire.
pub(crate) async fn withdraw(services: &Services, run: RunRound, claims: &[Claim]) {
    for claim in claims {
        let mut conflicts = Conflicts::default();
        while let Ok(None) = conflicts.check(leave(services, run, claim).await) {}
        services.queues.wake(claim.line());
    }
}

async fn leave(services: &Services, run: RunRound, claim: &Claim) -> Result<(), Error> {
    let mut line = Line::read(services, claim.line()).await?;
    if line.contains(run).await? && state_of(services, run).await? == RoundState::Missing {
        line.remove(run).await?;
    }
    Ok(())
}
