//! Reads the conversation of an `llm` or `agent` step from a copy of its run, either to show it to a user or to let an
//! agent of a later run continue it.
//!
//! In a chat, each message of the user starts a run, whose agent names the agent of the run before in `continue`. That
//! earlier step is its *predecessor*. Each step gives only its own messages and its predecessor, and the reader
//! follows the chain back.
//!
//! The hard case is an agent that never began, for example because its run was cancelled. It has no recorded input,
//! but the chain must not silently end there. So its `continue` is evaluated now, and if that is impossible, the
//! conversation says that its history is lost.

use serde::Deserialize;

use super::transcript::Extent;
use crate::expr::{Scope, Template};
use crate::ids::StepIndex;
use crate::json::Json;
use crate::limits;
use crate::model::attachment::{leave_out_files, limit_files};
use crate::model::conversation::bytes;
use crate::model::task::ModelTask;
use crate::model::{Conversation, EarlierStep, FileContent, Message};
use crate::plan::Step;
use crate::run::{Run, RunStatus, StepStatus};

/// The earlier step whose conversation an agent would have continued, had it begun.
enum Predecessor {
    None,
    Step(EarlierStep),
    /// The predecessor cannot be determined, for example because it depends on steps that have not run.
    Unknown,
}

impl Predecessor {
    /// The predecessor that a JSON value of `continue` names. It is unknown if the value is missing or invalid.
    fn of(value: Option<&str>) -> Self {
        match value.map(serde_json::from_str::<Option<EarlierStep>>) {
            Some(Ok(Some(step))) => Self::Step(step),
            Some(Ok(None)) => Self::None,
            Some(Err(_)) | None => Self::Unknown,
        }
    }

    /// The predecessor that the member `continue` of a whole input names.
    fn in_input(input: &Json) -> Self {
        #[derive(Deserialize)]
        struct Input {
            r#continue: Option<EarlierStep>,
        }
        let input = serde_json::from_str::<Input>(input.as_str());
        input.map_or(Self::Unknown, |input| {
            input.r#continue.map_or(Self::None, Self::Step)
        })
    }

    /// The conversation of an agent that has not begun: it has no messages, and only points to this predecessor.
    fn passed_on(self, has_ended: bool) -> Conversation {
        Conversation {
            has_ended,
            history_lost: matches!(self, Self::Unknown),
            earlier: match self {
                Self::Step(step) => Some(step),
                Self::None | Self::Unknown => None,
            },
            ..Conversation::default()
        }
    }
}

impl Run {
    /// Whether the step is an agent whose model has not got all of the conversation that it continues.
    pub fn has_lost_history(&self, step: StepIndex) -> bool {
        self.facts.models.without_history.contains(&step)
    }

    /// Like [`Run::conversation`], but by address. The address may also name an agent that the run has not reached.
    ///
    /// # Errors
    /// As [`Run::conversation`].
    pub fn conversation_at(
        &mut self,
        address: &str,
        is_whole: bool,
    ) -> Result<Option<Conversation>, Vec<Json>> {
        if let Some(step) = self.find(address) {
            return self.conversation(step, is_whole);
        }
        // The run has no step with this address. The plan may still have an agent there that the run did not reach.
        let has_stopped = matches!(self.status(), RunStatus::Failed | RunStatus::Cancelled);
        // The run may have stopped before its planner or its function added this step. Users who ask to see the whole
        // conversation are told that there is none.
        let could_have_it = || {
            has_stopped && !is_whole && self.plan.as_ref().is_none_or(|plan| plan.uses().workflows)
        };
        let predecessor = self
            .planned_predecessor(address)
            .or_else(|| could_have_it().then_some(Predecessor::Unknown));
        let has_ended = self.status().is_ended();
        let mut conversation = predecessor.map(|predecessor| predecessor.passed_on(has_ended));
        if let Some(conversation) = &mut conversation {
            // The run failed before the agent got the user's message, so that message is missing from the chat.
            conversation.history_lost |= self.status() == RunStatus::Failed;
        }
        self.unless_missing(conversation)
    }

    /// The conversation of an `llm` or `agent` step, or of the agent that a model step belongs to; `None` for any
    /// other step. It begins at the last summary unless `is_whole` is set. Only for a read-only copy of the run.
    ///
    /// # Errors
    /// The references whose payloads it needs first: see [`Run::lend`].
    pub fn conversation(
        &mut self,
        step: StepIndex,
        is_whole: bool,
    ) -> Result<Option<Conversation>, Vec<Json>> {
        let step = match self.definition(step).is_some_and(Step::is_model_call) {
            true => self.agent_of(step).unwrap_or(step),
            false if self.is_agent(step) => step,
            false => return Ok(None),
        };
        let has_ended = self.has_ended(step) || self.status().is_ended();
        let conversation = match self.task(step) {
            Ok(task) => Conversation {
                has_ended,
                ..self.own_conversation(step, &task, is_whole)
            },
            // The step began with an input that only an earlier version could read.
            Err(_) if self.step(step).is_some_and(|state| state.input.is_some()) => {
                Predecessor::Unknown.passed_on(has_ended)
            }
            // The step has no input, so it has not begun.
            Err(_) => self.conversation_before_start(step, has_ended),
        };
        self.unless_missing(Some(conversation))
    }

    /// The conversation of a step that has begun. `is_whole` asks for the form that users see, and otherwise it is the
    /// form that a later agent continues.
    fn own_conversation(&self, step: StepIndex, task: &ModelTask, is_whole: bool) -> Conversation {
        let extent = Extent {
            is_whole,
            stubs_before: 0,
            result_bytes: limits::RESULT_BYTES,
        };
        // A summary stands for everything before it, so neither the thread's messages nor the predecessor are needed.
        let is_summed_up = !is_whole && self.last_summary(step).is_some();
        let of_thread = (task.continues_thread && !is_summed_up).then(|| self.thread_before(step));
        let mut messages = of_thread.and_then(Result::ok).unwrap_or_default();
        let own_start = messages.len();
        messages.extend(self.transcript(step, task, extent));
        if is_whole {
            // Users are shown the names of the files.
            for file in messages.iter_mut().flat_map(Message::files_mut) {
                if let FileContent::Base64(data) = &mut file.content {
                    *data = "".into();
                }
            }
        } else if messages.len() == own_start + task.opening.len() {
            // No model has answered, perhaps because it refused one of the input's files. Passing that file on would
            // make every later request of the chat fail too.
            messages[own_start..].iter_mut().for_each(leave_out_files);
        } else {
            limit_files(&mut messages);
        }
        Conversation {
            instructions: task.instructions.clone(),
            earlier: task.earlier.clone().filter(|_| !is_summed_up),
            messages,
            has_ended: false,
            history_lost: is_summed_up && self.has_lost_history(step),
            ..Conversation::default()
        }
    }

    /// The conversation of a step that has not begun. If the step failed because of its own input, its message is
    /// passed on. Any other failure may come from a check that is meant to keep the message from the model, so the
    /// history counts as lost.
    fn conversation_before_start(&self, step: StepIndex, has_ended: bool) -> Conversation {
        let mut conversation = self.predecessor(step).passed_on(has_ended);
        let failed = self
            .step(step)
            .filter(|state| state.status == StepStatus::Failed);
        let error = failed.and_then(|state| state.error.as_ref());
        let message = error
            .filter(|error| !error.is_refusal())
            .and_then(|_| self.message_of_failed(step));
        match message {
            Some(messages) => conversation.messages = messages,
            None => {
                conversation.history_lost |= failed.is_some() || self.status() == RunStatus::Failed
            }
        }
        conversation
    }

    /// Recovers the user's message from a step that failed before it began; `None` if it cannot be evaluated or is too
    /// large.
    fn message_of_failed(&self, step: StepIndex) -> Option<Vec<Message>> {
        let definition = self.definition(step)?;
        let agent = self.plan.as_deref()?.agent(definition);
        // For an agent of a plan, evaluate only the message, since another part of the input may be what failed.
        let input = match agent.filter(|_| self.recorded_input(step).is_none()) {
            Some(agent) => self.resolve(step, "input", &agent.message),
            None => self.resolve_input(step, definition),
        };
        let messages = ModelTask::opening_of_failed(&input.ok()?)?;
        // The size of the message may be why the step failed, and would then fail every later turn.
        (bytes(&messages) <= limits::RESULT_BYTES).then_some(messages)
    }

    /// The predecessor of a step that has not begun.
    fn predecessor(&self, step: StepIndex) -> Predecessor {
        // A workflow's function has recorded the input with its call. A step of a plan has only a template.
        if let Some(input) = self.recorded_input(step) {
            return self
                .payload(input)
                .map_or(Predecessor::Unknown, Predecessor::in_input);
        }
        let Some(template) = self.definition(step).and_then(|step| self.continued(step)) else {
            return Predecessor::None;
        };
        let was_reached = self
            .step(step)
            .is_some_and(|state| matches!(state.status, StepStatus::Failed | StepStatus::Skipped));
        let resolved = self.resolve(step, "continue", template).ok();
        match Predecessor::of(resolved.as_ref().map(Json::as_str)) {
            // The template names no predecessor, but it reads other steps, which may not have run. A default may have
            // stood in for their output, so this does not prove that the chat begins here.
            Predecessor::None if !was_reached && !template.uses_only_input() => {
                Predecessor::Unknown
            }
            known => known,
        }
    }

    /// The predecessor of an agent inside a group or a plan that has not begun. Returns `None` if the plan has no
    /// agent at `address`.
    fn planned_predecessor(&self, address: &str) -> Option<Predecessor> {
        let (plan, step) = (self.plan.as_deref()?, self.planned_step(address)?);
        plan.agent(step)?;
        let Some(template) = self.continued(step) else {
            return Some(Predecessor::None);
        };
        // Without a step there is no scope, so `continue` can be evaluated only if it reads nothing but the run's
        // input. Inside a called plan, `input` means that plan's input instead, which is not known.
        let mut around = address
            .match_indices('.')
            .filter_map(|(end, _)| self.planned_step(&address[..end]));
        let has_input_of_run = around.all(|step| plan.called_by(step).is_none());
        if !has_input_of_run || !template.uses_only_input() {
            return Some(Predecessor::Unknown);
        }
        let resolved = template.resolve_json(&Scope::new(&self.outermost())).ok();
        Some(Predecessor::of(resolved.as_ref().map(Json::as_str)))
    }

    /// The template of an agent's `continue`, if the plan gives it one.
    fn continued(&self, step: &Step) -> Option<&Template> {
        self.plan.as_deref()?.agent(step)?.continued.as_ref()
    }
}
