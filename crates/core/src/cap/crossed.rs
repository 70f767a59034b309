//! Detects deadlocks between caps (cluster-wide limits). Caps are *crossed* when all concurrency slots of each are held
//! by callers whose nested calls wait for a slot of another. A slot is called a *place*, and a `Seat` names the pool
//! that it belongs to.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Per, Settings};
use crate::tenant::Tenant;

/// Identifies the concurrency slots of a cap, or of one tenant's part of it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Seat {
    cap: Arc<str>,
    tenant: Option<Tenant>,
    /// How many such places there are.
    limit: u64,
}

impl Seat {
    /// The seat that `tenant` needs under this cap; `None` if the cap has no `parallel`.
    pub fn of(cap: &Arc<str>, settings: &Settings, tenant: &Tenant) -> Option<Self> {
        Some(Self {
            cap: cap.clone(),
            tenant: (settings.per == Per::Tenant).then(|| tenant.clone()),
            limit: settings.parallel?,
        })
    }
}

/// A step or a function that keeps places while its own calls wait. Nodes send it as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Stalled {
    /// Its places, without borrowed ones.
    pub holds: BTreeSet<Seat>,
    /// The places that its calls need and cannot borrow.
    pub wants: BTreeSet<Seat>,
}

impl Stalled {
    /// Given all stalled callers of a cluster, returns the ones that want a place which will never be free.
    pub fn deadlocked(mut all: Vec<Self>) -> BTreeSet<Self> {
        loop {
            let (mut held, count) = (BTreeMap::<Seat, u64>::new(), all.len());
            for seat in all.iter().flat_map(|one| &one.holds) {
                *held.entry(seat.clone()).or_default() += 1;
            }
            all.retain_mut(|one| {
                one.wants.retain(|seat| held.get(seat) >= Some(&seat.limit));
                !one.wants.is_empty()
            });
            if all.len() == count {
                return all.into_iter().collect();
            }
        }
    }

    /// The caps along the shortest wait cycle from this caller's calls back to a place that it holds. The cap of that
    /// place comes last.
    pub fn circle(&self, deadlocked: &BTreeSet<Self>) -> Option<Vec<Arc<str>>> {
        let is_full = |seat: &&Seat| deadlocked.iter().any(|one| one.wants.contains(seat));
        let mut paths = VecDeque::from_iter(
            self.wants
                .iter()
                .filter(is_full)
                .map(|seat| (seat, Vec::new())),
        );
        let mut seen = BTreeSet::new();
        while let Some((seat, mut path)) = paths.pop_front() {
            path.push(seat.cap.clone());
            if self.holds.contains(seat) {
                return Some(path);
            } else if seen.insert(seat) {
                let holders = deadlocked.iter().filter(|one| one.holds.contains(seat));
                paths.extend(
                    holders
                        .flat_map(|one| &one.wants)
                        .map(|next| (next, path.clone())),
                );
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_circle_needs_all_places_of_its_caps() {
        // Each word is a caller: the cap that it holds, and those that it wants. A capital has two places.
        let seat = |name: char| Seat {
            cap: name.to_string().into(),
            tenant: None,
            limit: 1 + u64::from(name.is_uppercase()),
        };
        let caller = |word: &str| Stalled {
            holds: word.chars().take(1).map(seat).collect(),
            wants: word.chars().skip(1).map(seat).collect(),
        };
        for (callers, circle) in [
            ("ab ba", "ba"),
            ("axb bc ca", "bca"),
            ("aB Ba Ba", "Ba"),
            ("ab bc", ""),
            ("aB Ba", ""),
            ("aB Ba Bc", ""),
            ("xa ab ba", ""),
        ] {
            let all = Vec::from_iter(callers.split(' ').map(caller));
            let found = all[0].circle(&Stalled::deadlocked(all.clone()));
            assert_eq!(found.unwrap_or_default().concat(), circle, "{callers}");
        }
    }
}
