//! Routes *entries*, the messages in which workflow functions report their calls and results, to the nodes that own
//! their runs. Each is tried only once, since workers resend them.

use std::collections::BTreeMap;

use crane_actors::workers::messages::EntryBatch;
use crane_core::workflow::{Answer, AnswerStatus, WorkflowEntry};
use crane_core::{NodeName, limits};
use futures_util::future::join_all;

use super::WorkerFrontend;
use super::calls::WorkCall;

impl WorkerFrontend {
    /// Has the runs' owners decide these entries, and returns one answer for each, in order. An entry whose run cannot
    /// be reached or written in time gets `later`, and may or may not have been stored.
    #[doc(hidden)]
    pub async fn take_entries(&self, sent: EntryBatch) -> Vec<Answer> {
        let is_own = |entry: &WorkflowEntry| self.owner_of(&entry.task).as_ref() == Some(self.me());
        let count = sent.entries.len();
        let answers = if count > 0 && sent.entries.iter().all(is_own) {
            let answers = self.service.take_entries(sent).await;
            answers.unwrap_or_else(|_| vec![Answer::later(); count])
        } else {
            Box::pin(self.enter_at_owners(sent)).await
        };
        if (answers.iter()).any(|answer| answer.status == AnswerStatus::Later) {
            self.routing.cluster().refresh();
        }
        answers
    }

    async fn enter_at_owners(&self, mut sent: EntryBatch) -> Vec<Answer> {
        let mut answers = vec![Answer::later(); sent.entries.len()];
        let mut by_node: BTreeMap<NodeName, (Vec<usize>, Vec<WorkflowEntry>)> = BTreeMap::new();
        for (place, entry) in std::mem::take(&mut sent.entries).into_iter().enumerate() {
            if let Some(node) = self.owner_of(&entry.task) {
                let (places, entries) = by_node.entry(node).or_default();
                places.push(place);
                entries.push(entry);
            }
        }
        let calls = by_node.into_iter().map(|(node, (places, entries))| {
            let own = EntryBatch {
                entries,
                ..sent.clone()
            };
            async move { (places, self.enter_at(&node, own).await.unwrap_or_default()) }
        });
        for (places, given) in join_all(calls).await {
            for (place, answer) in places.into_iter().zip(given) {
                answers[place] = answer;
            }
        }
        answers
    }

    async fn enter_at(&self, node: &NodeName, sent: EntryBatch) -> Option<Vec<Answer>> {
        if node == self.me() {
            return self.service.take_entries(sent).await.ok();
        }
        let deadline = sent.wait + limits::UPDATE_WAIT;
        Box::pin(self.call(node, &WorkCall::Enter(sent), deadline)).await
    }
}
