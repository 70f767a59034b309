//! Reads a data directory of format 1, the first release's format, for migration, without changing it. Its files have
//! the current layout, and only the values in them differ.
//!
//! The events of a run begin in history, in sled or in the journal, and may continue in the journal. A first pass finds
//! out where, by the same rules as recovery. A second pass yields the runs one by one.

use std::path::Path;

use crane_core::{RunId, Seq};

use super::tools::Tools;
use crate::embedded::frame::Fields;
use crate::embedded::layout::remove_all;
use crate::embedded::live::RunMap;
use crate::embedded::record::{self, Image, Record};
use crate::embedded::snapshots::{Cursor, Snapshots};
use crate::embedded::verify::copy::copy_dir;
use crate::embedded::{Options, export, rebuild, rewound, scan, segments};
use crate::{Error, Summary, codec, format1, history};

/// Where the first events of a run are.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Base {
    History,
    Snapshot,
    Journal,
}

/// A run whose events are not all in history.
struct Live {
    base: Base,
    summary: Summary,
    /// The run's events in the journal, which follow those of its `Base`.
    tail: Vec<u8>,
}

/// The runs of a directory.
pub(super) struct Source<'a> {
    options: &'a Options,
    /// A copy of the sled database, since opening sled changes its files.
    snapshots: Snapshots,
    /// For each run in history: the index of its last record among all records, and its last sequence number.
    history: RunMap<(u64, Seq)>,
    live: RunMap<Live>,
}

impl<'a> Source<'a> {
    /// Finds the runs in the directory of `options`, and reads the data of its tools. Temporary copies go into `work`.
    pub(super) fn read(options: &'a Options, work: &Path) -> Result<(Self, Tools), Error> {
        let (snapshots, cursor) = open_snapshots(options, &work.join("snapshots"))?;
        let (mut ended, mut number) = (RunMap::default(), 0);
        let damages = history::each_record(&options.dir.join("history"), |head, _| {
            let (run, summary) = format1::finished(head)?;
            number += 1;
            ended.insert(run, (number, summary.seq));
            Ok(())
        })?;
        for damage in damages {
            let error = Error::Corrupt {
                file: damage.file,
                offset: damage.offset,
                detail: format!("{}; {ADVICE}", damage.detail),
            };
            accept(options, error)?;
        }
        let mut source = Self {
            options,
            snapshots,
            history: ended,
            live: RunMap::default(),
        };
        let mut tools = source.read_snapshots()?;
        source.read_journal(cursor, &mut tools)?;
        Ok((source, tools))
    }

    fn read_snapshots(&mut self) -> Result<Tools, Error> {
        let mut tools = Tools::default();
        self.snapshots.each(|key, row| {
            let value = self.snapshots.check(key, row)?;
            match key {
                b"mtools" => tools.lsn = Fields(value).u64().ok_or_else(|| malformed(key))?,
                [b't', key @ ..] => tools.load(key, value)?,
                [b'r', ..] => {
                    let (run, image) = snapshot(key, value)?;
                    let live = Live {
                        base: Base::Snapshot,
                        summary: format1::summary(image.summary)?,
                        tail: Vec::new(),
                    };
                    let ended = self.history.get(&run);
                    if ended.is_none_or(|(_, seq)| *seq < live.summary.seq) {
                        self.live.insert(run, live);
                    }
                }
                _ => {}
            }
            Ok(())
        })?;
        Ok(tools)
    }

    fn read_journal(&mut self, cursor: Cursor, tools: &mut Tools) -> Result<(), Error> {
        let dir = self.options.dir.join("journal");
        let mut ids = segments::list(&dir)?;
        ids.retain(|id| *id >= cursor.segment);
        // Runs whose first events cannot be found. That is an error unless they ended, in which case retention removed
        // them.
        let mut orphans = RunMap::<Option<Error>>::default();
        let mut found = scan::scan(&dir, &ids, Some(cursor.lsn), |segment, offset, frame| {
            let corrupt = |detail| Error::Corrupt {
                file: segments::path(&dir, segment).display().to_string(),
                offset,
                detail,
            };
            for (lsn, record) in (frame.lsn..).zip(record::records(frame.records)) {
                match record.map_err(corrupt)? {
                    Record::Boot(_) | Record::Payloads(..) | Record::Large(_) => {}
                    Record::Rows(_) if lsn < tools.lsn => {}
                    Record::Rows(bytes) => tools.apply(format1::tool_write(bytes)?),
                    Record::Retired(retired) => {
                        for run in retired.runs() {
                            self.live.remove(&run);
                            orphans.remove(&run);
                            if lsn >= tools.lsn {
                                tools.forget_run(run);
                            }
                        }
                    }
                    Record::Append(run, image) => {
                        let summary = format1::summary(image.summary)?;
                        let is_ended = summary.status.is_ended();
                        if orphans.contains_key(&run) || !self.append(run, &image, summary) {
                            let detail = format!("the first events of run {run} are nowhere");
                            let error = corrupt(format!("{detail}; {ADVICE}"));
                            orphans.insert(run, (!is_ended).then_some(error));
                        }
                    }
                }
            }
            Ok(())
        })?;
        found.expect(cursor, &ids);
        if let Some(damage) = found.damage {
            accept(self.options, damage.into_error(&dir))?;
        }
        for (run, error) in orphans {
            match error {
                Some(error) => accept(self.options, error)?,
                None => {
                    self.live.remove(&run);
                    tools.forget_run(run);
                }
            }
        }
        Ok(())
    }

    /// Adds events of the journal; `false` if they do not follow those that are known.
    fn append(&mut self, run: RunId, image: &Image<'_>, summary: Summary) -> bool {
        let (base, known) = match (self.live.get(&run), self.history.get(&run)) {
            (Some(live), _) => (live.base, live.summary.seq),
            (None, Some((_, seq))) => (Base::History, *seq),
            (None, None) => (Base::Journal, Seq(0)),
        };
        if summary.seq <= known {
            return true;
        }
        if image.expected != known {
            return false;
        }
        let earlier = self.live.remove(&run);
        let mut tail = earlier.map(|live| live.tail).unwrap_or_default();
        tail.extend_from_slice(image.events);
        let live = Live {
            base,
            summary,
            tail,
        };
        self.live.insert(run, live);
        true
    }

    /// Hands each run to `visit`, with its summary and all its events. Those of history come first and in its order,
    /// on which retention relies.
    pub(super) fn each_run(
        mut self,
        mut visit: impl FnMut(RunId, Summary, &[u8]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut number = 0;
        history::each_record(&self.options.dir.join("history"), |head, events| {
            let (run, summary) = format1::finished(head)?;
            number += 1;
            if self.history.get(&run) != Some(&(number, summary.seq)) {
                return Ok(());
            }
            match self.live.get(&run) {
                None => visit(run, summary, events),
                Some(live) if live.base == Base::History => {
                    visit(run, live.summary.clone(), &[events, &live.tail].concat())
                }
                Some(_) => Ok(()),
            }
        })?;
        self.snapshots.each(|key, row| {
            if key.first() != Some(&b'r') {
                return Ok(());
            }
            let (run, image) = snapshot(key, self.snapshots.check(key, row)?)?;
            match self.live.get(&run) {
                Some(live) if live.base == Base::Snapshot => {
                    let events = [image.events, &live.tail].concat();
                    visit(run, live.summary.clone(), &events)
                }
                _ => Ok(()),
            }
        })?;
        self.live.retain(|_, live| live.base == Base::Journal);
        let mut rest = Vec::from_iter(self.live);
        rest.sort_unstable_by_key(|(run, live)| (live.summary.created_at, *run));
        rest.into_iter()
            .try_for_each(|(run, live)| visit(run, live.summary, &live.tail))
    }
}

const ADVICE: &str = "restore the file, or accept the loss with store.accept_corruption";

/// Fails with `damage`, unless the operator has accepted the loss.
fn accept(options: &Options, damage: Error) -> Result<(), Error> {
    if !options.accept_corruption {
        return Err(damage);
    }
    rewound::accept_loss(&options.dir)?;
    tracing::error!(%damage, "damaged data is not migrated, as was asked for");
    Ok(())
}

/// Opens a copy of sled in `copy`, or builds one from the last export if sled is damaged. Also returns the position
/// from which the journal must be read.
fn open_snapshots(options: &Options, copy: &Path) -> Result<(Snapshots, Cursor), Error> {
    let opened = copy_dir(&options.dir.join("snapshots"), copy).and_then(|()| {
        let snapshots = Snapshots::open(copy)?;
        snapshots.check_rows()?;
        Ok(snapshots.cursor()?.map(|cursor| (snapshots, cursor)))
    });
    match opened {
        Ok(Some(opened)) => return Ok(opened),
        Ok(None) => {}
        Err(error) if rebuild::is_damage(&error) => {
            tracing::error!(%error, "the snapshots are lost; the last export and the journal replace them");
        }
        Err(error) => return Err(error),
    }
    remove_all(copy)?;
    let (snapshots, mut cursor) = (Snapshots::open(copy)?, Cursor::START);
    if let Some(export) = export::latest(&options.dir.join("export"))? {
        match export::rebuild(&export.path, &snapshots, &Default::default()) {
            Err(error @ Error::Corrupt { .. }) => accept(options, error)?,
            rebuilt => rebuilt?,
        }
        cursor = export.cursor;
    }
    cursor.reaches = cursor.lsn;
    Ok((snapshots, cursor))
}

/// The run in a row of sled.
fn snapshot<'v>(key: &[u8], value: &'v [u8]) -> Result<(RunId, Image<'v>), Error> {
    let run = key[1..].try_into().ok().map(RunId::from_bytes);
    run.zip(record::image(value)).ok_or_else(|| malformed(key))
}

fn malformed(key: &[u8]) -> Error {
    codec::damaged("snapshots", 0, format!("the row {key:02x?} is malformed"))
}
