//! Shows a call that waits for approval, with its arguments by name. A list of open approvals shows long arguments
//! truncated (*cut*), but the person who decides must be able to see them whole.
//!
//! An approval can record the arguments in their `ApprovalTerms`. A *short form* such as `approve: true` records only
//! the text of its question, so the arguments come from the function's recorded call, or are parsed back from that
//! text. The terms and the question may both have truncated long arguments. `whole_call` then reads them from the
//! call's input, and is the only function here that may need payloads.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::{Map, Value};

use crate::ids::StepIndex;
use crate::json::Json;
use crate::limits::{QUESTION_BYTES, SHOWN_INPUT_BYTES};
use crate::run::approvals::{by_name, opening};
use crate::run::state::workflows::Slot;
use crate::run::{Hold, Run};
use crate::tool::{CallToApprove, cut_names, file_values, listed};
use crate::workflow::ValueId;

type Arguments = Map<String, Value>;

impl Run {
    /// The call of a step, while it waits for its approval. This loads no payloads, so an argument whose full value is
    /// only in a payload stays [cut](CallToApprove::cut).
    pub fn call_to_approve(&self, step: StepIndex) -> Option<CallToApprove> {
        let (arguments, cut) = self.arguments_at_hand(step)?;
        Some(self.call_with(step, arguments.into_owned(), cut))
    }

    /// The call that waits for an approval as lists show it, with each long argument cut by itself.
    #[doc(hidden)]
    pub fn call_for_lists(&self, step: StepIndex) -> Option<CallToApprove> {
        let (arguments, cut_before) = self.arguments_at_hand(step)?;
        let (shown, cut) = listed(&arguments, &cut_before);
        Some(self.call_with(step, shown, cut))
    }

    /// The call that waits for an approval, with whole arguments. Use it only on a reader's copy of the run.
    ///
    /// # Errors
    /// The references whose payloads it needs first: see [`Run::lend`].
    #[doc(hidden)]
    pub fn whole_call(&mut self, step: StepIndex) -> Result<Option<CallToApprove>, Vec<Json>> {
        let call = self.call_to_approve(step).map(|call| {
            let input = (!call.cut.is_empty()).then(|| self.input_in_question(step));
            match input.flatten() {
                Some(input) => {
                    let arguments = self.completed_arguments(step, &call.arguments, &input);
                    self.call_with(step, arguments, Vec::new())
                }
                None => call,
            }
        });
        self.unless_missing(call)
    }

    /// The question of a step as lists and notifications show it. `call` is its [listed call](Self::call_for_lists).
    pub(in crate::run) fn listed_question(
        &self,
        step: StepIndex,
        call: Option<&CallToApprove>,
    ) -> Option<Cow<'_, str>> {
        let question = self.step(step)?.question.as_deref()?;
        // A long question that Crane worded itself contains the arguments. Word it again with the truncated ones,
        // between the same warning and the files. A text that the user wrote stays as it is.
        let worded = |call: &CallToApprove| {
            (call.text.is_none() && question.len() > SHOWN_INPUT_BYTES).then_some(())?;
            let opening = opening(&call.target);
            let (warning, _) = question.split_once(&opening)?;
            let arguments = serde_json::to_string(&call.arguments).ok()?;
            let files = self.approval_terms(step).map_or(&[][..], |it| &it.files);
            let files = String::from_iter(files.iter().map(|file| format!(" {file}")));
            Some(format!("{warning}{opening}{arguments}?{files}"))
        };
        Some(call.and_then(worded).map_or(question.into(), Cow::Owned))
    }

    /// Builds the view of a waiting call from these arguments, of which `cut` names the truncated ones.
    fn call_with(&self, step: StepIndex, arguments: Arguments, cut: Vec<String>) -> CallToApprove {
        let terms = self.approval_terms(step);
        let mut files = terms.map_or_else(Vec::new, |terms| terms.files.clone());
        files.extend(arguments.values().flat_map(file_values));
        let mut seen = BTreeSet::new();
        files.retain(|file| seen.insert(file.to_string()));
        // A short form has its warning only at the beginning of its question.
        let warning = match terms {
            Some(terms) => terms.warning.clone(),
            None => (self.short_question(step))
                .filter(|(warning, _)| !warning.is_empty())
                .map(|(warning, _)| Arc::from(warning.trim_end())),
        };
        CallToApprove {
            target: self.approval_target(step).to_owned(),
            text: terms.and_then(|terms| terms.text.clone()),
            warning: match (warning, self.question_warning(step)) {
                (Some(own), Some(more)) => Some(format!("{own} {more}").into()),
                (own, more) => own.or(more.map(Into::into)),
            },
            arguments,
            cut,
            files,
            editable: self.is_input_editable(step),
        }
    }

    /// The arguments of a waiting call as far as they are known without payloads, and the names of the truncated ones.
    fn arguments_at_hand(&self, step: StepIndex) -> Option<(Cow<'_, Arguments>, Vec<String>)> {
        self.hold(step).filter(|hold| *hold == Hold::Approval)?;
        if let Some(terms) = self.approval_terms(step) {
            let cut = (terms.input_bytes > QUESTION_BYTES).then(|| cut_names(&terms.arguments));
            return Some((Cow::Borrowed(&terms.arguments), cut.unwrap_or_default()));
        }
        // This is a short form. Prefer the input that a function recorded, which is whole, unless it is a payload.
        let (_, shown) = self.short_question(step)?;
        let recorded = self.recorded_call(step).map(|call| &call.input);
        if let Some(input) = recorded.filter(|input| input.reference().is_none()) {
            let arguments = self.with_parameters(step, by_name(input));
            return Some((Cow::Owned(arguments), Vec::new()));
        }
        // That leaves the text in the question. Earlier releases truncated it as a whole, so it may not be valid JSON.
        let shown = serde_json::from_str(shown).unwrap_or_else(|_| shown.into());
        let arguments = self.with_parameters(step, by_name(&Json::from_value(&shown)));
        // The question about an agent's call is never truncated.
        let cut = recorded.map_or_else(Vec::new, |_| cut_names(&arguments));
        Some((Cow::Owned(arguments), cut))
    }

    /// Parses the warning and the input from the question of a short form, which records nothing else.
    fn short_question(&self, step: StepIndex) -> Option<(&str, &str)> {
        let question = self.step(step)?.question.as_deref()?.strip_suffix('?')?;
        question.split_once(&opening(self.approval_target(step)))
    }

    /// Gives positional arguments the names that the SDK has recorded for them, if it has.
    fn with_parameters(&self, step: StepIndex, arguments: Arguments) -> Arguments {
        let names = || {
            let call = &self.recorded_call(step)?.id;
            let id = ValueId::Parameters { call }.pack();
            let record = self.record_around(step)?;
            let Slot::Value(position) = record.ids.get(&*id)? else {
                return None;
            };
            serde_json::from_str(record.values.get(*position)?.value.as_str()).ok()
        };
        with_names(arguments, names().unwrap_or_default())
    }

    /// The input with which a call that waits would start.
    fn input_in_question(&self, step: StepIndex) -> Option<Json> {
        let recorded = self.recorded_call(step).map(|call| &call.input);
        if let Some(input) = recorded.or(self.step(step)?.input.as_ref()) {
            return self.payload(input).cloned();
        }
        match self.driver_around(step) {
            Some(driver) => (self.edited_input(step)).or_else(|| driver.asked_input(self, step)),
            None => self.resolve_input(step, self.definition(step)?).ok(),
        }
    }

    /// The whole arguments from `input`, under the same names as the truncated ones in `shown`.
    fn completed_arguments(&self, step: StepIndex, shown: &Arguments, input: &Json) -> Arguments {
        self.validated_arguments(step, input).unwrap_or_else(|| {
            match self.approval_terms(step) {
                // If the input has only positional arguments, the caller gave their names in the terms.
                Some(_) => with_names(by_name(input), shown.keys().cloned().collect()),
                None => self.with_parameters(step, by_name(input)),
            }
        })
    }
}

/// Gives these names to positional arguments, which an input has as the list `args`. Other arguments are unchanged.
fn with_names(mut arguments: Arguments, names: Vec<String>) -> Arguments {
    // The names must fit exactly, with one distinct name for each item. If the only name is `args`, the list is the
    // value of a parameter of that name.
    let is_alone = arguments.len() == 1 && names != ["args"];
    let distinct = BTreeSet::from_iter(&names).len();
    match arguments.get_mut("args") {
        Some(Value::Array(items)) if is_alone && items.len() == distinct && distinct > 0 => {
            std::iter::zip(names, std::mem::take(items)).collect()
        }
        _ => arguments,
    }
}
