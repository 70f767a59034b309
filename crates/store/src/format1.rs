//! Decodes format 1, in which the first release stored its values, and converts them to the current format. Only
//! migrations use this.
//!
//! ```text
//!   events of a run:  length u32 | version u16 | body, repeated
//!   anything else:    version u16 | body
//! ```
//!
//! A body is the bincode of one of the types here, so the order of their fields and variants must not change.

mod event;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::HashSet;

use crane_core::{Event, Json, Plan, Record, Round, RunId, RunStatus, Seq, Timestamp};
use serde::Deserialize;

use crate::codec::{self, damaged};
use crate::{Error, Receipt, RowWrite, Summary, Table};

const VERSION: u16 = 1;
/// The table of circuit breakers. Its rows are not migrated, so all breakers start closed.
pub(crate) const BREAKERS: &str = "crane.breakers";
/// The maximum number of plans that are cached as valid.
const VALID_PLANS: usize = 10_000;

/// Converts events.
#[derive(Debug, Default)]
pub(crate) struct Converter {
    /// Fingerprints of plans that load. Most runs share their plan with others, and compiling it takes the longest.
    valid: HashSet<u128>,
}

impl Converter {
    /// The events in `bytes`.
    pub(crate) fn records(&mut self, bytes: &[u8]) -> Result<Vec<Record>, Error> {
        let (mut records, mut rest) = (Vec::new(), bytes);
        while !rest.is_empty() {
            let cut = || damaged("events", bytes.len() - rest.len(), CUT.to_owned());
            let (length, behind) = rest.split_first_chunk().ok_or_else(cut)?;
            let length = u32::from_le_bytes(*length) as usize;
            let (record, behind) = behind.split_at_checked(length).ok_or_else(cut)?;
            let mut record = Record::from(get::<event::Record>("event", record)?);
            self.mark_plan(&mut record.event);
            records.push(record);
            rest = behind;
        }
        Ok(records)
    }

    fn mark_plan(&mut self, event: &mut Event) {
        let plan = match event {
            Event::RunAccepted(accepted) => accepted.plan.as_mut(),
            Event::RunPlanned { plan } => Some(plan),
            _ => None,
        };
        let Some(plan) = plan.filter(|plan| !self.valid.contains(&plan.fingerprint())) else {
            return;
        };
        if let Some(marked) = Plan::mark_if_outdated(plan) {
            *plan = marked;
            return;
        }
        if self.valid.len() == VALID_PLANS {
            self.valid.clear();
        }
        self.valid.insert(plan.fingerprint());
    }
}

const CUT: &str = "it is cut short";

#[derive(Deserialize)]
enum Status {
    Pending,
    Running,
    Waiting,
    Completed,
    Failed,
    Cancelled,
}

#[derive(Deserialize)]
struct StoredSummary {
    seq: u64,
    status: Status,
    round: u32,
    created_at: i64,
    completed_at: Option<i64>,
    wake_at: Option<i64>,
}

impl From<StoredSummary> for Summary {
    fn from(stored: StoredSummary) -> Self {
        Self {
            seq: Seq(stored.seq),
            status: match stored.status {
                Status::Pending => RunStatus::Pending,
                Status::Running => RunStatus::Running,
                Status::Waiting => RunStatus::Waiting,
                Status::Completed => RunStatus::Completed,
                Status::Failed => RunStatus::Failed,
                Status::Cancelled => RunStatus::Cancelled,
            },
            round: Round(stored.round),
            created_at: Timestamp(stored.created_at),
            completed_at: stored.completed_at.map(Timestamp),
            wake_at: stored.wake_at.map(Timestamp),
            waits: Box::default(),
            is_certain: false,
            usage: Default::default(),
            code_version: None,
        }
    }
}

/// The summary that `bytes` hold.
pub(crate) fn summary(bytes: &[u8]) -> Result<Summary, Error> {
    get::<StoredSummary>("summary", bytes).map(Summary::from)
}

/// The run and its summary, from what precedes its events in history.
pub(crate) fn finished(head: &[u8]) -> Result<(RunId, Summary), Error> {
    // The labels and the number of events are not needed, since the events contain them too.
    type Head<'a> = ([u8; 16], StoredSummary, Vec<(&'a str, &'a str)>, u32);
    let (run, summary, ..) = get::<Head<'_>>("finished run", head)?;
    Ok((RunId::from_bytes(run), summary.into()))
}

/// A write of a stateful tool, as the journal has it.
pub(crate) fn tool_write(bytes: &[u8]) -> Result<RowWrite, Error> {
    #[derive(Deserialize)]
    struct Stored {
        tool: String,
        run: Option<[u8; 16]>,
        key: String,
        rows: Vec<(String, Option<Json>)>,
        result: Json,
    }
    let stored: Stored = get("write of a tool", bytes)?;
    Ok(RowWrite {
        receipt: Some(Receipt {
            key: stored.key,
            run: stored.run.map(RunId::from_bytes),
            result: stored.result,
        }),
        ..RowWrite::new(
            Table::shared(stored.tool),
            stored.rows.into_iter().collect(),
        )
    })
}

/// A row or a remembered result of a tool, as sled has it: the write that stores it, and for a result its place in
/// the order of all results.
///
/// ```text
///   key:  'r' or 'k' | length of the tool's name u16 (big endian) | name | row's or idempotency key
/// ```
pub(crate) fn tool_item(key: &[u8], value: &[u8]) -> Result<(RowWrite, u64), Error> {
    let parts = || {
        let ([kind, length @ ..], rest) = key.split_first_chunk::<3>()?;
        let (tool, name) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
        Some((
            *kind,
            str::from_utf8(tool).ok()?,
            str::from_utf8(name).ok()?,
        ))
    };
    let malformed = || damaged("rows", 0, format!("the key {key:02x?} is malformed"));
    let (kind, tool, name) = parts().ok_or_else(malformed)?;
    let (mut write, name) = (RowWrite::new(Table::shared(tool), [].into()), name.into());
    match kind {
        b'r' => {
            write.rows.insert(name, Some(get("row", value)?));
            Ok((write, 0))
        }
        b'k' => {
            let (run, order, result): (Option<[u8; 16]>, u64, Json) = get("result", value)?;
            write.receipt = Some(Receipt {
                key: name,
                run: run.map(RunId::from_bytes),
                result,
            });
            Ok((write, order))
        }
        _ => Err(malformed()),
    }
}

/// The value that all of `bytes`, a version and a body, hold.
fn get<'a, T: Deserialize<'a>>(what: &'static str, bytes: &'a [u8]) -> Result<T, Error> {
    let Some((version, body)) = bytes.split_first_chunk() else {
        return Err(damaged(what, 0, CUT.to_owned()));
    };
    let version = u16::from_le_bytes(*version);
    if version != VERSION {
        return Err(Error::unknown_version(what, version, VERSION));
    }
    match codec::read(body) {
        Ok((value, used)) if used == body.len() => Ok(value),
        Ok((_, used)) => Err(damaged(what, used, "bytes follow its end".to_owned())),
        Err(error) => Err(damaged(what, 0, error.to_string())),
    }
}
