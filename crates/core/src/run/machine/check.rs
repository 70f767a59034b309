//! Checks whether a journal record (an event with its sequence number, step and attempt) is valid in the run's current
//! state. When a run is loaded, each stored record passes this check first. A journal with a gap or an impossible
//! event, such as the completion of a step that never started, is therefore refused before the fold changes anything,
//! and the fold itself need not handle errors. Debug builds also check each event that the machine has just decided.
//!
//! An unpacked event is `Plain`, `Added` (a newer type that is stored inside an older one), or a `Note` that the node
//! puts among the recorded calls of a workflow.
#![deny(clippy::wildcard_enum_match_arm)]

use super::messages::first_finding;
use super::waiting::WaitingFor;
use crate::event::{Event, JournalEvent, Record};
use crate::ids::{Attempt, PartIndex, Seq, StepIndex};
use crate::plan::{Finding, Step};
use crate::run::replays::{self, ReplayEvent};
use crate::run::state::workflows::Stage;
use crate::run::{Phase, Run, StepState, StepStatus, threads};

/// Why a record does not fit the run; the run is as it was.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FoldError {
    /// A record is missing, or comes twice.
    #[error("event {found} does not follow event {last}")]
    OutOfSequence {
        /// The run's last event.
        last: Seq,
        /// The record's sequence number.
        found: Seq,
    },
    /// The event cannot happen to a run or step in this state.
    #[error("event {seq} ({event}) is not possible: {detail}")]
    Illegal {
        /// The record's sequence number.
        seq: Seq,
        /// The event's type.
        event: &'static str,
        /// The state that makes the event invalid.
        detail: String,
    },
    /// The plan in the event does not load.
    #[error("plan in event {seq} does not load: {}", first_finding(.findings))]
    Plan {
        /// The record's sequence number.
        seq: Seq,
        /// What is wrong with the plan.
        findings: Vec<Finding>,
    },
}

/// The facts about a step that the rules below combine: its status, and how its last attempt relates to the attempt
/// that the event names.
#[derive(Clone, Copy)]
struct Standing {
    index: StepIndex,
    /// The step is pending, and its dependencies have ended.
    released: bool,
    /// The step is waiting: between two attempts, or for something such as an answer or a child run.
    waiting: bool,
    /// It runs or is in doubt, and the event is about that attempt.
    running: bool,
    /// The event is about its last attempt.
    current: bool,
    /// The event is about the attempt after that.
    next: bool,
    /// The event is about no attempt.
    unstarted: bool,
    /// It has had an attempt.
    tried: bool,
    /// The step is pending and has not begun since the run's last retry. If it was also `tried`, the retry has reset
    /// it.
    reopened: bool,
    /// It calls a tool.
    is_call: bool,
}

impl Standing {
    fn of(index: StepIndex, state: &StepState, attempt: Attempt, is_call: bool) -> Self {
        let current = attempt == state.attempt;
        Self {
            index,
            released: state.status == StepStatus::Pending && state.blocked_by == 0,
            waiting: state.status == StepStatus::Waiting,
            running: (state.status == StepStatus::Running || state.is_in_doubt()) && current,
            current,
            next: attempt == state.attempt.next(),
            unstarted: attempt == Attempt(0),
            tried: state.attempt > Attempt(0),
            reopened: state.status == StepStatus::Pending && state.started_at.is_none(),
            is_call,
        }
    }
}

impl Run {
    /// Whether the record may follow. `event` is its event, unpacked.
    pub(super) fn check(&self, record: &Record, event: &JournalEvent<'_>) -> Result<(), FoldError> {
        if record.seq != self.seq.next() {
            return Err(FoldError::OutOfSequence {
                last: self.seq,
                found: record.seq,
            });
        }
        let verdict = match (event, record.step) {
            (JournalEvent::Plain(event), None) => self.check_of_run(self.may_follow(event)),
            (JournalEvent::Plain(event), Some((step, attempt))) => {
                self.check_of_step(step, attempt, |step| self.may_follow_step(event, step))
            }
            (JournalEvent::Added(added), about) => {
                let step = about.map(|(step, _)| step);
                self.check_of_run(self.may_add(added, step))
            }
            (JournalEvent::Note(_), None) => Err(self.standing()),
            (JournalEvent::Note(_), Some((step, attempt))) => {
                self.check_of_step(step, attempt, |step| self.may_note(step))
            }
        };
        verdict.map_err(|detail| FoldError::Illegal {
            seq: record.seq,
            event: record.event.name(),
            detail,
        })
    }

    /// Refuses an event that does not fit, and says where the run stands.
    fn check_of_run(&self, fits: bool) -> Result<(), String> {
        if fits { Ok(()) } else { Err(self.standing()) }
    }

    /// Refuses an event that does not fit its step, and says where that stands.
    fn check_of_step(
        &self,
        step: StepIndex,
        attempt: Attempt,
        fits: impl FnOnce(Standing) -> bool,
    ) -> Result<(), String> {
        let Some(state) = self.step(step) else {
            return Err(format!("there is no step {step}"));
        };
        let is_call = self.definition(step).is_some_and(Step::is_call);
        if fits(Standing::of(step, state, attempt, is_call)) {
            Ok(())
        } else {
            Err(self.standing_of(step, state, attempt))
        }
    }

    /// Whether a note may be added to the record of this step, which must be a running workflow.
    fn may_note(&self, step: Standing) -> bool {
        let open = matches!(self.phase, Phase::Running | Phase::Failing);
        open && step.running && self.record(step.index).is_some()
    }

    /// Whether an event that names no step is valid in the run's current state.
    #[expect(clippy::too_many_lines, reason = "one arm for each event")]
    fn may_follow(&self, event: &Event) -> bool {
        let open = matches!(self.phase, Phase::Running | Phase::Failing);
        let no_step_is_active = self.part(PartIndex(0)).active == 0;
        match event {
            Event::RunAccepted(_) => self.phase == Phase::Empty,
            Event::RunPlanned { .. } | Event::ModelCalled(_) | Event::ModelSettled(_) => {
                self.phase == Phase::Pending && self.plan.is_none()
            }
            Event::RunForked { .. } => self.phase == Phase::Pending && self.facts.memory.is_none(),
            Event::FormAdded { .. } => {
                self.plan.is_some() && matches!(self.phase, Phase::Pending | Phase::Running)
            }
            Event::RunRemembered(_)
            | Event::CallRemembered(_)
            | Event::ChangesRemembered { .. } => {
                self.phase == Phase::Pending && self.facts.memory.is_some()
            }
            Event::RunReplayed(_) => replays::accepts(self, ReplayEvent::Begun),
            Event::RunRehearsed { .. } => replays::accepts(self, ReplayEvent::Rehearsed),
            Event::ReplayDiverged(_) => replays::accepts(self, ReplayEvent::Diverged),
            Event::RunAdmitted { .. } => self.queued_for().is_some(),
            Event::RunDelayed { .. } => self.phase == Phase::Pending && !self.was_delayed(),
            Event::RunDue => self.delayed_until().is_some(),
            Event::RunAddressed(_)
            | Event::MessageSent(_)
            | Event::TurnAdmitted { .. }
            | Event::TurnInterrupted { .. }
            | Event::StateSet { .. }
            | Event::RunJoined { .. }
            | Event::RunReleased => threads::accepts(self, event),
            Event::RunStarted => {
                !self.is_kept_back() && self.phase == Phase::Pending && self.plan.is_some()
            }
            Event::RunCancelRequested => open || self.phase == Phase::Pending,
            Event::RunReopened { round, undo, .. } => {
                // A run that has completed is reopened only for its clean-ups, or as a child, as when its parent has it
                // undone.
                let may_clean_up = *undo && !self.facts.undos.clean_ups.is_empty();
                (matches!(self.phase, Phase::Failed | Phase::Cancelled)
                    || self.phase == Phase::Completed && (may_clean_up || self.parent().is_some()))
                    && *round == self.round.next()
            }
            Event::RunPaused => (open || self.phase == Phase::Pending) && !self.is_paused(),
            Event::RunResumed => self.is_paused(),
            Event::ParentOrdered(_) => {
                open || matches!(self.phase, Phase::Pending | Phase::Cancelling)
            }
            Event::RunCompleted { .. } => {
                // A thread's message that has joined another run completes without ever starting.
                self.phase == Phase::Running && self.part(PartIndex(0)).open == 0
                    || self.phase == Phase::Pending && self.joined().is_some()
            }
            Event::RunFailed { .. } | Event::RunUndoing { .. } => {
                no_step_is_active
                    && (open || matches!(self.phase, Phase::Pending | Phase::Cancelling))
            }
            Event::RunCancelled => {
                no_step_is_active
                    && (self.phase == Phase::Cancelling
                        || self.is_undoing()
                        || self.is_stopped_by_parent())
            }
            Event::BudgetSet { .. }
            | Event::BudgetExhausted { .. }
            | Event::SignalReceived { .. } => open || self.phase == Phase::Pending,
            // These are about a step.
            Event::StepStarted { .. }
            | Event::StepAttemptFailed { .. }
            | Event::StepAttemptLost { .. }
            | Event::StepCompleted { .. }
            | Event::StepFailed { .. }
            | Event::StepSkipped
            | Event::StepCancelled { .. }
            | Event::StepTaken { .. }
            | Event::StepsAdded { .. }
            | Event::StepWaiting { .. }
            | Event::StepRepeats { .. }
            | Event::StepReleased { .. }
            | Event::DeliverySet { .. }
            | Event::StepKept { .. }
            | Event::StepUndoing
            | Event::ChildRequested { .. }
            | Event::ChildAccepted
            | Event::ChildEnded(_)
            | Event::StepRetryRequested
            | Event::CallAdded(_)
            | Event::CallRepeated { .. }
            | Event::ValueRecorded { .. }
            | Event::ErrorRaised(_)
            | Event::CodeSuspended { .. }
            | Event::CodeDiverged(_)
            | Event::DivergenceResolved { .. }
            | Event::CallsUnmatched { .. }
            | Event::RecordInherited { .. }
            | Event::ProxyOpened(_)
            | Event::ProxyClosed
            | Event::RequestReceived { .. }
            | Event::ToolsUnrecorded { .. }
            | Event::ErrorTraced(_)
            | Event::ApproversNamed(_)
            | Event::StepApproximated
            | Event::WarningsGiven { .. }
            | Event::ChangesRecorded { .. }
            | Event::SignalPassed { .. }
            | Event::MessagesTaken { .. }
            | Event::MessagesReturned
            | Event::CallsReused { .. } => false,
        }
    }

    /// Whether an event about a step is valid in the current state of that step and of the run.
    #[expect(clippy::too_many_lines, reason = "one arm for each event")]
    fn may_follow_step(&self, event: &Event, step: Standing) -> bool {
        let executor = || self.executor(step.index);
        let takes_calls = || step.running && self.record(step.index).is_some();
        let open = matches!(self.phase, Phase::Running | Phase::Failing);
        match event {
            Event::StepStarted { .. } => {
                self.phase == Phase::Running && (step.released || step.waiting) && step.next
            }
            Event::StepAttemptFailed { .. } => {
                self.phase == Phase::Running && step.running && step.is_call
            }
            Event::StepAttemptLost { .. } | Event::StepTaken { .. } => {
                open && step.running && step.is_call
            }
            Event::StepCompleted { .. } => {
                // Besides a running attempt, two things can complete: a step that a user's retry assumes to be done,
                // and a wait or the step of a child run.
                let assumed = step.reopened && step.current && step.tried;
                let answered = step.waiting && step.current && !step.is_call;
                // A child may have completed before the cancel reached it.
                (open && (step.running || assumed))
                    || (answered && (open || self.phase == Phase::Cancelling))
            }
            Event::StepFailed { .. } => {
                // A step can also fail while no attempt runs, as when its input cannot be resolved.
                let idle = (step.released || step.waiting) && (step.current || step.unstarted);
                open && (step.running || idle)
            }
            Event::StepKept { source, .. } => {
                self.phase == Phase::Running && step.released && self.is_remembered(*source)
            }
            Event::StepApproximated => {
                step.released && replays::accepts(self, ReplayEvent::Approximated)
            }
            Event::CallsReused { .. } => {
                step.running && replays::accepts(self, ReplayEvent::CallsReused)
            }
            Event::StepSkipped => self.phase == Phase::Running && step.released,
            Event::StepCancelled { .. } => {
                // A pending step is cancelled only if it has begun before, or if a function has called it. Other steps
                // that were never reached stay pending.
                let idle = step.current
                    && (step.waiting
                        || (step.released
                            && (step.tried
                                || !step.reopened
                                || self.call_state(step.index).is_some())));
                (open || self.phase == Phase::Cancelling) && (step.running || idle)
            }
            Event::StepsAdded { .. } => {
                let between = step.waiting && step.current;
                self.phase == Phase::Running && !step.is_call && (step.running || between)
            }
            Event::StepWaiting { kind, text, .. } => {
                self.may_wait(self.waiting_for(step.index, *kind, text.is_some()), step)
            }
            Event::StepReleased { .. } => {
                // The event ends a wait before a start, or records that a retry allows this call to be made again.
                let is_named_by_retry =
                    (step.tried || self.call_state(step.index).is_some()) && !step.running;
                open && step.current && (step.waiting || is_named_by_retry)
            }
            Event::StepRetryRequested => open && step.waiting && step.current,
            Event::ModelCalled(_) | Event::ModelSettled(_) | Event::DeliverySet { .. } => {
                step.running && step.is_call
            }
            Event::BudgetSet { .. } | Event::BudgetExhausted { .. } => open,
            Event::StepUndoing => self.is_undoing(),
            Event::ChildRequested { .. } => step.waiting && step.current && !step.is_call,
            Event::ChildAccepted | Event::ChildEnded(_) => {
                (open || self.phase == Phase::Cancelling) && !step.is_call
            }
            Event::StepRepeats { .. } => open && step.running,
            Event::SignalReceived { .. } => open && step.waiting,
            Event::CallAdded(call) => {
                let has_form = self
                    .plan
                    .as_ref()
                    .is_some_and(|plan| call.form < plan.form_count());
                self.phase == Phase::Running && takes_calls() && has_form
            }
            Event::ValueRecorded { .. } | Event::RecordInherited { .. } => open && takes_calls(),
            Event::CallRepeated { .. } => {
                // A function can send a call again that was withdrawn or reset (dormant), or a model request that
                // failed.
                let stage = self.call_state(step.index).map(|call| call.stage);
                let is_unanswered = !executor().repeats_by_itself()
                    && self.status_of(step.index) == Some(StepStatus::Failed);
                self.phase == Phase::Running && (stage == Some(Stage::Dormant) || is_unanswered)
            }
            Event::RequestReceived { .. } => open && executor().stores_a_request(),
            // A step waits while a child run does its work.
            Event::ErrorRaised(_) => open && (step.running || step.waiting && step.current),
            Event::ErrorTraced(_) => open && step.running,
            Event::WarningsGiven { .. } => self.takes_warnings(),
            Event::ChangesRecorded { .. } => open && executor().shares_arguments(),
            Event::SignalPassed { .. } => (open || self.phase == Phase::Cancelling) && step.waiting,
            Event::MessagesTaken { .. } => open && step.waiting && self.is_inbox(step.index),
            Event::MessagesReturned => open && self.is_inbox(step.index),
            Event::MessageSent(_) => {
                self.thread().is_some() && self.facts.signals.sent_to(step.index).is_some()
            }
            Event::ApproversNamed(_) => open || self.phase == Phase::Cancelling,
            Event::CodeSuspended { .. }
            | Event::CodeDiverged(_)
            | Event::CallsUnmatched { .. }
            | Event::ProxyOpened(_)
            | Event::ProxyClosed
            | Event::ToolsUnrecorded { .. } => open && step.running && executor().sends_entries(),
            Event::DivergenceResolved { .. } => {
                open && step.current && self.divergence(step.index).is_some()
            }
            // These are about the run.
            Event::RunAccepted(_)
            | Event::RunPlanned { .. }
            | Event::RunStarted
            | Event::RunCancelRequested
            | Event::RunReopened { .. }
            | Event::RunCompleted { .. }
            | Event::RunFailed { .. }
            | Event::RunCancelled
            | Event::RunForked { .. }
            | Event::RunRemembered(_)
            | Event::RunPaused
            | Event::RunResumed
            | Event::RunUndoing { .. }
            | Event::ParentOrdered(_)
            | Event::RunAdmitted { .. }
            | Event::FormAdded { .. }
            | Event::CallRemembered(_)
            | Event::RunReplayed(_)
            | Event::RunRehearsed { .. }
            | Event::RunDelayed { .. }
            | Event::RunDue
            | Event::RunAddressed(_)
            | Event::TurnAdmitted { .. }
            | Event::TurnInterrupted { .. }
            | Event::StateSet { .. }
            | Event::RunJoined { .. }
            | Event::RunReleased
            | Event::ChangesRemembered { .. }
            | Event::ReplayDiverged(_) => false,
        }
    }

    /// Whether a step may begin to wait for this.
    fn may_wait(&self, waiting_for: WaitingFor, step: Standing) -> bool {
        let open = matches!(self.phase, Phase::Running | Phase::Failing);
        match waiting_for {
            WaitingFor::Release => open && step.current && (step.released || step.waiting),
            WaitingFor::ToolQueue | WaitingFor::Worker => open && step.running,
            WaitingFor::PlannedWait => self.phase == Phase::Running && step.released && step.next,
        }
    }

    /// Describes the state of the run for an error message.
    fn standing(&self) -> String {
        format!(
            "run is {} in round {} with {} steps open, {} running",
            self.phase.as_str(),
            self.round,
            self.part(PartIndex(0)).open,
            self.facts.calls.running
        )
    }

    /// Describes the state of a step for an error message.
    fn standing_of(&self, step: StepIndex, state: &StepState, attempt: Attempt) -> String {
        format!(
            "run is {}, step {step} is {} in attempt {} with {} dependencies open, the event is of \
             attempt {attempt}",
            self.phase.as_str(),
            state.status.as_str(),
            state.attempt,
            state.blocked_by
        )
    }
}
