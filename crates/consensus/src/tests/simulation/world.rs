//! One simulated cluster, and its rounds: the steps of virtual time. A tick takes about two rounds.

use std::collections::BTreeMap;
use std::io;

use bytes::Bytes;
use raft::eraftpb::MessageType;

use super::Counts;
use super::checker::{Checker, Failure, Violation};
use super::network::Network;
use super::node::Node;
use super::profile::Profile;
use crate::random::Random;
use crate::tests::member;
use crate::tests::model::{Defect, Observation, Outcome};
use crate::{ClusterId, Error, Identity, MemberId, Members, MessageError, Options, Replica, wire};

/// Rounds with faults.
const FAULT_ROUNDS: usize = 500;
/// Most rounds for the repair after the faults, and again for all members to catch up.
const CALM_ROUNDS: usize = 1500;

#[derive(Debug)]
pub(super) struct World {
    pub(super) random: Random,
    pub(super) profile: Profile,
    pub(super) defect: Option<Defect>,
    pub(super) now: usize,
    /// The cluster that counts. After a recovery, nodes of the old one still run, unchecked.
    pub(super) cluster: ClusterId,
    pub(super) nodes: Vec<Node>,
    /// The node of each id that ever existed. Messages for an old id reach the node's new member.
    pub(super) addresses: BTreeMap<MemberId, usize>,
    pub(super) network: Network,
    pub(super) checker: Checker,
    /// The highest index that any node has applied, and the members at that index.
    pub(super) latest: (u64, Members),
    /// The number of voters that the operator wants.
    pub(super) wanted_voters: usize,
    counts: Counts,
    next_command: u64,
}

impl World {
    pub(super) fn new(seed: u64, defect: Option<Defect>) -> Self {
        let mut random = Random(seed);
        let profile = Profile::new(seed, &mut random);
        let ids: Vec<_> = (0..=profile.size).map(|_| member(random.next())).collect();
        let voters = if profile.shrinks { 1 } else { profile.size };
        let members = Members::of_voters(ids[..voters].iter().map(|id| (*id, id.to_string())));
        let mut world = Self {
            random,
            wanted_voters: voters,
            profile,
            defect,
            now: 0,
            cluster: ClusterId(1),
            nodes: Vec::new(),
            addresses: ids.iter().copied().zip(0..).collect(),
            network: Network::default(),
            checker: Checker::default(),
            latest: (1, members.unwrap()),
            counts: Counts::new(),
            next_command: 1,
        };
        for member in ids {
            let (cluster, members) = (world.cluster, world.latest.1.clone());
            let identity = Identity { cluster, member };
            let mut node = Node::new(identity, defect);
            if members.is_voter(member) {
                let (disk, model) = (node.disk.clone(), node.model(defect));
                let created = Replica::create(disk, model, world.options(), identity, members);
                node.replica = Some(created.unwrap());
            }
            world.nodes.push(node);
        }
        world
    }

    /// Runs the faults, the repair and the final checks. Returns the counts and a hash of all messages.
    pub(super) fn run(mut self) -> Result<(Counts, u64), Failure> {
        while self.now < FAULT_ROUNDS {
            self.cause_fault()?;
            self.operate();
            self.round()?;
        }
        self.end_faults();
        self.run_until("the repair", |world| {
            world.operate();
            let works = |node: &Node| node.acknowledged_at.min(node.read_at) > FAULT_ROUNDS;
            world.is_repaired() && world.nodes.iter().all(works)
        })?;
        // The last proposals reach the leader.
        (0..20).try_for_each(|_| self.round())?;
        self.run_until("catching up", |world| world.have_all_caught_up())?;
        self.checker.finish(self.latest.0)?;
        let terms = self.checker.terms_with_leader();
        self.counts.insert("terms with a leader", terms);
        Ok((self.counts, self.network.fingerprint))
    }

    fn run_until(&mut self, goal: &str, is_done: fn(&mut Self) -> bool) -> Result<(), Failure> {
        for _ in 0..CALM_ROUNDS {
            if is_done(self) {
                return Ok(());
            }
            self.round()?;
        }
        let replicas: Vec<_> = self.nodes.iter().flat_map(|node| &node.replica).collect();
        let members = &self.latest.1;
        Violation::NoProgress.because(format!("{goal} does not end: {members:?}, {replicas:?}"))
    }

    fn have_all_caught_up(&self) -> bool {
        let members = self.nodes.iter().filter(|node| self.is_member(node));
        let mut statuses = members.map(|node| node.replica.as_ref().map(Replica::status));
        let end = self.latest.0;
        statuses.all(|status| status.is_some_and(|s| s.applied_index == end && s.last_index == end))
    }

    pub(super) fn is_member(&self, node: &Node) -> bool {
        node.identity.cluster == self.cluster && self.latest.1.get(node.identity.member).is_some()
    }

    pub(super) fn count(&mut self, name: &'static str) {
        *self.counts.entry(name).or_default() += 1;
    }

    pub(super) fn options(&mut self) -> Options {
        Options {
            seed: self.random.next(),
            ..self.profile.options.clone()
        }
    }

    fn round(&mut self) -> Result<(), Failure> {
        self.now += 1;
        for (to, bytes) in self.network.take_arrivals(self.now) {
            self.deliver(to, &bytes)?;
        }
        for at in 0..self.nodes.len() {
            if self.nodes[at].wakes_at > self.now {
                continue;
            }
            self.start(at)?;
            // Clocks drift, and a flush may have the inputs of several rounds.
            if let Some(replica) = &mut self.nodes[at].replica
                && self.random.one_in(2)
            {
                replica.tick();
            }
            self.propose(at);
            self.begin_read(at);
            if !self.random.one_in(6) {
                self.flush(at)?;
            }
        }
        Ok(())
    }

    fn deliver(&mut self, to: usize, bytes: &Bytes) -> Result<(), Failure> {
        let Some(replica) = &mut self.nodes[to].replica else {
            return Ok(());
        };
        match replica.receive(bytes) {
            Ok(()) => {}
            Err(MessageError::OtherCluster(_)) => self.count("messages for another cluster"),
            Err(MessageError::OtherMember(_)) => self.count("messages for a lost member"),
            // A control continues, to show the damage that its defect does.
            Err(_) if self.defect.is_some() => {}
            Err(error) => return Violation::Error.because(error.to_string()),
        }
        Ok(())
    }

    /// Starts the process of a node, unless it runs. A node with an empty disk joins.
    pub(super) fn start(&mut self, at: usize) -> Result<(), Failure> {
        if self.nodes[at].replica.is_some() {
            return Ok(());
        }
        let mut options = self.options();
        if self.defect == Some(Defect::ReuseSeed) {
            options.seed = at as u64;
        }
        let node = &mut self.nodes[at];
        let (disk, defect) = (node.disk.clone(), self.defect);
        if defect == Some(Defect::ForgetVote) && node.highest_applied > 0 {
            node.forget_vote(&options);
        }
        let started = match Replica::open(disk.clone(), node.model(defect), options.clone()) {
            Err(Error::Missing) if node.highest_applied == 0 => {
                Replica::join(disk, node.model(defect), options, node.identity)
            }
            opened => opened,
        };
        match started {
            Ok(replica) => node.replica = Some(replica),
            Err(error) => self.crash_on(at, &error)?,
        }
        self.observe(at)
    }

    fn propose(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        // After the faults each client stops at its first success. Otherwise the clients of the
        // faster members could take all shards from one that lags, again and again.
        let is_active =
            node.acknowledged_at <= FAULT_ROUNDS && !self.random.one_in(self.profile.pauses);
        let Some(replica) = node.replica.as_mut().filter(|_| is_active) else {
            return;
        };
        self.next_command += 1;
        let (client, origin) = (&mut node.client, (at, self.next_command));
        let command = client.next_command(origin, replica.machine(), self.now, &mut self.random);
        let Some(command) = command else { return };
        // Some commands are larger than the smallest segments.
        let longest = if self.random.one_in(40) { 700 } else { 30 };
        let proposed = replica.propose(command.encode(self.random.below(longest)));
        if self.defect == Some(Defect::AcknowledgeBeforeCommit) && proposed.is_ok() && node.leads()
        {
            node.client.complete(command);
            node.acknowledged_at = self.now;
            self.checker.acknowledge(command.id, 0);
        }
    }

    fn flush(&mut self, at: usize) -> Result<(), Failure> {
        let Some(replica) = &mut self.nodes[at].replica else {
            return Ok(());
        };
        let mut sent = Vec::new();
        let flushed = replica.flush(|to, bytes| sent.push((to, bytes)));
        let mut has_voted = false;
        for (to, bytes) in sent {
            let decoded = wire::decode(&bytes).or_else(|detail| Violation::Error.because(detail));
            let (recipient, message) = decoded?;
            if recipient.cluster == self.cluster {
                self.checker.check_sent(&message)?;
            }
            has_voted |= message.msg_type == MessageType::MsgRequestVoteResponse;
            let (link, random) = ((at, self.addresses[&to]), &mut self.random);
            self.network
                .send(link, &bytes, self.now, &self.profile, random);
        }
        self.observe(at)?;
        match flushed {
            Ok(()) => {
                self.check_replica(at)?;
                self.finish_reads(at)?;
            }
            Err(error) => self.crash_on(at, &error)?,
        }
        if has_voted && self.now < FAULT_ROUNDS {
            self.maybe_crash_after_vote(at)?;
        }
        Ok(())
    }

    /// Crashes a node whose disk the nemesis has stopped. Any other error is a violation.
    fn crash_on(&mut self, at: usize, error: &Error) -> Result<(), Failure> {
        if !matches!(error, Error::Io(error) if error.kind() == io::ErrorKind::Interrupted) {
            return Violation::Error.because(error.to_string());
        }
        self.count("crashes at a disk operation");
        self.crash(at);
        Ok(())
    }

    /// Passes what a node's model has done to the checker and to the node's client.
    pub(super) fn observe(&mut self, at: usize) -> Result<(), Failure> {
        for observation in self.nodes[at].observations.take() {
            let node = &mut self.nodes[at];
            let (Observation::Applied(index, _) | Observation::Restored { index, .. }) =
                observation;
            let is_new = index > node.highest_applied;
            node.highest_applied = node.highest_applied.max(index);
            if node.identity.cluster != self.cluster {
                continue;
            }
            self.checker.observe(observation)?;
            match observation {
                Observation::Applied(_, applied) => {
                    let is_own = node.client.complete(applied.command);
                    match applied.outcome {
                        Outcome::Accepted if is_own => {
                            node.acknowledged_at = self.now;
                            self.checker.acknowledge(applied.command.id, index);
                            self.count("acknowledged commands");
                        }
                        Outcome::Fenced if is_own => self.count("fenced commands"),
                        Outcome::Repeated if is_own => self.count("repeated commands"),
                        Outcome::Accepted | Outcome::Fenced | Outcome::Repeated => {}
                    }
                }
                Observation::Restored { .. } if is_new && index > 1 => {
                    self.count("snapshots installed");
                }
                Observation::Restored { .. } => {}
            }
        }
        Ok(())
    }

    fn check_replica(&mut self, at: usize) -> Result<(), Failure> {
        let node = &mut self.nodes[at];
        let is_checked = node.identity.cluster == self.cluster;
        let Some(replica) = node.replica.as_ref().filter(|_| is_checked) else {
            return Ok(());
        };
        let (status, members) = (replica.status(), replica.members());
        let index = status.applied_index;
        self.checker.check_state(index, replica.machine().digest)?;
        if node.leads() {
            let member = node.identity.member;
            self.checker.check_leader(status.term, member.get())?;
        }
        if node.members != *members {
            node.members = members.clone();
        }
        if index >= self.latest.0 && *members != self.latest.1 {
            if index == self.latest.0 {
                return Violation::Diverged.because(format!("other members at {index}"));
            }
            self.latest.1 = members.clone();
            self.count("changes of members");
        }
        self.latest.0 = self.latest.0.max(index);
        Ok(())
    }
}
