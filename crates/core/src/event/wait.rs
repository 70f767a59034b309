//! The kinds of waits: the reasons for which a step or a run cannot continue. A *place* is a concurrency slot, and a
//! *turn* is one iteration of a step that repeats. A workflow's function has *left its record* when its replay no
//! longer makes the recorded calls.

use std::str::FromStr;

use crate::names::named;

/// What a step waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum WaitKind {
    /// A time.
    Time,
    /// A signal.
    Signal,
    /// A person's yes or no.
    Approval,
    /// A person's answer.
    Ask,
    /// The next attempt, or the next turn.
    Retry,
    /// A tool whose breaker is open.
    Breaker,
    /// A tool that has used up its rate, or has asked for a pause.
    Rate,
    /// A free place of a tool.
    AllBusy,
    /// A worker that serves the tool.
    NoWorker,
    /// Room in a budget.
    Budget,
    /// A child run.
    Child,
    /// The end of a pause.
    Paused,
    /// A place of a concurrency key, or the end of the previous run of a schedule. Only runs wait for it.
    Concurrency,
    /// A person's decision about a function that has left its record.
    Diverged,
}

impl WaitKind {
    /// All kinds.
    pub const ALL: [Self; 14] = [
        Self::Time,
        Self::Signal,
        Self::Approval,
        Self::Ask,
        Self::Retry,
        Self::Breaker,
        Self::Rate,
        Self::AllBusy,
        Self::NoWorker,
        Self::Budget,
        Self::Child,
        Self::Paused,
        Self::Concurrency,
        Self::Diverged,
    ];

    /// The kinds that end when somebody sends something. Stores number them in this order, so that new ones
    /// go to the end.
    pub const ANSWERABLE: [Self; 4] = [Self::Signal, Self::Approval, Self::Ask, Self::Diverged];

    /// Whether such a wait ends when somebody sends something.
    pub fn is_answerable(self) -> bool {
        Self::ANSWERABLE.contains(&self)
    }

    /// The kind as users read it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Time => "time",
            Self::Signal => "signal",
            Self::Approval => "approval",
            Self::Ask => "ask",
            Self::Retry => "retry",
            Self::Breaker => "breaker",
            Self::Rate => "rate",
            Self::AllBusy => "all_busy",
            Self::NoWorker => "no_worker",
            Self::Budget => "budget",
            Self::Child => "child",
            Self::Paused => "paused",
            Self::Concurrency => "concurrency",
            Self::Diverged => "diverged",
        }
    }
}

impl FromStr for WaitKind {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let known = Self::ALL.into_iter().find(|kind| kind.as_str() == name);
        known.ok_or_else(|| format!("must be one of {}", Self::ALL.map(Self::as_str).join(", ")))
    }
}

named!(WaitKind);
