//! Runs the shard ownership state machine. The driver carries out its actions against the store, the node's runtime
//! (the *host*), gossip and other nodes, and feeds the outcomes back as events.

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use crane_core::{Epoch, NodeName, ShardId, limits};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tracing::{debug, info, warn};

use super::messages::Message;
use super::protocol::{Action, Call, Elapsed, Event, How, Liveness, Owner, Phase, ShardRow};
use super::{Config, Machine};
use crate::gossip::{Gossip, Members};
use crate::metrics::OwnershipMetrics;
use crate::ports::{Messenger, OwnershipStore, RunHost};

/// Longest time between two ticks, unless the machine rests.
const TICK: Duration = Duration::from_millis(200);
/// How often the host is asked how busy its shards are.
const LOADS: Duration = Duration::from_secs(1);

/// A node's ownership status, for status pages and readiness checks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Standing {
    /// The node's lifecycle phase.
    pub phase: Phase,
    /// The node with the generation of its lease, once it has one.
    pub owner: Option<Owner>,
    /// Shards that it owns.
    pub owned: usize,
}

/// A handle of the running ownership, to send events to and to read from. Clones share it.
#[derive(Clone, Debug)]
pub struct Ownership {
    events: mpsc::Sender<Event>,
    standing: watch::Receiver<Standing>,
    table: watch::Receiver<Arc<[ShardRow]>>,
}

impl Ownership {
    /// Sends an event to the machine: `Fenced`, `JournalWrite`, `Gone`, `Drain`, and the messages of
    /// other nodes. It is dropped while too many wait, as a message may be.
    pub fn send(&self, event: Event) {
        // A driver that has ended, since the node leaves or ownership is started again, needs no
        // events.
        if let Err(error @ mpsc::error::TrySendError::Full(_)) = self.events.try_send(event) {
            warn!(%error, "an event for ownership was dropped");
        }
    }

    /// What the node is doing, to read and to wait for.
    pub fn standing(&self) -> watch::Receiver<Standing> {
        self.standing.clone()
    }

    /// Who owns each shard, by shard, as far as this node knows; empty before it has read that.
    pub fn table(&self) -> watch::Receiver<Arc<[ShardRow]>> {
        self.table.clone()
    }
}

/// The driver's configuration and dependencies.
pub struct Parts {
    /// The parameters of the protocol.
    pub config: Config,
    /// Name of this node.
    pub node: NodeName,
    /// The node's runtime.
    pub host: Arc<dyn RunHost>,
    /// Carries out the calls to the store.
    pub store: Arc<dyn OwnershipStore>,
    /// Sends messages to other nodes.
    pub messenger: Arc<dyn Messenger>,
    /// Gossip.
    pub gossip: Gossip,
    /// The node's elapsed time; [`crate::clock::boot_time`].
    pub clock: fn() -> Elapsed,
}

impl std::fmt::Debug for Parts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Parts of {}", self.node)
    }
}

/// Ownership of the node in `parts`. It works while the future that is returned is polled, and ends
/// when the node has left.
pub fn start(parts: Parts) -> (Ownership, BoxFuture<'static, ()>) {
    let (sender, events) = mpsc::channel(limits::OWNERSHIP_EVENTS);
    let machine = Machine::new(parts.node.clone(), parts.config.clone());
    let (sender_of_standing, standing) = watch::channel(standing_of(&machine));
    let (table_sender, table) = watch::channel(Arc::default());
    let driver = Driver {
        machine,
        parts,
        work: JoinSet::new(),
        standing: sender_of_standing,
        table: table_sender,
        down: BTreeMap::new(),
        metrics: OwnershipMetrics::new(),
        moved: Moved::default(),
    };
    let events_of = sender.clone();
    let ownership = Ownership {
        events: events_of,
        standing,
        table,
    };
    // The sender that the future holds keeps the channel open when all other senders are gone.
    (ownership, Box::pin(driver.run(events, sender)))
}

struct Driver {
    machine: Machine,
    parts: Parts,
    /// Calls to the store, closing shards, self-tests: each ends in an event.
    work: JoinSet<Option<Event>>,
    standing: watch::Sender<Standing>,
    table: watch::Sender<Arc<[ShardRow]>>,
    /// Nodes that are down, and since when.
    down: BTreeMap<NodeName, Elapsed>,
    metrics: OwnershipMetrics,
    moved: Moved,
}

/// Shards that have come and gone since that was last logged.
#[derive(Default)]
struct Moved {
    opened: usize,
    closed: usize,
}

impl Driver {
    async fn run(mut self, mut events: mpsc::Receiver<Event>, _open: mpsc::Sender<Event>) {
        let (mut ticked_at, mut loads_at) = (Instant::now(), Instant::now());
        self.step(Event::Tick);
        let mut members = self.parts.gossip.members();
        members.mark_changed();
        while self.machine.phase() != Phase::Left {
            let tick_at = self.next_tick(ticked_at);
            tokio::select! {
                // Answers of the store first: the lease must not wait behind anything.
                biased;
                Some(ended) = self.work.join_next() => {
                    if let Ok(Some(event)) = ended {
                        self.step(event);
                    }
                }
                () = sleep_until(tick_at) => {
                    ticked_at = Instant::now();
                    if ticked_at >= loads_at {
                        loads_at = ticked_at + LOADS;
                        self.step(Event::Loads(self.parts.host.loads()));
                        self.log_moved();
                    } else {
                        self.step(Event::Tick);
                    }
                }
                Some(event) = events.recv() => self.step(event),
                Ok(()) = members.changed() => {
                    let members = members.borrow_and_update().clone();
                    self.members_changed(&members);
                }
            }
        }
        self.log_moved();
        info!("this node has left its cluster");
    }

    fn next_tick(&self, last: Instant) -> Instant {
        let regular = last + TICK.min(self.parts.config.ttl / 16);
        let due = self.machine.rests_until();
        due.map_or(regular, |due| {
            regular.max(Instant::now() + due.since((self.parts.clock)()))
        })
    }

    /// Logs what has moved: a line for all, since there are hundreds at a time.
    fn log_moved(&mut self) {
        let Moved { opened, closed } = std::mem::take(&mut self.moved);
        if opened > 0 || closed > 0 {
            let owned = self.machine.owned();
            info!(opened, closed, owned, "shards have moved");
        }
    }

    fn members_changed(&mut self, members: &Members) {
        self.note_down(members);
        let peers = members
            .members
            .iter()
            .map(crate::gossip::members::Member::peer);
        self.step(Event::Peers(peers.collect()));
        for member in members.members.iter().filter(|m| m.has_left()) {
            if let Some(generation) = member.info.lease {
                let node = member.node.clone();
                let owner = Owner { node, generation };
                self.step(Event::Gone { owner });
            }
        }
        let versions = members
            .members
            .iter()
            .map(|member| member.info.table_version);
        if let Some(newest) = versions.max() {
            self.step(Event::TableVersion(newest));
        }
    }

    fn note_down(&mut self, members: &Members) {
        let now = (self.parts.clock)();
        let down = members
            .members
            .iter()
            .filter(|m| m.liveness == Liveness::Down);
        let since = |node: &NodeName| self.down.get(node).copied().unwrap_or(now);
        self.down = down.map(|m| (m.node.clone(), since(&m.node))).collect();
    }

    /// Records the takeover time of each taken shard whose owner was down, and tells the host how many shards came from
    /// each node.
    fn note_takeover(&self, rows: &[(ShardId, Epoch)]) {
        let now = (self.parts.clock)();
        let mut taken = std::collections::BTreeMap::new();
        for (shard, _) in rows {
            let row = self.machine.rows().get(usize::from(shard.0));
            let owner = row.and_then(|row| row.owner.as_ref());
            if let Some(since) = owner.and_then(|owner| self.down.get(&owner.node)) {
                self.metrics.taken_over(now.since(*since));
            }
            if let Some(owner) = owner {
                *taken.entry(&owner.node).or_default() += 1;
            }
        }
        for (from, shards) in taken {
            self.parts.host.took_over(from, shards);
        }
    }

    fn step(&mut self, event: Event) {
        if let Event::Taken { rows, .. } = &event {
            self.note_takeover(rows);
        }
        let now = (self.parts.clock)();
        let (owner, shards) = (self.machine.owner(), self.machine.owned());
        for action in self.machine.step(now, event) {
            self.carry_out(action);
        }
        if owner.is_some() && self.machine.owner() != owner {
            self.metrics.leases_lost.increment(1);
            warn!(
                shards,
                "the lease has ended, and the runs of this node are stopped"
            );
        }
        self.metrics.owned(self.machine.owned());
        crate::send_change(&self.standing, standing_of(&self.machine));
        let rows = self.machine.rows();
        self.table.send_if_modified(|table| {
            let changed = **table != *rows;
            if changed {
                *table = rows.into();
            }
            changed
        });
    }

    fn carry_out(&mut self, action: Action) {
        let host = &self.parts.host;
        match action {
            Action::LeaseUntil(until) => host.lease_until(until),
            Action::OpenShard {
                shard,
                epoch,
                hot,
                reason,
            } => {
                debug!(%shard, %epoch, reason = reason.as_str(), "a shard is opened");
                self.metrics.placed(reason);
                self.moved.opened += 1;
                host.open_shard(shard, epoch, hot);
            }
            Action::CloseShard { shard, epoch, how } => self.close(shard, epoch, how),
            Action::SelfTest => {
                let testing = host.self_test();
                let tested = |ok| Event::SelfTested { ok };
                self.spawn(testing, tested, move || tested(false));
            }
            Action::Publish {
                phase,
                generation,
                table_version,
            } => {
                self.parts.gossip.update(|info| {
                    // Publish `Left` as `Draining`, since the node still forwards requests and needs the others for
                    // that. It announces its departure when it ends ([`crate::gossip::Gossip::leave`]).
                    info.phase = match phase {
                        Phase::Left => Phase::Draining,
                        Phase::Joining | Phase::Up | Phase::Draining => phase,
                    };
                    info.lease = generation;
                    info.table_version = table_version;
                });
            }
            Action::Ask {
                from,
                by,
                shards,
                at_most,
            } => {
                let at_most = u32::try_from(at_most).unwrap_or(u32::MAX);
                self.send_message(
                    &from.node,
                    &Message::Ask {
                        by,
                        shards,
                        at_most,
                    },
                );
            }
            Action::Assign {
                to,
                shard,
                epoch,
                hot,
            } => {
                let node = to.node.clone();
                self.send_message(
                    &node,
                    &Message::Assign {
                        to,
                        shard,
                        epoch,
                        hot,
                    },
                );
            }
            call => self.call(call),
        }
    }

    fn close(&mut self, shard: ShardId, epoch: Epoch, how: How) {
        let host = &self.parts.host;
        debug!(%shard, %epoch, ?how, "a shard is closed");
        self.moved.closed += 1;
        match how {
            How::Stop => host.stop_shard(shard, epoch),
            How::HandOver => {
                let closing = host.close_shard(shard, epoch);
                let closed = move |hot| Event::Closed { shard, epoch, hot };
                // A host that panics runs nothing any more.
                self.spawn(closing, closed, move || closed(Vec::new()));
            }
        }
    }

    fn call(&mut self, action: Action) {
        let Some(call) = Call::of(&action) else {
            return;
        };
        let asking = self.parts.store.carry_out(action);
        self.spawn(asking, |event| event, move || Event::StoreFailed { call });
    }

    /// Runs `work`; its outcome becomes an event, which is `otherwise` when it panics.
    fn spawn<T: Send + 'static>(
        &mut self,
        work: BoxFuture<'static, T>,
        then: impl FnOnce(T) -> Event + Send + 'static,
        otherwise: impl FnOnce() -> Event + Send + 'static,
    ) {
        self.work.spawn(async move {
            let ended = AssertUnwindSafe(work).catch_unwind().await;
            Some(match ended {
                Ok(value) => then(value),
                Err(_) => otherwise(),
            })
        });
    }

    fn send_message(&mut self, node: &NodeName, message: &Message) {
        let sending = self.parts.messenger.send(node, message);
        self.work.spawn(async move {
            sending.await;
            None
        });
    }
}

fn standing_of(machine: &Machine) -> Standing {
    Standing {
        phase: machine.phase(),
        owner: machine.owner(),
        owned: machine.owned(),
    }
}
