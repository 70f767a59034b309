//! Tells a model what happened in the interrupted turns of its thread. In this file a *turn* is one run of the thread.
//!
//! A turn stores its conversation in the thread's state only when it completes. Suppose that an agent refunds an
//! order, and then the user stops the turn. The next turn's model would know nothing of the refund, and might make it
//! again. So the agent's messages are saved in the thread's list `interrupted`, with a *mark* such as "done" or
//! "undone" for each tool call. Later agents get them in their requests, until a turn completes and they become a part
//! of the state.
//!
//! ```text
//!   the ended run ──> `agents` of its item in `interrupted` ──> requests of later turns ──> the thread's state
//! ```
//!
//! The saved messages may themselves be why the turn failed, for example if the provider refuses a file in them. They
//! would then fail every later turn too. So each later agent that gets no answer from its model can add *strikes*
//! against them. At `REFUSAL_STRIKES` the messages that no model accepted are dropped, and at `NOTE_ONLY_STRIKES` only
//! a note about the calls is left.
//!
//! Architecture Invariant: what is handed on cannot fail a thread for good. Only a completed turn clears
//! `interrupted`, so the strikes add up until a turn completes.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::transcript::Extent;
use crate::ids::{Seq, StepIndex};
use crate::json::Json;
use crate::limits::{self, NOTE_ONLY_STRIKES, REFUSAL_STRIKES};
use crate::model::attachment::leave_out_files;
use crate::model::conversation::{excerpt, stub};
use crate::model::grant::wire_name;
use crate::model::{CallResult, Message, state};
use crate::run::{Run, RunStatus, StepStatus};
use crate::tool::ErrorKind;
use crate::workflow::ValueId;

/// The saved work of one interrupted agent. This struct is also the stored format.
#[derive(Serialize, Deserialize)]
struct CutOff {
    /// The agent's messages, in the format of a thread's state.
    messages: Value,
    /// How many of the messages a model accepted or wrote.
    accepted: usize,
    /// The tool and the mark of each call.
    calls: Vec<(String, String)>,
    /// The strikes that this agent adds against the messages of earlier interrupted agents.
    strikes: u32,
}

/// One interrupted turn in the thread's list `interrupted`.
#[derive(Deserialize)]
struct Interrupted {
    #[serde(default)]
    agents: Vec<CutOff>,
}

impl CutOff {
    /// The messages that a later model gets from this agent. The more `strikes`, the more is left out.
    fn told(&self, strikes: u32) -> Vec<Message> {
        let mut messages = state::read(&self.messages).unwrap_or_default();
        if strikes >= NOTE_ONLY_STRIKES {
            messages.clear();
        } else if strikes >= REFUSAL_STRIKES {
            withhold(&mut messages, self.accepted);
        }
        // The results are in the same order as `calls`. Put each call's mark in front of its result.
        let mut calls = self.calls.iter();
        for message in &mut messages {
            if let Message::Tool(result) = message
                && let Some((_, mark)) = calls.next()
            {
                result.text = format!("[{mark}] {}", result.text);
            }
        }
        // End with a note that the turn was cut off. It repeats the marks, since a long conversation's results may be
        // replaced by placeholders.
        let calls = self.calls.iter().take(limits::INTERRUPTED_STEPS);
        let calls = Vec::from_iter(calls.map(|(tool, mark)| format!("{tool} ({mark})")));
        let calls = match calls.is_empty() {
            true if messages.is_empty() => return messages,
            true => String::new(),
            false => format!(" Your tool calls in it: {}.", calls.join(", ")),
        };
        messages.push(Message::User(format!(
            "[That turn was cut off, so the user may have got no answer.{calls}]"
        )));
        messages
    }
}

/// Removes the content after the first `accepted` messages. Each tool call keeps a placeholder as its result.
fn withhold(messages: &mut Vec<Message>, accepted: usize) {
    for message in messages.split_off(accepted.min(messages.len())) {
        if let Message::Tool(mut result) = message {
            (result.text, result.files) = ("The result is left out.".to_owned(), Vec::new());
            messages.push(Message::Tool(result));
        }
    }
}

/// Serializes the messages so that they fit into `room` bytes: whole, shortened, or else as `null`. Subtracts their
/// size from `room`.
fn fitted(mut messages: Vec<Message>, room: &mut usize) -> Value {
    let mut written = state::written(&messages);
    if written.size() > *room {
        for message in &mut messages {
            leave_out_files(message);
            match message {
                Message::User(text) => *text = excerpt(text, limits::INTERRUPTED_VALUE_BYTES),
                Message::Tool(CallResult { text, .. }) => {
                    *text = stub(text.len()).unwrap_or_else(|| text.clone());
                }
                Message::Parts(_) | Message::Assistant(_) => {}
            }
        }
        written = state::written(&messages);
    }
    let Some(left) = room.checked_sub(written.size()) else {
        return Value::Null;
    };
    *room = left;
    written.to_value()
}

impl Run {
    /// Whether the run's function has called an agent that continues the thread.
    pub fn has_thread_agents(&self) -> bool {
        !self.thread_agents().is_empty()
    }

    /// The saved work of the agents that continued the thread, for the member `agents` of this run's item in
    /// `interrupted`. Only for a copy of a run that ended without completing.
    ///
    /// # Errors
    /// The references whose payloads it needs first: see [`Run::lend`].
    pub fn cut_off_agents(&mut self) -> Result<Option<Json>, Vec<Json>> {
        // All agents share one limit on the size of their messages.
        let mut room = limits::INTERRUPTED_WORK_BYTES;
        let mut agents = self.thread_agents();
        // Skip agents that were undone and that a retry left behind: their address no longer leads to them.
        agents.retain(|(_, _, agent)| self.find(&self.name_of(*agent)) == Some(*agent));
        agents.sort_unstable_by_key(|(_, added, _)| *added);
        let agents = agents.into_iter();
        let all = Vec::from_iter(agents.filter_map(|(_, _, it)| self.cut_off(it, &mut room)));
        self.unless_missing((!all.is_empty()).then(|| Json::from_value(&json!(all))))
    }

    /// Whether Crane is to add the messages of interrupted turns to this turn's conversation. The SDK records that as
    /// a value of the workflow.
    pub(super) fn continues_cut_off(&self) -> bool {
        let record = self.facts.workflows.all.get(&StepIndex(0));
        // An SDK that records no such value cannot tell whether the function has read those turns itself. Adding them
        // might then give the model the same messages twice, so they are left out.
        let id = ValueId::InterruptedTurns.pack();
        let said = record.and_then(|it| it.values.iter().find(|it| *it.id == *id));
        said.and_then(|said| self.payload(&said.value))
            .is_some_and(|value| value.as_str() == "true")
    }

    /// The messages of the interrupted turns, as of this run's event `before`. `strikes` is added to the strikes that
    /// they have collected.
    pub(super) fn cut_off_messages(&self, before: Seq, mut strikes: u32) -> Vec<Message> {
        let list = self.handover().and_then(|it| it.interrupted.as_ref());
        let list = list.filter(|_| self.continues_cut_off());
        let Some(list) = list.and_then(|list| self.payload(list)) else {
            return Vec::new();
        };
        let list: Vec<Interrupted> = serde_json::from_str(list.as_str()).unwrap_or_default();
        // Agents of this run that failed earlier had these messages too, so their strikes count. Stop at the first
        // agent that completed, since its model accepted the messages as they were then.
        for (ended, _, agent) in self.thread_agents() {
            if ended >= before || self.still_counts(agent) {
                break;
            } else if self.status_of(agent) == Some(StepStatus::Failed) {
                strikes += self.strikes(agent);
            }
        }
        // An agent's strikes count against the agents before it, whose messages were in its request. So go from the
        // newest to the oldest, and then restore the order.
        let mut pieces = Vec::new();
        for agent in list.iter().flat_map(|item| &item.agents).rev() {
            pieces.push(agent.told(strikes));
            strikes += agent.strikes;
        }
        pieces.into_iter().rev().flatten().collect()
    }

    /// Collects the work of one agent; `None` if it has not begun. A final answer is left out, since the function may
    /// have rejected it.
    fn cut_off(&self, agent: StepIndex, room: &mut usize) -> Option<CutOff> {
        let mut messages = self.task(agent).ok()?.opening.clone();
        let mut accepted = 0;
        let mut calls = Vec::new();
        let marks = Marks::of(self);
        let extent = Extent {
            is_whole: true,
            stubs_before: 0,
            result_bytes: limits::INTERRUPTED_VALUE_BYTES,
        };
        for step in self.model_steps(agent) {
            // A model that had begun to stream its answer had accepted the messages so far.
            if self.stopped_text(step).is_some() && !self.is_summary(step) {
                accepted = messages.len();
            }
            let Some(reply) = self.reply(step).filter(|_| !self.is_summary(step)) else {
                continue;
            };
            let (turn, asked) = (self.turn_of(step), reply.calls.clone());
            messages.extend((!asked.is_empty()).then_some(Message::Assistant(reply)));
            accepted = messages.len();
            // Every call needs a result in a later request, even if it never started or never ended.
            for (call, position) in asked.into_iter().zip(1_u32..) {
                let made = self.facts.graph.added_at(agent, turn, position);
                let mut files = Vec::new();
                let result = made.and_then(|it| self.result_text(it, turn, extent, &mut files));
                let result = result.unwrap_or_else(|| Err("the turn has ended".to_owned()));
                let mark = made.and_then(|it| marks.of_call(it)).unwrap_or("not run");
                calls.push((wire_name(&call.name), mark.to_owned()));
                messages.push(Message::Tool(CallResult {
                    id: position.to_string(),
                    name: call.name,
                    is_error: result.is_err(),
                    text: result.unwrap_or_else(|error| error),
                    files,
                }));
            }
            messages.extend(self.steering(agent, turn));
        }
        let strikes = self.strikes(agent);
        // This agent's own request was refused or too expensive, so do not save the part that no model accepted.
        if strikes >= REFUSAL_STRIKES || self.was_refused_by_model(agent) {
            withhold(&mut messages, accepted);
        }
        Some(CutOff {
            messages: fitted(messages, room),
            accepted,
            calls,
            strikes,
        })
    }

    /// The steps in which an agent calls its model, in their order.
    fn model_steps(&self, agent: StepIndex) -> Vec<StepIndex> {
        let parts = self.facts.graph.parts_inside(agent);
        Vec::from_iter(parts.filter(|part| part.call == 0).map(|part| part.first))
    }

    /// Whether a provider has refused an agent's last request, and none has answered it.
    fn was_refused_by_model(&self, agent: StepIndex) -> bool {
        let last = self.model_steps(agent).pop();
        let open = last.filter(|step| self.output(*step).is_none());
        let state = open.and_then(|step| self.facts.models.calls.get(&step));
        let mut failures = state.into_iter().flat_map(|state| &state.failures);
        failures.any(|call| matches!(call.kind, ErrorKind::Permanent | ErrorKind::ContextFull))
    }

    /// The strikes that an ended agent adds against the messages in its first request. There are none if its model
    /// answered.
    fn strikes(&self, agent: StepIndex) -> u32 {
        let is_answer = |step: StepIndex| self.output(step).is_some() && !self.is_summary(step);
        if self.model_steps(agent).into_iter().any(is_answer) {
            return 0;
        }
        let mut budgets = self.budget_owners(agent).chain([Some(agent)]);
        let is_over_budget =
            budgets.any(|owner| self.facts.ledger.account(owner).exhausted.is_some());
        let has_failed = self.status_of(agent) == Some(StepStatus::Failed);
        // A refusal or an exhausted budget points to the messages, and would probably happen again. Any other failure
        // is weak evidence, and a turn that was merely stopped is none.
        match is_over_budget || self.was_refused_by_model(agent) {
            true => REFUSAL_STRIKES,
            false => u32::from(has_failed || self.status() == RunStatus::Failed),
        }
    }
}

/// Works out the mark of each tool call of an ended run, which tells a later model whether the call's effect stands.
struct Marks<'a> {
    run: &'a Run,
    undone: Vec<StepIndex>,
    /// The steps whose own outcome, or whose undo's outcome, is unknown.
    unknown: Vec<StepIndex>,
}

impl<'a> Marks<'a> {
    fn of(run: &'a Run) -> Self {
        let steps = (0..run.steps.len()).map(StepIndex::from_position);
        let unknown = (run.unknown_calls().chain(run.possible_effects()))
            .chain(run.steps_with_unsettled_child());
        Self {
            run,
            undone: steps.filter(|step| run.is_undone(*step)).collect(),
            unknown: Vec::from_iter(unknown.map(|it| run.graph().undone_by(it).unwrap_or(it))),
        }
    }

    /// The mark of a call; `None` if the call has not begun.
    fn of_call(&self, call: StepIndex) -> Option<&'static str> {
        let run = self.run;
        let state = run.step(call)?;
        // A call of a plan or a workflow has steps inside it, and the call may itself be inside a step that was
        // undone. Both change what is left of its effect.
        let is_inside = |step: &StepIndex| run.outward_steps(*step).any(|it| it == call);
        let is_around = |step: &StepIndex| run.outward_steps(call).any(|it| it == *step);
        let is_undone = (run.outward_steps(call))
            .flat_map(|step| run.callers(step).chain([step]))
            .any(|step| run.is_undone(step));
        let is_done = state.status == StepStatus::Completed;
        Some(if !is_done && state.attempt.0 == 0 {
            return None;
        } else if is_undone && (is_done || run.is_undone(call)) {
            "undone"
        } else if self.unknown.iter().any(|it| is_inside(it) || is_around(it)) {
            "outcome unknown"
        } else if self.undone.iter().any(is_inside) {
            "undone, at least in part"
        } else if is_done {
            "done"
        } else if state.status == StepStatus::Failed && !state.is_unanswered {
            "failed"
        } else {
            "outcome unknown"
        })
    }
}
