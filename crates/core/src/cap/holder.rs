//! Each node's side of the caps (cluster-wide limits). The `Holder` asks the node that owns the caps for *grants*,
//! which are short-lived permits for one call each. It hands them to local calls, and reports what was used.
//!
//! A *claim* holds the grants, running calls and requests of one tenant for one resource on this node. A *place* is a
//! concurrency slot under a cap.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::Shortage;
use super::messages::{ClaimId, ClaimState, Grant, Obstacle, Reply, Report, Want, signed};
use crate::tenant::{Priority, Tenant};
use crate::{Epoch, ShardId, Timestamp, limits};

/// The resource and tenant that a claim is for. The owner serves claims in turn, so one resource cannot starve another.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Subject {
    /// The [key](super::Resource::key) of the resource.
    pub resource: Arc<str>,
    /// The tenant.
    pub tenant: Tenant,
    /// The names of the caps that apply; at least one.
    pub caps: Vec<Arc<str>>,
}

/// The request of a call for which no grant was available.
#[derive(Clone, Copy, Debug)]
pub struct Demand {
    /// The call's estimated tokens; 0 if none of its caps limits tokens.
    pub tokens: u64,
    /// Its priority.
    pub priority: Priority,
    /// The weight of its tenant.
    pub weight: u32,
    /// Whether asking costs a round trip, so that it pays to ask for more than one grant.
    pub is_remote: bool,
}

/// A call that has a place, until [`Holder::release`] or [`Holder::hand_over`].
#[derive(Clone, Copy, Debug)]
pub struct Taken {
    claim: ClaimId,
    /// The tokens that the call's grant took out of the buckets.
    tokens: u64,
    /// The epoch of the owner that has granted it.
    epoch: Option<u64>,
    /// The sequence number of the last report before the call took its place.
    seq: u64,
}

#[derive(Clone, Copy, Debug)]
struct Spare {
    until: Timestamp,
    tokens: u64,
}

#[derive(Debug)]
struct Claim {
    subject: Subject,
    /// The caps under which its calls need no places of their own.
    lent: Vec<Arc<str>>,
    running: u32,
    spare: VecDeque<Spare>,
    unused: u32,
    extra_tokens: i64,
    want: Option<Want>,
    /// The owner's latest reason for making the claim wait, if any.
    obstacle: Option<Obstacle>,
    /// Since when it has wanted a grant.
    since: Timestamp,
    /// When grants last arrived, and how many.
    granted: (Timestamp, u32),
}

impl Claim {
    /// Gives up the oldest grants, as long as `is_useless`. Returns how many.
    fn give_up(&mut self, is_useless: impl Fn(&Spare) -> bool) -> u32 {
        let before = self.unused;
        while let Some(spare) = self.spare.pop_front_if(|spare| is_useless(spare)) {
            self.unused += 1;
            self.extra_tokens = self.extra_tokens.saturating_sub(signed(spare.tokens));
        }
        self.unused - before
    }

    fn obstacle(&self) -> Obstacle {
        self.obstacle.clone().unwrap_or_else(|| Obstacle {
            cap: self.subject.caps.first().cloned().unwrap_or_default(),
            shortage: Shortage::Owner,
            until: None,
        })
    }
}

/// The claims of a node. All times are of one clock that never goes back.
#[derive(Debug, Default)]
pub struct Holder {
    session: u64,
    seq: u64,
    /// When the report `seq` was made, while its reply is awaited.
    sent_at: Option<Timestamp>,
    /// The epoch of the owner, unless the last report has failed.
    epoch: Option<u64>,
    /// Whether the owner is up to date on all claims except those in `changed`.
    is_known: bool,
    ids: BTreeMap<Subject, ClaimId>,
    claims: BTreeMap<ClaimId, Claim>,
    last_id: u64,
    changed: BTreeSet<ClaimId>,
    expiries: VecDeque<(Timestamp, ClaimId)>,
    handed_over: VecDeque<(Timestamp, ClaimId)>,
    woken: BTreeSet<ClaimId>,
    /// How many grants have expired.
    expired: u64,
    /// The shards whose worker tasks are counted in this node's claims, with their epochs; `None` if this holder does
    /// not report shards.
    shards: Option<BTreeMap<ShardId, u64>>,
    /// Whether `shards` changed since the last report.
    has_other_shards: bool,
    /// The shards that this node has lost, each with the time until which its reports still name the shard.
    lost_shards: VecDeque<(Timestamp, ShardId, u64)>,
}

impl Holder {
    /// A holder without claims. No other process may have the same `session`.
    pub fn new(session: u64) -> Self {
        Self {
            session,
            ..Self::default()
        }
    }

    /// A holder without claims, for a node whose shards may have tasks that it has yet to [adopt](Self::adopt). No
    /// other process may have the same `session`.
    pub fn of_shards(session: u64) -> Self {
        Self {
            shards: Some(BTreeMap::new()),
            ..Self::new(session)
        }
    }

    /// Records that this node has adopted all tasks that workers hold in `shard`, so that its reports name the shard.
    pub fn count_shard(&mut self, shard: ShardId, epoch: Epoch) {
        self.shards.get_or_insert_default().insert(shard, epoch.0);
        self.has_other_shards = true;
    }

    /// Records that this node lost `shard`. Reports stop naming the shard shortly before the places that were handed
    /// over are released.
    pub fn lose_shard(&mut self, shard: ShardId, now: Timestamp) {
        self.advance(now);
        if let Some(epoch) = self.shards.as_ref().and_then(|all| all.get(&shard)) {
            let until = now.after(limits::CAP_HAND_OVER - limits::CAP_HEARTBEAT);
            self.lost_shards.push_back((until, shard, *epoch));
        }
    }

    /// The claim of a subject, which is made at its first use. Use it before the next report.
    pub fn claim(&mut self, subject: &Subject) -> ClaimId {
        if let Some(id) = self.ids.get(subject) {
            return *id;
        }
        self.last_id += 1;
        let id = ClaimId(self.last_id);
        let claim = Claim {
            subject: subject.clone(),
            lent: Vec::new(),
            running: 0,
            spare: VecDeque::new(),
            unused: 0,
            extra_tokens: 0,
            want: None,
            obstacle: None,
            since: Timestamp::default(),
            granted: Default::default(),
        };
        self.ids.insert(subject.clone(), id);
        self.claims.insert(id, claim);
        self.changed.insert(id);
        id
    }

    /// Derives the subject for those calls of `subject` that borrowed places under the caps in `lent`, and so are only
    /// subject to the rates of these caps. Its claim is created as by [`Self::claim`].
    pub fn borrowing(&mut self, mut subject: Subject, lent: &[Arc<str>]) -> Subject {
        if !lent.is_empty() {
            subject.resource = format!("{} {lent:?}", subject.resource).into();
            let id = self.claim(&subject);
            if let Some(claim) = self.claims.get_mut(&id) {
                claim.lent = lent.to_vec();
            }
        }
        subject
    }

    /// Uses a grant for a call with so many tokens, if there is one.
    pub fn take(&mut self, id: ClaimId, tokens: u64, now: Timestamp) -> Option<Taken> {
        self.advance(now);
        let claim = self.claims.get_mut(&id)?;
        if !claim.spare.is_empty() {
            self.changed.insert(id);
        }
        claim.give_up(|spare| spare.tokens < tokens);
        let spare = claim.spare.pop_front()?;
        claim.running += 1;
        Some(Taken {
            claim: id,
            tokens: spare.tokens,
            epoch: self.epoch,
            seq: self.seq,
        })
    }

    /// Counts a call that runs already, whether or not there is room for it.
    pub fn adopt(&mut self, subject: &Subject) -> Taken {
        let id = self.claim(subject);
        self.change(id, |claim| claim.running += 1);
        Taken {
            claim: id,
            tokens: 0,
            epoch: None,
            seq: self.seq,
        }
    }

    /// Asks for a grant. The claim is [woken](Self::take_woken) when one arrives or its obstacle changes.
    pub fn want(&mut self, id: ClaimId, demand: Demand, now: Timestamp) {
        let Some(claim) = self.claims.get_mut(&id) else {
            return;
        };
        let (at, count) = claim.granted;
        // Estimates differ from call to call, so grants with tokens are fetched one by one.
        let has_backlog =
            demand.is_remote && demand.tokens == 0 && now.since(at) <= limits::CAP_GRANT_LIFE;
        let count = if has_backlog { 2 * count } else { 1 };
        let old = claim.want;
        claim.want = Some(Want {
            count: old.map_or(count.clamp(1, limits::CAP_BATCH), |old| old.count),
            tokens: old.map_or(0, |old| old.tokens).max(demand.tokens),
            priority: (old.map_or(Priority::Low, |old| old.priority)).min(demand.priority),
            weight: demand.weight,
        });
        if old.is_none() {
            claim.since = now;
        }
        if claim.want != old {
            self.changed.insert(id);
        }
    }

    /// Ends a call that used `tokens`. `None` means that the call was never made.
    pub fn release(&mut self, taken: Taken, tokens: Option<u64>) {
        // Only the owner that granted the call charged its buckets, so a later owner gets no refund.
        let has_paid = taken.epoch.is_some() && taken.epoch == self.epoch;
        // Once a call was reported as started, it does not go back into the bucket of calls, which may have refilled.
        let is_unused = tokens.is_none() && has_paid && taken.seq == self.seq;
        let extra = signed(tokens.unwrap_or(0)) - signed(taken.tokens);
        self.change(taken.claim, |claim| {
            claim.running = claim.running.saturating_sub(1);
            claim.unused += u32::from(is_unused);
            if has_paid || extra > 0 {
                claim.extra_tokens = claim.extra_tokens.saturating_add(extra);
            }
        });
    }

    /// Ends a call that continues on another node. Its place stays counted until that node has adopted it.
    pub fn hand_over(&mut self, taken: Taken, now: Timestamp) {
        let until = now.after(limits::CAP_HAND_OVER);
        self.handed_over.push_back((until, taken.claim));
    }

    /// Gives up the grants that have expired, and the places that were handed over.
    pub fn advance(&mut self, now: Timestamp) {
        while let Some((_, id)) = self.expiries.pop_front_if(|(until, _)| *until <= now) {
            let claim = self.claims.get_mut(&id);
            let expired = claim.map_or(0, |claim| claim.give_up(|spare| spare.until <= now));
            if expired > 0 {
                self.expired += u64::from(expired);
                self.changed.insert(id);
            }
        }
        while let Some((_, shard, epoch)) = self.lost_shards.pop_front_if(|lost| lost.0 <= now) {
            if let Some(all) = &mut self.shards
                && all.get(&shard) == Some(&epoch)
            {
                all.remove(&shard);
                self.has_other_shards = true;
            }
        }
        while let Some((_, id)) = self.handed_over.pop_front_if(|(until, _)| *until <= now) {
            self.change(id, |claim| claim.running = claim.running.saturating_sub(1));
        }
    }

    /// When [`Self::advance`] has something to do.
    pub fn next_change(&self) -> Option<Timestamp> {
        let firsts = [self.expiries.front(), self.handed_over.front()];
        firsts.into_iter().flatten().map(|(at, _)| *at).min()
    }

    /// The caps have changed: gives up all grants and requests, and wakes all claims.
    pub fn start_over(&mut self) {
        for (id, claim) in &mut self.claims {
            claim.give_up(|_| true);
            (claim.want, claim.obstacle) = (None, None);
            self.changed.insert(*id);
            self.woken.insert(*id);
        }
    }

    /// Handles an owner that was unreachable or has changed. Its state is uncertain, so all grants count as used.
    pub fn disconnect(&mut self) {
        (self.epoch, self.sent_at, self.is_known) = (None, None, false);
        for (id, claim) in &mut self.claims {
            claim.spare.clear();
            claim.unused = 0;
            claim.extra_tokens = claim.extra_tokens.max(0);
            if claim.obstacle.take().is_some() {
                self.woken.insert(*id);
            }
        }
    }

    /// Whether the owner should hear from this node now.
    pub fn has_news(&self) -> bool {
        !self.changed.is_empty() || (!self.is_known && self.has_claims())
    }

    /// Whether any call runs or waits.
    pub fn has_claims(&self) -> bool {
        !self.claims.is_empty()
    }

    /// The next report. Follow it with [`Self::accept`] or [`Self::disconnect`].
    pub fn report(&mut self, now: Timestamp) -> Report {
        self.advance(now);
        let is_complete = !std::mem::replace(&mut self.is_known, true);
        if is_complete {
            self.changed.extend(self.claims.keys());
        }
        let changed = std::mem::take(&mut self.changed);
        let claims = changed.into_iter().filter_map(|id| self.state(id));
        let claims = claims.collect();
        let names_shards = std::mem::take(&mut self.has_other_shards) || is_complete;
        let shards = self.shards.as_ref().filter(|_| names_shards);
        let shards = shards.map(|all| Vec::from_iter(all.clone()));
        self.seq += 1;
        self.sent_at = Some(now);
        Report {
            node: None,
            lost_ago: None,
            session: self.session,
            seq: self.seq,
            is_complete,
            claims,
            shards,
        }
    }

    fn state(&mut self, id: ClaimId) -> Option<ClaimState> {
        let claim = self.claims.get_mut(&id)?;
        let state = ClaimState {
            id,
            caps: claim.subject.caps.clone(),
            tenant: claim.subject.tenant.clone(),
            running: claim.running,
            spare: u32::try_from(claim.spare.len()).unwrap_or(u32::MAX),
            unused: std::mem::take(&mut claim.unused),
            extra_tokens: std::mem::take(&mut claim.extra_tokens),
            want: claim.want,
            lent: claim.lent.clone(),
        };
        if state.is_over() {
            self.ids.remove(&claim.subject);
            self.claims.remove(&id);
        }
        Some(state)
    }

    /// Takes in the reply to the last report, and ignores any other.
    pub fn accept(&mut self, reply: Reply, now: Timestamp) {
        let Some(sent_at) = self.sent_at.take_if(|_| reply.seq == self.seq) else {
            return;
        };
        self.epoch = Some(reply.epoch);
        self.is_known &= !reply.wants_all;
        // Counted from the report, since this process may have been stopped while the reply was waiting for it.
        let until = sent_at.after(limits::CAP_GRANT_LIFE);
        for grant in reply.grants {
            self.add(grant, until, now);
        }
        for refusal in reply.refusals {
            let Some(claim) = self.claims.get_mut(&refusal.claim) else {
                continue;
            };
            let old = claim.obstacle();
            if old.cap != refusal.cap || old.shortage != refusal.shortage {
                self.woken.insert(refusal.claim);
            }
            claim.obstacle = Some(Obstacle {
                cap: refusal.cap,
                shortage: refusal.shortage,
                until: refusal.wait.map(|wait| now.after(wait)),
            });
        }
    }

    fn add(&mut self, grant: Grant, until: Timestamp, now: Timestamp) {
        let Some(claim) = self.claims.get_mut(&grant.claim) else {
            return;
        };
        let tokens = grant.tokens / u64::from(grant.count.max(1));
        let spare = (0..grant.count).map(|_| Spare { until, tokens });
        claim.spare.extend(spare);
        claim.want = None;
        claim.granted = (now, grant.count);
        self.expiries.push_back((until, grant.claim));
        self.woken.insert(grant.claim);
    }

    /// The claims whose waiting calls should try again.
    pub fn take_woken(&mut self) -> BTreeSet<ClaimId> {
        std::mem::take(&mut self.woken)
    }

    /// How many grants have expired since this was last asked.
    pub fn take_expired(&mut self) -> u64 {
        std::mem::take(&mut self.expired)
    }

    /// What calls of a subject wait for, if any has asked for a grant.
    pub fn obstacle(&self, subject: &Subject) -> Option<Obstacle> {
        let claim = self.claims.get(self.ids.get(subject)?)?;
        claim.want.map(|_| claim.obstacle())
    }

    /// For each waiting claim, what it waits for and since when.
    pub fn waiting(&self) -> impl Iterator<Item = (Shortage, Timestamp)> {
        let waiting = self.claims.values().filter(|claim| claim.want.is_some());
        waiting.map(|claim| (claim.obstacle().shortage, claim.since))
    }

    fn change(&mut self, id: ClaimId, change: impl FnOnce(&mut Claim)) {
        if let Some(claim) = self.claims.get_mut(&id) {
            change(claim);
            self.changed.insert(id);
        }
    }
}
