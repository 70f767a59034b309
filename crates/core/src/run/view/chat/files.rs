//! Helps to decide which files of a run a chat page may download, and adds their URLs to the outputs that it sees.
//!
//! A file's id in a run does not prove that the user may read the file, because a model can write any id, and a tool
//! may repeat its arguments. So the node looks for better evidence, such as that the thread's state names the file
//! (`state_names`), or that code returned it without having its id in the input (`calls_of_code`).

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::Deserialize as _;
use serde_json::Value;
use serde_json::value::RawValue;

use super::sight::names;
use super::values::is_conversation;
use crate::file::{FILE_KEY, FileId, files_in};
use crate::ids::{RunId, StepIndex};
use crate::json::Json;
use crate::run::Run;

/// Makes the address at which a page gets a file of a run.
#[derive(Clone)]
pub(super) struct Linker(pub(super) Arc<dyn Fn(RunId, FileId) -> String + Send + Sync>);

impl Linker {
    /// Gives each file in a value its `url`, at any depth.
    pub(super) fn link(&self, run: RunId, value: &mut Value) {
        if let Some(Value::Object(file)) = value.get_mut(FILE_KEY)
            && let Some(Ok(id)) = file.get("id").map(FileId::deserialize)
        {
            file.insert("url".to_owned(), (self.0)(run, id).into());
        }
        match value {
            Value::Object(members) => members.values_mut().for_each(|it| self.link(run, it)),
            Value::Array(items) => items.iter_mut().for_each(|it| self.link(run, it)),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }
}

impl fmt::Debug for Linker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Linker")
    }
}

impl PartialEq for Linker {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Linker {}

/// The input and the output of each completed call whose output came from code, and not from a model or a person. Both
/// may be payload references.
pub fn calls_of_code(run: &Run) -> Vec<(&Json, &Json)> {
    let is_code = |step: &StepIndex| {
        names(run, *step).next().is_some()
            && !(run.is_wait(*step) || run.is_inbox(*step) || is_conversation(run, *step))
    };
    let values = |step: StepIndex| {
        let recorded = run.recorded_call(step).map(|call| &call.input);
        let input = recorded.or(run.step(step)?.input.as_ref());
        input.zip(run.output(step))
    };
    let steps = (0..run.steps.len()).map(StepIndex::from_position);
    steps.filter(is_code).filter_map(values).collect()
}

/// Whether the state of a thread refers to a file. In a conversation, a provider's opaque data does not count, and
/// neither do the files in a tool's result, which may be hidden.
pub fn state_names(state: &Json, file: FileId) -> bool {
    type Item<'a> = BTreeMap<String, &'a RawValue>;
    // A state that is not a list of objects is no conversation, and every file in it counts.
    let Ok(items) = serde_json::from_str::<Vec<Item<'_>>>(state.as_str()) else {
        return files_in(state.as_str()).contains(&file);
    };
    items.into_iter().any(|mut item| {
        let role = item.get("role").copied().map(RawValue::get);
        match role {
            Some(r#""tool""#) => _ = item.remove("files"),
            Some(r#""assistant""#) => _ = item.remove("opaque"),
            Some(_) | None => {}
        }
        serde_json::to_string(&item).is_ok_and(|rest| files_in(&rest).contains(&file))
    })
}
