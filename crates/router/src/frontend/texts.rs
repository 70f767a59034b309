//! Routes the text that workers stream from their tasks to the nodes that own the runs. Each piece is tried only once,
//! since workers resend it.

use std::collections::BTreeMap;

use crane_actors::workers::messages::{TaskText, TaskTexts};
use crane_core::{NodeName, limits};
use futures_util::future::join_all;

use super::WorkerFrontend;
use super::calls::WorkCall;
use crate::error::{ErrorKind, RouteError};

impl WorkerFrontend {
    /// Streams pieces of text to those who follow their runs.
    ///
    /// # Errors
    /// When a run cannot be reached at the moment. Repeating all pieces is harmless.
    pub async fn stream(&self, sent: TaskTexts) -> Result<(), RouteError> {
        let mut by_node: BTreeMap<Option<NodeName>, Vec<TaskText>> = BTreeMap::new();
        for piece in sent.texts {
            let node = self.owner_of(&piece.task);
            by_node.entry(node).or_default().push(piece);
        }
        let calls = by_node.into_iter().map(|(node, texts)| {
            let session = sent.session.clone();
            self.stream_at(node, TaskTexts { session, texts })
        });
        if join_all(calls).await.iter().all(|done| *done == Some(true)) {
            return Ok(());
        }
        self.routing.cluster().refresh();
        let message = "a text cannot reach its run at the moment; send the request again";
        Err(RouteError::new(ErrorKind::Unavailable, message))
    }

    async fn stream_at(&self, node: Option<NodeName>, sent: TaskTexts) -> Option<bool> {
        let node = node?;
        if node == *self.me() {
            return self.service.stream(&sent).await.ok();
        }
        let call = WorkCall::Stream(sent);
        self.call(&node, &call, limits::CALL_WAIT).await
    }
}
