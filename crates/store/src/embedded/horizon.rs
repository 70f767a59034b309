//! The *horizon*: retention's cutoff time in a store that is, or once was, replicated.
//!
//! All members must agree on which runs exist, but their history segments differ. So a command of the replicated log
//! moves the horizon, and every run that ended before that time is then gone. Its record stays in history until the
//! rest of its segment is gone too. The file `HORIZON` tells startup which records to skip.
//!
//! The command also lists the [unchecked](crate::erasure::unchecked) runs, which are *spared*: they stay although they
//! ended before the horizon.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crane_core::{RunId, RunStatus, Timestamp};

use super::layout::{At, replace_file};
use crate::{Error, Filter, Summary};

/// The name of the file.
pub(crate) const FILE: &str = "HORIZON";
/// The horizon before retention has removed anything.
pub(crate) const NONE: Timestamp = Timestamp(i64::MIN);
/// How long before its creation a run may seem to have ended, since the clocks of two nodes differ.
pub(crate) const CLOCK_SKEW: Duration = Duration::from_secs(60);

/// Which runs are gone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Horizon {
    /// The runs that ended before this time are gone.
    pub(crate) before: Timestamp,
    /// The runs that are kept anyway.
    pub(crate) spared: Arc<BTreeSet<RunId>>,
}

impl Default for Horizon {
    fn default() -> Self {
        Self {
            before: NONE,
            spared: Arc::default(),
        }
    }
}

impl Horizon {
    /// Whether the run with this summary is gone.
    pub(crate) fn removes(&self, run: RunId, summary: &Summary) -> bool {
        is_past(summary, self.before) && !self.spared.contains(&run)
    }
}

/// The horizon that the retention of one node asks for.
#[derive(Debug)]
pub(crate) struct Wanted {
    pub(crate) before: Timestamp,
    /// When the node asked, by its own clock.
    pub(crate) at: Timestamp,
    /// The runs to spare, with their end times.
    pub(crate) unchecked: BTreeMap<RunId, Timestamp>,
}

impl Default for Wanted {
    fn default() -> Self {
        Self {
            before: NONE,
            at: NONE,
            unchecked: BTreeMap::new(),
        }
    }
}

impl Wanted {
    /// The latest horizon that has to spare at most `most` runs, and those runs.
    pub(crate) fn sparing(&self, most: usize) -> (Timestamp, BTreeSet<RunId>) {
        let mut runs = Vec::from_iter(self.unchecked.iter().map(|(run, ended)| (*ended, *run)));
        runs.sort_unstable();
        let before = runs
            .get(most)
            .map_or(self.before, |(ended, _)| self.before.min(*ended));
        (
            before,
            runs.into_iter().take(most).map(|(_, run)| run).collect(),
        )
    }
}

/// A filter that finds all runs which ended before this time, and some more.
pub(crate) fn may_be_past(before: Timestamp) -> Filter {
    let ended = RunStatus::ALL
        .into_iter()
        .filter(|status| status.is_ended());
    Filter {
        statuses: ended.collect(),
        until: Some(before.after(CLOCK_SKEW)),
        ..Filter::default()
    }
}

/// Whether a run ended before the horizon.
pub(crate) fn is_past(summary: &Summary, horizon: Timestamp) -> bool {
    summary.status.is_ended() && summary.completed_at.unwrap_or(summary.created_at) < horizon
}

/// The horizon of the store in `root`; `None` if the store was never replicated.
pub(crate) fn read(root: &Path) -> Result<Option<Horizon>, Error> {
    let path = root.join(FILE);
    let text = match fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        read => read.at("cannot read", &path)?,
    };
    let number = text
        .split(' ')
        .next()
        .and_then(|number| number.parse().ok());
    let spared = Arc::new(
        text.lines()
            .skip(1)
            .filter_map(|run| run.parse().ok())
            .collect(),
    );
    match number
        .map(Timestamp)
        .map(|before| Horizon { before, spared })
    {
        Some(horizon) if lines(&horizon) == text => Ok(Some(horizon)),
        Some(_) | None => Err(Error::Corrupt {
            file: path.display().to_string(),
            offset: 0,
            detail: "its checksum is wrong".to_owned(),
        }),
    }
}

/// Stores a horizon. The journal must have retired all runs before it.
pub(crate) fn write(root: &Path, horizon: &Horizon) -> Result<(), Error> {
    replace_file(&root.join(FILE), &lines(horizon))
}

fn lines(horizon: &Horizon) -> String {
    let (micros, runs) = (horizon.before.0, horizon.spared.iter());
    let runs = String::from_iter(runs.map(|run| format!("{run}\n")));
    let sum = crc32c::crc32c(&[&micros.to_le_bytes(), runs.as_bytes()].concat());
    format!("{micros} {sum:08x}\n{runs}")
}
