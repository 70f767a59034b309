//! How the values of filters are written.

use crane_core::event::WaitKind;
use crane_core::score::Condition;
use crane_core::{RunId, RunStatus, Timestamp, limits};

/// What values a filter takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FilterKind {
    /// `true` or `false`.
    Flag,
    /// Any string.
    Text,
    /// The name of something.
    Name,
    /// A time.
    Time,
    /// The id of a run.
    Run,
    /// The beginning of the id of a run.
    IdPrefix,
    /// Statuses of runs.
    Status,
    /// Kinds of waits.
    Wait,
    /// Labels, each written NAME=VALUE.
    Label,
    /// Conditions on scores.
    Score,
}

impl FilterKind {
    /// Whether commas separate several values in one parameter.
    pub fn has_commas(self) -> bool {
        matches!(self, Self::Status | Self::Wait)
    }
}

/// A kind, and the function that reads one value.
type Syntax<T> = (FilterKind, fn(&str) -> Result<T, String>);

pub(super) const TEXT: Syntax<String> = (FilterKind::Text, |text| Ok(text.to_owned()));
pub(super) const FILLED: Syntax<String> = (FilterKind::Text, |text| {
    let filled = (!text.is_empty()).then(|| text.to_owned());
    filled.ok_or_else(|| "must not be empty".to_owned())
});
pub(super) const NAME: Syntax<String> = (FilterKind::Name, TEXT.1);
pub(super) const WAIT: Syntax<WaitKind> = (FilterKind::Wait, |text| {
    text.parse().map_err(|kinds| format!("{kinds}, outcome"))
});
pub(super) const FLAG: Syntax<bool> = (FilterKind::Flag, |text| {
    must(text.parse().ok(), "true or false")
});
pub(super) const TIME: Syntax<Timestamp> = (FilterKind::Time, |text| {
    must(text.parse().ok(), "a time such as 2026-01-31T08:00:00Z")
});
pub(super) const RUN: Syntax<RunId> = (FilterKind::Run, |text| {
    let id = text.parse().ok().filter(|_| text.len() == 36);
    must(id, "the id of a run")
});
pub(super) const ID_PREFIX: Syntax<String> = (FilterKind::IdPrefix, |text| {
    let is_part = |c: char| c.is_ascii_hexdigit() || c == '-';
    let prefix = (!text.is_empty() && text.chars().all(is_part)).then(|| text.to_owned());
    must(prefix, "the beginning of the id of a run")
});
pub(super) const STATUS: Syntax<RunStatus> = (FilterKind::Status, |text| {
    let names = RunStatus::ALL.map(RunStatus::as_str).join(", ");
    let status = RunStatus::ALL.into_iter().find(|one| one.as_str() == text);
    must(status, &format!("one of {names}, {}", super::HELD))
});
pub(super) const LABEL: Syntax<String> = (FilterKind::Label, |text| {
    let has_name = text.find('=').is_some_and(|end| end > 0);
    must(has_name.then(|| text.to_owned()), "written NAME=VALUE")
});
pub(super) const SCORE: Syntax<Condition> = (FilterKind::Score, |text| {
    text.parse().map_err(|problem| format!("has an {problem}"))
});

fn must<T>(value: Option<T>, rule: &str) -> Result<T, String> {
    value.ok_or_else(|| format!("must be {rule}"))
}

/// The field of a filter, which may be given once or be repeated.
pub(super) trait Slot<T> {
    fn is_unused(&self) -> bool;
    fn add(&mut self, syntax: Syntax<T>, text: &str) -> Result<(), String>;
}

impl<T> Slot<T> for Option<T> {
    fn is_unused(&self) -> bool {
        self.is_none()
    }

    fn add(&mut self, (_, read): Syntax<T>, text: &str) -> Result<(), String> {
        let earlier = self.replace(read(text)?);
        earlier.map_or(Ok(()), |_| Err("is given twice".to_owned()))
    }
}

impl<T> Slot<T> for Vec<T> {
    fn is_unused(&self) -> bool {
        self.is_empty()
    }

    fn add(&mut self, (kind, read): Syntax<T>, text: &str) -> Result<(), String> {
        if kind.has_commas() {
            let mut parts = text.split(',').filter(|part| !part.is_empty());
            return parts.try_for_each(|part| read(part).map(|value| self.push(value)));
        }
        let most = match kind {
            FilterKind::Score => limits::RUN_SCORES,
            _ => limits::LABELS,
        };
        if self.len() == most {
            return Err(format!("is given more than {most} times"));
        }
        read(text).map(|value| self.push(value))
    }
}
