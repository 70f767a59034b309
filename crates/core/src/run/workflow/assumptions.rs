//! The part of a workflow's function in the check of a result that a person assumes for a call in doubt.
//! `doubts/assume.rs` explains the check.
//!
//! ```text
//!   entry    result_types: [pay: its schema], calls: [pay]     before the call can be in doubt
//!   answer   record: [the assumed result of pay]               once a person has answered
//!   entry    checked: [pay, and perhaps a problem]
//! ```

use serde_json::json;

use super::entry::{CutShort, Deciding};
use crate::event::Note;
use crate::ids::StepIndex;
use crate::json::Json;
use crate::limits::RESULT_SCHEMA_BYTES;
use crate::run::{Run, doubts};
use crate::workflow::{DROPPING_RULES, Item, ResultType, ValueId, WorkflowEntry};

impl Deciding<'_, '_> {
    /// Records the types of results that the record lacks.
    pub(super) fn note_result_types(&mut self, entry: &WorkflowEntry) -> Result<(), CutShort> {
        for named in &entry.result_types {
            if self.is_worth_noting(named) {
                self.note(&Note::Returns {
                    target: named.target.clone(),
                    schema: named.schema.clone(),
                })?;
            }
        }
        Ok(())
    }

    fn is_worth_noting(&self, named: &ResultType) -> bool {
        let run = &*self.run;
        // A function that calls a tool by its name does not know whether the tool has `reconcile`.
        let catalog = run.live.catalog.get();
        let reconciles = || catalog.is_some_and(|it| it.reconcile(&named.target).is_some());
        let schema = Json::from_value(&named.schema);
        run.mode().has_effects()
            && (!named.tool || reconciles())
            && run.result_schema_of(self.workflow, &named.target) != Some(&named.schema)
            && schema.size() + named.target.len() <= RESULT_SCHEMA_BYTES
            && run.check_value("schema", &schema, self.cx.limits).is_ok()
    }

    /// Follows what the function has found out about assumed results. One that it will not check is taken as it is.
    pub(super) fn take_checks(&mut self, entry: &WorkflowEntry) -> Result<(), CutShort> {
        let is_own = |call: &StepIndex| self.run.parent_of(*call) == Some(self.workflow);
        for call in Vec::from_iter(self.run.assumed_calls().filter(is_own)) {
            let run = &*self.run;
            let Some(((seq, _), recorded)) = run.assumed_result(call).zip(run.recorded_call(call))
            else {
                continue;
            };
            let mut checks = entry.checked.iter();
            let check = checks.find(|check| check.id == recorded.id && check.seq == seq);
            // A function that has got the result, and leaves without a word, no longer waits for the call.
            let stays_silent = entry.rules < DROPPING_RULES || entry.suspend && entry.after >= seq;
            match check.and_then(|check| check.problem.as_deref()) {
                Some(problem) => doubts::refuse_assumed(run, self.cx, call, problem),
                None if check.is_some() || stays_silent => {
                    doubts::accept_assumed(run, self.cx, call)
                }
                None => continue,
            }
            self.commit()?;
        }
        Ok(())
    }
}

impl Run {
    /// An item with the result that is assumed for a call, if its function has to check one.
    pub(super) fn assumed_item(&self, step: StepIndex) -> Option<Item> {
        let (seq, output) = self.assumed_result(step)?;
        let call = &self.recorded_call(step)?.id;
        Some(Item {
            id: ValueId::Assumed { call }.pack().into(),
            value: Some(Json::from_value(&json!({ "seq": seq, "output": output }))),
            ..Item::default()
        })
    }
}
