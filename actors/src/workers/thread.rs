//! Adds the thread's data to the task of a workflow's function: its state, and its *interrupted* messages, which no
//! completed turn has handled. Large values are read from the store before the task is offered to workers.

use crane_core::tool::ToolError;
use crane_core::{Run, StepIndex, limits};

use super::sweeper::Sweeper;
use crate::support::error::ReadError;
use crate::tasks::definition::DeclaredTool;
use crate::tasks::messages::GivenThread;
use crate::tasks::queues::task::TaskContent;
use crate::tasks::token::TaskId;

/// The thread data for the workflow function whose step is `code`. Its large values may still be references to
/// payloads.
pub(super) fn given(run: &Run, code: StepIndex) -> Option<Box<GivenThread>> {
    let (thread, handover) = run.thread_of_function(code)?;
    Some(Box::new(GivenThread {
        name: thread.name.clone(),
        key: thread.key.clone(),
        state: handover.state.clone(),
        interrupted: handover.interrupted.clone(),
    }))
}

/// The reason why this step may not start the function of a workflow that has a thread. A run that began before the
/// workflow had a thread may continue.
pub(super) fn refusal(run: &Run, code: StepIndex, workflow: &DeclaredTool) -> Option<String> {
    let is_own = || {
        let name = run.plan.as_ref().and_then(|plan| plan.same_as_workflow());
        name == Some(&workflow.record.name)
            && run.parent().is_none()
            && run.code_of(StepIndex(0)) == Some(code)
    };
    workflow.thread.as_ref()?;
    let may_run = run.thread_of_function(code).is_some() || run.has_record(code) || is_own();
    workflow.refusal_of_calls().filter(|_| !may_run)
}

/// Whether no value of a task's thread has to be read from the store.
pub(super) fn is_whole(content: &TaskContent) -> bool {
    let thread = content
        .function
        .iter()
        .filter_map(|it| it.thread.as_deref());
    thread
        .flat_map(GivenThread::values)
        .all(|value| value.reference().is_none())
}

impl Sweeper {
    /// Reads the values of a task's thread, and then offers the task.
    pub(super) async fn read_thread(self, id: TaskId, mut content: TaskContent) {
        while self.services.tasks.lock().task(id).is_some() && !self.services.is_stopping() {
            match self.read_values(&mut content).await {
                Ok(()) => return self.prepared(id, Ok(content)),
                Err(error) if error.is_damage() => {
                    return self
                        .prepared(id, Err(ToolError::permanent("the stored state is damaged")));
                }
                Err(_) => tokio::time::sleep(limits::RELOAD_PAUSE).await,
            }
        }
    }

    async fn read_values(&self, content: &mut TaskContent) -> Result<(), ReadError> {
        if let Some(thread) = content.function.as_mut().and_then(|it| it.thread.as_mut()) {
            for value in [&mut thread.state, &mut thread.interrupted]
                .into_iter()
                .flatten()
            {
                *value = self.services.payloads.whole(value).await?;
            }
        }
        Ok(())
    }
}
