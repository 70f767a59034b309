//! The extra member in the JSON of a run that is a replay of another run, for example in an evaluation.

use std::sync::Arc;

use serde::Serialize;

use crate::ids::{Address, RunId};
use crate::replay::Miss;
use crate::run::Run;

/// The member `replay` of a run.
#[derive(Debug, Serialize)]
pub(super) struct ReplayView<'a> {
    source: RunId,
    #[serde(skip_serializing_if = "Option::is_none")]
    evaluation: Option<RunId>,
    approximate: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    rehearses: Option<&'a Address>,
    #[serde(skip_serializing_if = "Option::is_none")]
    miss: Option<&'a Miss>,
}

impl<'a> ReplayView<'a> {
    pub(super) fn of(run: &'a Run) -> Option<Self> {
        let replay = run.facts.replay.as_deref()?;
        Some(Self {
            source: run.forked_from()?,
            evaluation: replay.options().evaluation,
            approximate: replay.is_approximate(),
            rehearses: replay.rehearsed().map(|(function, _)| function),
            miss: run.miss().map(Arc::as_ref),
        })
    }
}
