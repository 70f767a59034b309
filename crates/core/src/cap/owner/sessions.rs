//! How the owner of the caps (cluster-wide limits) processes the reports of each node, and what it does when a node
//! stops reporting.
//!
//! A *session* is one process of a node. A *claim* stands for one tenant's calls of one resource there, a *want* is its
//! request for *grants* (permits for calls), and a *place* is a concurrency slot. A *nudge* asks a node for a report.

use std::collections::BTreeSet;
use std::collections::btree_map::Entry;

use super::{Claim, Owner};
use crate::cap::Shortage;
use crate::cap::account::Lack;
use crate::cap::messages::{
    ClaimId, ClaimKey, ClaimState, Grant, Refusal, Reply, Report, Want, signed,
};
use crate::{NodeName, Timestamp, limits};

/// One process that has reported.
#[derive(Debug, Default)]
pub(super) struct Session {
    node: Option<NodeName>,
    seq: u64,
    heard_at: Timestamp,
    /// Whether the owner may have dropped some of the session's wants or claims while it was silent.
    has_stalled: bool,
    /// Whether its reports name the shards whose tasks they count. Earlier releases do not.
    names_shards: bool,
    /// Its claims with grants that it has not fetched, and since when there are any.
    ready: BTreeSet<ClaimId>,
    ready_since: Option<Timestamp>,
    /// Its claims with grants that it has not accounted for.
    sent: BTreeSet<ClaimId>,
    /// The claims whose reason for waiting has to be sent in the next reply.
    moved: BTreeSet<ClaimId>,
}

impl Session {
    fn fetch_by(&self) -> Option<Timestamp> {
        self.ready_since.map(|at| at.after(limits::CAP_SETTLE))
    }

    fn account_by(&self) -> Option<Timestamp> {
        (!self.sent.is_empty()).then(|| self.heard_at.after(limits::CAP_SETTLE))
    }
}

impl Owner {
    /// Takes in a report, and responds with all that can be granted to its node now.
    pub fn exchange(&mut self, report: Report, now: Timestamp) -> Reply {
        let mut reply = Reply {
            seq: report.seq,
            epoch: self.epoch,
            wants_all: true,
            grants: Vec::new(),
            refusals: Vec::new(),
        };
        let id = report.session;
        let known = self.sessions.get(&id);
        if known.map_or(!report.is_complete, |known| known.seq >= report.seq) {
            return reply;
        }
        self.note_loss(report.lost_ago.map(|ago| now.before(ago)));
        let session = self.sessions.entry(id).or_default();
        reply.wants_all = std::mem::take(&mut session.has_stalled) && !report.is_complete;
        (session.node, session.seq, session.heard_at) = (report.node, report.seq, now);
        if let Some(shards) = &report.shards {
            session.names_shards = true;
            self.coverage.set(id, shards, now);
        }
        if report.is_complete {
            let listed: BTreeSet<ClaimId> = report.claims.iter().map(|claim| claim.id).collect();
            for key in self.claims_of(id) {
                if !listed.contains(&key.1) {
                    self.forget(key, now);
                }
            }
        }
        for state in report.claims {
            self.update((id, state.id), state, now);
        }
        self.sweep(now);
        self.advance(now);
        self.fill(id, &mut reply, now);
        reply
    }

    fn update(&mut self, key: ClaimKey, state: ClaimState, now: Timestamp) {
        let is_over = state.is_over();
        if let Entry::Vacant(vacant) = self.claims.entry(key) {
            let claim = Claim {
                caps: state.caps,
                lent: state.lent,
                tenant: state.tenant,
                ..Claim::default()
            };
            vacant.insert(claim);
            self.attach(key, now);
        }
        self.recount(key, now, |claim| {
            let spare = state.spare.min(claim.sent);
            let used = (claim.sent - spare).saturating_sub(state.unused);
            // If the node has more spare grants than the owner still counts, the owner has written those off as used.
            // They may yet become calls, so count them as running.
            claim.running = state.running.saturating_add(state.spare - spare);
            claim.sent = spare;
            (used, state.extra_tokens)
        });
        if let Some(session) = self.sessions.get_mut(&key.0) {
            if state.spare == 0 {
                session.sent.remove(&key.1);
            }
            session.moved.extend(state.want.map(|_| key.1));
        }
        match is_over {
            true => self.forget(key, now),
            false => self.set_want(key, state.want, now),
        }
    }

    /// Replaces a claim's request for grants. If the request is unchanged, the claim keeps its position in the queue.
    fn set_want(&mut self, key: ClaimKey, want: Option<Want>, now: Timestamp) {
        let Some(claim) = self.claims.get(&key) else {
            return;
        };
        // Nothing changes if the request is the same, or if grants that are ready will answer it.
        if want == claim.want && claim.ready.0 == 0 || want.is_some() && claim.ready.0 > 0 {
            return;
        }
        let index = self.dequeue(key).unwrap_or(0);
        self.recount(key, now, |claim| {
            claim.want = want;
            (0, -signed(std::mem::take(&mut claim.ready).1))
        });
        match want {
            Some(_) => self.enqueue_at(key, index),
            None => self.end_reservation(key),
        }
    }

    /// Removes a claim. The grants that it has got count as used.
    fn forget(&mut self, key: ClaimKey, now: Timestamp) {
        self.set_want(key, None, now);
        self.write_off(key, now);
        self.detach(key);
        self.claims.remove(&key);
    }

    /// Counts the grants that a claim has got as calls that have started.
    fn write_off(&mut self, key: ClaimKey, now: Timestamp) {
        self.recount(key, now, |claim| {
            let sent = std::mem::take(&mut claim.sent);
            claim.running = claim.running.saturating_add(sent);
            (sent, 0)
        });
    }

    /// Puts the grants and refusals for a session into its reply.
    fn fill(&mut self, id: u64, reply: &mut Reply, now: Timestamp) {
        let Some(session) = self.sessions.get_mut(&id) else {
            return;
        };
        session.ready_since = None;
        let (ready, moved) = (
            std::mem::take(&mut session.ready),
            std::mem::take(&mut session.moved),
        );
        session.sent.extend(&ready);
        if let Some(node) = &session.node {
            self.nudges.remove(node);
        }
        for claim_id in ready {
            let key = (id, claim_id);
            let Some(claim) = self.claims.get_mut(&key).filter(|claim| claim.ready.0 > 0) else {
                continue;
            };
            let (count, tokens) = std::mem::take(&mut claim.ready);
            claim.sent += count;
            reply.grants.push(Grant {
                claim: claim_id,
                count,
                tokens,
            });
            self.set_want(key, None, now);
        }
        let refusals = moved.into_iter().map(|claim| (id, claim));
        (reply.refusals).extend(refusals.filter_map(|key| self.refusal(key, now)));
    }

    fn refusal(&self, key: ClaimKey, now: Timestamp) -> Option<Refusal> {
        let claim = self.claims.get(&key)?;
        let at = claim.accounts.get(claim.queued?.0)?;
        let (shortage, until) = self.accounts.get(at)?.lack?;
        Some(Refusal {
            claim: key.1,
            cap: at.cap.clone(),
            shortage,
            wait: until.map(|until| until.since(now)),
        })
    }

    pub(super) fn note_ready(&mut self, key: ClaimKey, now: Timestamp) {
        if let Some(session) = self.sessions.get_mut(&key.0) {
            session.ready.insert(key.1);
            if session.ready_since.is_none() {
                session.ready_since = Some(now);
                self.nudges.extend(session.node.clone());
            }
        }
    }

    pub(super) fn note_moved(&mut self, key: ClaimKey) {
        if let Some(session) = self.sessions.get_mut(&key.0) {
            session.moved.insert(key.1);
        }
    }

    /// The other nodes that should be asked for a report. A request that is lost does no lasting harm.
    pub fn take_nudges(&mut self) -> BTreeSet<NodeName> {
        std::mem::take(&mut self.nudges)
    }

    /// Records that a node runs a release without caps, and so holds no places.
    pub fn exempt(&mut self, node: NodeName) {
        self.exempt.insert(node);
    }

    pub(super) fn note_loss(&mut self, at: Option<Timestamp>) {
        // Once all nodes have reported, the owner knows the places of any node that fails.
        if !self.is_counted {
            self.lost_at = self.lost_at.max(at);
        }
    }

    /// Checks that the owner knows how many of a cap's places are in use in the whole cluster.
    pub(super) fn check_census(&self, cap: &str, now: Timestamp) -> Result<(), Lack> {
        let rule = self.rules.get(cap);
        let Some(rule) = rule.filter(|rule| rule.cap.settings.parallel.is_some()) else {
            return Ok(());
        };
        if (self.coverage.gap).is_some_and(|gap| rule.is_inherited || !gap.is_inherited) {
            return Err((Shortage::Owner, None));
        }
        if !rule.is_inherited {
            return Ok(());
        }
        let Some(around) = self.surroundings.as_ref().filter(|_| self.is_counted) else {
            return Err((Shortage::Owner, None));
        };
        match self.lost_at.map(|at| at.after(around.lease_of(cap))) {
            Some(until) if until > now => Err((Shortage::Owner, Some(until))),
            _ => Ok(()),
        }
    }

    /// When it stops waiting for shards whose tasks nobody counts. Their takeover alone may take a lease.
    fn gap_ends_at(&self) -> Option<Timestamp> {
        let (gap, around) = (self.coverage.gap?, self.surroundings.as_ref()?);
        Some(gap.since.after(around.lease + limits::CAP_ADOPTION))
    }

    fn check_coverage(&mut self, now: Timestamp) {
        let Some(until) = self.gap_ends_at() else {
            return;
        };
        // A node of an earlier release may have any of the shards.
        let is_mixed = !self.exempt.is_empty() || self.sessions.values().any(|it| !it.names_shards);
        if is_mixed || self.coverage.is_whole() || until <= now {
            self.coverage.gap = None;
            self.to_serve.extend(self.accounts.keys().cloned());
        }
    }

    /// The living nodes that have never reported.
    fn uncounted(&self) -> impl Iterator<Item = &NodeName> {
        let living = self.surroundings.iter().flat_map(|around| &around.living);
        living.filter(|node| {
            let mut sessions = self.sessions.values();
            !self.exempt.contains(*node) && !sessions.any(|one| one.node.as_ref() == Some(*node))
        })
    }

    /// Whether no other node has a session or is expected to report, so that no periodic check is needed.
    fn is_alone(&self) -> bool {
        let is_local = |session: &Session| session.node.is_none();
        self.sessions.values().all(is_local) && self.uncounted().next().is_none()
    }

    pub(super) fn next_session_check(&self) -> Option<Timestamp> {
        let sessions = self.sessions.values();
        let limits = sessions.flat_map(|session| [session.fetch_by(), session.account_by()]);
        let patrols = !(self.rules.is_empty() || self.is_alone());
        let patrol = patrols.then_some(self.next_patrol);
        let gap = self.gap_ends_at().filter(|_| !self.rules.is_empty());
        limits.chain([patrol, gap]).flatten().min()
    }

    pub(super) fn check_sessions(&mut self, now: Timestamp) {
        if !self.is_counted && self.surroundings.is_some() && self.uncounted().next().is_none() {
            self.is_counted = true;
            self.to_serve.extend(self.accounts.keys().cloned());
        }
        let is_past = |limit: Option<Timestamp>| limit.is_some_and(|at| at <= now);
        let (mut expired, mut stalled) = (Vec::new(), Vec::new());
        for (id, session) in &mut self.sessions {
            if is_past(session.account_by()) {
                let sent = std::mem::take(&mut session.sent);
                expired.extend(sent.into_iter().map(|claim| (*id, claim)));
            }
            if is_past(session.fetch_by()) {
                (session.has_stalled, session.ready_since) = (true, None);
                session.ready.clear();
                stalled.push(*id);
            }
        }
        for key in expired {
            self.write_off(key, now);
        }
        // A node that fetches nothing must not use up the turns of the others.
        for id in stalled {
            for key in self.claims_of(id) {
                self.set_want(key, None, now);
            }
        }
        self.check_coverage(now);
        if now >= self.next_patrol && !self.rules.is_empty() {
            self.next_patrol = now.after(limits::CAP_HEARTBEAT);
            self.patrol(now);
        }
    }

    /// Asks living nodes for overdue reports, and frees the places of nodes that are gone.
    fn patrol(&mut self, now: Timestamp) {
        let Some(around) = self.surroundings.clone() else {
            return;
        };
        let mut nudges: Vec<NodeName> = self.uncounted().cloned().collect();
        if self.coverage.gap.is_some() {
            // A node without claims does not repeat a report that was lost.
            nudges.extend(around.living.iter().cloned());
        }
        let mut gone = Vec::new();
        for (id, session) in &self.sessions {
            let Some(node) = &session.node else { continue };
            let silence = now.since(session.heard_at);
            let is_next_life =
                |other: &Session| other.node == session.node && other.heard_at > session.heard_at;
            if !around.living.contains(node) || self.sessions.values().any(is_next_life) {
                gone.push((*id, silence));
            } else if silence > 2 * limits::CAP_HEARTBEAT && !self.claims_of(*id).is_empty() {
                nudges.push(node.clone());
            }
        }
        self.nudges.extend(nudges);
        for (id, silence) in gone {
            // It may have lived until just before its next report was due.
            let is_over = |lease| silence >= lease + limits::CAP_HEARTBEAT;
            for key in self.claims_of(id) {
                let caps = self.claims.get(&key).map_or(&[][..], |claim| &claim.caps);
                if caps.iter().all(|cap| is_over(around.lease_of(cap))) {
                    self.forget(key, now);
                    self.coverage.set(id, &[], now);
                }
            }
            if is_over(around.lease) && self.claims_of(id).is_empty() {
                self.sessions.remove(&id);
            } else if let Some(session) = self.sessions.get_mut(&id) {
                session.has_stalled = true;
            }
        }
    }

    fn claims_of(&self, session: u64) -> Vec<ClaimKey> {
        let all = (session, ClaimId(0))..=(session, ClaimId(u64::MAX));
        self.claims.range(all).map(|(key, _)| *key).collect()
    }
}
