//! Builds the request of a model step, and shortens the conversation so that it fits into the model's context window. A
//! *turn* here is one model call of an agent, with the tool calls that it asks for. The `task` is the parsed input of
//! the `llm` or `agent` step, and its `opening` is the messages before the first answer.
//!
//! ```text
//!   the conversation ── too long ──> old results become stubs ── still too long ──> this step asks for a summary
//! ```
//!
//! A request is too long if it exceeds the configured `context`, or if the provider refused it as too long. A *stub* is
//! a short placeholder for a tool's result. Stubs stay stubs, so that later requests begin with the same bytes again.

use super::state::ModelState;
use super::transcript::Extent;
use crate::event::Purpose;
use crate::ids::StepIndex;
use crate::limits;
use crate::model::attachment::{leave_out_files, limit_files};
use crate::model::conversation::{self, SMALL_TOKEN_BYTES, excerpt, for_wire, stub};
use crate::model::grant::Grant;
use crate::model::task::ModelTask;
use crate::model::{Message, ModelRequest, ModelSpec, Reasoning, TieredPrice};
use crate::run::Run;
use crate::tool::ErrorKind;

/// Bytes for each token of ordinary text.
const TYPICAL_TOKEN_BYTES: u64 = 4;

/// Makes the request of one attempt.
pub(super) struct Prompter<'a> {
    pub(super) run: &'a Run,
    pub(super) step: StepIndex,
    pub(super) task: &'a ModelTask,
    /// The conversation that the agent continues.
    pub(super) earlier: &'a [Message],
    pub(super) model: &'a str,
    pub(super) spec: &'a ModelSpec,
    pub(super) price: Option<TieredPrice>,
}

/// A request whose output is not limited yet.
pub(super) struct Draft {
    pub(super) request: ModelRequest,
    pub(super) purpose: Purpose,
    pub(super) stubs_before: u32,
    pub(super) bytes: u64,
}

impl Run {
    /// Which turn of its agent a model step is.
    pub(super) fn turn_of(&self, step: StepIndex) -> u32 {
        self.facts
            .graph
            .part(self.facts.graph.part_of(step))
            .map_or(0, |part| part.number)
    }

    /// The model step of the turn before.
    fn turn_before(&self, step: StepIndex) -> Option<StepIndex> {
        self.facts
            .graph
            .added_at(self.agent_of(step)?, self.turn_of(step) - 1, 0)
    }

    /// Whether the request of a model step has messages that a summary can replace.
    pub(super) fn has_history(&self, step: StepIndex, task: &ModelTask) -> bool {
        let continues = task.earlier.is_some() || task.continues_thread;
        self.turn_before(step)
            .map_or(continues, |before| !self.is_summary(before))
    }
}

impl Prompter<'_> {
    /// The longest request that is likely to fit.
    pub(super) fn fitting(&self) -> Draft {
        let stubs = self
            .known()
            .map(|state| state.request.stubs_before)
            .max()
            .unwrap_or(0);
        let whole = self.draft(Purpose::Answer, stubs);
        let is_refused = |draft: &Draft| {
            self.refused_bytes()
                .is_some_and(|refused| draft.bytes >= refused)
        };
        if !(is_refused(&whole) || self.passes_context(&whole))
            || !self.run.has_history(self.step, self.task)
        {
            return whole;
        }
        // The model has not seen the results of the last turn yet.
        let short = self.draft(
            Purpose::Answer,
            (self.run.turn_of(self.step) - 1).max(stubs).max(1),
        );
        let history = conversation::bytes(&short.request.messages)
            .saturating_sub(conversation::bytes(&self.task.opening));
        let is_worth_a_summary = history as u64 > short.bytes / 4;
        if !(is_refused(&short) || self.passes_context(&short) && is_worth_a_summary) {
            return short;
        }
        let context = self
            .spec
            .context
            .map(|tokens| tokens.saturating_mul(TYPICAL_TOKEN_BYTES));
        let room = context
            .into_iter()
            .chain(self.refused_bytes())
            .min()
            .unwrap_or(0)
            / 2;
        let request = ModelRequest::for_summary(self.messages(stubs), room as usize);
        Draft {
            bytes: request.bytes() as u64,
            request,
            purpose: Purpose::Summary,
            stubs_before: stubs,
        }
    }

    /// The request for an answer.
    pub(super) fn draft(&self, purpose: Purpose, stubs_before: u32) -> Draft {
        let mut messages = for_wire(self.messages(stubs_before));
        let is_last_turn = self
            .run
            .agent_of(self.step)
            .is_some_and(|agent| self.run.is_in_last_turn(agent, self.task));
        if purpose == Purpose::LastAnswer {
            messages.push(Message::User(
                "The budget is used up. Give your final answer now, without tools.".to_owned(),
            ));
        }
        let request = ModelRequest {
            instructions: self.task.instructions.clone(),
            messages,
            tools: self.task.tools.iter().map(Grant::offer).collect(),
            forbids_calls: is_last_turn || purpose == Purpose::LastAnswer,
            schema: self.task.schema.clone(),
            ..ModelRequest::default()
        };
        Draft {
            bytes: request.bytes() as u64,
            request,
            purpose,
            stubs_before,
        }
    }

    /// The input tokens to reserve.
    pub(super) fn input_tokens(&self, draft: &Draft) -> u64 {
        self.tokens(draft, SMALL_TOKEN_BYTES)
    }

    /// The maximum number of tokens in the answer.
    pub(super) fn output_tokens(&self, draft: &Draft) -> u64 {
        let room = self.spec.room_for_output(self.input_tokens(draft));
        self.wanted_output().min(room)
    }

    fn wanted_output(&self) -> u64 {
        self.task
            .max_output
            .into_iter()
            .chain(self.spec.max_output)
            .min()
            .unwrap_or(limits::ANSWER_TOKENS + self.task.reasoning.map_or(0, Reasoning::tokens))
    }

    fn passes_context(&self, draft: &Draft) -> bool {
        let room = |context: u64| context - self.wanted_output().min(context / 4);
        self.spec
            .context
            .is_some_and(|context| self.tokens(draft, TYPICAL_TOKEN_BYTES) > room(context))
    }

    /// Estimates the input tokens: the count that the provider last reported, plus an estimate for the bytes added
    /// since.
    fn tokens(&self, draft: &Draft, token_bytes: u64) -> u64 {
        let is_alike = |state: &&ModelState| {
            *state.request.model == *self.model && state.request.purpose != Purpose::Summary
        };
        let grown = self.known().filter(is_alike).find_map(|state| {
            Some((
                state.input_tokens?,
                draft.bytes.checked_sub(state.request.request_bytes)?,
            ))
        });
        let (reported, added) = grown.unwrap_or((0, draft.bytes));
        reported.saturating_add(added.div_ceil(token_bytes))
    }

    /// The last request of this step, and that of the turn before.
    fn known(&self) -> impl Iterator<Item = &ModelState> {
        let steps = [self.step]
            .into_iter()
            .chain(self.run.turn_before(self.step));
        steps.filter_map(|step| self.run.facts.models.calls.get(&step))
    }

    /// The shortest request of this step that the model has refused as too long.
    fn refused_bytes(&self) -> Option<u64> {
        let failures = self.run.facts.models.calls.get(&self.step)?.failures.iter();
        let refused = failures
            .filter(|call| call.kind == ErrorKind::ContextFull && *call.model == *self.model);
        refused.map(|call| call.request_bytes).min()
    }

    fn messages(&self, stubs_before: u32) -> Vec<Message> {
        // One result may have as many bytes as the context has tokens, which is about a quarter of the context.
        let result_bytes = self
            .spec
            .context
            .map_or(usize::MAX, |tokens| tokens as usize)
            .min(limits::RESULT_BYTES);
        let mut messages = self.earlier.to_vec();
        for message in &mut messages {
            if let Message::Tool(result) = message {
                let stub = stub(result.text.len()).filter(|_| stubs_before > 0);
                result.text = stub.unwrap_or_else(|| excerpt(&result.text, result_bytes));
                if stubs_before > 0 {
                    leave_out_files(message);
                }
            }
        }
        let step = self.run.agent_of(self.step).unwrap_or(self.step);
        messages.extend(self.run.transcript(
            step,
            self.task,
            Extent {
                is_whole: false,
                stubs_before,
                result_bytes,
            },
        ));
        limit_files(&mut messages);
        messages
    }
}
