//! The state behind the lock of `Caps`, the cluster-wide limits: this node's grants (`Holder`), the queues that wait
//! for grants, and the `Owner` that issues grants while this node has that role. The role goes with one shard, so it
//! lasts for a *term*, the period in which the node owns that shard. A *claim* covers one tenant's calls to one
//! resource.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use crane_core::cap::{
    Cap, ClaimId, Demand, Holder, Owner, Resource, Rule, Subject, Surroundings, Taken,
};
use crane_core::tenant::Tenant;
use crane_core::{ShardId, Timestamp, limits};

use crate::support::shared_rows::Values;
use crate::support::term::ShardTerm;

/// Tells a queue that the calls of a tenant should try again. Each queue keeps one, since they are compared by address.
pub(crate) type CapWaker = Arc<dyn Fn(&Tenant) + Send + Sync>;

/// The state of one period in which this node owns the caps.
struct Tenure {
    term: Arc<ShardTerm>,
    owner: Owner,
    /// The wall-clock time at which the period began.
    began_at: Timestamp,
    /// The caps that this node knew then.
    inherited: Values<Cap>,
}

impl Tenure {
    fn define(&mut self, caps: &Values<Cap>, now: Timestamp) {
        let rules = caps.iter().map(|(name, cap)| {
            // Check both, because this node's copy of the caps may have been out of date, and the clock of the node
            // that created the cap may be ahead.
            let known = self.inherited.get(name);
            let is_inherited = cap.created_at < self.began_at
                || known.is_some_and(|known| known.created_at == cap.created_at);
            let cap = cap.clone();
            (name.clone(), Rule { cap, is_inherited })
        });
        let rules: BTreeMap<_, _> = rules.collect();
        self.owner.define(rules, now);
    }
}

pub(super) struct State {
    caps: Values<Cap>,
    pub(super) holder: Holder,
    /// The newly owned shards whose workers' tasks are not all counted yet, each with the deadline until which limits
    /// wait for that count.
    pub(super) adopting: BTreeMap<ShardId, (Arc<ShardTerm>, Timestamp)>,
    waiters: HashMap<ClaimId, (Tenant, Vec<CapWaker>)>,
    tenure: Option<Tenure>,
    /// Which other nodes are alive, and when one last failed; `None` until the router has reported that.
    pub(super) surroundings: Option<Surroundings>,
    /// Whether a report to the owner is due even if nothing has changed.
    pub(super) is_nudged: bool,
}

impl State {
    pub(super) fn new(session: u64) -> Self {
        Self {
            caps: Values::default(),
            holder: Holder::of_shards(session),
            adopting: BTreeMap::new(),
            waiters: HashMap::new(),
            tenure: None,
            surroundings: None,
            is_nudged: false,
        }
    }

    /// Adopts the latest definitions of the caps.
    pub(super) fn follow(&mut self, caps: Values<Cap>, now: Timestamp) {
        if Arc::ptr_eq(&self.caps, &caps) {
            return;
        }
        if self.caps != caps {
            self.holder.start_over();
            if let Some(tenure) = &mut self.tenure {
                tenure.define(&caps, now);
            }
        }
        self.caps = caps;
    }

    pub(super) fn own(&mut self, term: Arc<ShardTerm>, began_at: Timestamp, now: Timestamp) {
        let mut owner = Owner::new(term.epoch(), now);
        let alone = (!term.is_leased()).then(Surroundings::default);
        if let Some(surroundings) = alone.or_else(|| self.surroundings.clone()) {
            owner.observe(surroundings);
        }
        let tenure = self.tenure.insert(Tenure {
            term,
            owner,
            began_at,
            inherited: self.caps.clone(),
        });
        tenure.define(&self.caps, now);
        self.holder.disconnect();
    }

    pub(super) fn observe(&mut self, surroundings: Surroundings) {
        if let Some(tenure) = &mut self.tenure {
            tenure.owner.observe(surroundings.clone());
        }
        self.surroundings = Some(surroundings);
    }

    /// Whether this node may grant now. A shard that is being closed still counts, since that may take long.
    pub(super) fn is_owner(&self) -> bool {
        (self.tenure.as_ref()).is_some_and(|tenure| tenure.term.may_call())
    }

    pub(super) fn owner(&mut self) -> Option<&mut Owner> {
        if self.tenure.take_if(|old| old.term.is_over()).is_some() {
            self.holder.disconnect();
        }
        let tenure = self.tenure.as_mut().filter(|now| now.term.may_call())?;
        Some(&mut tenure.owner)
    }

    /// Reports to this node itself. Returns whether it is the owner.
    pub(super) fn exchange_here(&mut self, now: Timestamp) -> bool {
        let (true, Some(tenure)) = (self.owner().is_some(), &mut self.tenure) else {
            return false;
        };
        let reply = tenure.owner.exchange(self.holder.report(now), now);
        self.holder.accept(reply, now);
        true
    }

    /// The caps that apply to a call, unless none does.
    pub(super) fn subject(&self, resource: Resource<'_>, tenant: &Tenant) -> Option<Subject> {
        let caps = self.caps.iter();
        let caps = caps.filter(|(_, cap)| cap.settings.applies(resource));
        let caps: Vec<Arc<str>> = caps.map(|(name, _)| name.clone()).collect();
        (!caps.is_empty()).then(|| Subject {
            resource: resource.key(),
            tenant: tenant.clone(),
            caps,
        })
    }

    pub(super) fn limits_tokens(&self, subject: &Subject) -> bool {
        let mut caps = subject.caps.iter().filter_map(|name| self.caps.get(name));
        caps.any(|cap| cap.settings.tokens.is_some())
    }

    /// Uses a grant, or asks for one and notes whom to wake.
    pub(super) fn take(
        &mut self,
        subject: &Subject,
        demand: Demand,
        waker: &CapWaker,
        now: Timestamp,
    ) -> Option<Taken> {
        let claim = self.holder.claim(subject);
        let taken = self.holder.take(claim, demand.tokens, now).or_else(|| {
            self.holder.want(claim, demand, now);
            let has_asked = self.holder.has_news() && self.exchange_here(now);
            has_asked.then(|| self.holder.take(claim, demand.tokens, now))?
        });
        if taken.is_none() {
            let entry = self.waiters.entry(claim);
            let (_, wakers) = entry.or_insert_with(|| (subject.tenant.clone(), Vec::new()));
            if !wakers.iter().any(|known| Arc::ptr_eq(known, waker)) {
                wakers.push(waker.clone());
            }
        }
        taken
    }

    pub(super) fn take_woken(&mut self) -> Vec<(Tenant, Vec<CapWaker>)> {
        let woken = self.holder.take_woken().into_iter();
        woken.filter_map(|id| self.waiters.remove(&id)).collect()
    }

    /// When the background task has to run again.
    pub(super) fn next_change(&self, now: Timestamp) -> Option<Timestamp> {
        let as_owner = self.tenure.as_ref().and_then(|tenure| {
            if !tenure.term.may_call() {
                // No notification comes when the lease is back, so poll for it.
                return (!self.caps.is_empty()).then(|| now.after(limits::CAP_RETRY));
            }
            let at_once = self.holder.has_news().then_some(now);
            at_once.or_else(|| tenure.owner.next_change())
        });
        let all = [as_owner, self.holder.next_change()];
        all.into_iter().flatten().min()
    }
}
