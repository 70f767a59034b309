//! The dry run (*trial*) of a tool that a worker serves: a task that belongs to no run, and of which nothing is stored.

use std::sync::Arc;
use std::time::Duration;

use crane_core::event::WaitKind;
use crane_core::run::{Command, Outcome};
use crane_core::tool::{ApprovalRule, ErrorKind, ToolCatalog as _, ToolError};
use crane_core::{Address, Attempt, Event, Json, RunId, StepIndex, ToolName, limits};
use serde_json::Value;
use tokio::sync::oneshot;

use crate::tasks::assignment::CallTerms;
use crate::tasks::definition::DeclaredTool;
use crate::tasks::queues::task::{StepSettings, Task, TaskContent, Trial};
use crate::tasks::queues::{TaskQueues, unavailable};
use crate::tasks::token::TaskId;
use crate::triggers::services::Services;

/// Lets a worker call the tool once. `new_id` returns ids that no run has.
pub(crate) async fn try_out(
    services: &Services,
    tool: Arc<DeclaredTool>,
    input: Value,
    new_id: impl Fn() -> RunId,
) -> Trial {
    let refused = |error| (Err(error), Duration::ZERO);
    let moved = || {
        refused(ToolError::transient(
            "the shards of this node are moving; try again",
        ))
    };
    if tool.is_workflow() {
        let problem =
            "a workflow cannot be tried without a run; start one with POST /runs and \"workflow\"";
        return refused(ToolError::invalid_input(problem));
    }
    if !tool.entry.schema().accepts(&input) {
        let problem = tool.entry.schema().explain(&input);
        return refused(ToolError::invalid_input(problem));
    }
    let (name, now) = (&tool.record.name, services.clock.now());
    let tools = services.tools.current();
    let rule = tools.approval(name.as_str());
    if rule.is_some_and(|rule| rule.applies(&Json::from_value(&input))) {
        return refused(unapproved(name));
    }
    let reason = services.tasks.lock().reason(name, now);
    if matches!(reason, WaitKind::NoWorker | WaitKind::Breaker) {
        return refused(unavailable(name, reason));
    }
    // Choose an id in a shard that this node owns, since the result is routed by that id.
    let mut ids = (0..crane_core::ids::SHARD_COUNT).map(|_| new_id());
    let Some((run, term)) = ids.find_map(|run| Some((run, services.terms.open(run.shard())?)))
    else {
        return moved();
    };
    let (sender, answer) = oneshot::channel();
    let content = TaskContent {
        to_fill: None,
        step: Address::new("test"),
        key: format!("{run}/test/1"),
        attempt: Attempt(1),
        call: Some(CallTerms::new(
            &run.to_string().replace('-', ""),
            None,
            Some(rule.map_or_else(Vec::new, ApprovalRule::reads)),
        )),
        trace: None,
        input: Json::from_value(&input),
        links: Vec::new(),
        fits: Vec::new(),
        function: None,
        called_by: None,
        labels: crane_core::event::Labels::new(),
    };
    let id = TaskId {
        run,
        step: StepIndex(0),
        attempt: Attempt(1),
    };
    services.tasks.lock().insert(Box::new(Task {
        content: Some(content),
        settings: StepSettings {
            start_within: Some(limits::CALL_WAIT),
            ..StepSettings::default()
        },
        trial: Some(sender),
        ..Task::new(id, term, name.clone(), now)
    }));
    let (result, duration) = answer.await.unwrap_or_else(|_| moved());
    match tool.record.definition.idempotent {
        true => (result, duration),
        false => (result.map_err(with_warning), duration),
    }
}

/// The error of a call that needs an approval.
pub(super) fn unapproved(tool: &ToolName) -> ToolError {
    let problem = format!(
        "this call of {tool} needs an approval, so it was not made; call the tool from a plan or a workflow"
    );
    ToolError::new(ErrorKind::Rejected, problem)
}

/// The error of a call that must not be repeated. No run records that it is in doubt, so the message has to say it.
fn with_warning(mut error: ToolError) -> ToolError {
    if error.kind == ErrorKind::Timeout || error.leaves_doubt() {
        let warning = "the call may have had its effect, so check that before you repeat it";
        error.message = format!("{}; {warning}", error.message).into();
    }
    error
}

/// Handles a command for a dry run, which has no run that could receive it.
pub(super) fn decide(queues: &mut TaskQueues, id: TaskId, input: Command) {
    let Command::StepReported {
        outcome,
        duration_us,
        ..
    } = input
    else {
        return;
    };
    let outcome = match outcome {
        Outcome::Traced(failure, _) => *failure,
        other => other,
    };
    let (result, event) = match outcome {
        Outcome::Completed(output) => (
            Ok(output.to_value()),
            Event::StepCompleted {
                output,
                duration_us,
            },
        ),
        Outcome::Failed(error) | Outcome::Raised(error, _) => {
            (Err(error.clone()), Event::StepFailed { error, duration_us })
        }
        _ => (
            Err(ToolError::transient("the worker has gone without a result")),
            Event::StepAttemptLost { suspected: false },
        ),
    };
    if let Some(Some(caller)) = queues.change(id, |task| task.trial.take()) {
        // The caller may have gone.
        let _ = caller.send((result, Duration::from_micros(duration_us)));
    }
    queues.follow(id, &event);
}
