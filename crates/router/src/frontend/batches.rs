//! The long poll that a *frontend* (the node that workers poll) keeps open to each other node while it has worker
//! sessions. Once a second, the call carries a *batch* of the sessions that changed. It returns as soon as that node
//! has *hints*, which say that it has something for a session.
//!
//! A session has a *link* to each node that knows it and sends hints for it. *Relaying* here means sending these
//! batches.

use crane_actors::workers::messages::{SessionId, Taken, WorkerUpdate};
use crane_actors::workers::relay::{Hint, Offers, RelayBatch};
use crane_core::{NodeName, limits};
use tokio::time::Instant;

use super::WorkerFrontend;
use super::calls::WorkCall;

/// The loop that sends batches to one node. However it ends, all sessions lose their links to that node, since hints
/// may have been lost.
struct Batches {
    frontend: WorkerFrontend,
    node: NodeName,
}

impl Drop for Batches {
    fn drop(&mut self) {
        let mut sessions = self.frontend.sessions();
        sessions.relaying.remove(&self.node);
        for session in sessions.by_id.values_mut() {
            session.links.remove(&self.node);
        }
    }
}

impl WorkerFrontend {
    /// Sends batches to a node until one fails, or no session has a link to it.
    pub(super) fn start_relaying(&self, node: NodeName) {
        let frontend = self.clone();
        let batches = Batches { frontend, node };
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move { batches.send().await });
        }
    }
}

impl Batches {
    async fn send(&self) -> Option<()> {
        let (mut due, mut declined) = (Instant::now(), Vec::new());
        loop {
            let (mut updates, now) = (Vec::new(), Instant::now());
            if due <= now && self.collect(&mut updates)? {
                due = now + limits::RELAY_PERIOD;
            }
            let wait = due.saturating_duration_since(now);
            let call = WorkCall::Relay(RelayBatch {
                from: self.frontend.me().clone(),
                updates,
                declined,
                wait,
            });
            let deadline = wait + limits::UPDATE_WAIT;
            declined = self.follow(self.frontend.call(&self.node, &call, deadline).await?);
        }
    }

    /// Adds the sessions whose latest state the node lacks, and returns whether all fit; `None` if no session is linked
    /// to it.
    fn collect(&self, updates: &mut Vec<WorkerUpdate>) -> Option<bool> {
        let mut sessions = self.frontend.sessions();
        sessions.prune();
        let (mut size, mut has_links) = (0, false);
        for session in sessions.by_id.values_mut() {
            let link = session.links.get(&self.node);
            has_links |= link.is_some();
            if !link.is_some_and(|link| link.is_behind) {
                continue;
            }
            if size >= limits::RELAY_NAMES {
                return Some(false);
            }
            size += session.size();
            updates.push(session.relay_to(&self.node, &|shard| self.frontend.owner(shard)));
        }
        has_links.then_some(true)
    }

    /// Remembers hints, and wakes their polls. Returns the sessions that cannot take the tasks now.
    fn follow(&self, hints: Vec<Hint>) -> Vec<SessionId> {
        let mut sessions = self.frontend.sessions();
        let declined = hints.into_iter().filter_map(|(id, offers)| {
            let tasks = Offers {
                notices: false,
                ..offers
            };
            let is_taken = sessions.by_id.get_mut(&id).is_some_and(|session| {
                let Some(link) = session.links.get_mut(&self.node) else {
                    return false;
                };
                link.offers |= offers;
                session.changed.notify_one();
                session.is_open && session.wants(tasks, Taken::default())
            });
            (!is_taken && !tasks.is_empty()).then_some(id)
        });
        declined.collect()
    }
}
