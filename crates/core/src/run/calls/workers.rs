//! Records in the journal where an attempt that a worker carries out is: waiting in a task queue (`step_waiting`), or
//! taken by a worker (`step_taken`).
//!
//! ```text
//!   step_started ──┬──────────────────────────────────┬──> the outcome      a quick task has no other event
//!                  ├──> step_waiting ──┬──────────────┤                     no worker has taken it for a while
//!                  └───────────────────┴> step_taken ─┘                     long, or at most once
//! ```
//!
//! After either event the attempt needs no actor, and it outlives its node.

use std::sync::Arc;

use crate::event::{Event, TaskLease};
use crate::ids::{Attempt, StepIndex};
use crate::json::Json;
use crate::limits::Limits;
use crate::run::machine::context::Context;
use crate::run::machine::report::cancelled;
use crate::run::{Command, Phase, Rejected, Rest, Run, StartStep, StepState, WaitReason};
use crate::time::Timestamp;

impl Run {
    /// Decides a command that says where an attempt is now: it waits for a worker or in the queue of its tool, got its
    /// permit, or continues outside the node.
    pub(in crate::run) fn moved(
        &self,
        cx: &mut Context<'_>,
        command: Command,
    ) -> Result<(), Rejected> {
        let has_actor = matches!(
            command,
            Command::CallQueued { .. } | Command::CallAdmitted { .. }
        );
        let Some((step, attempt, event)) = self.event_of_move(command) else {
            return Ok(());
        };
        self.check_current(step, attempt)?;
        match (self.phase, event) {
            // Its actor is being killed, and that cancels the step.
            (Phase::Cancelling, _) if has_actor => return Err(Rejected::Stale { step, attempt }),
            // The attempt was to be aborted, and its report would be ignored.
            (Phase::Cancelling, _) => cx.note(cancelled(step, attempt)),
            (_, None) => {}
            (_, Some(event)) => {
                let is_later = !has_actor && matches!(event, Event::StepTaken { lease: None, .. });
                if is_later && self.is_in_tool_queue(step) {
                    // The end of the step's actor overtook `CallAdmitted`. Record `step_taken` twice, since the first
                    // one only ends the wait in the tool's queue.
                    cx.note(event.clone().of(step, attempt));
                }
                cx.note(event.of(step, attempt));
            }
        }
        Ok(())
    }

    /// The attempt that a command is about, and the event to record for it. There is no event for what the journal
    /// already says, nor for a new reason to wait for a worker, which would wake every waiting run. Readers get the
    /// current reason from the queues.
    fn event_of_move(&self, command: Command) -> Option<(StepIndex, Attempt, Option<Event>)> {
        let queued = |step: StepIndex| self.step(step).and_then(StepState::queued);
        let waiting =
            |kind, text: Option<Arc<str>>, until| Event::StepWaiting { kind, text, until };
        Some(match command {
            Command::StepQueued {
                step,
                attempt,
                kind,
            } => {
                let event = queued(step).is_none().then(|| waiting(kind, None, None));
                (step, attempt, event)
            }
            Command::CallQueued {
                step,
                attempt,
                kind,
                next_call_at,
            } => {
                let tool = self.tool(step).filter(|_| queued(step) != Some(kind));
                let event =
                    tool.map(|tool| waiting(kind, Some(tool.as_str().into()), next_call_at));
                (step, attempt, event)
            }
            Command::StepTaken {
                step,
                attempt,
                until,
                worker,
                lease,
                code_version,
            } => {
                // A task's deadline is extended while its input or output waits for memory.
                let is_same =
                    |state: &StepState| state.lease == lease && state.until >= Some(until);
                let is_known = lease.is_some() && self.step(step).is_some_and(is_same);
                let event = Event::StepTaken {
                    until,
                    worker,
                    lease,
                    code_version,
                };
                (step, attempt, (!is_known).then_some(event))
            }
            Command::CallAdmitted {
                step,
                attempt,
                until,
            } => {
                let event = Event::StepTaken {
                    until,
                    worker: None,
                    lease: None,
                    code_version: None,
                };
                (step, attempt, self.is_in_tool_queue(step).then_some(event))
            }
            _ => return None,
        })
    }

    /// The fold of an attempt that waits for a worker, or in the queue of its tool.
    pub(in crate::run) fn enqueue(&mut self, step: StepIndex, wait: WaitReason) {
        self.facts.calls.running += 1;
        self.facts.calls.queued += 1;
        self.change(step, |state| {
            state.set_wait_reason(Some(wait));
            state.lease = None;
        });
    }

    /// The fold of an attempt that continues outside the node.
    pub(in crate::run) fn give_out(
        &mut self,
        step: StepIndex,
        until: Timestamp,
        lease: Option<Arc<TaskLease>>,
    ) {
        self.facts.calls.running += 1;
        self.facts.calls.outside += 1;
        // A function takes as long as its calls do.
        if self.executor(step).has_timeout() {
            self.facts.agenda.deadlines.insert((until, step));
        }
        self.change(step, |state| {
            (state.until, state.lease) = (Some(until), lease)
        });
    }

    /// Rebuilds the order that started the running attempt of a step. Only for a read-only copy of the run.
    ///
    /// # Errors
    /// The references whose payloads it needs first: see [`Run::lend`].
    pub fn running_attempt(
        &mut self,
        step: StepIndex,
    ) -> Result<Option<Box<StartStep>>, Vec<Json>> {
        let start = self.step(step).and_then(|state| {
            let input = self.payload(state.input.as_ref()?)?;
            self.start_of(step, state.attempt, input.clone())
        });
        let missing = self.take_missing();
        if missing.is_empty() {
            Ok(start)
        } else {
            Err(missing)
        }
    }

    /// Whether as many calls run as the run may have, and none of them on this node.
    pub fn is_full_elsewhere(&self, limits: &Limits) -> bool {
        self.phase == Phase::Running
            && self.calls_with_place() >= limits.parallel_steps
            && self.facts.calls.running == self.facts.calls.outside + self.facts.calls.queued
            && self.facts.agenda.unsettled.is_empty()
    }

    /// The time at which a node that finds the run in its store has to load it. That is at once if steps wait for
    /// workers or tools or are with workers, since their queues are in memory; if the run has open children or running
    /// functions; and if calls ran during its pause.
    ///
    /// A time before the run's creation marks a paused run whose calls go on outside the node, which its status does
    /// not show.
    pub fn restore_at(&self) -> Option<Timestamp> {
        if self.is_paused() && self.facts.calls.outside > 0 {
            return Some(Timestamp(self.created_at.0.saturating_sub(1)));
        }
        let was_busy = self.is_paused() && (self.rest() == Rest::Busy || self.is_queued());
        match self.facts.calls.queued + self.facts.workflows.running > 0
            || self.facts.children.are_open()
            || was_busy
            || self
                .calls_in_doubt()
                .any(|step| self.look_up_in_progress(step).is_some())
            || self.facts.calls.outside > 0
                && (self.facts.agenda.deadlines.iter()).any(|(_, step)| self.is_with_worker(*step))
        {
            true => Some(self.created_at),
            false => self.wake_at(),
        }
    }
}
