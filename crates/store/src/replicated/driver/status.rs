//! Publishes the Raft replica's state: in the greeting (*hello*) that other nodes get, in the cluster status, and in
//! the metrics.

use std::collections::HashMap;

use crane_consensus::{Member, MemberId};
use crane_core::NodeName;
use metrics::Gauge;

use super::Driver;
use super::leader::REACHABLE;
use crate::embedded::lock;
use crate::metrics::ReplicationMetrics;
use crate::replicated::directory::name_and_address;
use crate::replicated::{MemberStatus, Replication};

#[derive(Default)]
pub(super) struct Gauges {
    handles: ReplicationMetrics,
    /// A lag gauge for every node that has been a member.
    lags: HashMap<NodeName, Gauge>,
}

impl Driver {
    pub(super) fn publish(&mut self) {
        let (identity, log) = (self.replica.identity(), self.replica.status());
        let mut members: Vec<MemberStatus> = self
            .replica
            .members()
            .iter()
            .map(|(id, member)| self.status_of(id, member))
            .collect();
        members.sort_by(|a, b| a.node.cmp(&b.node));
        let leader = self.leader();
        let status = Replication {
            cluster: identity.cluster.to_string(),
            leader: leader.map(|leader| NodeName::new(self.name_of(leader))),
            term: log.term,
            applied: log.applied_index,
            log_entries: (log.last_index + 1).saturating_sub(log.first_index),
            members,
        };
        self.gauges
            .set(&status, self.leadership.is_some(), self.replica.log_bytes());
        *lock(&self.shared.status) = status;
        let mut hello = lock(&self.shared.hello);
        (hello.cluster, hello.member) = (Some(identity.cluster.0), identity.member.get());
        hello.leader = leader
            .and_then(|leader| self.current_address(leader))
            .map(str::to_owned);
        hello.applied = log.applied_index;
        hello.members = self
            .replica
            .members()
            .iter()
            .map(|(id, _)| id.get())
            .collect();
    }

    fn current_address(&self, member: MemberId) -> Option<&str> {
        match member == self.replica.identity().member {
            true => Some(&self.shared.options.address),
            false => self.address_of(member),
        }
    }

    fn status_of(&self, id: MemberId, member: &Member) -> MemberStatus {
        let mut reported = self
            .report
            .members
            .iter()
            .filter(|_| self.leader().is_some());
        let reported = reported.find(|(member, ..)| *member == id.get());
        // Followers do not talk to each other, so one that has no report yet assumes the best.
        let is_heard = || self.leader().is_some() || self.has_heard(id, 3 * REACHABLE);
        MemberStatus {
            node: NodeName::new(name_and_address(member).0),
            address: self.current_address(id).unwrap_or_default().to_owned(),
            is_voter: member.is_voter,
            // A member that has not responded to this leader seems to lack the whole log.
            lag: reported
                .filter(|(_, lag, is_reachable)| {
                    *is_reachable || *lag < self.replica.status().applied_index
                })
                .map(|(_, lag, _)| *lag),
            is_reachable: reported.map_or_else(is_heard, |(.., is_reachable)| *is_reachable),
        }
    }
}

impl Gauges {
    fn set(&mut self, status: &Replication, is_leader: bool, log_bytes: u64) {
        let count = |counts: fn(&MemberStatus) -> bool| {
            status
                .members
                .iter()
                .filter(|member| counts(member))
                .count() as f64
        };
        let handles = &self.handles;
        handles.is_leader.set(u8::from(is_leader));
        handles.has_leader.set(u8::from(status.leader.is_some()));
        handles.term.set(status.term as f64);
        handles.voters.set(count(|member| member.is_voter));
        handles.learners.set(count(|member| !member.is_voter));
        handles
            .unreachable
            .set(count(|member| !member.is_reachable));
        handles.log_entries.set(status.log_entries as f64);
        handles.storage_log.set(log_bytes as f64);
        for member in &status.members {
            self.lags
                .entry(member.node.clone())
                .or_insert_with(|| crate::metrics::lag(member.node.as_str()));
        }
        for (node, gauge) in &self.lags {
            let member = status
                .members
                .iter()
                .find(|member| is_leader && member.node == *node);
            gauge.set(member.and_then(|member| member.lag).unwrap_or(0) as f64);
        }
    }
}
