//! The calls of a door to other nodes, and how these respond. Both are JSON.

use std::collections::HashMap;
use std::time::Duration;

use crane_actors::workers::declaration::ToolRecord;
use crane_actors::workers::messages::{
    Dismissal, Entries, QuestionId, Taken, TaskEnd, TaskProgress, TaskTexts, TaskToken, Visit,
};
use crane_cluster::gateway::envelope::{self, Reply, WAITS};
use crane_core::{Epoch, NodeName, ToolName};
use futures_util::future::join_all;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::Door;
use crate::wire::WORK;

/// What a door wants of another node: each is a method of its desk.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum WorkCall {
    Visit(Box<Visit>),
    Watch(QuestionId, Duration),
    Claim(QuestionId, usize),
    Leave(QuestionId, bool),
    Report(Vec<(TaskToken, TaskEnd)>),
    Input(TaskToken),
    /// Progress that this node has checked, and has sent to its own followers.
    Progress(NodeName, Vec<TaskProgress>),
    Merge(Box<ToolRecord>),
    /// Return the declarations that are newer than these revisions.
    Records(HashMap<ToolName, i64>),
    /// A claim of a question that has taken functions; earlier versions know only [`WorkCall::Claim`].
    ClaimBeside(QuestionId, Taken),
    Dismiss(Dismissal),
    Enter(Entries),
    Stream(TaskTexts),
}

/// Whether a request of another node comes from its door.
pub(crate) fn is_work(message: &envelope::Request) -> bool {
    message.kind & !WAITS == WORK
}

impl Door {
    /// The other nodes that can be called.
    pub(super) fn peers(&self) -> Vec<NodeName> {
        let cluster = self.routing.cluster();
        let peers = cluster.peers().into_iter().map(|peer| peer.node);
        peers.filter(|node| cluster.reaches(node)).collect()
    }

    /// Calls another node once; `None` without a response, when the call may have been carried out or not.
    pub(super) async fn call<T: DeserializeOwned>(
        &self,
        node: &NodeName,
        call: &WorkCall,
        deadline: Duration,
    ) -> Option<T> {
        let message = envelope::Request {
            kind: if matches!(call, WorkCall::Watch(..)) {
                WAITS | WORK
            } else {
                WORK
            },
            run: None,
            epoch: Epoch::default(),
            trace: None,
            deadline,
            hops: 0,
            body: serde_json::to_vec(call).ok()?,
        };
        match self.routing.cluster().call(node, &message).await {
            Ok(Reply::Done(bytes)) => serde_json::from_slice(&bytes).ok(),
            failed => {
                tracing::debug!(%node, ?failed, "a call for a worker has failed");
                None
            }
        }
    }

    /// Calls all other nodes for something that may be lost.
    pub(super) async fn call_all(&self, call: &WorkCall, deadline: Duration) {
        let calls = self.peers().into_iter();
        join_all(calls.map(|node| async move { self.call::<()>(&node, call, deadline).await }))
            .await;
    }

    /// The same without waiting for it.
    pub(super) fn notify(&self, call: WorkCall) {
        if let Ok(runtime) = tokio::runtime::Handle::try_current()
            && !self.peers().is_empty()
        {
            let door = self.clone();
            runtime
                .spawn(async move { door.call_all(&call, crane_core::limits::VISIT_WAIT).await });
        }
    }

    /// Responds to the door of another node.
    pub(crate) async fn respond(&self, body: &[u8]) -> Reply {
        let desk = &self.desk;
        match serde_json::from_slice(body) {
            Err(error) => Reply::NotUnderstood(error.to_string()),
            Ok(WorkCall::Visit(visit)) => reply(desk.visit(&visit).await),
            Ok(WorkCall::Watch(id, wait)) => reply(Ok(tokio::time::timeout(wait, desk.watch(&id))
                .await
                == Ok(true))),
            Ok(WorkCall::Claim(id, taken)) => reply(desk.claim(&id, taken).await),
            Ok(WorkCall::ClaimBeside(id, taken)) => reply(desk.claim_beside(&id, taken).await),
            Ok(WorkCall::Enter(sent)) => reply(desk.enter(sent).await),
            Ok(WorkCall::Stream(sent)) => reply(desk.stream(&sent).await),
            Ok(WorkCall::Dismiss(dismissal)) => {
                desk.dismiss(&dismissal);
                reply(Ok(()))
            }
            Ok(WorkCall::Leave(id, is_cut)) => {
                desk.leave(&id, is_cut);
                reply(Ok(()))
            }
            Ok(WorkCall::Report(ends)) => reply(desk.report(ends).await),
            Ok(WorkCall::Input(token)) => reply(Ok(desk.input(&token).await)),
            Ok(WorkCall::Progress(owner, progress)) => {
                if owner != *self.me() {
                    desk.publish(&progress);
                }
                reply(Ok(()))
            }
            Ok(WorkCall::Merge(record)) => reply(desk.merge(&record).await),
            Ok(WorkCall::Records(known)) => {
                let mut records = desk.records();
                records.retain(|record| {
                    known
                        .get(&record.name)
                        .is_none_or(|known| *known < record.revision)
                });
                reply(Ok(records))
            }
        }
    }
}

fn reply(result: Result<impl Serialize, crane_store::Error>) -> Reply {
    match result.map(|response| serde_json::to_vec(&response)) {
        Ok(Ok(bytes)) => Reply::Done(bytes),
        Ok(Err(error)) => Reply::Failed(error.to_string()),
        Err(error) => Reply::Failed(error.to_string()),
    }
}
