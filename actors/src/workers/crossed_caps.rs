//! Detects deadlocks between *caps* (cluster-wide concurrency limits), and warns this node's runs that are involved. A
//! deadlock is a cycle (a *circle*) of caps in which all slots of each are held by calls that wait for the next.
//!
//! The nodes do not answer at the same instant, so a cycle counts only if two consecutive checks found it.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use crane_core::cap::Stalled;
use crane_core::run::Command;
use crane_core::warning::{Warning, WarningKind};
use crane_core::{StepIndex, limits};

use crate::admission::caps::Lender;
use crate::mail::queued::Queued;
use crate::mail::shards::Shards;
use crate::triggers::services::Services;

/// A caller that is part of a deadlock, and the names of the caps in its cycle. The caller is a `Lender`: a step or
/// workflow function that keeps its slots while its own calls wait (it is *stalled*). The `StepIndex` is the step of
/// the outermost function around it.
type Member = ((Lender, StepIndex), Vec<Arc<str>>);

/// Checks for deadlocks regularly, until the node stops.
pub(super) async fn watch(services: &Weak<Services>, shards: &Weak<Shards>) {
    let mut looks = BTreeMap::<Member, u8>::new();
    loop {
        tokio::time::sleep(limits::CAP_CIRCLE_CHECK).await;
        let living = services
            .upgrade()
            .filter(|services| !services.is_stopping());
        let Some((services, shards)) = living.zip(shards.upgrade()) else {
            return;
        };
        let before = std::mem::take(&mut looks);
        for member in members(&services).await {
            let count = before
                .get(&member)
                .map_or(1, |count| count.saturating_add(1));
            if count == 2 {
                let (((run, _), code), circle) = &member;
                shards.deliver(
                    *run,
                    Queued::silent(Command::Warn(*code, [warning(circle)].into())),
                );
            }
            looks.insert(member, count);
        }
    }
}

async fn members(services: &Services) -> Vec<Member> {
    let own = services.tasks.lock().stalls();
    let mut all = Vec::from_iter(own.values().cloned());
    if let Some(runs) = services.runs().filter(|_| !own.is_empty()) {
        all.append(&mut runs.stalled_elsewhere().await);
    }
    let deadlocked = Stalled::deadlocked(all);
    let members = own
        .into_iter()
        .filter_map(|(who, it)| Some((who, it.circle(&deadlocked)?)));
    members.collect()
}

fn warning(circle: &[Arc<str>]) -> Warning {
    let names = circle.last().into_iter().chain(circle);
    let names = Vec::from_iter(names.map(|cap| format!("\"{cap}\""))).join(" -> ");
    let message = format!(
        "the caps {names} form a circle, which blocked this run: the calls that fill each of these concurrency limits \
         wait for the next one. To unblock it, raise a cap's `parallel` or cancel a run. To prevent this, put these \
         steps under one cap, or always nest them in the same order"
    );
    Warning::new(WarningKind::CrossedCaps, &message)
}
