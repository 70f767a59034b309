//! Tracks this node's own lease, so that it stops starting steps before the store considers the lease expired.
//!
//! The store's clock decides when a lease ends. The node counts from when it sent its last renewal. The store received
//! that later, so the lease ends later there. Steps may start until nine tenths of the lease have passed, which leaves
//! a tenth for clocks of different rates.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use crane_core::{Generation, NodeName};

use crate::Error;
use crate::embedded::lock;
use crate::leases::Owner;
use crane_system::boot_time;

#[derive(Clone, Debug)]
struct Held {
    owner: Owner,
    /// The send time of the last renewal that was answered.
    sent: Duration,
}

/// The lease of this node, or how it was lost.
#[derive(Debug)]
pub(crate) struct Lease {
    node: Arc<str>,
    ttl: Duration,
    held: Mutex<Option<Held>>,
    /// Why the last one was lost.
    lost: Mutex<Option<Arc<str>>>,
}

impl Lease {
    /// No lease yet.
    pub(crate) fn new(node: &str, ttl: Duration) -> Self {
        Self {
            node: node.into(),
            ttl,
            held: Mutex::new(None),
            lost: Mutex::new(None),
        }
    }

    /// The node's name.
    pub(crate) fn node(&self) -> &Arc<str> {
        &self.node
    }

    /// How long a lease lives.
    pub(crate) fn ttl(&self) -> Duration {
        self.ttl
    }

    /// The holder of the lease.
    pub(crate) fn owner(&self) -> Option<Owner> {
        lock(&self.held).as_ref().map(|held| held.owner.clone())
    }

    /// A lease was granted to a request sent at `sent`.
    pub(crate) fn granted(&self, generation: Generation, sent: Duration) -> Owner {
        let owner = Owner {
            node: NodeName::new(Arc::clone(&self.node)),
            generation,
        };
        *lock(&self.held) = Some(Held {
            owner: owner.clone(),
            sent,
        });
        owner
    }

    /// It was renewed by a request sent at `sent`.
    pub(crate) fn renewed(&self, generation: Generation, sent: Duration) {
        if let Some(held) = &mut *lock(&self.held)
            && held.owner.generation == generation
        {
            held.sent = held.sent.max(sent);
        }
    }

    /// For how long from now steps may start.
    pub(crate) fn left(&self) -> Duration {
        let safe = self.ttl - self.ttl / 10;
        let held = lock(&self.held);
        held.as_ref().map_or(Duration::ZERO, |held| {
            (held.sent + safe).saturating_sub(boot_time())
        })
    }

    /// Whether this node has no lease, or one that may have expired by the store's clock.
    pub(crate) fn is_over(&self) -> bool {
        let held = lock(&self.held);
        held.as_ref()
            .is_none_or(|held| boot_time() >= held.sent + self.ttl)
    }

    /// Records the loss of the lease, if it still has this generation. Returns the error for a caller that needs the
    /// lease.
    pub(crate) fn lose(&self, generation: Generation, reason: &str) -> Error {
        let reason: Arc<str> = reason.into();
        let mut held = lock(&self.held);
        let is_it = held
            .as_ref()
            .is_some_and(|held| held.owner.generation == generation);
        if is_it {
            *held = None;
            drop(held);
            tracing::warn!(node = %self.node, %generation, %reason, "lost the lease");
            *lock(&self.lost) = Some(Arc::clone(&reason));
        }
        Error::LeaseLost {
            node: Arc::clone(&self.node),
            reason,
        }
    }

    /// Records the loss of the lease if it expired without a renewal. Returns `is_over`.
    pub(crate) fn lose_if_over(&self, detail: &str) -> bool {
        let over = self.is_over();
        if let (true, Some(owner)) = (over, self.owner()) {
            let ttl = self.ttl;
            self.lose(
                owner.generation,
                &format!("it was not renewed within {ttl:?}: {detail}"),
            );
        }
        over
    }

    /// Gives up the lease voluntarily, which does not count as a loss.
    pub(crate) fn give_back(&self) -> Option<Owner> {
        lock(&self.held).take().map(|held| held.owner)
    }

    /// The error for a renewal when this node has no lease.
    pub(crate) fn none(&self) -> Error {
        let lost = lock(&self.lost).clone();
        Error::LeaseLost {
            node: Arc::clone(&self.node),
            reason: lost.unwrap_or_else(|| "it holds none".into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_may_start_for_nine_tenths_of_what_was_granted() {
        let lease = Lease::new("a", Duration::from_secs(10));
        assert_eq!(lease.left(), Duration::ZERO);
        assert!(lease.is_over());
        lease.granted(Generation(1), boot_time());
        let left = lease.left();
        assert!(left <= Duration::from_secs(9) && left > Duration::from_secs(8));
        lease.granted(
            Generation(2),
            boot_time().saturating_sub(Duration::from_secs(9)),
        );
        assert_eq!(lease.left(), Duration::ZERO);
        assert!(!lease.is_over(), "the store may still think so");
        // A renewal that was answered late counts from when it was sent.
        lease.renewed(Generation(1), boot_time());
        assert_eq!(lease.left(), Duration::ZERO, "it was another lease");
        lease.renewed(Generation(2), boot_time());
        assert!(lease.left() > Duration::from_secs(8));
    }

    #[test]
    fn remembers_why_a_lease_was_lost() {
        let lease = Lease::new("a", Duration::from_secs(10));
        let reason = || lease.none().to_string();
        assert!(reason().ends_with("it holds none"), "{}", reason());
        lease.granted(Generation(7), boot_time());
        lease.lose(Generation(6), "an older one");
        assert!(lease.owner().is_some());
        lease.lose(Generation(7), "gone");
        assert!(lease.owner().is_none());
        assert!(reason().ends_with("gone"), "{}", reason());
        lease.granted(Generation(8), boot_time());
        lease.lose(Generation(8), "again");
        assert!(reason().ends_with("again"), "{}", reason());
    }
}
