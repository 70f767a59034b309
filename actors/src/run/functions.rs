//! Connects a run actor to the workers that execute its workflow functions. A worker sends *entries*, which are the
//! function's requests to the run. They are checked before a turn and answered after it. *News* are durable changes
//! that a function has yet to fetch. A *local call*, such as a step, runs in the function's own worker.

use crane_core::run::Command;
use crane_core::workflow::{Answer, OverReason};
use crane_core::{Attempt, StepIndex, StepStatus};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::RunState;
use crate::mail::queued::{Queued, Reply};
use crate::tasks::queues::text::TextPlace;
use crate::tasks::token::TaskId;

impl RunState {
    /// Checks the entries among the first `count` inputs, and attaches their tasks' leases. An entry for a running
    /// attempt that its sender does not hold is refused, or two workers would run the same local calls.
    pub(super) fn admit_entries(&mut self, count: usize) {
        let is_entry = |queued: &&mut Queued| matches!(queued.reply, Reply::Entry(..));
        let mut entries = self
            .queue
            .iter_mut()
            .take(count)
            .filter(is_entry)
            .peekable();
        if entries.peek().is_none() {
            return;
        }
        self.work.worked_at = Some(Instant::now());
        let (mut queues, now) = (self.services.tasks.lock(), self.services.clock.now());
        for queued in entries {
            let (Command::Entry(sent), &Reply::Entry(id, _)) = (&mut queued.input, &queued.reply)
            else {
                continue;
            };
            let session = sent.lease.session.as_ref();
            let held = session.and_then(|session| queues.admit((id, &sent.entry), session, now));
            let is_running = self.run.step(id.step).is_some_and(|state| {
                state.attempt == id.attempt && state.status == StepStatus::Running
            });
            match held {
                Some(held) => {
                    (sent.worker, sent.lease, sent.code_version) = held;
                    if sent.entry.after.0 == 0 {
                        (self.run).meet_code(id.step, |caller| queues.is_held_with(id, caller));
                    }
                    // A rehearsal only tests whether new code could continue a run. No step runs in it, so none counts
                    // against a cluster-wide limit.
                    if self.run.rehearsed().is_none() {
                        queues.admit_local(id, sent, &self.run, now);
                    }
                }
                // The attempt is over, so let the run answer with the reason.
                None if !is_running => {}
                None => {
                    let refused = std::mem::replace(queued, Queued::silent(Command::TimerFired));
                    if let Reply::Entry(_, sender) = refused.reply {
                        drop(sender.send(Answer::over(OverReason::Stale)));
                    }
                }
            }
        }
        drop(queues);
        self.invite_entries();
    }

    /// Sends an answer whose events are durable. The answer includes all news for its function.
    pub(super) fn answer_entry(
        &self,
        id: TaskId,
        mut answer: Answer,
        sender: oneshot::Sender<Answer>,
    ) {
        // A worker that has stopped waiting repeats its entry.
        let mut queues = self.services.tasks.lock();
        queues.answer_local(id, &mut answer, &self.run);
        queues.answered(id, sender.send(answer).is_ok(), &self.run);
    }

    /// The step and attempt to which the streamed text of a running local call belongs.
    pub(super) fn text_place(&self, id: TaskId, call: &str) -> Option<TextPlace> {
        let is_over = self.run.over_reason(id.step, id.attempt).is_some();
        let step = self.run.running_local(id.step, call).filter(|_| !is_over)?;
        Some(TextPlace {
            step,
            address: self.run.address(step)?,
            attempt: self.run.step(step)?.attempt,
            at: self.run.seq,
        })
    }

    /// Wakes the workers of functions whose records have durable changes.
    pub(super) fn raise_news(&self, news: Vec<(StepIndex, Attempt)>) {
        let run = self.run.id;
        for (step, attempt) in news {
            let id = TaskId { run, step, attempt };
            self.services.tasks.lock().set_news(id, true);
        }
    }
}
