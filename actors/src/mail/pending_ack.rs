//! Acknowledgements of the store that reach an actor which has ended meanwhile.

use std::sync::Arc;

use crane_core::RunId;

use crate::mail::shards::{ShardMsg, Shards};
use crate::tools::services::Services;

/// Travels with the store's acknowledgement of a run's events. If the run actor ends before it has
/// handled that, the followers read the store, and the shard takes the run up unless it has done so
/// already: what has just become durable may be more than a restarted shard has read.
#[derive(Debug)]
pub(crate) struct PendingAck(Option<(Arc<Services>, Arc<Shards>, RunId)>);

impl PendingAck {
    pub(crate) fn new(services: &Arc<Services>, shards: &Arc<Shards>, run: RunId) -> Self {
        Self(Some((services.clone(), shards.clone(), run)))
    }

    /// The run actor has handled it, and published the events.
    pub(crate) fn handled(mut self) {
        self.0 = None;
    }
}

impl Drop for PendingAck {
    fn drop(&mut self) {
        if let Some((services, shards, run)) = self.0.take() {
            services.hub.look_again(run);
            services.activity.changes.note(run, services.clock.now());
            shards.send(run.shard(), ShardMsg::Resume(run));
        }
    }
}
