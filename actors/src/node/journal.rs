//! Watches the store. When it stops unasked, the outcomes of writes in flight are unknown and the
//! process must end; a restart recovers.

use std::sync::Arc;

use ractor::{Actor, ActorProcessingErr, ActorRef};

use crate::observe::mailbox::{Mail, Mailbox};
use crate::observe::metrics::ActorKind;
use crate::step::services::{ActorGuard, Services};
use crate::support::background::background;

/// The actor that fails when the store has failed.
#[derive(Debug)]
pub(crate) struct JournalActor;

/// A message to the journal actor.
#[derive(Debug)]
pub(crate) enum JournalMsg {
    /// The store has stopped.
    Failed(Arc<str>),
}

impl Actor for JournalActor {
    type Msg = Mail<JournalMsg>;
    type State = ActorGuard;
    type Arguments = Arc<Services>;

    async fn pre_start(
        &self,
        myself: ActorRef<Mail<JournalMsg>>,
        services: Arc<Services>,
    ) -> Result<ActorGuard, ActorProcessingErr> {
        let me = Mailbox::new(myself, &services.metrics.kind(ActorKind::Journal).depth);
        let failed = services.store.failed();
        background(async move {
            me.send(JournalMsg::Failed(failed.await));
        });
        Ok(ActorGuard::new(services, ActorKind::Journal))
    }

    async fn handle(
        &self,
        _myself: ActorRef<Mail<JournalMsg>>,
        mail: Mail<JournalMsg>,
        state: &mut ActorGuard,
    ) -> Result<(), ActorProcessingErr> {
        let _timer = state.metrics.kind(ActorKind::Journal).time();
        // An error here reaches the node's supervisor as the failure of the journal.
        match mail.message {
            JournalMsg::Failed(reason) => Err(reason.to_string().into()),
        }
    }
}
