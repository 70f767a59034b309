//! Builds the request of a model step, and makes it fit into the model's context window.
//!
//! An agent sends its whole conversation with each request, so the requests grow with every turn (a model call and the
//! tool calls that it asks for). A request is too long if it exceeds the model's configured `context`, or if the
//! provider has refused one of that size. It is then shortened in two stages:
//!
//! ```text
//!   the conversation ── too long ──> old results become stubs ── still too long ──> this step asks for a summary
//! ```
//!
//! A *stub* is a one-line placeholder for a tool's result. Stubs stay stubs, so that later requests begin with the
//! same bytes again. A summary takes a model step of its own, and the agent's next request continues from it.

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

/// Builds the request for one attempt of a model step, once its model is chosen.
pub(super) struct Prompter<'a> {
    pub(super) run: &'a Run,
    pub(super) step: StepIndex,
    /// The parsed input of the `llm` or `agent` step.
    pub(super) task: &'a ModelTask,
    /// The conversation that the agent continues.
    pub(super) earlier: &'a [Message],
    pub(super) model: &'a str,
    pub(super) spec: &'a ModelSpec,
    pub(super) price: Option<TieredPrice>,
}

/// A request for which the maximum length of the answer is not chosen yet.
pub(super) struct Draft {
    pub(super) request: ModelRequest,
    pub(super) purpose: Purpose,
    /// The results of the turns before this one are stubs. The conversation that the agent continues counts as turn 0.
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
    /// Drafts the most complete request that is likely to fit. That is a request for a summary if stubs are not
    /// enough.
    pub(super) fn fitting(&self) -> Draft {
        // Begin with the stubs that earlier requests already had.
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
        // Send the request as it is if it fits, or if it has no history that could be shortened.
        if !(is_refused(&whole) || self.passes_context(&whole))
            || !self.run.has_history(self.step, self.task)
        {
            return whole;
        }
        // Turn all results into stubs, except those of the previous turn, which the model has not seen yet.
        let short = self.draft(
            Purpose::Answer,
            (self.run.turn_of(self.step) - 1).max(stubs).max(1),
        );
        // A summary costs a model call, and cannot replace the instructions, the tools or the step's own input
        // (`opening`). If those make up three quarters of the request, send the short one, unless the provider has
        // refused that size.
        let history_bytes = conversation::bytes(&short.request.messages)
            .saturating_sub(conversation::bytes(&self.task.opening));
        let is_worth_a_summary = history_bytes as u64 > short.bytes / 4;
        if !(is_refused(&short) || self.passes_context(&short) && is_worth_a_summary) {
            return short;
        }
        // The request for the summary must itself fit, so it is cut to half of the smallest size known to be too long.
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

    /// Drafts a request for an answer, in which the results of the turns before `stubs_before` are stubs.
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

    /// The number of input tokens to reserve in the budgets. The estimate is deliberately high.
    pub(super) fn input_tokens(&self, draft: &Draft) -> u64 {
        self.tokens(draft, SMALL_TOKEN_BYTES)
    }

    /// The maximum number of tokens in the answer, before any budget lowers it.
    pub(super) fn output_tokens(&self, draft: &Draft) -> u64 {
        let room = self.spec.room_for_output(self.input_tokens(draft));
        self.wanted_output().min(room)
    }

    /// The lower of the step's and the model's `max_output`, or else a default that leaves room for reasoning.
    fn wanted_output(&self) -> u64 {
        self.task
            .max_output
            .into_iter()
            .chain(self.spec.max_output)
            .min()
            .unwrap_or(limits::ANSWER_TOKENS + self.task.reasoning.map_or(0, Reasoning::tokens))
    }

    /// Whether the request probably exceeds the model's configured context. Up to a quarter of the context is left
    /// free for the answer.
    fn passes_context(&self, draft: &Draft) -> bool {
        let room = |context: u64| context - self.wanted_output().min(context / 4);
        self.spec
            .context
            .is_some_and(|context| self.tokens(draft, TYPICAL_TOKEN_BYTES) > room(context))
    }

    /// Estimates the input tokens: the count that the provider last reported, plus an estimate for the bytes added
    /// since.
    fn tokens(&self, draft: &Draft, token_bytes: u64) -> u64 {
        // A reported count helps only if the same model made it, for a request of which this one is an extension.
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

    /// The states of this step and of the previous turn's model step, in that order, if they have made a request.
    fn known(&self) -> impl Iterator<Item = &ModelState> {
        let steps = [self.step]
            .into_iter()
            .chain(self.run.turn_before(self.step));
        steps.filter_map(|step| self.run.facts.models.calls.get(&step))
    }

    /// The size of the smallest request of this step that this model has refused as too long.
    fn refused_bytes(&self) -> Option<u64> {
        let failures = self.run.facts.models.calls.get(&self.step)?.failures.iter();
        let refused = failures
            .filter(|call| call.kind == ErrorKind::ContextFull && *call.model == *self.model);
        refused.map(|call| call.request_bytes).min()
    }

    /// The messages of a request: the conversation that the agent continues, and then its own.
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
