//! Whether a run matches a search. Inputs and outputs are not searched, except for their previews and the origin that
//! an unfinished `http` call goes to.

use serde::{Deserialize, Serialize};

use super::NO_LABELS;
use super::origin::http_origin;
use super::summary::{goal, retrying};
use crate::event::WaitKind;
use crate::ids::{RunId, StepIndex};
use crate::run::{Run, RunStatus};

/// A shorter string would be the beginning of nearly all run ids.
const ID_PREFIX_CHARS: usize = 6;

/// What runs must have, all of it; the default matches every run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Search {
    /// A part of the prompt, goal, plan name, error, a label or the origin of an unfinished `http` call, in any case;
    /// or the beginning of the id.
    pub text: Option<String>,
    /// A tool that the plan names or an agent has called.
    pub tool: Option<String>,
    /// Whether a step is being retried.
    pub retrying: Option<bool>,
    /// All of these labels.
    pub labels: Vec<(String, String)>,
    /// The names of statuses, of which it has one.
    pub statuses: Vec<String>,
    /// Its parent.
    #[serde(default)]
    pub lineage: Lineage,
    /// Whether it is paused.
    #[serde(default)]
    pub paused: Option<bool>,
    /// Kinds of waits, of which its summary shows one. [`Search::matches`] ignores them: only the owner of a run
    /// knows why its calls wait now, so the router checks the owner's summary.
    #[serde(skip)]
    pub waiting_for: Vec<WaitKind>,
    /// Whether it has calls with an unknown outcome. [`Search::matches`] ignores it, as an older node would: the router
    /// checks the summary.
    #[serde(skip)]
    pub unknown_outcomes: Option<bool>,
    /// A part of the preview of its input or result, in any case. The router checks the summary for it, too.
    #[serde(skip)]
    pub content: Option<String>,
    /// The name of its plan, which the router checks in the same way.
    #[serde(skip)]
    pub plan: Option<String>,
    /// Its code version, which the router checks in the same way.
    #[serde(skip)]
    pub code_version: Option<String>,
    /// Whether it has warnings, which the router checks in the same way.
    #[serde(skip)]
    pub warnings: Option<bool>,
}

/// Which runs are meant, by their parent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Lineage {
    /// All runs.
    #[default]
    Any,
    /// Those without a parent.
    TopLevel,
    /// The children of this run.
    ChildrenOf(RunId),
}

impl Lineage {
    /// Whether a run with this parent is meant.
    pub fn admits(self, parent: Option<RunId>) -> bool {
        match self {
            Self::Any => true,
            Self::TopLevel => parent.is_none(),
            Self::ChildrenOf(run) => parent == Some(run),
        }
    }
}

impl Search {
    /// The key among [`Self::labels`] that stands for a question about the outcome of a call. No label can have it.
    pub const OUTCOME_LABEL: &str = "=outcome";

    /// Whether the run matches.
    pub fn matches(&self, run: &Run) -> bool {
        let labels = run
            .accepted
            .as_ref()
            .map_or(&NO_LABELS, |accepted| &accepted.labels);
        self.admits(run.status())
            && self.lineage.admits(run.parent().map(|order| order.parent))
            && !(run.traits().unlisted).is_some_and(|unlisted| self.hides(unlisted.found_by))
            && self.labels.iter().all(|(key, value)| match key.as_str() {
                Self::OUTCOME_LABEL => run.outcome_questions().next().is_some(),
                _ => labels.get(key) == Some(value),
            })
            && self
                .retrying
                .is_none_or(|wanted| wanted == (retrying(run) > 0))
            && self.paused.is_none_or(|wanted| wanted == run.is_paused())
            && self.tool.as_ref().is_none_or(|tool| has_tool(run, tool))
            && self
                .text
                .as_ref()
                .is_none_or(|text| has_text(run, &fold_case(text)))
    }

    /// Whether a run with these previews has the [content](Self::content).
    pub fn admits_previews<'a>(&self, mut previews: impl Iterator<Item = &'a str>) -> bool {
        let content = self.content.as_deref().map(fold_case);
        content.is_none_or(|content| previews.any(|text| fold_case(text).contains(&content)))
    }

    /// Whether it leaves out the runs that only certain labels find.
    fn hides(&self, found_by: &[&str]) -> bool {
        let is_named = |(key, _): &(String, String)| found_by.contains(&key.as_str());
        self.lineage == Lineage::TopLevel && !self.labels.iter().any(is_named)
    }

    fn admits(&self, status: RunStatus) -> bool {
        self.statuses.is_empty() || self.statuses.iter().any(|name| name == status.as_str())
    }
}

fn has_tool(run: &Run, name: &str) -> bool {
    let planned = run
        .plan
        .iter()
        .flat_map(|plan| plan.steps().filter_map(|step| plan.tool(step)));
    let called = (0..run.steps.len()).filter_map(|step| run.tool(StepIndex::from_position(step)));
    planned.chain(called).any(|tool| tool.as_str() == name)
}

/// Lower case that does not depend on the place of a letter in its word.
fn fold_case(text: &str) -> String {
    text.to_lowercase().replace('ς', "σ")
}

fn has_text(run: &Run, text: &str) -> bool {
    let contains = |whole: &str| fold_case(whole).contains(text);
    let of_plan = run
        .plan
        .iter()
        .flat_map(|plan| plan.name.iter().chain(&plan.final_goal));
    let mut labels = run.accepted.iter().flat_map(|accepted| &accepted.labels);
    let mut origins =
        (0..run.steps.len()).filter_map(|step| http_origin(run, StepIndex::from_position(step)));
    contains(&goal(run))
        || of_plan.chain(&run.error).any(|whole| contains(whole))
        || labels.any(|(key, value)| contains(&format!("{key}={value}")))
        // The slash lets a search mark the end of the host or port.
        || origins.any(|origin| contains(&format!("{origin}/")))
        || text.len() >= ID_PREFIX_CHARS && run.id.to_string().starts_with(text)
}
