//! Tracks whether a store is open, closed or has failed. Once it is closed or has failed, that state never changes.

use std::sync::Arc;

use futures_core::future::BoxFuture;
use tokio::sync::watch;

use crate::Error;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Open,
    Closed,
    Failed(Arc<str>),
}

/// The phase of a store, which all of its threads share.
#[derive(Debug, Default)]
pub(crate) struct Lifecycle(watch::Sender<Phase>);

impl Lifecycle {
    /// Ends the store without an error.
    pub(crate) fn close(&self) {
        self.end(Phase::Closed);
    }

    /// Ends the store because of `reason`; returns whether it was still open.
    pub(crate) fn fail(&self, reason: &str) -> bool {
        let was_open = self.end(Phase::Failed(reason.into()));
        if was_open {
            crate::metrics::error(crate::metrics::Trouble::Fatal);
        }
        was_open
    }

    fn end(&self, end: Phase) -> bool {
        self.0.send_if_modified(|phase| {
            let is_open = *phase == Phase::Open;
            if is_open {
                *phase = end;
            }
            is_open
        })
    }

    pub(crate) fn is_open(&self) -> bool {
        *self.0.borrow() == Phase::Open
    }

    /// Returns the reason as an error if the store has failed.
    pub(crate) fn check(&self) -> Result<(), Error> {
        match &*self.0.borrow() {
            Phase::Failed(reason) => Err(Error::Fatal(Arc::clone(reason))),
            Phase::Open | Phase::Closed => Ok(()),
        }
    }

    /// The error for callers of a store that has ended, or is about to.
    pub(crate) fn stopped(&self) -> Error {
        let failure = self.check().err();
        failure.unwrap_or_else(|| Error::Fatal("it was closed".into()))
    }

    /// Waits until the store has ended; returns an error if it has failed.
    pub(crate) async fn ended(&self) -> Result<(), Error> {
        // It cannot fail, since `self` has the sender.
        let _ = self
            .0
            .subscribe()
            .wait_for(|phase| *phase != Phase::Open)
            .await;
        self.check()
    }

    /// Resolves with the reason when the store has failed, and otherwise never.
    pub(crate) fn failure(&self) -> BoxFuture<'static, Arc<str>> {
        let mut phases = self.0.subscribe();
        Box::pin(async move {
            let failed = phases.wait_for(|phase| matches!(phase, Phase::Failed(_)));
            match failed.await.map(|phase| phase.clone()) {
                Ok(Phase::Failed(reason)) => reason,
                Ok(Phase::Open | Phase::Closed) | Err(_) => std::future::pending().await,
            }
        })
    }
}
