//! Resolves the names in expressions such as `${steps.fetch.output}` or `${item}` against a run.
//!
//! A plan lists the steps of a loop once, but the run has one instance of that list, a *part*, for each item or
//! iteration (*turn*). So a name depends on where it is used: in `page.3.summary`, `steps.fetch` means `page.3.fetch`.
//! A step sees the steps of its own part, those of the enclosing parts, and the loops that it is in.
//!
//! A large loop can hand a *slice* of its items to a child run. The parent's steps and outer loops are not in that run,
//! so their values come with the child's input, and the lookups here fall back on that.

use std::borrow::Cow;
use std::sync::LazyLock;

use serde_json::json;

use crate::event::FailedItem;
use crate::expr::{ScopeSource, StepRef, Word};
use crate::ids::{PartIndex, RunId, StepIndex};
use crate::json::Json;
use crate::payload;
use crate::plan::{Body, BodyKind, Repeat};
use crate::run::{Run, StepStatus};

/// The input of a run that has none.
static NOTHING: LazyLock<Json> = LazyLock::new(|| Json::from_trusted("{}"));

/// The result of a turn that has none.
static NULL: LazyLock<Json> = LazyLock::new(Json::null);

/// A run as the steps of one part see it.
pub(in crate::run) struct Inside<'a> {
    run: &'a Run,
    part: PartIndex,
    /// The output of the call that a poll has just made, for its `until`.
    output: Option<&'a Json>,
    /// In an undo, the step that is being undone.
    undone: Option<StepIndex>,
    /// The step whose expressions these are, unless they belong to the part.
    step: Option<StepIndex>,
}

impl<'a> Inside<'a> {
    /// The scope of expressions that belong to this part as a whole.
    pub(in crate::run) fn part(run: &'a Run, part: PartIndex) -> Self {
        Self {
            run,
            part,
            output: None,
            undone: None,
            step: None,
        }
    }

    /// The scope of this step's expressions. An undo has the scope of the step that it undoes.
    pub(in crate::run) fn step(run: &'a Run, step: StepIndex) -> Self {
        let undone = run.facts.graph.undone_by(step);
        Self {
            undone,
            step: Some(step),
            ..Self::part(run, run.facts.graph.part_of(undone.unwrap_or(step)))
        }
    }

    /// Adds the output that a call has just returned to what expressions can see.
    pub(in crate::run) fn with_output(self, output: &'a Json) -> Self {
        Self {
            output: Some(output),
            ..self
        }
    }

    /// The step to name in a warning about these expressions. For the plan's own expressions, that is its first step.
    pub(super) fn subject(&self) -> StepIndex {
        let around = || self.run.facts.graph.part(self.part)?.parent;
        self.step.or_else(around).unwrap_or(StepIndex(0))
    }

    /// The value of an input or output, which may be stored apart.
    fn value(&self, value: Option<&'a Json>) -> Option<&'a Json> {
        self.run.payload(value?)
    }

    /// The step that an expression names. It is `None` in the run of a slice if the step belongs to the parent run.
    fn find(&self, step: StepRef) -> Option<StepIndex> {
        let mut part = self.part;
        for _ in 0..step.up {
            part = self.run.facts.graph.around(part)?;
        }
        let found = self.run.facts.graph.part(part)?.first.plus(step.index);
        // In the undo of an item, the id of the loop stands for that one item, and not for the whole loop.
        let id = |step| self.run.definition(step).map(|step| &step.id);
        Some(
            self.undone
                .filter(|undone| id(*undone) == id(found))
                .unwrap_or(found),
        )
    }

    /// The nearest enclosing loop that `is_wanted` accepts: its step, and the number of the current item or turn.
    fn nearest(&self, is_wanted: impl Fn(&Repeat) -> bool) -> Option<(StepIndex, u32)> {
        let mut part = self.part;
        loop {
            let here = self.run.facts.graph.part(part)?;
            let parent = here.parent?;
            let repeat = self.run.definition(parent)?.repeat.as_deref();
            if repeat.is_some_and(&is_wanted) {
                return Some((parent, here.number));
            }
            part = self.run.facts.graph.part_of(parent);
        }
    }

    /// The nearest enclosing `for_each`, and the number of its current item.
    fn item(&self) -> Option<(StepIndex, u32)> {
        self.nearest(|repeat| matches!(repeat, Repeat::Each { .. }))
    }

    /// The nearest enclosing `until` loop, and the number of its current turn.
    fn turn(&self) -> Option<(StepIndex, u32)> {
        self.nearest(|repeat| matches!(repeat, Repeat::Until { .. }))
    }
}

impl ScopeSource for Inside<'_> {
    fn run_id(&self) -> RunId {
        self.run.replayed_id().unwrap_or(self.run.id)
    }

    fn scheduled_at(&self) -> Option<String> {
        Some(self.run.tick_or_start())
    }

    fn tenant(&self) -> Option<&str> {
        self.run.accepted.as_ref()?.tenant.as_deref()
    }

    fn labels(&self) -> Json {
        let labels = self
            .run
            .accepted
            .as_ref()
            .map(|accepted| json!(accepted.labels));
        labels.map_or_else(|| NOTHING.clone(), |labels| Json::from_value(&labels))
    }

    fn input(&self) -> &Json {
        let mut part = self.part;
        // Walk outward to the nearest part that has an input of its own: a nested plan, a function's call or the run.
        let input = loop {
            let Some(parent) = self.run.facts.graph.part(part).and_then(|part| part.parent) else {
                // The items of a slice were written for the parent's plan, so for them `input` is the parent's input.
                if let Some(slice) = self.run.slice_input().filter(|_| self.part != PartIndex(0)) {
                    return &slice.input;
                }
                break self.run.whole_input();
            };
            let plan = self.run.plan.as_deref();
            let body = plan.and_then(|plan| self.run.facts.graph.steps_of(plan, part));
            let kind = body.map(|(_, body): (StepIndex, &Body)| &body.kind);
            if matches!(kind, Some(BodyKind::Plan(_))) {
                break self.run.step(parent).and_then(|state| state.input.as_ref());
            }
            // For a function's call, `input` is the recorded input. That is where a wait reads its time or its
            // question.
            if let Some(call) = body.and_then(|(first, _)| self.run.recorded_call(first)) {
                break Some(&call.input);
            }
            part = self.run.facts.graph.part_of(parent);
        };
        self.value(input).unwrap_or(&*NOTHING)
    }

    fn step_status(&self, step: StepRef) -> StepStatus {
        let status = match self.find(step) {
            Some(step) => self.run.step(step).map(|state| state.status),
            None => self.run.outer_step(step).map(|outer| outer.status),
        };
        status.unwrap_or_default()
    }

    fn step_output(&self, step: StepRef) -> Option<&Json> {
        match self.find(step) {
            Some(step) if self.undone == Some(step) => self.value(self.run.output_to_undo(step)),
            Some(step) => self.value(self.run.output(step)),
            None => self.run.outer_step(step)?.output(),
        }
    }

    fn step_input(&self, step: StepRef) -> Option<&Json> {
        match self.find(step) {
            Some(step) => self.value(self.run.step(step)?.input.as_ref()),
            None => self.run.outer_step(step)?.input.as_ref(),
        }
    }

    fn step_error(&self, step: StepRef) -> Option<Json> {
        match self.find(step) {
            Some(step) => self.run.error_of(step),
            None => self.run.outer_step(step)?.error.clone(),
        }
    }

    fn word(&self, word: Word) -> Option<Cow<'_, str>> {
        match word {
            Word::Item => {
                let (step, number) = self.item()?;
                let items = self.run.facts.groups.get(&step)?.items.as_ref()?;
                let list = self.value(self.run.step(step)?.input.as_ref())?;
                items
                    .get(list, self.run.facts.graph.position(step, number)?)
                    .map(Cow::Borrowed)
            }
            Word::Index => Some(Cow::Owned(self.item()?.1.to_string())),
            // If this run has no `until` loop around the step, it may run a slice, and the loop is in the parent.
            Word::Turn if self.turn().is_none() => {
                Some(self.run.slice_input()?.turn.as_ref()?.as_str().into())
            }
            Word::Key => Some(format!("\"{}\"", self.run.key_to_undo(self.undone?)?).into()),
            Word::Turn => Some(Cow::Owned(self.turn()?.1.to_string())),
            Word::Last | Word::Output => Some(self.word_document(word)?.as_str().into()),
            Word::Body | Word::Headers => None,
        }
    }

    fn word_document(&self, word: Word) -> Option<&Json> {
        let document = match word {
            Word::Last if self.turn().is_none() => self.run.slice_input()?.last.as_ref(),
            Word::Last => {
                let (step, turn) = self.turn()?;
                // Turns count from 1 and parts from 0, so the previous turn is at `turn - 2`. The first turn gets an
                // empty object.
                let Some(before) = turn.checked_sub(2) else {
                    return Some(&*NOTHING);
                };
                let part = self.run.facts.graph.inside(step).get(before as usize)?;
                self.value(self.run.result_of(*part))
            }
            Word::Output => match self.undone {
                Some(undone) => return self.value(self.run.output_to_undo(undone)),
                None => self
                    .output
                    .or_else(|| self.value(self.run.result_of(self.part))),
            },
            Word::Item | Word::Index | Word::Turn | Word::Key => return None,
            Word::Body | Word::Headers => return None,
        };
        Some(document.unwrap_or(&*NULL))
    }

    fn signal_url(&self, name: &str) -> Option<String> {
        Some(self.run.link_to(self.part, name))
    }
}

impl Run {
    /// The run as the steps of its plan see it.
    pub fn outermost(&self) -> impl ScopeSource {
        Inside::part(self, PartIndex(0))
    }

    /// The output of a step that has completed. The output of a group or a loop is not stored, but assembled from its
    /// steps on first use.
    pub fn output(&self, step: StepIndex) -> Option<&Json> {
        let state = self.step(step)?;
        if state.status != StepStatus::Completed {
            return None;
        }
        if let Some(output) = &state.output {
            return Some(output);
        }
        let group = self.facts.groups.get(&step)?;
        Some(group.output.get_or_init(|| self.joined_outputs(step)))
    }

    /// The output of a step that has parts: a list of their results for a `for_each`, the function's output for a
    /// workflow, and otherwise the result of the last part.
    fn joined_outputs(&self, step: StepIndex) -> Json {
        if let Some(code) = self.code_of(step) {
            return self.output(code).cloned().unwrap_or_else(Json::null);
        }
        let parts = self.facts.graph.inside(step);
        let repeat = self
            .definition(step)
            .and_then(|step| step.repeat.as_deref());
        if !matches!(repeat, Some(Repeat::Each { .. })) {
            let last = parts.last().and_then(|part| self.result_of(*part));
            return last.cloned().unwrap_or_else(Json::null);
        }
        let results = parts.iter().map(|part| self.result_of(*part));
        payload::list_of(
            results
                .map(|json| json.cloned().unwrap_or_else(Json::null))
                .collect(),
        )
    }

    /// The result of a part, which is the output of its last step; `None` if the part failed or that step has no
    /// output.
    pub(in crate::run) fn result_of(&self, index: PartIndex) -> Option<&Json> {
        if self.part(index).failed.is_some() {
            return None;
        }
        let (first, body) = self.facts.graph.steps_of(self.plan.as_deref()?, index)?;
        let last = body.steps.len().checked_sub(1)?;
        self.output(first.plus(StepIndex::from_position(last)))
    }

    /// Why a step failed, as expressions see it. For a loop, this includes its failed items.
    pub fn error_of(&self, step: StepIndex) -> Option<Json> {
        let has_ended = self.step(step)?.status.is_ended();
        // The error of a loop is gathered from all of its items, so it is cached once the step has ended.
        match self.facts.groups.get(&step).filter(|_| has_ended) {
            Some(group) => group.error.get_or_init(|| self.find_error(step)).clone(),
            None => self.find_error(step),
        }
    }

    /// The items or turns of a step that have failed.
    pub(in crate::run) fn failed_items(&self, step: StepIndex) -> Vec<FailedItem> {
        if self.is_sliced(step) {
            return self
                .ends_of_slices(step)
                .flat_map(|end| end.failures.clone())
                .collect();
        }
        let failed = self.facts.graph.inside(step).iter().filter_map(|part| {
            let error = self.step(self.part(*part).failed?)?.error.as_ref()?;
            Some(FailedItem {
                index: self.facts.graph.part(*part)?.number,
                kind: error.kind,
                message: error.message.clone(),
            })
        });
        failed.collect()
    }

    fn find_error(&self, step: StepIndex) -> Option<Json> {
        let failed = self.failed_items(step);
        let own = self
            .step(step)?
            .error
            .as_ref()
            .map(|error| (error.kind, &error.message));
        let (kind, message) = own.or(failed.first().map(|item| (item.kind, &item.message)))?;
        let mut error = json!({ "kind": kind, "message": message });
        if let Some(Repeat::Each { .. }) = self.definition(step)?.repeat.as_deref() {
            error["items"] = json!(failed);
        }
        Some(Json::from_value(&error))
    }
}
