//! Collects which members of the input, and which steps, are read by the expressions of a plan or of a part of it.

use std::collections::{BTreeSet, HashSet};

use super::expression::Expression;
use super::path::{Root, Segment, Word};
use crate::ids::StepId;

/// Names of the run's input that a plan uses.
#[derive(Clone, Debug, Default)]
pub(crate) struct InputNames {
    names: HashSet<Box<str>>,
    /// Any name may be used: something takes the input as a whole, or a name that is computed.
    any: bool,
}

impl InputNames {
    /// Whether the plan may use the member `name` of its input.
    pub(crate) fn may_use(&self, name: &str) -> bool {
        self.any || self.names.contains(name)
    }

    /// Whether it uses nothing of its input.
    pub(crate) fn is_empty(&self) -> bool {
        !self.any && self.names.is_empty()
    }

    /// The names that it uses for certain.
    pub(crate) fn sorted(&self) -> BTreeSet<&str> {
        self.names.iter().map(|name| &**name).collect()
    }

    pub(super) fn add(&mut self, other: Self) {
        self.any |= other.any;
        self.names.extend(other.names);
    }

    pub(super) fn note(&mut self, expression: &Expression) {
        for reference in expression.references() {
            match (&reference.path.root, reference.path.segments.first()) {
                (Root::Input, Some(Segment::Key(name))) => {
                    self.names.insert(name.clone());
                }
                (Root::Input, Some(Segment::Index(_)) | None) => self.any = true,
                _ => {}
            }
        }
    }
}

/// The steps of enclosing lists that expressions refer to, by id.
#[derive(Clone, Debug, Default)]
pub(crate) struct StepReads {
    /// All of them.
    pub(crate) named: BTreeSet<StepId>,
    /// The steps whose input is read.
    pub(crate) inputs: BTreeSet<StepId>,
    /// The steps whose output is read.
    pub(crate) outputs: BTreeSet<StepId>,
    /// Whether `last` is read.
    pub(crate) has_last: bool,
    /// Whether a link to answer the run is made.
    pub(crate) has_links: bool,
    /// Whether `run.scheduled_at` is read, or all of `run`.
    pub(crate) has_scheduled_at: bool,
}

impl StepReads {
    pub(super) fn add(&mut self, other: Self) {
        self.named.extend(other.named);
        self.inputs.extend(other.inputs);
        self.outputs.extend(other.outputs);
        self.has_last |= other.has_last;
        self.has_links |= other.has_links;
        self.has_scheduled_at |= other.has_scheduled_at;
    }

    pub(super) fn note(&mut self, expression: &Expression) {
        for reference in expression.references() {
            let root = &reference.path.root;
            self.has_last |= *root == Root::Word(Word::Last);
            self.has_links |= matches!(root, Root::SignalUrl(_));
            self.has_scheduled_at |= matches!(root, Root::ScheduledAt | Root::Run);
            let Some(step) = root.step().filter(|step| step.at.up > 0) else {
                continue;
            };
            self.named.insert(step.id.clone());
            if matches!(root, Root::Step(_) | Root::StepInput(_)) {
                self.inputs.insert(step.id.clone());
            }
            if matches!(root, Root::Step(_) | Root::Output(_)) {
                self.outputs.insert(step.id.clone());
            }
        }
    }
}
