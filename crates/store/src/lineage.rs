//! The internal labels by which stores index a run's parent, the source of a fork, and a run's priority. Their keys
//! begin with `=`, which no key of a user's label contains.

use std::sync::Arc;

use crane_core::event::Labels;
use crane_core::run::view::Lineage;
use crane_core::tenant::Priority;
use crane_core::{Run, RunId};

use crate::{Filter, Unfinished};

/// Every child has this label, with an empty value. The lists of PostgreSQL name it as well.
pub(crate) const CHILD: &str = "=child";
pub(crate) const PARENT: &str = "=parent";
const SOURCE: &str = "=source";
/// Names the run that this run is about: the run that a notification's delivery reports on, or that a scorer scores.
pub(crate) const REPORTED: &str = "=reported";
/// The run's priority. Only runs whose priority is not the normal one have this label.
const PRIORITY: &str = "=priority";

/// The keys of the labels that name another run whose data this run holds. Erasing that run erases this one too.
pub(crate) const DERIVED_FROM: [&str; 3] = [PARENT, SOURCE, REPORTED];

/// The labels of a child of this run.
pub(crate) fn child_labels(parent: RunId) -> [(String, String); 2] {
    [
        (PARENT.to_owned(), parent.to_string()),
        (CHILD.to_owned(), String::new()),
    ]
}

/// The label of a fork of this run.
pub(crate) fn fork_label(source: RunId) -> (String, String) {
    (SOURCE.to_owned(), source.to_string())
}

/// The labels that a run is stored with, if it has any.
pub(crate) fn labels_of(run: &Run) -> Option<Arc<Labels>> {
    let mut labels = run.accepted.as_ref()?.labels.clone();
    labels.extend(
        run.parent()
            .into_iter()
            .flat_map(|order| child_labels(order.parent)),
    );
    labels.extend(run.forked_from().map(fork_label));
    let traits = run.traits();
    let origin = traits.origin_label.and_then(|key| labels.get(key).cloned());
    labels.extend(origin.map(|id| (REPORTED.to_owned(), id)));
    if let Some(unlisted) = traits.unlisted {
        let is_child = run.parent().is_some();
        // Some kinds of runs, such as replays, are *unlisted*: lists hide them like child runs. The label that finds
        // such runs must not be put on their children.
        let is_stored = !is_child || unlisted.index != Some(unlisted.stored);
        let keys = [
            Some(CHILD),
            is_stored.then_some(unlisted.stored),
            unlisted.index.filter(|_| !is_child),
        ];
        labels.extend(
            keys.into_iter()
                .flatten()
                .map(|key| (key.to_owned(), String::new())),
        );
    }
    if !run.priority().is_normal() {
        labels.insert(PRIORITY.to_owned(), run.priority().to_string());
    }
    (!labels.is_empty()).then(|| Arc::new(labels))
}

impl Unfinished {
    /// The priority with which the run was accepted.
    pub fn priority(&self) -> Priority {
        let name = self.labels.as_ref().and_then(|labels| labels.get(PRIORITY));
        name.and_then(|name| name.parse().ok()).unwrap_or_default()
    }
}

impl Filter {
    /// The stored labels that a run must have.
    pub(crate) fn stored_labels(&self) -> Vec<(String, String)> {
        let mut labels = self.labels.clone();
        if let Lineage::ChildrenOf(parent) = self.lineage {
            labels.push((PARENT.to_owned(), parent.to_string()));
        }
        labels.extend(self.forked_from.map(fork_label));
        labels
    }

    /// Whether child runs are left out.
    pub(crate) fn hides_children(&self) -> bool {
        self.lineage == Lineage::TopLevel
    }
}
