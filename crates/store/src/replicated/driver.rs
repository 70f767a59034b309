//! The *driver*, the thread that owns this node's Raft replica. In a loop, it takes all queued inputs and then lets the
//! replica write its log, send messages and apply commands. Its ticks run faster when the leader's connection breaks
//! (*haste*), and slower while the cluster is idle (*rest*).
//!
//! `leader.rs` has the leader's duties, `peers.rs` the greetings (*hellos*) and requests between nodes, and `reads.rs`
//! the waiting readers and requests. `copying.rs` catches up a member that is too far behind for the log, `upkeep.rs`
//! maintains the local store, and `status.rs` publishes what other threads and nodes see.

mod copying;
mod leader;
mod peers;
mod reads;
mod status;
mod upkeep;

use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crane_consensus::{FileDisk, MemberId, Members, MessageError, Replica, Role};
use crane_core::Timestamp;
use tokio::sync::oneshot;

use super::directory::{self, name_and_address};
use super::discovery;
use super::inbox::Input;
use super::links::Links;
use super::machine::Machine;
use super::ownership::Outcome;
use super::protocol::{Note, RAFT, Report};
use super::shared::Shared;
use crate::{Error, RunStore as _};
use copying::Copying;
use crane_system::boot_time;
use leader::Leadership;
use reads::{Reads, Requests};
use status::Gauges;

/// The unit of the replica's timers.
pub(super) const TICK: Duration = Duration::from_millis(100);
/// An election begins after so many ticks without a message of the leader, or up to twice as many.
pub(super) const ELECTION_TICKS: u32 = 7;
/// Ticks between two heartbeats, which are most of the work of an idle cluster.
pub(super) const HEARTBEAT_TICKS: u32 = 2;
/// The factor by which ticks speed up when the connection to the leader has closed. A slow disk does not close it.
const HASTE: u32 = 3;
// The connection may have closed in one direction only, so heartbeats must still arrive in time during haste. A resting
// leader's heartbeats may not; the others then refuse the pre-vote, and the leader ends its rest.
const _: () = assert!(ELECTION_TICKS > HASTE * HEARTBEAT_TICKS);
/// The factor by which ticks slow down while the cluster is idle.
const REST: u32 = 2;
// A follower at normal speed must get the heartbeats of a resting leader in time.
const _: () = assert!(ELECTION_TICKS > REST * HEARTBEAT_TICKS);
/// A leader that is silent for longer counts as lost, and haste ends.
const SILENCE: Duration = Duration::from_millis(1_500);
/// The pause between two rounds of greetings by a node that has no leader.
const SURVEY_PAUSE: Duration = Duration::from_millis(300);
/// Links that are not used for so long are closed.
const PRUNE_EVERY: Duration = Duration::from_secs(30);
/// How long a node that closes waits for another leader.
const HANDOVER: Duration = Duration::from_secs(2);

/// The body of the thread.
pub(super) fn run(shared: &Arc<Shared>) {
    let mut driver = None;
    let outcome = catch_unwind(AssertUnwindSafe(|| match discovery::start(shared)? {
        Some(replica) => driver
            .insert(Driver::new(Arc::clone(shared), replica)?)
            .run(),
        None => Ok(()),
    }));
    let session = driver.map(|driver| driver.replica.into_machine().session);
    match outcome {
        Ok(Ok(())) => shared.lifecycle.close(),
        Ok(Err(Error::Fatal(reason))) => shared.fail(&reason),
        Ok(Err(error)) => shared.fail(&error.to_string()),
        Err(_) => shared.fail("the thread of the replicated log panicked"),
    }
    let stopped = shared.unavailable();
    if let Some(mut session) = session {
        session.abandon(&stopped, &stopped);
    }
    for input in shared.inbox.end() {
        if let Input::Job(job) = input {
            job.refuse(stopped.clone());
        }
    }
}

/// What this node knows of another one from its connections.
#[derive(Debug, Default)]
struct Peer {
    /// The peer's current address, which may differ from the one in the log.
    address: Option<String>,
    heard_at: Duration,
    /// Its clock in its last hello, and when that arrived.
    clock: Option<(Timestamp, Duration)>,
    /// Whether its last hello showed a version that can exempt runs from retention.
    spares_runs: bool,
}

/// The state of the thread. All times are those of [`boot_time`].
struct Driver {
    shared: Arc<Shared>,
    replica: Replica<FileDisk, Machine>,
    links: Links,
    peers: HashMap<u64, Peer>,
    reads: Reads,
    requests: Requests,
    copying: Copying,
    gauges: Gauges,
    /// The leader's state, while this node is the leader.
    leadership: Option<Leadership>,
    /// The term and the leader to which this node's commands were proposed.
    view: (u64, Option<MemberId>),
    /// The last leader, and when this node was last in touch with one.
    last_leader: Option<MemberId>,
    led_at: Duration,
    /// The last report of a leader.
    report: Report,
    /// Since when the leader refuses to admit this node.
    refused_since: Option<Duration>,
    /// The outcome of the retention command that is in progress.
    retiring: Option<oneshot::Receiver<Result<Outcome, Error>>>,
    upkeep: Upkeep,
    /// The last command at the last tick.
    last_index: u64,
    closing_since: Option<Duration>,
    now: Duration,
}

/// When each kind of periodic work is due.
struct Upkeep {
    /// When the clocks of the others may be read again.
    clocks_at: Duration,
    /// When the other members' clocks are next read to set the store's time.
    time_at: Duration,
    /// When the other nodes may be greeted again; `None` while such a survey is in progress.
    survey_at: Option<Duration>,
    pruned_at: Duration,
    /// When the journal catches up, unless another command comes first.
    flush_at: Option<Duration>,
}

impl Driver {
    fn new(shared: Arc<Shared>, replica: Replica<FileDisk, Machine>) -> Result<Self, Error> {
        let now = boot_time();
        Ok(Self {
            links: Links::new(Arc::clone(&shared)),
            copying: Copying::new(&shared.options.local.dir)?,
            shared,
            replica,
            peers: HashMap::new(),
            reads: Reads::default(),
            requests: Requests::new(directory::random()?),
            gauges: Gauges::default(),
            leadership: None,
            view: (0, None),
            last_leader: None,
            led_at: now,
            report: Report::default(),
            refused_since: None,
            retiring: None,
            upkeep: Upkeep {
                clocks_at: now,
                time_at: now,
                survey_at: Some(now),
                pruned_at: now,
                flush_at: None,
            },
            last_index: 0,
            closing_since: None,
            now,
        })
    }

    fn run(&mut self) -> Result<(), Error> {
        let (mut inputs, mut tick_at) = (Vec::new(), self.now);
        self.flush()?;
        while !self.is_done() {
            let limit = if self.has_work() {
                Duration::ZERO
            } else {
                tick_at.saturating_sub(boot_time())
            };
            self.shared.inbox.take(&mut inputs, limit);
            self.now = boot_time();
            for input in inputs.drain(..) {
                if matches!(input, Input::Abandon) {
                    return Ok(());
                }
                self.handle(input)?;
            }
            // Tick after handling the inputs, and at most once: a stall of this thread must not count as silence of the
            // leader.
            if self.now >= tick_at {
                self.tick();
                tick_at = self.now + self.tick_interval();
            }
            self.flush()?;
        }
        let local = Arc::clone(&self.replica.machine().local);
        self.shared.engine.block_on(local.close())
    }

    fn handle(&mut self, input: Input) -> Result<(), Error> {
        match input {
            Input::Job(job) if self.closing_since.is_some() => {
                job.refuse(Error::Fatal("it was closed".into()))
            }
            Input::Job(job) => self.replica.machine_mut().session.push(job),
            Input::Read(reader) => self.reads.push(reader),
            Input::Ask(request, responder) => self.ask(request, responder),
            Input::MoveHorizon(responder) => drop(responder.send(self.move_horizon_now())),
            Input::Raft(from, bytes) => {
                self.peers.entry(from).or_default().heard_at = self.now;
                self.refused_since = None;
                match self.replica.receive(&bytes) {
                    Ok(()) => {}
                    Err(MessageError::StateMissing) => self.copy_from(from, bytes),
                    Err(error @ MessageError::LostEntry(_)) => {
                        return Err(Error::Fatal(error.to_string().into()));
                    }
                    Err(error) => tracing::debug!(%error, "dropped a message of a member"),
                }
            }
            Input::Note(from, Note::Request(id, request)) => {
                let response = self.respond(&from, &request);
                self.send_note(&from.address, &Note::Response(id, response));
            }
            Input::Note(_, Note::Response(id, response)) => self.take_response(id, response)?,
            Input::Met(hello) => self.meet(&hello)?,
            Input::Surveyed(_) => self.upkeep.survey_at = Some(self.now + SURVEY_PAUSE),
            Input::Copied(number, outcome) => self.install(number, outcome)?,
            Input::Close | Input::Abandon => _ = self.closing_since.get_or_insert(self.now),
        }
        Ok(())
    }

    /// Proposes what has queued up, and lets the replica act.
    fn flush(&mut self) -> Result<(), Error> {
        self.follow_leader();
        let machine = self.replica.machine_mut();
        machine.session.seal(&machine.local, self.now);
        while let Some(command) = self
            .view
            .1
            .and_then(|_| self.replica.machine_mut().session.next_proposal())
        {
            // A refusal is the same as a lost message.
            let _ = self.replica.propose(command);
        }
        self.reads.ask(&mut self.replica, self.now);
        let (links, peers, members) =
            (&mut self.links, &self.peers, self.replica.members().clone());
        let flushed = self.replica.flush(|to, message| {
            if let Some(address) = address_of(to, peers, &members) {
                links.send(address, RAFT, message);
            }
        });
        self.replica.machine().check()?;
        flushed?;
        self.now = boot_time();
        self.follow_leader();
        self.end_needless_copy();
        self.reads.release(&mut self.replica);
        self.check_caught_up()
    }

    /// Whether the next flush has something to do without any input.
    fn has_work(&self) -> bool {
        self.view.1.is_some() && self.replica.machine().session.has_work()
    }

    /// Notices a new term or leader.
    fn follow_leader(&mut self) {
        let status = self.replica.status();
        if std::mem::replace(&mut self.view, (status.term, status.leader)) == self.view {
            return;
        }
        self.leadership = (status.role == Role::Leader).then(|| Leadership::new(self.now));
        self.last_leader = status.leader.or(self.last_leader);
        self.replica.machine_mut().session.repeat();
        self.requests.clear();
        self.report = Report::default();
        if let Some(leader) = status.leader {
            tracing::info!(
                leader = self.name_of(leader),
                term = status.term,
                "the store has a new leader"
            );
        }
        self.publish();
    }

    fn tick(&mut self) {
        self.replica.tick();
        self.lead();
        let patience = self.shared.options.patience();
        if self.leader().is_some() {
            self.led_at = self.now;
        } else {
            self.survey();
        }
        self.shared
            .is_cut_off
            .store(self.now - self.led_at > SILENCE, Ordering::Relaxed);
        if self.replica.machine_mut().session.check(self.now) > patience {
            self.give_up();
        }
        self.reads
            .expire(&mut self.replica, self.now, patience, &self.shared);
        self.requests.expire(self.now);
        self.keep_time();
        self.move_horizon();
        self.flush_when_quiet();
        if self.now - self.upkeep.pruned_at > PRUNE_EVERY {
            self.upkeep.pruned_at = self.now;
            self.links.prune();
        }
        self.publish();
    }

    /// The leader, if this node heard from it recently. Raft alone would never tell a learner that the leader is gone.
    fn leader(&self) -> Option<MemberId> {
        self.view
            .1
            .filter(|leader| self.has_heard(*leader, SILENCE))
    }

    fn has_heard(&self, member: MemberId, within: Duration) -> bool {
        let peer = self.peers.get(&member.get());
        member == self.replica.identity().member
            || peer.is_some_and(|peer| self.now.saturating_sub(peer.heard_at) <= within)
    }

    fn tick_interval(&self) -> Duration {
        if self.is_in_haste() {
            TICK / HASTE
        } else if self.is_at_rest() {
            TICK * REST
        } else {
            TICK
        }
    }

    /// Whether nothing was written lately, nothing waits, and the last heartbeat has come or was answered by all.
    fn is_at_rest(&self) -> bool {
        let is_heard = |member| self.has_heard(member, TICK * (REST * HEARTBEAT_TICKS + 1));
        let is_in_touch = match &self.leadership {
            Some(leadership) => {
                !leadership.is_removing(self.now)
                    && (self.replica.members().iter()).all(|(id, _)| is_heard(id))
            }
            None => self.view.1.is_some_and(is_heard),
        };
        is_in_touch
            && self.upkeep.flush_at.is_none()
            && self.closing_since.is_none()
            && self.replica.machine().session.is_idle()
            && self.reads.is_idle()
            && self.requests.is_idle()
    }

    fn is_in_haste(&self) -> bool {
        let leader = self
            .last_leader
            .filter(|leader| self.leadership.is_none() && self.has_heard(*leader, SILENCE));
        leader
            .and_then(|leader| self.address_of(leader))
            .is_some_and(|address| self.links.is_down(address))
    }

    /// Fails all waiting writes and drops the lease. The writes may still be applied, so their shards must be reopened.
    fn give_up(&mut self) {
        let (lease, unavailable) = (&self.shared.lease, self.shared.unavailable());
        let lost = lease.owner().map_or_else(
            || lease.none(),
            |owner| lease.lose(owner.generation, &unavailable.to_string()),
        );
        self.replica
            .machine_mut()
            .session
            .abandon(&lost, &unavailable);
    }

    /// Whether a node that closes has finished its writes and is not the leader, or has waited long enough.
    fn is_done(&mut self) -> bool {
        let Some(since) = self.closing_since else {
            return false;
        };
        let (waited, me) = (self.now - since, self.replica.identity().member);
        let is_cut_off = self.leader().is_none() && self.last_leader != Some(me);
        if is_cut_off {
            true
        } else if !self.replica.machine().session.is_idle() {
            waited > self.shared.options.patience()
        } else if waited > HANDOVER {
            true
        } else if self.leadership.is_some() {
            let has_heir = self.hand_over();
            !has_heir
        } else {
            // Stay until there is a new leader, since the successor may need this node's vote.
            self.view.1.is_some()
        }
    }

    fn address_of(&self, member: MemberId) -> Option<&str> {
        address_of(member, &self.peers, self.replica.members())
    }

    fn name_of(&self, member: MemberId) -> &str {
        self.replica
            .members()
            .get(member)
            .map_or("unknown", |member| name_and_address(member).0)
    }
}

fn address_of<'a>(
    member: MemberId,
    peers: &'a HashMap<u64, Peer>,
    members: &'a Members,
) -> Option<&'a str> {
    let current = peers
        .get(&member.get())
        .and_then(|peer| peer.address.as_deref());
    current.or_else(|| Some(name_and_address(members.get(member)?).1))
}
