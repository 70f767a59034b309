//! Records how a local call (a step that runs in the function's process) mutated its arguments.
//!
//! A step may append to a list that the function has passed to it. In a replay the step's body does not run, so the
//! list would lack that item. The SDK therefore reports such changes with the result, and gets them back with it. The
//! run stores them as they come, and reads only their paths, to show them to users.

use std::sync::Arc;

use serde::Deserialize;

use super::request::check_depth;
use crate::event::{Event, Fact};
use crate::ids::StepIndex;
use crate::json::Json;
use crate::limits::{Limits, SHOWN_CHANGES, TARGET_BYTES};
use crate::run::values::payloads::over_payload;
use crate::run::{Phase, Run};
use crate::warning::WarningKind;

#[derive(Deserialize)]
struct Change {
    path: String,
}

/// The distinct paths in a list of changes, up to `SHOWN_CHANGES` of them.
fn read_paths(changes: &Json) -> Result<Vec<Arc<str>>, String> {
    check_depth("list", changes)?;
    let list: Vec<Change> = serde_json::from_str(changes.as_str()).map_err(
        |_| "they are not a list of objects with a path, or have a number that cannot be stored",
    )?;
    let mut paths: Vec<Arc<str>> = Vec::new();
    for Change { path } in list {
        let path = &path[..path.floor_char_boundary(TARGET_BYTES)];
        if paths.len() < SHOWN_CHANGES && !paths.iter().any(|known| &**known == path) {
            paths.push(path.into());
        }
    }
    Ok(paths)
}

impl Run {
    /// The facts that record the changes reported with a call's result. They come after the result, so that the result
    /// gets the run's remaining room first: the call has had its effect, and must not fail because of its changes.
    pub(super) fn record_changes(
        &self,
        step: StepIndex,
        sent: Option<&Json>,
        limits: &Limits,
    ) -> Vec<Fact> {
        if !matches!(self.phase, Phase::Running | Phase::Failing) {
            return Vec::new();
        }
        let recorded = |paths, changes| self.about(step, Event::ChangesRecorded { paths, changes });
        // If this attempt records no changes, those of an earlier attempt must not be left standing as its own.
        let cleared = || {
            let earlier = self.changes(step);
            earlier.map(|_| recorded(Vec::new(), Json::null()))
        };
        let Some(sent) = sent else {
            return Vec::from_iter(cleared());
        };
        let problem = match read_paths(sent) {
            Ok(paths) if paths.is_empty() => return Vec::from_iter(cleared()),
            Ok(paths) => match self.lack_of_room(sent, limits) {
                None => return vec![recorded(paths, sent.clone())],
                Some(limit) => format!("those of {:.200} exceed {limit}", paths.join(", ")),
            },
            Err(problem) => problem,
        };
        // The changes cannot be stored. The result stands, so this is only a warning.
        let target = self.tool(step).map_or("", |target| target.as_str());
        let message = format!(
            "the step {target} changed its arguments, but Crane could not record the changes: {problem}. A replay will \
             not see them, so let the step return the new values instead"
        );
        let warning = self.warning(step, WarningKind::UnrecordedChange, &message);
        cleared().into_iter().chain(warning).collect()
    }

    /// The name of the limit that these changes exceed, if any. The text has no size in it, so that the warnings of a
    /// loop are equal and count as one.
    fn lack_of_room(&self, changes: &Json, limits: &Limits) -> Option<&'static str> {
        let own = over_payload("changes", changes, limits).map(|_| "limits.payload_bytes");
        let of_run = || self.over_run(changes, limits);
        own.or_else(|| of_run().map(|_| "limits.run_bytes or limits.run_payload_bytes"))
    }
}
