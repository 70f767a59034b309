//! Verifying a store: reads everything, changes nothing, and reports what is wrong as data. The store must not be open.
//!
//! It checks the checksums of the journal, of the snapshots and their export, of the files of ended runs (*history*),
//! and of the table of threads (the *large table*). Every run's events must all be there and be numbered without gaps,
//! and epochs must never fall. A run must not end twice without a retry in between, and its events in different places
//! must fit together as one run.
//!
//! Every payload that an event refers to (*names*) must exist, with the right hash and a reference of that run, or
//! still be in the journal. Every uploaded file must have its chunks.

pub(super) mod copy;
mod files;

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crane_core::run::Rewinds;
use crane_core::{Epoch, Event, RunId, Seq, Timestamp};

use super::frame::Frame;
use super::large::LargeTable;
use super::layout::{At, FORMAT_1, Layout, has_format, remove_all};
use super::live::RunMap;
use super::payloads::journaled::Unsaved;
use super::payloads::recipe::Contents;
use super::payloads::{Key, PayloadDir};
use super::record::{self, Image, Record};
use super::rewound::{self, Note};
use super::snapshots::{Cursor, Snapshots};
use super::{Options, backup, export, horizon, migration, scan, segments};
use crate::named::NamedPayloads;
use crate::{Error, RowWrite, codec, erasure, history};
use copy::{copy_dir, copy_place};
use files::{KnownFiles, rows_of};

/// Something that is wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The file or directory.
    pub file: String,
    /// Where in it, in bytes.
    pub offset: Option<u64>,
    /// The run it is about.
    pub run: Option<RunId>,
    /// What was found.
    pub detail: String,
}

/// What a verification has read and found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Frames of the journal.
    pub frames: u64,
    /// Records of the journal.
    pub records: u64,
    /// Runs, wherever they are.
    pub runs: usize,
    /// Events, wherever they are; one that is in several places counts for each.
    pub events: u64,
    /// Payloads that these events name; equal ones count once.
    pub payloads: u64,
    /// Their bytes.
    pub payload_bytes: u64,
    /// Files that were uploaded.
    pub files: u64,
    /// What is wrong; empty when the store is sound.
    pub findings: Vec<Finding>,
}

/// Verifies the store in `dir`. One of format 1 is migrated into a temporary directory, and that is verified.
///
/// # Errors
/// [`Error::InUse`] when it is open, [`Error::Io`] when it cannot be read, [`Error::Corrupt`] when
/// it is not the directory of a store this program knows. Damage inside is a finding.
pub fn verify(dir: &Path) -> Result<Report, Error> {
    Ok(verify_contents(dir)?.0)
}

/// Like [`verify`], but also returns the *rewinds* (possible or certain losses of acknowledged writes) that are
/// recorded in the store. A rewind that the next startup will record is included with the time `now`.
///
/// # Errors
/// As [`verify`].
pub fn verify_with_rewinds(dir: &Path, now: Timestamp) -> Result<(Report, Rewinds), Error> {
    let (report, mut marks) = verify_contents(dir)?;
    if let Some(note) = Note::read(dir)? {
        marks.mark(now, note.extent, &note.cause);
    }
    Ok((report, marks))
}

fn verify_contents(dir: &Path) -> Result<(Report, Rewinds), Error> {
    let layout = Layout::inspect(dir)?;
    if has_format(dir, FORMAT_1) {
        return Ok((verify_migrated(dir)?, Rewinds::default()));
    }
    migration::finish(dir, &Default::default())?;
    super::copy::install(dir, &Default::default())?;
    let mut check = Check::default();
    check.report.findings = backup::missing_files(dir)?;
    check.history(&layout.history(), horizon::read(dir)?.as_ref())?;
    check.snapshots(&layout.snapshots())?;
    check.exports(&layout.export())?;
    let large = LargeTable::open(&Options::new(dir, Arc::new(|| Timestamp(0))));
    for error in large.map_or_else(|error| vec![error], |table| table.verify()) {
        check.damage(error)?;
    }
    // Keep these payloads apart from the journal's, where a removed run may have the same id as one of these runs.
    let mut elsewhere = std::mem::take(&mut check.named);
    let dir = PayloadDir(layout.payloads());
    check.journal(&layout.journal(), &dir)?;
    // The records of erased runs stay in history, but their payloads are gone.
    for run in &check.erased {
        elsewhere.0.remove(run);
        check.known.remove(run);
    }
    check.unsaved.choose_recipes(&dir);
    let unsaved = super::Mutex::new(check.unsaved);
    for payload in NamedPayloads::distinct([elsewhere, check.named]) {
        let hash = payload.hash;
        let (whole, recipe) = (dir.content(hash), dir.path(Key::Recipe(hash)));
        let path = if recipe.exists() && !whole.exists() {
            recipe
        } else {
            whole
        };
        let read = Contents(&dir, &unsaved).read(hash, &(0..usize::MAX));
        let has_reference = |run| {
            super::lock(&unsaved).has(run, hash)
                || dir.reference(hash, run, payload.bytes as u64).exists()
        };
        payload.check(
            &path.to_string_lossy(),
            read,
            has_reference,
            &mut check.report,
        )?;
    }
    check.files.check(&dir, &mut check.report)?;
    check.report.runs = check.known.len();
    Ok((check.report, check.rewinds))
}

fn verify_migrated(dir: &Path) -> Result<Report, Error> {
    // With the clock at 0, no run is old enough for retention.
    let mut options = Options::new(dir, Arc::new(|| Timestamp(0)));
    options.retention.bytes = u64::MAX;
    let work = copy_place();
    let verified = migration::convert(&options, &work).and_then(|migrated| verify(&migrated));
    remove_all(&work)?;
    verified.or_else(|error| {
        let mut check = Check::default();
        check.damage(error)?;
        Ok(check.report)
    })
}

/// What is known of a run so far.
#[derive(Clone, Copy, Debug, Default)]
struct Known {
    last: Seq,
    ended: bool,
}

/// What the journal holds of a run.
#[derive(Clone, Copy, Debug)]
struct InJournal {
    track: Track,
    first: Seq,
    ended: bool,
    segment: u32,
    offset: u64,
}

/// The progress through a sequence of events.
#[derive(Clone, Copy, Debug)]
struct Track {
    last: Seq,
    /// Whether the round has had its terminal event; `None` where the beginning was not read.
    terminal: Option<bool>,
}

#[derive(Default)]
struct Check {
    report: Report,
    known: RunMap<Known>,
    /// The last events of the runs in history that ended before the horizon; the journal may reopen one.
    expired: RunMap<Seq>,
    in_journal: RunMap<InJournal>,
    named: NamedPayloads,
    /// The payloads whose files the next start will write.
    unsaved: Unsaved,
    files: KnownFiles,
    /// The runs that have an erasure's tombstone (*mark*).
    erased: HashSet<RunId>,
    rewinds: Rewinds,
    epoch: Epoch,
    /// The journal's cursor according to the snapshots, if they can be read.
    cursor: Option<Cursor>,
}

impl Check {
    fn find(&mut self, file: &Path, offset: Option<u64>, run: Option<RunId>, detail: String) {
        self.report.findings.push(Finding {
            file: file.display().to_string(),
            offset,
            run,
            detail,
        });
    }

    /// Records damage as a finding, and returns any other error.
    fn damage(&mut self, error: Error) -> Result<(), Error> {
        match error {
            Error::Corrupt {
                file,
                offset,
                detail,
            } => {
                self.find(Path::new(&file), Some(offset), None, detail);
                Ok(())
            }
            Error::Schema { .. } => {
                self.find(Path::new(""), None, None, error.to_string());
                Ok(())
            }
            other => Err(other),
        }
    }

    fn history(&mut self, dir: &Path, horizon: Option<&horizon::Horizon>) -> Result<(), Error> {
        let mut expired = RunMap::default();
        let damages = history::verify(dir, |finished| {
            // Retention removed this run, so its payloads may be gone, and another run may have its id.
            if horizon.is_some_and(|horizon| horizon.removes(finished.run, &finished.summary)) {
                expired.insert(finished.run, finished.summary.seq);
                return;
            }
            let (run, last) = (finished.run, finished.summary.seq);
            let mut track = Track {
                last: Seq(0),
                terminal: Some(false),
            };
            self.events(dir, None, run, &mut track, &finished.events.bytes);
            if track.last != last || track.terminal != Some(true) {
                let detail = format!(
                    "its record ends with event {} of {last}, terminal: {:?}",
                    track.last, track.terminal
                );
                self.find(dir, None, Some(run), detail);
            }
            let known = self.known.entry(run).or_default();
            let before = known.last;
            *known = Known { last, ended: true };
            // A repeated write leaves the same record twice, which is not damage.
            if before > last {
                let detail =
                    format!("a record up to event {before} is followed by one up to {last}");
                self.find(dir, None, Some(run), detail);
            }
        })?;
        self.expired = expired;
        for damage in damages {
            let file = PathBuf::from(damage.file);
            self.find(&file, Some(damage.offset), None, damage.detail);
        }
        Ok(())
    }

    fn snapshots(&mut self, dir: &Path) -> Result<(), Error> {
        // Opening sled writes, so a copy is opened.
        let copy = copy_place();
        let outcome = copy_dir(dir, &copy).and_then(|()| {
            let snapshots = Snapshots::open(&copy)?;
            // `check_all` reports a damaged cursor.
            self.cursor = snapshots.cursor().ok().flatten();
            let rows = rows_of(&snapshots);
            self.files = KnownFiles::of(&rows);
            self.rewinds = rewound::marks_in(&rows)?;
            let marks = erasure::marks(|query| rows.rows(query));
            self.erased = marks.into_iter().map(|(run, _)| run).collect();
            snapshots.check_all(|row| match row {
                Ok((run, image)) => self.snapshot(dir, run, &image),
                Err(error) => self.find(dir, None, None, error.to_string()),
            })
        });
        fs::remove_dir_all(&copy).at("cannot remove", &copy)?;
        match outcome {
            Ok(()) => Ok(()),
            Err(Error::Corrupt { detail, .. }) => {
                self.find(dir, None, None, detail);
                Ok(())
            }
            Err(Error::Io { context, source }) if context.contains("crane-check") => {
                self.find(dir, None, None, format!("sled does not open: {source}"));
                Ok(())
            }
            Err(error) => self.damage(error),
        }
    }

    fn snapshot(&mut self, dir: &Path, run: RunId, image: &Image<'_>) {
        let summary = match image.summary() {
            Ok(summary) => summary,
            Err(error) => return self.find(dir, None, Some(run), error.to_string()),
        };
        let mut track = Track {
            last: Seq(0),
            terminal: Some(false),
        };
        self.events(dir, None, run, &mut track, image.events);
        if track.last != summary.seq {
            let detail = format!(
                "its snapshot ends with event {} of {}",
                track.last, summary.seq
            );
            self.find(dir, None, Some(run), detail);
        }
        let known = self.known.entry(run).or_default();
        if summary.seq > known.last {
            known.last = summary.seq;
            known.ended = summary.status.is_ended();
        }
    }

    fn exports(&mut self, dir: &Path) -> Result<(), Error> {
        for path in export::list(dir)? {
            if let Err(error) = export::read(&path, |_, _| Ok(())) {
                self.damage(error)?;
            }
        }
        Ok(())
    }

    fn journal(&mut self, dir: &Path, payloads: &PayloadDir) -> Result<(), Error> {
        let ids = segments::list(dir)?;
        let scanned = scan::scan(dir, &ids, None, |segment, offset, frame| {
            self.frame(dir, payloads, segment, offset, frame);
            Ok(())
        });
        match scanned {
            Ok(mut found) => {
                if let Some(cursor) = self.cursor {
                    found.expect(cursor, &ids);
                }
                if let Some(damage) = found.damage {
                    self.damage(damage.into_error(dir))?;
                }
            }
            Err(error) => self.damage(error)?,
        }
        for (run, journal) in std::mem::take(&mut self.in_journal) {
            let known = self.known.entry(run).or_default();
            let before = known.last;
            if journal.track.last > before {
                *known = Known {
                    last: journal.track.last,
                    ended: journal.ended,
                };
            }
            // An ended run may have been removed by retention while the journal still had its end.
            let before = before.max(self.expired.get(&run).copied().unwrap_or_default());
            if journal.first > before && !journal.ended {
                let path = segments::path(dir, journal.segment);
                let detail = format!(
                    "the journal continues after event {}, and only {before} events are known before",
                    journal.first
                );
                self.find(&path, Some(journal.offset), Some(run), detail);
            }
        }
        Ok(())
    }

    fn frame(
        &mut self,
        dir: &Path,
        payloads: &PayloadDir,
        segment: u32,
        offset: u64,
        frame: Frame<'_>,
    ) {
        let path = segments::path(dir, segment);
        self.report.frames += 1;
        let mut count = 0;
        for record in record::records(frame.records) {
            count += 1;
            let problem = match record {
                Ok(Record::Boot(epoch)) => {
                    let before = std::mem::replace(&mut self.epoch, epoch);
                    (epoch <= before).then(|| format!("epoch {epoch} follows epoch {before}"))
                }
                Ok(Record::Retired(retired)) => {
                    for run in retired.runs() {
                        self.in_journal.remove(&run);
                        self.named.0.remove(&run);
                        self.unsaved.forget(run);
                    }
                    None
                }
                Ok(Record::Payloads(batch)) => {
                    // A start reads nothing before the cursor.
                    if self.cursor.is_none_or(|cursor| cursor.segment <= segment) {
                        self.unsaved.replay(payloads, batch);
                    }
                    None
                }
                Ok(Record::Large(_)) => None,
                Ok(Record::Rows(bytes)) => codec::decode_row_write(bytes)
                    .and_then(|write| self.rows(&write))
                    .err()
                    .map(|error| error.to_string()),
                Ok(Record::Append(run, image)) => {
                    self.append(&path, segment, offset, run, &image);
                    None
                }
                Err(detail) => Some(detail),
            };
            if let Some(detail) = problem {
                self.find(&path, Some(offset), None, detail);
            }
        }
        if count != frame.count {
            let detail = format!(
                "a frame holds {count} records, its header has {}",
                frame.count
            );
            self.find(&path, Some(offset), None, detail);
        }
        self.report.records += u64::from(count);
    }

    /// Follows a write of rows in the journal.
    fn rows(&mut self, write: &RowWrite) -> Result<(), Error> {
        for (run, is_marked) in erasure::changed_marks(write) {
            match is_marked {
                true => self.erased.insert(run),
                false => self.erased.remove(&run),
            };
        }
        if let Some(marks) = rewound::marks_of(write)? {
            self.rewinds = marks;
        }
        self.files.apply(write)
    }

    fn append(&mut self, path: &Path, segment: u32, offset: u64, run: RunId, image: &Image<'_>) {
        let summary = match image.summary() {
            Ok(summary) => summary,
            Err(error) => return self.find(path, Some(offset), Some(run), error.to_string()),
        };
        let mut journal = self.in_journal.get(&run).copied().unwrap_or(InJournal {
            track: Track {
                last: image.expected,
                terminal: (image.expected == Seq(0)).then_some(false),
            },
            first: image.expected,
            ended: false,
            segment,
            offset,
        });
        if image.expected != journal.track.last {
            let detail = format!(
                "events after {} follow those up to {}",
                image.expected, journal.track.last
            );
            self.find(path, Some(offset), Some(run), detail);
            journal.track.last = image.expected;
        }
        self.events(path, Some(offset), run, &mut journal.track, image.events);
        if journal.track.last != summary.seq {
            let detail = format!("events end at {} of {}", journal.track.last, summary.seq);
            self.find(path, Some(offset), Some(run), detail);
        }
        journal.ended = summary.status.is_ended();
        self.in_journal.insert(run, journal);
    }

    /// Follows a sequence of events.
    fn events(
        &mut self,
        file: &Path,
        offset: Option<u64>,
        run: RunId,
        track: &mut Track,
        bytes: &[u8],
    ) {
        for record in codec::records(bytes) {
            let record = match record {
                Ok(record) => record,
                Err(error) => return self.find(file, offset, Some(run), error.to_string()),
            };
            self.report.events += 1;
            self.named.note(run, &record.event);
            if record.seq != track.last.next() {
                let detail = format!("event {} follows event {}", record.seq, track.last);
                self.find(file, offset, Some(run), detail);
            }
            track.last = record.seq;
            if matches!(record.event, Event::RunReopened { .. }) {
                if track.terminal == Some(false) {
                    let detail = format!("event {} reopens a run that had not ended", record.seq);
                    self.find(file, offset, Some(run), detail);
                }
                track.terminal = Some(false);
            }
            if record.event.is_terminal() {
                if track.terminal == Some(true) {
                    let detail = format!("event {} ends a round that had ended", record.seq);
                    self.find(file, offset, Some(run), detail);
                }
                track.terminal = Some(true);
            }
        }
    }
}
