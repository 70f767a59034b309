//! A cluster without sockets, for tests: a table of owners, and calls that fail as the test demands.
//! Each node answers the others with its real dispatcher, through real bytes.

#![allow(
    clippy::unwrap_used,
    reason = "a test that finds this broken is to fail"
)]

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use crane_actors::Runtime;
use crane_cluster::Owner;
use crane_cluster::gateway::envelope::{self, Reply};
use crane_cluster::gateway::{CallError, Dispatch as _};
use crane_core::{Epoch, Generation, NodeName, RunId, ShardId};
use futures_util::future::BoxFuture;
use tokio::sync::watch;

use crate::cluster_view::{ClusterView, Peer, Place};
use crate::dispatch::Dispatcher;
use crate::router::Router;

/// How long a request may take.
pub(crate) const ALLOWED: Duration = Duration::from_secs(60);

/// What happens to the next call to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Nothing: it is carried out and answered.
    Fine,
    /// It is carried out, and its reply is lost at once.
    ReplyLost,
    /// It is carried out, and no reply ever comes.
    Silence,
    /// The node replies that it is busy.
    Busy,
    /// The node dies before it carries it out.
    Dies,
    /// The node does not know this kind of request.
    OlderVersion,
}

#[derive(Debug, Default)]
struct State {
    owners: HashMap<ShardId, (Option<NodeName>, Epoch)>,
    faults: HashMap<NodeName, Vec<Fault>>,
    /// Nodes that cannot be called.
    down: Vec<NodeName>,
    /// Pairs of nodes of which the first cannot call the second.
    cut: Vec<(NodeName, NodeName)>,
    draining: Vec<NodeName>,
    dispatchers: HashMap<NodeName, Dispatcher>,
    views: Vec<Arc<FakeView>>,
    /// Calls by the node that was called.
    calls: HashMap<NodeName, usize>,
}

/// The nodes of a test and what connects them. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Network(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    state: Mutex<State>,
    changes: watch::Sender<u64>,
}

/// The name of a node.
pub(crate) fn name(text: &str) -> NodeName {
    NodeName::new(text)
}

impl Network {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap()
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.state());
        self.notify();
    }

    /// Wakes all that wait for a change.
    pub(crate) fn notify(&self) {
        self.0.changes.send_modify(|changes| *changes += 1);
    }

    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.0.changes.subscribe()
    }

    /// The cluster as `node` sees it.
    pub(crate) fn view(&self, node: &str) -> Arc<dyn ClusterView> {
        let view = Arc::new(FakeView {
            network: self.clone(),
            me: name(node),
            known: Mutex::default(),
        });
        self.change(|state| state.views.push(view.clone()));
        view
    }

    /// Lets the others call `node`.
    pub(crate) fn connect(&self, node: &str, dispatcher: Dispatcher) {
        self.change(|state| drop(state.dispatchers.insert(name(node), dispatcher)));
    }

    /// The router of a node that has its store in common with others.
    pub fn shared(&self, node: &str, runtime: &Runtime) -> Router {
        let router = Router::shared(runtime.clone(), self.view(node), ALLOWED);
        self.connect(node, router.dispatcher().unwrap());
        router
    }

    /// Gives a run's shard to `owner`, in a new epoch.
    pub fn give(&self, run: RunId, owner: Option<&str>) {
        self.give_shard(run.shard(), owner);
    }

    /// Gives a shard to `owner`, in a new epoch.
    pub fn give_shard(&self, shard: ShardId, owner: Option<&str>) {
        self.change(|state| {
            let (now, epoch) = state.owners.entry(shard).or_default();
            *now = owner.map(name);
            *epoch = epoch.next();
        });
    }

    /// Gives all shards to `owner`.
    pub fn give_all(&self, owner: &str) {
        for shard in 0..crane_core::ids::SHARD_COUNT {
            self.give_shard(ShardId(shard), Some(owner));
        }
    }

    /// Makes every node reread the table of owners.
    pub fn settle(&self) {
        let views = self.state().views.clone();
        for view in views {
            view.refresh();
        }
    }

    /// Lets `fault` happen to a call to `node`, after the faults that were added before.
    pub fn fault(&self, node: &str, fault: Fault) {
        self.change(|state| state.faults.entry(name(node)).or_default().push(fault));
    }

    /// From now on `node` cannot be called.
    pub fn down(&self, node: &str) {
        self.change(|state| state.down.push(name(node)));
    }

    /// From now on `node` can be called again.
    pub fn up(&self, node: &str) {
        self.change(|state| state.down.retain(|down| down.as_str() != node));
    }

    /// From now on these two nodes cannot call each other.
    pub fn cut(&self, one: &str, other: &str) {
        let pairs = [(name(one), name(other)), (name(other), name(one))];
        self.change(|state| state.cut.extend(pairs));
    }

    /// From now on `node` accepts no new runs.
    pub fn drain(&self, node: &str) {
        self.change(|state| state.draining.push(name(node)));
    }

    /// Whether `node` accepts no new runs.
    pub fn is_draining(&self, node: &NodeName) -> bool {
        self.state().draining.contains(node)
    }

    /// How often a node was called.
    pub fn calls(&self, node: &str) -> usize {
        self.state().calls.get(node).copied().unwrap_or(0)
    }

    /// The owner of a shard.
    pub fn owner(&self, shard: ShardId) -> Option<NodeName> {
        let state = self.state();
        state
            .owners
            .get(&shard)
            .and_then(|(owner, _)| owner.clone())
    }

    /// The dispatcher of a node and the fault of this call to it.
    fn call(&self, node: &NodeName) -> (Dispatcher, Fault) {
        let mut state = self.state();
        *state.calls.entry(node.clone()).or_default() += 1;
        let faults = state.faults.entry(node.clone()).or_default();
        let fault = match faults.is_empty() {
            true => Fault::Fine,
            false => faults.remove(0),
        };
        (state.dispatchers.get(node).cloned().unwrap(), fault)
    }
}

/// The cluster as one node sees it; its table is read from the test's, or updated by responses.
#[derive(Debug)]
struct FakeView {
    network: Network,
    me: NodeName,
    known: Mutex<HashMap<ShardId, (Option<NodeName>, Epoch)>>,
}

impl FakeView {
    /// The owner and epoch of a shard. The value is cached, so a node keeps a stale one until it learns better.
    fn row(&self, shard: ShardId) -> (Option<NodeName>, Epoch) {
        let truth = || {
            let state = self.network.state();
            state.owners.get(&shard).cloned().unwrap_or_default()
        };
        let mut known = self.known.lock().unwrap();
        known.entry(shard).or_insert_with(truth).clone()
    }
}

impl ClusterView for FakeView {
    fn me(&self) -> &NodeName {
        &self.me
    }

    fn place(&self, shard: ShardId) -> Place {
        let (owner, epoch) = self.row(shard);
        match owner {
            None => Place::Unowned,
            Some(node) if node == self.me => Place::Local(epoch),
            Some(node) => Place::Remote { node, epoch },
        }
    }

    fn owner(&self, shard: ShardId) -> (Option<Owner>, Epoch) {
        let (owner, epoch) = self.row(shard);
        let owner = owner.map(|node| Owner {
            node,
            generation: Generation(1),
        });
        (owner, epoch)
    }

    fn learn(&self, shard: ShardId, owner: Option<Owner>, epoch: Epoch) {
        let mut known = self.known.lock().unwrap();
        let row = known.entry(shard).or_default();
        if epoch > row.1 {
            *row = (owner.map(|owner| owner.node), epoch);
        }
    }

    fn changed(&self) -> watch::Receiver<u64> {
        self.network.changes()
    }

    fn refresh(&self) {
        let mut known = self.known.lock().unwrap();
        let state = self.network.state();
        for (shard, row) in known.iter_mut() {
            if let Some(truth) = state.owners.get(shard) {
                row.clone_from(truth);
            }
        }
    }

    fn reaches(&self, node: &NodeName) -> bool {
        let state = self.network.state();
        !state.down.contains(node) && !state.cut.contains(&(self.me.clone(), node.clone()))
    }

    fn peers(&self) -> Vec<Peer> {
        let state = self.network.state();
        let others = state.dispatchers.keys().filter(|node| **node != self.me);
        let living = others.filter(|node| !state.down.contains(node));
        living
            .map(|node| Peer {
                node: node.clone(),
                accepts: !state.draining.contains(node),
                has_store: true,
            })
            .collect()
    }

    fn call<'a>(
        &'a self,
        node: &'a NodeName,
        message: &'a envelope::Request,
    ) -> BoxFuture<'a, Result<Reply, CallError>> {
        Box::pin(async move {
            assert!(!message.deadline.is_zero(), "a call without a deadline");
            if !self.reaches(node) {
                return Err(CallError::NotConnected(node.clone()));
            }
            let (dispatcher, fault) = self.network.call(node);
            match fault {
                Fault::Busy => {
                    let retry_after = Duration::from_millis(100);
                    return Ok(Reply::Busy { retry_after });
                }
                Fault::Dies => {
                    self.network.down(node.as_str());
                    return Err(CallError::Lost(node.clone()));
                }
                Fault::OlderVersion => return Ok(Reply::NotUnderstood("unknown request".into())),
                Fault::Fine | Fault::ReplyLost | Fault::Silence => {}
            }
            let dies = async {
                let mut changes = self.network.changes();
                while self.reaches(node) {
                    let _ = changes.changed().await;
                }
            };
            let work = dispatcher.dispatch(message.clone());
            let work = tokio::time::timeout(message.deadline, work);
            let reply = tokio::select! {
                reply = work => reply.unwrap_or(Reply::Expired),
                () = dies => return Err(CallError::Lost(node.clone())),
            };
            match fault {
                Fault::ReplyLost => Err(CallError::Lost(node.clone())),
                Fault::Silence => {
                    tokio::time::sleep(message.deadline).await;
                    Err(CallError::Expired(node.clone()))
                }
                Fault::Fine | Fault::Busy | Fault::Dies | Fault::OlderVersion => Ok(reply),
            }
        })
    }
}
