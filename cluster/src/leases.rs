//! Connects the shard ownership state machine to a shared store. It carries out the machine's actions (registering,
//! renewing the lease, taking and handing over shards) as calls to the store, and returns each result as an event. A
//! *life* is one generation of a node's lease.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crane_core::{Epoch, Generation, ShardId};
use crane_store::leases::Leases;
use crane_store::{Error, Fence};
use futures_util::future::BoxFuture;
use tracing::warn;

use crate::ownership::protocol::{Action, Call, Event, Handover, Owner};
use crate::ports::OwnershipStore;

/// Ownership by the leases of a shared store.
#[derive(Clone, Debug)]
pub struct SharedStore {
    store: Arc<dyn Leases>,
    /// Whether the last call has failed, so that an outage is logged once.
    is_failing: Arc<AtomicBool>,
}

impl SharedStore {
    /// Creates the adapter for `store`.
    pub fn new(store: Arc<dyn Leases>) -> Self {
        Self {
            store,
            is_failing: Arc::default(),
        }
    }
}

impl OwnershipStore for SharedStore {
    fn carry_out(&self, action: Action) -> BoxFuture<'static, Event> {
        let Self { store, is_failing } = self.clone();
        Box::pin(async move {
            let call = Call::of(&action);
            let answer = ask(store.as_ref(), action).await;
            let was_failing = is_failing.swap(answer.is_err(), Ordering::Relaxed);
            answer.unwrap_or_else(|error| {
                if !was_failing {
                    warn!(%error, ?call, "the store did not answer ownership; trying again");
                }
                let call = call.unwrap_or(Call::Read);
                Event::StoreFailed { call }
            })
        })
    }
}

async fn ask(store: &dyn Leases, action: Action) -> Result<Event, Error> {
    Ok(match action {
        Action::Register { sent } => {
            let before = store.owner();
            let owner = store.join().await?;
            if before.as_ref() == Some(&owner) {
                // An existing lease began before `sent`, so renew it to make it last from then.
                store.renew().await?;
            }
            let generation = owner.generation;
            Event::Registered { generation, sent }
        }
        Action::Renew { by, sent } => {
            let holds = holds(store, by);
            // The store retries until the lease is over: an error means that it is.
            match store.renew().await {
                Ok(()) if holds => Event::Renewed { by, sent },
                Ok(()) | Err(_) => Event::LeaseLost { by },
            }
        }
        Action::ReadTable => Event::TableRead(Arc::new(store.table().await?)),
        Action::DeclareDead { owner, ground } => {
            let dead = store.declare_dead(owner.generation, ground).await?;
            Event::DeclaredDead { owner, dead }
        }
        Action::Take { by, rows } => {
            let shards = rows.iter().map(|(shard, _)| *shard).collect();
            // A store that has lost its lease takes out a new one automatically. Shards that were acquired under the
            // new lease do not belong to the generation `by`.
            let rows = pairs(store.acquire(shards).await?);
            match holds(store, by) {
                true => Event::Taken { by, rows },
                false => Event::StoreFailed { call: Call::Take },
            }
        }
        Action::Hand { by, rows } => {
            let rows = hand(store, rows).await?;
            Event::Handed { by, rows }
        }
        // Closing the store gives the lease back; what this node owned it has handed over.
        Action::Leave { .. } => Event::LeftStore,
        other => unreachable_call(&other),
    })
}

/// Whether the store's current lease has the generation `by`.
fn holds(store: &dyn Leases, by: Generation) -> bool {
    let owner = store.owner();
    owner.is_some_and(|owner| owner.generation == by)
}

/// Hands shards over, with one call for each new owner. If a later call fails, the shard table shows what the earlier
/// ones did.
async fn hand(store: &dyn Leases, rows: Vec<Handover>) -> Result<Vec<Handover>, Error> {
    let mut by_owner: Vec<(Option<Owner>, Vec<Fence>)> = Vec::new();
    for Handover { shard, epoch, to } in rows {
        let fence = Fence { shard, epoch };
        match by_owner.iter_mut().find(|(owner, _)| *owner == to) {
            Some((_, fences)) => fences.push(fence),
            None => by_owner.push((to, vec![fence])),
        }
    }
    let mut handed = Vec::new();
    for (to, fences) in by_owner {
        let given = match &to {
            Some(heir) => store.transfer(fences, heir.generation).await?,
            None => {
                store.release(fences.clone()).await?;
                let raised = |fence: Fence| Fence {
                    shard: fence.shard,
                    epoch: fence.epoch.next(),
                };
                fences.into_iter().map(raised).collect()
            }
        };
        handed.extend(given.into_iter().map(|fence| Handover {
            shard: fence.shard,
            epoch: fence.epoch,
            to: to.clone(),
        }));
    }
    Ok(handed)
}

fn pairs(fences: Vec<Fence>) -> Vec<(ShardId, Epoch)> {
    let pair = |fence: Fence| (fence.shard, fence.epoch);
    fences.into_iter().map(pair).collect()
}

fn unreachable_call(action: &Action) -> Event {
    warn!(
        ?action,
        "ownership asked the store for something that is not its business"
    );
    Event::Tick
}
