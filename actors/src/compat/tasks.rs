//! Keeps the released API with which a worker's poll *claims* tasks, that is, takes them from a node's queues. One poll
//! can collect tasks from several nodes, and `Taken` counts those that it already has.
//!
//! A call's *terms* are its reference and its approval. [`GivenTask`] has no field for them, so it carries them as the
//! label `:call`.

use crane_core::Json;
use crane_store::Error;

use crate::tasks::assignment::{AssignedTask, CallTerms, ClaimReply};
use crate::tasks::messages::{Claimed, GivenTask, PollId, Taken, UpdateReply};
use crate::tasks::relay::RelayedClaim;
use crate::workers::service::TaskService;

/// No label of a run can have this name.
const CALL_LABEL: &str = ":call";

impl GivenTask {
    /// Takes the reference and the approval of its call out of its labels.
    pub fn take_call(&mut self) -> Option<Json> {
        self.labels.remove(CALL_LABEL).map(Json::from_string)
    }
}

#[doc(hidden)]
impl From<AssignedTask> for GivenTask {
    fn from(task: AssignedTask) -> Self {
        let mut labels = task.labels;
        if let Some(terms) = task.call {
            labels.insert(CALL_LABEL.to_owned(), terms.0);
        }
        Self {
            task: task.task,
            tool: task.tool,
            input: task.input,
            input_bytes: task.input_bytes,
            run: task.run,
            step: task.step,
            attempt: task.attempt,
            key: task.key,
            timeout: task.timeout,
            trace_id: task.trace_id,
            traceparent: task.traceparent,
            function: task.function,
            called_by: task.called_by,
            labels,
            tenant: task.tenant,
            takes_details: task.takes_details,
            takes_overdue: task.takes_overdue,
            may_stay: task.may_stay,
        }
    }
}

#[doc(hidden)]
impl From<GivenTask> for AssignedTask {
    fn from(mut task: GivenTask) -> Self {
        let call = task.labels.remove(CALL_LABEL).map(CallTerms);
        Self {
            task: task.task,
            tool: task.tool,
            input: task.input,
            input_bytes: task.input_bytes,
            run: task.run,
            step: task.step,
            attempt: task.attempt,
            key: task.key,
            timeout: task.timeout,
            trace_id: task.trace_id,
            traceparent: task.traceparent,
            function: task.function,
            called_by: task.called_by,
            labels: task.labels,
            call,
            tenant: task.tenant,
            takes_details: task.takes_details,
            takes_overdue: task.takes_overdue,
            may_stay: task.may_stay,
        }
    }
}

impl Claimed {
    /// How many tasks it has of each kind.
    pub fn taken(&self) -> Taken {
        Taken::count(self.tasks.iter().map(|task| task.function.is_some()))
    }
}

fn claimed(reply: ClaimReply) -> Claimed {
    Claimed {
        tasks: reply.tasks.into_iter().map(GivenTask::from).collect(),
        stop: reply.stop,
        news: reply.news,
    }
}

impl TaskService {
    /// Claims this node's tasks for a poll that has already `taken` that many from other nodes. Tasks that do not reach
    /// the worker are given to its next poll.
    ///
    /// # Errors
    /// As [`TaskService::update`].
    pub async fn claim(&self, poll: &PollId, taken: usize) -> Result<Claimed, Error> {
        let taken = Taken {
            tools: taken,
            functions: 0,
        };
        self.claim_beside(poll, taken).await
    }

    /// Claims tasks for a poll that may already have tasks of workflow functions as well as tasks of tools.
    ///
    /// # Errors
    /// As [`TaskService::update`].
    pub async fn claim_beside(&self, poll: &PollId, taken: Taken) -> Result<Claimed, Error> {
        self.claim_at_most(poll, taken, None).await
    }

    /// Claims tasks for a poll that may leave some of its slots to other nodes.
    ///
    /// # Errors
    /// As [`TaskService::update`].
    pub async fn claim_at_most(
        &self,
        poll: &PollId,
        taken: Taken,
        most: Option<Taken>,
    ) -> Result<Claimed, Error> {
        self.claim_tasks(poll, taken, most).await.map(claimed)
    }

    /// Notes a relayed poll and takes what this node has for it; `None` as from [`TaskService::update`].
    ///
    /// # Errors
    /// As [`TaskService::update`].
    pub async fn claim_relayed(
        &self,
        claim: &RelayedClaim,
    ) -> Result<Option<(UpdateReply, Claimed)>, Error> {
        let replies = self.claim_relayed_tasks(claim).await?;
        Ok(replies.map(|(update, claim)| (update, claimed(claim))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A task as nodes send it.
    const SENT: &str = concat!(
        r#"{"task":"t","tool":"pay","input":{"sum":1},"input_bytes":9,"#,
        r#""run":"01890a5d-ac96-774b-bcce-b302099a8057","step":"pay","attempt":1,"key":"k","#,
        r#""timeout":{"secs":1,"nanos":0},"trace_id":null,"traceparent":null,"#,
        r#""labels":{"shop":"a"},"call":"{\"reference\":\"r\"}","tenant":"acme","#,
        r#""takes_details":true,"takes_overdue":false,"may_stay":false}"#
    );

    #[test]
    fn both_types_of_task_have_one_form_between_nodes() {
        let own: AssignedTask = serde_json::from_str(SENT).unwrap();
        assert_eq!(own.call, Some(CallTerms::new("r", None, None)));
        assert_eq!(serde_json::to_string(&own).unwrap(), SENT);

        let mut released: GivenTask = serde_json::from_str(SENT).unwrap();
        assert_eq!(released.labels[":call"], r#"{"reference":"r"}"#);
        assert_eq!(serde_json::to_string(&released).unwrap(), SENT);
        assert!(released.take_call().is_some());
        assert_eq!(released.labels, own.labels);
    }
}
