//! The stored form of threads. All rows are in one large table. `LINE` is the id of a thread's queue, and `N` is the
//! number of a message. A *place* is a run's entry in the queue, the *holder* is the run whose turn it is, and an ended
//! run is *settled* when its turn is saved here.
//!
//! ```text
//!   of/LINE/head                   names, counts and the holder; every write expects it
//!   of/LINE/state                  or its pieces, in state/order and state/PIECE
//!   of/LINE/entry/N                the place of a run that waits
//!   of/LINE/delayed/RUN            that of a run which has no number yet
//!   of/LINE/time/TIME/REVISION     the id of such a run, in the order in which they get their numbers
//!   of/LINE/turn/N                 what outlives its run; large values are in input/N and result/N
//!   of/LINE/open/N                 a message that no completed turn has got; its steps are in work/N
//!   of/LINE/sent/HASH              the number of the turn that has the message of a page with this id
//!   of/LINE/gone/RUN               for erasing, a run without a turn: it was never due, or its thread has expired
//!   spare/RUN                      the place of every run that is not settled; keeps it from retention
//!   file/FILE/KEY                  the row KEY names this file
//!   named/NAME/KEY/LINE            for listing, unless it is blank
//!   tenant/HASH/NAME/KEY/LINE      for listing and erasing the threads of one tenant
//!   due/TIME/LINE                  when to look whether the thread has expired
//!   passes                         a chat pass has been made, so erasing leaves the rows below
//!   erased/ID                      the last job that has erased a thread or a tenant, while a chat pass can be older
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crane_core::budget::BudgetKind;
use crane_core::tenant::Tenant;
use crane_core::{Json, Round, Run, RunId, RunStatus, Timestamp, ToolName, limits};
use crane_store::tables::{SPARE_PREFIX, THREADS};
use crane_store::{Error, Table};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::earlier::EarlierTurn;
use crate::triggers::concurrency::local::RunRound;

pub(super) const LINES: &str = "of/";
pub(super) const DUE: &str = "due/";
pub(super) const ERASED: &str = "erased/";
pub(super) const PASSES: &str = "passes";

/// Rows to put or to delete.
pub(super) type Rows = BTreeMap<String, Option<Json>>;

/// The small main row of a thread. Every write is conditional on it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Head {
    /// Grows with every change. It follows the clock, so it also grows when the thread is deleted and made again.
    pub(super) revision: i64,
    /// Empty if there is no such thread.
    pub(super) name: Arc<str>,
    pub(super) key: Arc<str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) tenant: Option<Arc<str>>,
    pub(super) keep_us: u64,
    pub(super) created_at: Timestamp,
    pub(super) updated_at: Timestamp,
    /// When to check whether the thread has expired. It is the time in the thread's key under [`DUE`].
    pub(super) due: i64,
    /// The highest number so far.
    pub(super) last: u64,
    /// The highest number of a settled run that has had its turn.
    pub(super) admitted: u64,
    /// The rows of the numbers up to this one are dead: nothing reads them, and they are being deleted.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) cleared: u64,
    /// The messages that have a number.
    pub(super) turns: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) holder: Option<Place>,
    /// The counts of the rows `entry`, `delayed` and `open`.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) waiting: usize,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) delayed: usize,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) open: usize,
    pub(super) has_state: bool,
    /// The turns whose calls later ones must know, the oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) earlier_turns: Vec<EarlierTurn>,
    #[serde(flatten)]
    pub(super) extras: Extras,
    /// The job that is erasing the thread. It is ignored once that job has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) erasing: Option<RunId>,
}

/// The kinds of rows that most threads lack, and that a change then need not look for.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Extras {
    /// Whether its state is in pieces.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) has_pieces: bool,
    /// Whether any of its rows has ever named a file.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) has_files: bool,
    /// Whether it has ever had a row `sent`.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) has_sent: bool,
}

impl Head {
    pub(super) fn exists(&self) -> bool {
        !self.name.is_empty()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.holder.is_none() && self.waiting == 0 && self.delayed == 0
    }

    /// Whether users see it as a thread that was never written to.
    pub(super) fn is_blank(&self) -> bool {
        self.is_idle() && self.turns == 0 && !self.has_state
    }

    pub(super) fn holds(&self, run: RunId) -> bool {
        self.holder.as_ref().is_some_and(|holder| holder.run == run)
    }

    pub(super) fn keep(&self) -> Duration {
        Duration::from_micros(self.keep_us)
    }

    /// `None` while a turn is open or delayed.
    pub(super) fn expires_at(&self) -> Option<Timestamp> {
        self.is_idle().then(|| self.updated_at.after(self.keep()))
    }

    pub(super) fn has_expired(&self, now: Timestamp) -> bool {
        self.expires_at().is_some_and(|at| at <= now)
    }

    /// Its keys in the list of all threads, and in that of its tenant.
    pub(super) fn listings(&self, line: RunId) -> impl Iterator<Item = String> + use<> {
        let key: String = self.key.chars().take(limits::THREAD_SORTED_CHARS).collect();
        let rest = format!("{}/{}/{line}", self.name, plain(&key));
        let of_tenant = self.tenant.as_deref().map(|name| listing(Some(name)));
        let lists = std::iter::once(listing(None)).chain(of_tenant);
        lists.map(move |list| list + &rest)
    }
}

/// The entry of a run in its thread's queue. It is written before the run, or its retry, is created.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Place {
    pub(super) line: RunId,
    pub(super) run: RunId,
    pub(super) round: Round,
    /// The sequence number; `None` until the run is due and has the slots of its concurrency keys.
    pub(super) number: Option<u64>,
    pub(super) since: Timestamp,
    /// The epoch of the run's shard in which the round is to begin.
    pub(super) epoch: u64,
    /// Whether another turn took this message, and both were settled together. It has left the queue, but its run has
    /// yet to end with that turn's outcome.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) is_taken: bool,
    /// Set while the run waits only for its due time: that time, and the head's revision when it entered, which breaks
    /// ties.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) due: Option<(Timestamp, i64)>,
}

impl Place {
    pub(super) fn round(&self) -> RunRound {
        (self.run, self.round)
    }
}

/// A message, and what became of it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Turn {
    pub(super) run: RunId,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) workflow: Option<ToolName>,
    pub(super) status: RunStatus,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) input: Option<Json>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) result: Option<Json>,
    /// Whether `input` and `result` are stored in rows of their own.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) is_apart: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) error: Option<Arc<str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) joined: Option<RunId>,
    pub(super) created_at: Timestamp,
    pub(super) completed_at: Option<Timestamp>,
    /// In billionths of a dollar; `None` if a model had no price.
    pub(super) cost: Option<u64>,
    /// The id of the message, if a chat page sent it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) message: Option<Arc<str>>,
    /// The ids of the messages of pages that have answered its questions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) answers: Vec<Arc<str>>,
    /// The turn before it, if it regenerates or edits that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) replaces: Option<RunId>,
    /// Whether a later turn that regenerates or edits this one has been settled.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) is_replaced: bool,
}

impl Turn {
    /// The turn of a run. Its values may be payload references.
    pub(super) fn of(run: &Run) -> Self {
        let workflow = run.plan.as_ref().and_then(|plan| plan.only_workflow());
        Self {
            run: run.id,
            workflow: workflow.cloned(),
            status: run.status(),
            input: run.accepted.as_ref().map(|run| run.input.clone()),
            result: run.result.clone(),
            is_apart: false,
            error: run.error.clone(),
            joined: run.joined(),
            created_at: run.created_at,
            completed_at: run.completed_at,
            cost: run.spent(None).and_then(|spent| spent.of(BudgetKind::Usd)),
            message: run.sent().map(|sent| sent.id.clone()),
            answers: Vec::from_iter(run.sent_answers().iter().map(|answer| answer.id.clone())),
            replaces: run.sent().and_then(|sent| sent.replaces),
            is_replaced: false,
        }
    }

    /// Gives this message the status, result and error of the turn `by`, which took it.
    pub(super) fn taken_by(self, by: &Self) -> Self {
        Self {
            status: by.status,
            result: by.result.clone(),
            error: by.error.clone(),
            joined: Some(by.run),
            completed_at: by.completed_at,
            ..self
        }
    }

    /// The ids of all messages of pages that it has.
    pub(super) fn sent(&self) -> impl Iterator<Item = &Arc<str>> {
        self.message.iter().chain(&self.answers)
    }

    pub(super) fn size(&self) -> usize {
        self.input.iter().chain(&self.result).map(Json::size).sum()
    }
}

/// A message that no completed turn has handled.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Open {
    pub(super) run: RunId,
    pub(super) joined: Option<RunId>,
}

/// What the run of an unhandled message did before it ended.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Work {
    pub(super) steps: Vec<Finished>,
    pub(super) unknown: Vec<Unknown>,
    /// The conversations of the agents that continued the thread in this run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) agents: Option<Json>,
}

/// A call that has completed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Finished {
    pub(super) step: String,
    pub(super) name: ToolName,
    pub(super) input: Option<Json>,
    pub(super) output: Option<Json>,
    pub(super) undone: bool,
}

/// A call whose outcome is unknown.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Unknown {
    pub(super) step: String,
    pub(super) name: ToolName,
    pub(super) input: Option<Json>,
}

/// The kinds of rows that a thread has for each number.
#[derive(Clone, Copy, Debug)]
pub(super) enum Numbered {
    Entry,
    Turn,
    Input,
    Result,
    Open,
    Work,
}

impl Numbered {
    pub(super) fn prefix(self, line: RunId) -> String {
        key(
            line,
            match self {
                Self::Entry => "entry/",
                Self::Turn => "turn/",
                Self::Input => "input/",
                Self::Result => "result/",
                Self::Open => "open/",
                Self::Work => "work/",
            },
        )
    }

    pub(super) fn key(self, line: RunId, number: u64) -> String {
        format!("{}{number:012}", self.prefix(line))
    }
}

pub(super) fn table() -> Table {
    Table::shared(THREADS)
}

/// The key of a row of one thread.
pub(super) fn key(line: RunId, rest: &str) -> String {
    format!("{LINES}{line}/{rest}")
}

pub(super) fn spare_key(run: RunId) -> String {
    format!("{SPARE_PREFIX}{run}")
}

pub(super) fn due_key(line: RunId, due: i64) -> String {
    format!("{DUE}{due:020}/{line}")
}

/// The prefix of the list of a tenant's threads, or of all.
pub(super) fn listing(tenant: Option<&str>) -> String {
    match tenant {
        Some(name) => format!("tenant/{}/", Tenant::new(name).hash_text()),
        None => "named/".to_owned(),
    }
}

/// The id with which a key ends.
pub(super) fn id_in(key: &str) -> Option<RunId> {
    key.rsplit('/').next()?.parse().ok()
}

/// A text as a part of a key, which also needs no escapes in a URL.
pub(super) fn plain(text: &str) -> String {
    let is_plain = |char: char| char.is_ascii_alphanumeric() || "_-./".contains(char);
    text.replace(|char| !is_plain(char), "_")
}

pub(super) fn row(value: &impl Serialize) -> Result<Json, Error> {
    let text = serde_json::to_string(value).map_err(|error| invalid(&error))?;
    Ok(Json::from_string(text))
}

pub(super) fn parse<T: DeserializeOwned>(row: &Json) -> Result<T, Error> {
    serde_json::from_str(row.as_str()).map_err(|error| invalid(&error))
}

fn invalid(error: &serde_json::Error) -> Error {
    Error::Fatal(format!("invalid row of a thread: {error}").into())
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
