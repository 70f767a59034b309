//! The duties of the Raft leader: it tracks when each node's lease expires, and it adds and removes members. A lease (a
//! *life* of a node) is identified by its *generation* number.
//!
//! A lease is renewed only in the leader's memory. The node that holds it then confirms by a Raft read that this
//! leader's term has not ended. So every later leader is elected after the renewal was sent, and grants a full lease
//! from then on. A lease that has run out is never renewed in the same term, and a command that declares its holder
//! dead counts only in that term.

use std::collections::BTreeMap;
use std::time::Duration;

use crane_consensus::{MemberChange, MemberId, Refusal};
use crane_core::limits;

use super::{Driver, HEARTBEAT_TICKS, TICK};
use crate::embedded::read;
use crate::replicated::directory::{label, name_and_address};
use crate::replicated::protocol::{Hello, Report, Request, Response};

/// A member that has not responded to heartbeats for so long counts as unreachable.
pub(super) const REACHABLE: Duration = Duration::from_secs(1);

/// The state that this node keeps for one term as the leader.
pub(super) struct Leadership {
    since: Duration,
    /// When the lease of each living generation ends.
    deadlines: BTreeMap<u64, Duration>,
    /// When the removal of a member was first and last requested.
    removals: BTreeMap<MemberId, (Duration, Duration)>,
}

impl Leadership {
    pub(super) fn new(since: Duration) -> Self {
        Self {
            since,
            deadlines: BTreeMap::new(),
            removals: BTreeMap::new(),
        }
    }

    /// Whether somebody waits for the removal of a member.
    pub(super) fn is_removing(&self, now: Duration) -> bool {
        let mut requests = self.removals.values();
        requests.any(|(_, last)| now - *last < REACHABLE)
    }

    /// Returns for how long the removal of a member has been requested without a pause.
    fn note_removal(&mut self, member: MemberId, now: Duration) -> Duration {
        self.removals.retain(|_, (_, last)| now - *last < REACHABLE);
        let (first, last) = self.removals.entry(member).or_insert((now, now));
        *last = now;
        now - *first
    }
}

impl Driver {
    /// The leader's work at each tick: refreshes the report of leases, and promotes learners to voters.
    pub(super) fn lead(&mut self) {
        let Some(report) = self.report_leases(None) else {
            return;
        };
        self.report = report;
        let members = self.replica.members();
        if members.voters().count() < limits::VOTERS && self.closing_since.is_none() {
            let learners: Vec<MemberId> = members
                .iter()
                .filter(|(_, member)| !member.is_voter)
                .map(|(id, _)| id)
                .collect();
            for learner in learners {
                // The replica refuses the promotion until the learner has caught up.
                if self.has_heard(learner, REACHABLE)
                    && self
                        .replica
                        .change_members(&MemberChange::Promote(learner))
                        .is_ok()
                {
                    tracing::info!(node = self.name_of(learner), "a member becomes a voter");
                }
            }
        }
    }

    pub(super) fn respond(&mut self, from: &Hello, request: &Request) -> Response {
        self.follow_leader();
        match request {
            _ if self.leadership.is_none() => Response::Again,
            Request::Leases { renew } => self
                .report_leases(*renew)
                .map_or(Response::Again, Response::Leases),
            Request::Admit => self.admit(from),
            Request::Remove { node } => self.remove(node),
        }
    }

    /// Renews the lease `renew` unless it has expired, and reports all leases; `None` unless this node is the leader.
    fn report_leases(&mut self, renew: Option<u64>) -> Option<Report> {
        let (now, deadlines) = (self.now, &mut self.leadership.as_mut()?.deadlines);
        let ownership = read(&self.shared.ownership);
        deadlines.retain(|generation, _| ownership.is_alive(*generation));
        let mut leases = Vec::new();
        for (generation, life) in ownership.living() {
            let full = now + Duration::from_millis(life.ttl_ms);
            let deadline = deadlines.entry(generation).or_insert(full);
            if renew == Some(generation) && *deadline > now {
                *deadline = full;
            }
            // Rounded up, since zero means that it can never be renewed again.
            let left = deadline.saturating_sub(now).as_nanos().div_ceil(1_000_000);
            leases.push((generation, u64::try_from(left).unwrap_or(u64::MAX)));
        }
        let member = |(id, _)| {
            (
                MemberId::get(id),
                self.replica.lag(id).unwrap_or(0),
                self.has_heard(id, REACHABLE),
            )
        };
        Some(Report {
            term: self.view.0,
            leases,
            members: self.replica.members().iter().map(member).collect(),
        })
    }

    fn member_named(&self, node: &str) -> Option<MemberId> {
        let mut members = self.replica.members().iter();
        members
            .find(|(_, member)| name_and_address(member).0 == node)
            .map(|(id, _)| id)
    }

    /// Adds a node as a learner. An existing member with the same name is assumed to have lost its disk, unless it
    /// still responds.
    fn admit(&mut self, node: &Hello) -> Response {
        let Some(id) = MemberId::new(node.member) else {
            return Response::Again;
        };
        if let Some(reason) = self.shared.too_old(node) {
            return Response::Refused(reason);
        }
        let is_new_term = self
            .leadership
            .as_ref()
            .is_some_and(|leadership| self.now - leadership.since < REACHABLE);
        let change = match self.member_named(&node.node) {
            Some(known) if known == id => return Response::Done,
            Some(known) if self.has_heard(known, REACHABLE) => {
                return Response::Refused(format!(
                    "a node called {} is a member of this cluster already, at {}; give this one another name (node.name, or CRANE__NODE__NAME)",
                    node.node,
                    self.address_of(known).unwrap_or_default()
                ));
            }
            Some(_) if is_new_term => return Response::Again,
            Some(known) => MemberChange::Remove(known),
            None => MemberChange::AddLearner(id, label(&node.node, &node.address)),
        };
        self.change_members(&node.node, &change)
    }

    fn remove(&mut self, node: &str) -> Response {
        let Some(id) = self.member_named(node) else {
            return Response::Done;
        };
        let staying: Vec<MemberId> = self
            .replica
            .members()
            .voters()
            .filter(|voter| *voter != id)
            .collect();
        // Only a response to a later heartbeat counts: a node may have stopped just before this request.
        let waited = self
            .leadership
            .as_mut()
            .map_or(Duration::ZERO, |leadership| {
                leadership.note_removal(id, self.now)
            });
        let has_responded =
            |voter: &&MemberId| self.has_heard(**voter, waited.saturating_sub(TICK).min(REACHABLE));
        let reachable = staying.iter().filter(has_responded).count();
        if staying.is_empty() {
            return Response::Refused(format!(
                "{node} is the last voter; add another member first"
            ));
        }
        if waited < (HEARTBEAT_TICKS + 1) * TICK
            || 2 * reachable <= staying.len() && waited < REACHABLE
        {
            return Response::Again;
        }
        if 2 * reachable <= staying.len() {
            return Response::Refused(format!(
                "without {node}, only {reachable} of {} voters would be reachable, which is not a majority; start or remove the unreachable ones first",
                staying.len()
            ));
        }
        if id == self.replica.identity().member {
            self.hand_over();
            return Response::Again;
        }
        self.change_members(node, &MemberChange::Remove(id))
    }

    fn change_members(&mut self, node: &str, change: &MemberChange) -> Response {
        match self.replica.change_members(change) {
            Ok(()) => {
                tracing::info!(node, ?change, "changing the members");
                Response::Again
            }
            Err(Refusal::NotLeader | Refusal::Busy | Refusal::Lagging(_)) => Response::Again,
            Err(refusal @ (Refusal::Size(_) | Refusal::Member(..))) => {
                Response::Refused(refusal.to_string())
            }
        }
    }

    /// Asks the most up-to-date voter to become the leader, and returns whether there is one.
    pub(super) fn hand_over(&mut self) -> bool {
        let me = self.replica.identity().member;
        let is_up = |voter: &MemberId| {
            self.has_heard(*voter, REACHABLE)
                && self
                    .address_of(*voter)
                    .is_some_and(|address| !self.links.is_down(address))
        };
        let others = self.replica.members().voters().filter(|voter| *voter != me);
        let heir = others
            .filter(is_up)
            .min_by_key(|voter| self.replica.lag(*voter));
        heir.is_some_and(|heir| self.replica.transfer_leadership(heir).is_ok())
    }
}
