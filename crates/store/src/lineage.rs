//! Stores find child runs, forks and priorities by labels of their own. No label of a user has a `=` in its key.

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
/// A delivery has the run that it reports under this label, and the run of a scorer the one that it scores.
pub(crate) const REPORTED: &str = "=reported";
/// Only of runs whose priority is not the normal one.
const PRIORITY: &str = "=priority";

/// The keys of the labels by which a run names another one whose data it holds. It is erased with that one.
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
        // Lists leave it out as they do a child. The label that finds it must not find its children.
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
