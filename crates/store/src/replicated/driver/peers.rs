//! Handles the messages that members exchange outside Raft: *hellos*, the greetings by which nodes find each other and
//! learn each other's features, and *notes*, the requests to the leader and its responses. A *survey* greets all known
//! nodes at once.

use std::sync::atomic::Ordering;
use std::time::Duration;

use crane_consensus::MemberId;
use crane_core::Timestamp;
use tokio::sync::oneshot;

use super::reads::ADMISSION;
use super::{Driver, Peer};
use crate::Error;
use crate::replicated::links;
use crate::replicated::protocol::{self, Hello, NOTE, Note, Request, Response};

/// A node stops when its admission is refused for so long. The first refusals may concern a node that has just died.
const REFUSED_FOR: Duration = Duration::from_secs(3);

impl Driver {
    /// Greets all known nodes: they may have new addresses, admit this one, or show that it was removed.
    pub(super) fn survey(&mut self) {
        if self
            .upkeep
            .survey_at
            .take_if(|due| *due <= self.now)
            .is_none()
        {
            return;
        }
        let members = self.replica.members().iter().map(|(id, _)| id);
        let known = members.chain(self.peers.keys().copied().filter_map(MemberId::new));
        let addresses = known
            .filter_map(|id| self.address_of(id))
            .map(str::to_owned);
        let mut names: Vec<String> = addresses.chain(self.shared.options.seeds.clone()).collect();
        names.retain(|name| *name != self.shared.options.address);
        names.sort_unstable();
        names.dedup();
        links::survey(&self.shared, names);
    }

    pub(super) fn meet(&mut self, hello: &Hello) -> Result<(), Error> {
        let identity = self.replica.identity();
        if hello.cluster != Some(identity.cluster.0) {
            self.warn_of_stranger(hello);
            return Ok(());
        }
        self.peers.insert(
            hello.member,
            Peer {
                address: Some(hello.address.clone()),
                heard_at: self.now,
                clock: hello.now.map(|now| (Timestamp(now), self.now)),
                spares_runs: hello.keeps_additions,
            },
        );
        self.learn_time(hello);
        (self.shared.is_upgraded).fetch_and(hello.keeps_large_tables, Ordering::Relaxed);
        (self.shared.keeps_additions).fetch_and(hello.keeps_additions, Ordering::Relaxed);
        (self.shared.feature_level).fetch_min(hello.feature_level, Ordering::Relaxed);
        let applied = self.replica.status().applied_index;
        let is_listed = hello.members.contains(&identity.member.get());
        let is_removed = if applied > 0 {
            !is_listed && hello.applied >= applied
        } else {
            // This node was admitted, but has no log entry to compare with. A new leader may list it a moment later.
            let is_missed = !is_listed
                && self.last_leader.is_some()
                && hello.leader.as_ref() == Some(&hello.address);
            is_missed && self.is_refused_for_good()
        };
        if is_removed {
            return Err(Error::Fatal(crate::replicated::REMOVED.into()));
        }
        if let Some(leader) = hello
            .leader
            .as_ref()
            .filter(|_| applied == 0 && self.last_leader.is_none())
        {
            self.send_note(leader, &Note::Request(ADMISSION, Request::Admit));
        }
        Ok(())
    }

    /// Notes a refusal, and returns whether refusals have lasted longer than `REFUSED_FOR` without a Raft message in
    /// between.
    fn is_refused_for_good(&mut self) -> bool {
        self.now - *self.refused_since.get_or_insert(self.now) > REFUSED_FOR
    }

    /// Warns about a node that has this cluster's secret but belongs to another cluster.
    fn warn_of_stranger(&self, hello: &Hello) {
        let advice = match (&hello.leader, self.leader()) {
            (None, _) => return,
            (Some(_), None) => {
                "if that one was recovered or restored, stop this node, move its data directory aside, and start it again"
            }
            (Some(_), Some(_)) => {
                "both accept runs. Stop the one that was founded by mistake, move its data directory aside, and give it the other nodes as cluster.seeds"
            }
        };
        self.shared.notify(&format!(
            "{} at {} belongs to another cluster; {advice}",
            hello.node, hello.address
        ));
    }

    /// Passes a request to the leader, which may be this node.
    pub(super) fn ask(&mut self, request: Request, responder: oneshot::Sender<Response>) {
        if self.leadership.is_some() {
            let _ = responder.send(self.respond(&Hello::default(), &request));
        } else if let Some(address) = self
            .view
            .1
            .and_then(|leader| self.address_of(leader))
            .map(str::to_owned)
        {
            let id = self.requests.add(responder, self.now);
            self.send_note(&address, &Note::Request(id, request));
        }
    }

    pub(super) fn take_response(&mut self, id: u64, response: Response) -> Result<(), Error> {
        match &response {
            Response::Leases(report) if report.term == self.view.0 => {
                self.report.clone_from(report)
            }
            Response::Refused(reason) if id == ADMISSION => {
                if self.is_refused_for_good() {
                    return Err(Error::Fatal(reason.as_str().into()));
                }
            }
            Response::Leases(_) | Response::Done | Response::Again | Response::Refused(_) => {}
        }
        self.requests.complete(id, response);
        Ok(())
    }

    pub(super) fn send_note(&mut self, address: &str, note: &Note) {
        self.links.send(address, NOTE, protocol::encode(note));
    }
}
