//! The parsed form of a plain path in an expression, such as `steps.a.output.items[0].id`. Its *root* names a value of
//! the run (`steps.a.output`), and its *segments* are the keys and indexes that follow. A *turn* here is one iteration
//! of an `until` loop.

use std::fmt;

use crate::ids::{StepId, StepIndex};

/// Where a step is, seen from the step that names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StepRef {
    /// How many lists of steps further out it is; 0 for a step of the same list.
    pub up: u8,
    /// The step's position in that list.
    pub index: StepIndex,
}

/// A step as an expression names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StepName {
    /// Where it is.
    pub(crate) at: StepRef,
    /// Its id.
    pub(crate) id: StepId,
}

impl fmt::Display for StepName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.id.as_str().contains('-') {
            write!(f, "steps['{}']", self.id)
        } else {
            write!(f, "steps.{}", self.id)
        }
    }
}

/// Where a path begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Root {
    /// `input`
    Input,
    /// `run`
    Run,
    /// `run.id`
    RunId,
    /// `run.scheduled_at`
    ScheduledAt,
    /// `run.labels`
    Labels,
    /// `run.tenant`
    Tenant,
    /// `steps.X`
    Step(StepName),
    /// `steps.X.status`
    Status(StepName),
    /// `steps.X.output`
    Output(StepName),
    /// `steps.X.input`
    StepInput(StepName),
    /// `steps.X.error`
    StepError(StepName),
    /// A variable that is in scope only in some parts of a plan.
    Word(Word),
    /// `signals.X.url`
    SignalUrl(Box<str>),
}

/// A variable that is in scope only in some parts of a plan, such as `item` in a loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Word {
    /// `item`: the item of a `for_each`.
    Item,
    /// `index`: the position of that item in its list, from 0.
    Index,
    /// `turn`: the turn of an `until`, from 1.
    Turn,
    /// `last`: what the turn before gave; an empty object in the first.
    Last,
    /// `output`: what this turn gave; or in an undo, the output of its step.
    Output,
    /// `key`: in an undo, the idempotency key that its step has used.
    Key,
    /// `body`: in a hook, the body of the webhook.
    Body,
    /// `headers`: in a hook, its headers.
    Headers,
}

impl Word {
    /// All words.
    pub(crate) const ALL: [Self; 8] = [
        Self::Item,
        Self::Index,
        Self::Turn,
        Self::Last,
        Self::Output,
        Self::Key,
        Self::Body,
        Self::Headers,
    ];

    /// The word as it is written.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Item => "item",
            Self::Index => "index",
            Self::Turn => "turn",
            Self::Last => "last",
            Self::Output => "output",
            Self::Key => "key",
            Self::Body => "body",
            Self::Headers => "headers",
        }
    }

    /// The part of a plan in which the variable is in scope, in words.
    pub(crate) fn place(self) -> &'static str {
        match self {
            Self::Item | Self::Index => "inside a for_each",
            Self::Turn | Self::Last => "inside a loop with until",
            Self::Output => "in the condition of an until",
            Self::Key => "in an undo",
            Self::Body | Self::Headers => "in a hook",
        }
    }
}

impl Root {
    /// Whether the path can continue inside of a document.
    pub(super) fn is_document(&self) -> bool {
        match self {
            Self::Input
            | Self::Labels
            | Self::Output(_)
            | Self::StepInput(_)
            | Self::StepError(_) => true,
            Self::Word(word) => !matches!(word, Word::Index | Word::Turn),
            Self::Run
            | Self::RunId
            | Self::ScheduledAt
            | Self::Tenant
            | Self::Step(_)
            | Self::Status(_)
            | Self::SignalUrl(_) => false,
        }
    }

    /// The step that the path is about.
    pub(crate) fn step(&self) -> Option<&StepName> {
        match self {
            Self::Step(step)
            | Self::Status(step)
            | Self::Output(step)
            | Self::StepInput(step)
            | Self::StepError(step) => Some(step),
            Self::Input
            | Self::Run
            | Self::RunId
            | Self::ScheduledAt
            | Self::Tenant
            | Self::Labels
            | Self::Word(_)
            | Self::SignalUrl(_) => None,
        }
    }
}

impl fmt::Display for Root {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Input => f.write_str("input"),
            Self::Run => f.write_str("run"),
            Self::RunId => f.write_str("run.id"),
            Self::ScheduledAt => f.write_str("run.scheduled_at"),
            Self::Labels => f.write_str("run.labels"),
            Self::Tenant => f.write_str("run.tenant"),
            Self::Step(step) => step.fmt(f),
            Self::Status(step) => write!(f, "{step}.status"),
            Self::Output(step) => write!(f, "{step}.output"),
            Self::StepInput(step) => write!(f, "{step}.input"),
            Self::StepError(step) => write!(f, "{step}.error"),
            Self::Word(word) => f.write_str(word.as_str()),
            Self::SignalUrl(name) => write!(f, "signals.{name}.url"),
        }
    }
}

/// One step of a path into a document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Segment {
    /// `.name` or `['name']`
    Key(Box<str>),
    /// `[0]`
    Index(usize),
}

impl fmt::Display for Segment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Key(key) => write!(f, ".{key}"),
            Self::Index(index) => write!(f, "[{index}]"),
        }
    }
}

/// A root, and the keys and indexes that follow it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Path {
    /// Where it begins.
    pub(crate) root: Root,
    /// The way from there.
    pub(crate) segments: Box<[Segment]>,
}

impl Path {
    /// The path as it is written, without what follows the first `depth` segments.
    pub(crate) fn prefix(&self, depth: usize) -> String {
        let mut text = self.root.to_string();
        for segment in self.segments.iter().take(depth) {
            text.push_str(&segment.to_string());
        }
        text
    }
}
