//! Decides which waiting claim gets the next grant (a permit for one call) under the caps (cluster-wide limits). A
//! *claim* stands for one tenant's calls of one resource on one node, and its *want* is its request for grants. An
//! *account* holds the usage and the fair queue of one cap, and its *lack* is the reason why it cannot admit a call
//! now.
//!
//! A claim waits in the queue of one account at a time, so a claim that is blocked by its own cap does not delay the
//! others.
//!
//! If other calls keep each of a claim's caps full, the claim could move between their queues forever. After a few such
//! *misses*, it therefore reserves room in the accounts that precede the one at which it waits. All claims order their
//! accounts in the same way, so they cannot deadlock, and a claim that waits for its tenant's own cap never reserves a
//! shared one.

use super::Owner;
use crate::cap::Shortage;
use crate::cap::account::{AccountKey, Lack};
use crate::cap::messages::{ClaimKey, Want, signed};
use crate::fair::Scarce;
use crate::tenant::Share;
use crate::{Timestamp, limits};

impl Owner {
    /// Grants all that can be granted.
    pub(super) fn grant(&mut self, now: Timestamp) {
        while self.due.first().is_some_and(|(at, _)| *at <= now) {
            self.to_serve.extend(self.due.pop_first().map(|due| due.1));
        }
        while self.reservations.first().is_some_and(|(at, _)| *at <= now) {
            if let Some((_, key)) = self.reservations.pop_first() {
                self.end_reservation(key);
            }
        }
        // Serve the accounts in order, so that every claim that can compete for a later one is in its queue by then.
        while let Some(account) = self.to_serve.pop_first() {
            self.serve(&account, now);
        }
    }

    /// Tries to grant the first claim in an account's queue, if the account has room.
    fn serve(&mut self, at: &AccountKey, now: Timestamp) {
        let Some((key, want)) = self.first_in(at) else {
            self.note_lack(at, None);
            return;
        };
        let lack = self.check(at, want.tokens, now).err();
        self.note_lack(at, lack);
        if lack.is_some() {
            return;
        }
        self.dequeue(key);
        self.end_reservation(key);
        let claim = self.claims.get(&key);
        let accounts = claim.map_or_else(Vec::new, |claim| claim.accounts.clone());
        let obstacle = accounts.iter().position(|other| {
            let must_queue = other > at && self.first_in(other).is_some();
            must_queue || self.check(other, want.tokens, now).is_err()
        });
        match obstacle {
            Some(index) => self.miss(key, index, now),
            None => self.give(key, want, now),
        }
        self.to_serve.insert(at.clone());
    }

    fn first_in(&self, at: &AccountKey) -> Option<(ClaimKey, Want)> {
        let queue = &self.accounts.get(at)?.queue;
        let turn = queue.next()?;
        let key = *queue.get(&(), &turn.share, &turn.key)?;
        Some((key, self.claims.get(&key)?.want?))
    }

    fn check(&mut self, at: &AccountKey, tokens: u64, now: Timestamp) -> Result<(), Lack> {
        if !at.takes_places {
            let account = self.accounts.get_mut(&at.taking_places(true));
            return account.map_or(Ok(()), |account| account.check_buckets(tokens, now));
        }
        self.check_census(&at.cap, now)?;
        let account = self.accounts.get_mut(at);
        account.map_or(Ok(()), |account| account.check(tokens, now))
    }

    fn note_lack(&mut self, at: &AccountKey, lack: Option<Lack>) {
        let Some(account) = self.accounts.get_mut(at) else {
            return;
        };
        let old = std::mem::replace(&mut account.lack, lack);
        if let Some((_, Some(until))) = old {
            self.due.remove(&(until, at.clone()));
        }
        if let Some((shortage, until)) = lack {
            let scarce = match shortage {
                Shortage::Places | Shortage::Owner => Scarce::Places,
                Shortage::Rate | Shortage::Tokens => Scarce::Rate,
            };
            account.queue.set_scarce(&(), scarce);
            self.due.extend(until.map(|until| (until, at.clone())));
        }
        // During a *census*, the owner does not know how many concurrency slots (*places*) are in use. Tell the waiting
        // claims their new reason only when the census ends, since other reasons alternate too often.
        let is_census = |lack: Option<Lack>| matches!(lack, Some((Shortage::Owner, _)));
        if is_census(old) && !is_census(lack) {
            let waiting: Vec<ClaimKey> = account.queue.entries(&()).map(|(.., key)| *key).collect();
            waiting.into_iter().for_each(|key| self.note_moved(key));
        }
    }

    /// Makes one grant to a claim that is in no queue.
    fn give(&mut self, key: ClaimKey, want: Want, now: Timestamp) {
        self.recount(key, now, |claim| {
            let count = want.count.saturating_sub(1);
            claim.want = (count > 0).then_some(Want { count, ..want });
            claim.ready = (claim.ready.0 + 1, claim.ready.1.saturating_add(want.tokens));
            claim.misses = 0;
            (0, signed(want.tokens))
        });
        self.note_ready(key, now);
        let Some(claim) = self.claims.get(&key) else {
            return;
        };
        let share = Share {
            tenant: claim.tenant.clone(),
            priority: want.priority,
        };
        for at in &claim.accounts {
            if let Some(account) = self.accounts.get_mut(at) {
                let cost = account.cost(want.tokens);
                account.queue.charge(&(), &share, want.weight, cost);
            }
        }
        self.enqueue(key);
    }

    /// Moves a claim to the queue of the account that blocked it. After repeated misses, reserves room in the earlier
    /// accounts.
    fn miss(&mut self, key: ClaimKey, index: usize, now: Timestamp) {
        self.enqueue_at(key, index);
        self.note_moved(key);
        let Some(claim) = self.claims.get_mut(&key) else {
            return;
        };
        claim.misses += 1;
        let Some(doublings) = claim.misses.checked_sub(limits::CAP_MISSES) else {
            return;
        };
        let until = now.after(limits::CAP_RESERVE * (1 << doublings.min(10)));
        claim.reserved = Some((index, until));
        self.reservations.insert((until, key));
        for at in claim.accounts.iter().take(index) {
            if let Some(account) = self.accounts.get_mut(at) {
                account.count(&claim.tenant, 1, 1);
            }
        }
    }

    pub(super) fn end_reservation(&mut self, key: ClaimKey) {
        let Some(claim) = self.claims.get_mut(&key) else {
            return;
        };
        let Some((count, until)) = claim.reserved.take() else {
            return;
        };
        self.reservations.remove(&(until, key));
        for at in claim.accounts.iter().take(count) {
            if let Some(account) = self.accounts.get_mut(at) {
                account.count(&claim.tenant, -1, -1);
                self.to_serve.extend([at.taking_places(false), at.clone()]);
            }
        }
    }

    /// Lets a claim wait at its first account, if it wants anything.
    pub(super) fn enqueue(&mut self, key: ClaimKey) {
        self.enqueue_at(key, 0);
    }

    pub(super) fn enqueue_at(&mut self, key: ClaimKey, index: usize) {
        let Some(claim) = self.claims.get_mut(&key) else {
            return;
        };
        let (Some(want), Some(at)) = (claim.want, claim.accounts.get(index)) else {
            return;
        };
        if let Some(account) = self.accounts.get_mut(at) {
            let share = Share {
                tenant: claim.tenant.clone(),
                priority: want.priority,
            };
            self.arrivals += 1;
            (account.queue).push(&(), &share, want.weight, self.arrivals, key);
            claim.queued = Some((index, self.arrivals));
            self.to_serve.insert(at.clone());
        }
    }

    /// Takes a claim out of its queue, before its want changes. Returns where it was.
    pub(super) fn dequeue(&mut self, key: ClaimKey) -> Option<usize> {
        let claim = self.claims.get_mut(&key)?;
        let (index, arrival) = claim.queued.take()?;
        let share = Share {
            tenant: claim.tenant.clone(),
            priority: claim.want?.priority,
        };
        let at = claim.accounts.get(index)?;
        let account = self.accounts.get_mut(at)?;
        account.queue.remove(&(), &share, &arrival);
        self.to_serve.insert(at.clone());
        Some(index)
    }
}
