//! Handles the case in which a run actor stops before the store acknowledges its last write. The events may be durable
//! by then, but the actor can neither publish them nor continue the run.

use std::sync::Arc;

use crane_core::RunId;

use crate::mail::shards::{ShardMsg, Shards};
use crate::tools::services::Services;

/// A guard that travels with the store's acknowledgement of a run's events. If it is dropped unhandled, the run's
/// followers read the store again, and so does its shard. The shard, or one that was restarted, may have read the store
/// before these events became durable.
#[derive(Debug)]
pub(crate) struct PendingAck(Option<(Arc<Services>, Arc<Shards>, RunId)>);

impl PendingAck {
    pub(crate) fn new(services: &Arc<Services>, shards: &Arc<Shards>, run: RunId) -> Self {
        Self(Some((services.clone(), shards.clone(), run)))
    }

    /// Disarms the guard, after the run actor has handled the acknowledgement and published the events.
    pub(crate) fn handled(mut self) {
        self.0 = None;
    }
}

impl Drop for PendingAck {
    fn drop(&mut self) {
        if let Some((services, shards, run)) = self.0.take() {
            services.hub.look_again(run);
            services.activity.changes.note(run, services.clock.now());
            shards.send(run.shard(), ShardMsg::LateWrite(run));
        }
    }
}
