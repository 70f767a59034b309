//! Advances the steps that need neither a command nor a slot for calls: groups and loops begin, grow and end, and waits
//! begin and end. It also gives up the steps of a *part* (a group, or one item or iteration of a loop) that is
//! *stopped*, because it or something around it has failed or was given up.
//!
//! The fold puts every such step into `agenda.unsettled` (see `follows` in `graph/grow.rs`). After each command,
//! `settle` takes the first of them, calls `advance`, commits the events, and repeats. So `advance` makes one move at a
//! time, and must produce an event for every step that `follows` selects.
//!
//! ```text
//!   group    StepStarted ─> StepsAdded ──────────────────────────────────> StepCompleted
//!   for_each StepStarted ─> StepsAdded, one more as soon as one is over ─> StepCompleted
//!   until    StepStarted ─> StepsAdded ─> done? ─ no ─> (StepRepeats) ─> StepsAdded ...
//!   wait     StepWaiting ─> SignalReceived ──────────────────────────────> StepCompleted, StepFailed
//! ```

use serde_json::{Map, Value};

use super::messages::Outcome;
use super::report::bounded;
use crate::event::{Event, Numbers};
use crate::expr::items;
use crate::ids::{Attempt, BodyIndex, StepIndex};
use crate::json::{Json, kind};
use crate::limits::Limits;
use crate::plan::{Action, BodyKind, Repeat, Step};
use crate::run::graph::dynamic::drive;
use crate::run::machine::context::Context;
use crate::run::state::part::Items;
use crate::run::{Phase, Run, StepState, StepStatus};
use crate::time::Timestamp;
use crate::tool::{ErrorKind, ToolError};

impl Run {
    /// Decides what happens next to a step that can move on without a command.
    pub(super) fn advance(&self, cx: &mut Context<'_>, step: StepIndex) {
        let Some((definition, state)) = self.definition(step).zip(self.step(step)) else {
            return;
        };
        // A failure inside the step has stopped it, and its last part is now over. In a cancellation, the step is
        // cancelled below instead.
        let cause = self.facts.groups.get(&step).and_then(|group| group.cause);
        if let Some(cause) = cause.filter(|_| self.phase != Phase::Cancelling) {
            return self.fail_with(cx, step, state, cause);
        }
        // An orphan is a call in a function's own process that was still running when the function's attempt ended. No
        // report will come for it, so one is made up below. If it has `reconcile` or was dropped, that happens even in a
        // stopped part: it may have had its effect, and a look-up or its function, which goes on, must learn that.
        let orphaned = self.was_orphaned_by_loss(step);
        let needs_outcome = orphaned.is_some()
            && (self.reconcile(step).is_some() || self.is_dropped(step))
            && self.phase != Phase::Cancelling;
        if self.part_of(step).is_stopped && !needs_outcome {
            return self.give_up(cx, &[step]);
        }
        if let Some(was_lost) = orphaned {
            let outcome = if was_lost {
                Outcome::Lost
            } else {
                Outcome::Released
            };
            return self.reported(cx, step, outcome, 0);
        }
        // The step was held back before its start, as for an approval, and a person has answered.
        if let Some(hold) = self.hold(step) {
            return self.follow_hold(cx, step, hold);
        } else if self.waits_for_equal_call(step) {
            return self.end_wait_for_equal_call(cx, step);
        }
        match (&definition.action, state.status) {
            (Action::Call(_), _) => {}
            (_, StepStatus::Pending) => {
                if let Err(error) = self.begin(cx, step, definition, state) {
                    cx.note(failed(step, Attempt(0), error));
                }
            }
            (Action::Child(..), _) => self.end_map(cx, step),
            (Action::Wait(wait), _) => self.answered(cx, step, wait, state),
            // In a fork, a workflow copies its source's record before its function is added.
            (Action::Dynamic(_), _) if self.inherit_next(cx, step) => {}
            (Action::Dynamic(driver), _) => {
                let next = self.advance_dynamic(step, *driver, cx.now, cx.limits);
                let next = next.and_then(|event| {
                    // If the run belongs to a thread, the conversation of its agents becomes the thread's new state.
                    if step == StepIndex(0) && matches!(event, Event::StepCompleted { .. }) {
                        self.keep_conversation(cx)?;
                    }
                    Ok(event)
                });
                cx.note(match next {
                    Ok(event) => event.of(step, state.attempt),
                    Err(error) => failed(step, state.attempt, error),
                })
            }
            (Action::Steps(body), _) => {
                if let Err(error) = self.continue_group(cx, step, definition, *body) {
                    cx.note(failed(step, state.attempt, error));
                }
            }
        }
    }

    /// Begins a step that is not a call, or skips it if its `when` is false. An error fails the step.
    fn begin(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        definition: &Step,
        state: &StepState,
    ) -> Result<(), ToolError> {
        if !self.is_wanted(step)? {
            cx.note(Event::StepSkipped.of(step, Attempt(0)));
            return Ok(());
        }
        // A fork may take the result from its source instead.
        if self.facts.memory.is_some() && self.try_keep(cx, step) {
            return Ok(());
        }
        let attempt = state.attempt.next();
        let event = match &definition.action {
            Action::Wait(_) if self.mode().serves_from_source() && self.replay_wait(cx, step) => {
                return Ok(());
            }
            Action::Wait(_) if self.is_inbox(step) => return self.begin_inbox(cx, step),
            Action::Wait(wait) => {
                let event = self.begin_wait(step, definition, wait, cx.now)?;
                let event = self.without_time(step, event, cx.now);
                self.check_room(&event, cx.limits)?;
                event
            }
            Action::Steps(body) => {
                let Some(input) = self.input_of_group(cx, step, definition, *body)? else {
                    return Ok(());
                };
                self.check_value("input", &input, cx.limits)?;
                Event::StepStarted { input }
            }
            Action::Dynamic(driver) => {
                self.check_growth(1, driver.body(), cx.limits)?;
                let resolved = self.resolve_input(step, definition)?;
                let input = drive(*driver).input(self, step, resolved)?;
                self.check_value("input", &input, cx.limits)?;
                cx.decision
                    .events
                    .extend(self.declared_budget(step, cx.limits));
                Event::StepStarted { input }
            }
            Action::Child(..) => return self.begin_child(cx, step),
            Action::Call(_) => return Ok(()),
        };
        // In a retry after undos, a step whose input is unchanged may complete with its earlier output.
        match (
            self.kept_instead(step, &event),
            self.refused_beginning(step),
        ) {
            (Some(kept), _) => cx.note(kept),
            (None, Some(refusal)) => return Err(refusal),
            (None, None) => cx.note(event.of(step, attempt)),
        }
        Ok(())
    }

    /// The input with which a group begins: the items of a loop, or the input of another plan. Returns `None` if the
    /// step is an agent's call that waits for approval instead.
    fn input_of_group(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        definition: &Step,
        body: BodyIndex,
    ) -> Result<Option<Json>, ToolError> {
        if let Some(Repeat::Each { items, .. }) = definition.repeat.as_deref() {
            let list = self.resolve(step, "for_each", items)?;
            let size = self
                .plan
                .as_ref()
                .map_or(1, |plan| plan.slice_size(definition));
            let parts = count_items(&list)?.div_ceil(size as usize);
            // After an undo it has parts already.
            self.check_growth(
                parts.saturating_sub(self.facts.graph.ever_inside(step).len()),
                body,
                cx.limits,
            )?;
            return Ok(Some(list));
        }
        self.check_growth(1, body, cx.limits)?;
        let input = match self.driver_around(step) {
            Some(driver) => driver.added_input(cx, self, step)?,
            None => Some(self.resolve(step, "input", &definition.input)?),
        };
        Ok(match self.plan.as_ref().map(|plan| &plan.body(body).kind) {
            Some(BodyKind::Plan(called)) if definition.repeat.is_none() => {
                input.map(|input| with_defaults(&called.input, &input))
            }
            _ => input,
        })
    }

    /// Checks that the run has room for `times` more copies of this body. Steps that its loops will still add are
    /// counted.
    pub(super) fn check_growth(
        &self,
        times: usize,
        body: BodyIndex,
        limits: &Limits,
    ) -> Result<(), ToolError> {
        let plan = self.plan.as_deref();
        let each = plan.map_or(0, |plan| plan.body(body).least_steps as usize);
        self.check_steps(times.saturating_mul(each), limits)
    }

    /// Checks that `more` further steps fit into `limits.steps`, beside those that exist or that loops have reserved.
    pub(in crate::run) fn check_steps(
        &self,
        more: usize,
        limits: &Limits,
    ) -> Result<(), ToolError> {
        // The limit is for calls: functions do not count, and neither does the outermost workflow.
        let workflows = self.facts.workflows.all.len();
        let others = self.steps.len().saturating_add(self.facts.agenda.promised);
        let total = more
            .saturating_add(others)
            .saturating_sub(workflows + workflows.min(1));
        if total <= limits.steps || !self.traits().has_step_limit {
            return Ok(());
        }
        let most = limits.steps;
        let problem = format!(
            "the run would have {total} steps, and the limit is {most}: raise limits.steps, or split the work \
             into child runs (child_runs in a plan)"
        );
        Err(ToolError::new(ErrorKind::Limit, problem))
    }

    /// Adds the next items or the next iteration to a group or loop, or completes it if there are none.
    fn continue_group(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        definition: &Step,
        body: BodyIndex,
    ) -> Result<(), ToolError> {
        let Some((group, state)) = self.facts.groups.get(&step).zip(self.step(step)) else {
            return Ok(());
        };
        let parts = self.facts.graph.inside(step);
        let begun = u32::try_from(parts.len()).unwrap_or(u32::MAX);
        // First choose the parts to add. A count of 0 means that the step is done.
        let next = match (definition.repeat.as_deref(), parts.last()) {
            (Some(Repeat::Each { max_parallel, .. }), _) => {
                let items = group.items.as_ref().map_or(0, Items::count);
                // No call ends in the preview of a fork, so the items beyond `max_parallel` would never be seen.
                let free_slots = if self.is_preview() {
                    items
                } else {
                    max_parallel.saturating_sub(group.open)
                };
                Numbers {
                    first: self.first_index(step).saturating_add(begun),
                    count: free_slots.min(items.saturating_sub(begun)),
                }
            }
            (Some(Repeat::Until { .. }), None) => Numbers { first: 1, count: 1 },
            // A plain group has a single part, and is done when that is over.
            (None, None) => Numbers { first: 0, count: 1 },
            (None, Some(_)) => Numbers { first: 0, count: 0 },
            (
                Some(Repeat::Until {
                    condition,
                    every,
                    max_turns,
                }),
                Some(last),
            ) => {
                if self.is_loop_done(*last, condition)? {
                    Numbers { first: 0, count: 0 }
                } else if begun - group.turns_before >= *max_turns {
                    // The iterations before a retry of the run do not count, so a retry gets `max_turns` more.
                    return Err(ToolError::out_of_turns(*max_turns));
                } else if every.is_zero() || !self.is_fresh(step) || self.mode().skips_time() {
                    // A fork that has only reused results in this loop so far has nothing to wait for, nor has a
                    // replay.
                    self.next_turn(step)
                } else {
                    let at = cx.now.after(*every);
                    cx.note(Event::StepRepeats { at }.of(step, state.attempt));
                    return Ok(());
                }
            }
        };
        let event = if next.count > 0 {
            // A `for_each` reserved the steps for all its items when it began, so only other steps are checked here.
            if group.items.is_none() {
                self.check_growth(1, body, cx.limits)?;
            }
            Event::StepsAdded {
                numbers: next,
                calls: Vec::new(),
            }
        } else {
            // Only the `output` of a plan and the joined results of slices are stored. Other outputs are assembled from
            // the inner steps on demand, and the event has `null`.
            let output = match (definition.repeat.as_deref(), parts.last()) {
                (None, Some(part)) => self.output_of_plan(*part)?,
                _ => self.joined_slices(step)?,
            };
            if let Some(output) = &output {
                self.check_value("output", output, cx.limits)?;
            }
            self.group_done(step, output.unwrap_or_else(Json::null), cx.now)
        };
        cx.note(event.of(step, state.attempt));
        Ok(())
    }

    /// The event that completes a step with steps of its own.
    pub(in crate::run) fn group_done(
        &self,
        step: StepIndex,
        output: Json,
        now: Timestamp,
    ) -> Event {
        let started_at = self.step(step).and_then(|state| state.started_at);
        let took = now.since(started_at.unwrap_or(now)).as_micros();
        Event::StepCompleted {
            output,
            duration_us: u64::try_from(took).unwrap_or(u64::MAX),
        }
    }

    /// The number of the turn that comes next.
    pub(super) fn next_turn(&self, step: StepIndex) -> Numbers {
        let begun = u32::try_from(self.facts.graph.inside(step).len()).unwrap_or(u32::MAX);
        Numbers {
            first: begun.saturating_add(1),
            count: 1,
        }
    }

    /// Fails a step with the failure of a step inside of it.
    fn fail_with(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        state: &StepState,
        cause: StepIndex,
    ) {
        let error = self.step(cause).and_then(|state| state.error.as_ref());
        let (kind, message) = match error {
            Some(error) => (error.kind, &*error.message),
            None => (ErrorKind::Permanent, "failed"),
        };
        let error = ToolError::new(kind, self.blame(cause, message));
        cx.note(failed(step, state.attempt, error));
    }
}

/// The length of the list of a `for_each`.
fn count_items(list: &Json) -> Result<usize, ToolError> {
    let text = list.as_str().trim_ascii();
    if !text.starts_with('[') {
        let problem = format!("for_each needs a list, not {}", kind(&list.to_value()));
        return Err(ToolError::new(ErrorKind::Expression, problem));
    }
    Ok(items(text).count())
}

/// The input of a plan: its default input, in which the `given` members replace those of the same name.
pub(in crate::run) fn with_defaults(defaults: &Value, given: &Json) -> Json {
    let mut merged = defaults.as_object().cloned().unwrap_or_default();
    if let Value::Object(given) = given.to_value() {
        merged.extend::<Map<String, Value>>(given);
    }
    Json::from_value(&Value::Object(merged))
}

/// The fact that fails a step with this error.
pub(in crate::run) fn failed(
    step: StepIndex,
    attempt: Attempt,
    error: ToolError,
) -> crate::event::Fact {
    let event = Event::StepFailed {
        error: bounded(error),
        duration_us: 0,
    };
    event.of(step, attempt)
}
