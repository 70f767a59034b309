//! The journal's files: fixed-size segments, prepared ahead and used over and over.
//!
//! ```text
//!    used: 5 6 7 8(active)      ready: 9 10        next: 11
//!          |                           ^
//!          `---- recycled: renamed ────┘ 11
//! ```
//!
//! A segment is written with zeros and synced before its first use: writing into allocated blocks
//! leaves fdatasync no metadata to commit (measured: half the time of an append). Zeroing one
//! competes with the journal for the disk, so it is done ahead, by the checkpointer; the journal
//! makes its own only when none is ready. A recycled segment keeps its old bytes: frames carry
//! their segment's id, and ids are never used twice.
//!
//! Files are named after the id they *will* have, so a roll needs no file operation at all: the
//! journal simply continues in the next file. Recovery takes trailing segments without a valid frame
//! as ready ones.

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use super::layout::{At, sync_dir};
use super::{Mutex, lock};
use crate::Error;
use crate::faults::Faults;

/// Unfinished segments have this name.
const UNFINISHED: &str = "zeroing.new";

/// A segment that can be written to.
#[derive(Debug)]
pub(crate) struct Segment {
    /// Its id.
    pub(crate) id: u32,
    /// Its file.
    pub(crate) file: File,
    /// Its bytes.
    pub(crate) size: u64,
    /// Where it is.
    pub(crate) path: PathBuf,
}

/// What is known of a segment in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Used {
    /// Number of its first record.
    pub(crate) first_lsn: u64,
    /// Its bytes.
    pub(crate) size: u64,
}

#[derive(Debug, Default)]
struct State {
    used: BTreeMap<u32, Used>,
    ready: VecDeque<Segment>,
    next: u32,
}

/// All segments of a journal.
#[derive(Debug)]
pub(crate) struct Segments {
    dir: PathBuf,
    size: u64,
    faults: Faults,
    state: Mutex<State>,
    /// Held while ids are given to files, so that they are given in order.
    making: Mutex<()>,
}

impl Segments {
    /// Segments of `size` bytes in `dir`, which holds those of `used` and, behind them, `ready`.
    pub(crate) fn new(
        dir: PathBuf,
        size: u64,
        faults: Faults,
        used: BTreeMap<u32, Used>,
        ready: VecDeque<Segment>,
    ) -> Self {
        let last_used = used.last_key_value().map(|(id, _)| *id);
        let last = ready.back().map(|segment| segment.id).or(last_used);
        let state = State {
            used,
            ready,
            next: last.unwrap_or(0) + 1,
        };
        Self {
            dir,
            size,
            faults,
            state: Mutex::new(state),
            making: Mutex::new(()),
        }
    }

    /// The next segment, in which a frame of `need` bytes fits and whose first record is
    /// `first_lsn`. Made on the spot only if none is ready.
    pub(crate) fn take(&self, need: u64, first_lsn: u64) -> Result<Segment, Error> {
        let segment = match self.pop_ready(need) {
            Some(segment) => segment,
            None => {
                let _making = lock(&self.making);
                match self.pop_ready(need) {
                    Some(segment) => segment,
                    None => self.make_next(need)?,
                }
            }
        };
        let used = Used {
            first_lsn,
            size: segment.size,
        };
        lock(&self.state).used.insert(segment.id, used);
        Ok(segment)
    }

    /// Makes segments until `count` are ready.
    pub(crate) fn prepare(&self, count: usize) -> Result<(), Error> {
        while self.ready() < count {
            let _making = lock(&self.making);
            let id = self.new_id();
            let segment = self.make(id, self.size)?;
            lock(&self.state).ready.push_back(segment);
        }
        Ok(())
    }

    /// Recycles the segments before `first_needed`, oldest first, so that the remaining ones never have a gap. Up to
    /// `keep` are kept ready for reuse, and the others are removed.
    pub(crate) fn recycle(&self, first_needed: u32, keep: usize) -> Result<(), Error> {
        loop {
            let _making = lock(&self.making);
            let Some((id, used)) = self.oldest().filter(|(id, _)| *id < first_needed) else {
                return Ok(());
            };
            let old = path(&self.dir, id);
            self.faults
                .pass("recycle.rename")
                .at("cannot rename", &old)?;
            if self.ready() < keep && used.size == self.size {
                let new_id = self.new_id();
                let new = path(&self.dir, new_id);
                fs::rename(&old, &new).at("cannot rename", &old)?;
                sync_dir(&self.dir)?;
                self.note_id(new_id);
                let segment = open(&self.dir, new_id)?;
                let mut state = lock(&self.state);
                state.used.remove(&id);
                state.ready.push_back(segment);
            } else {
                fs::remove_file(&old).at("cannot remove", &old)?;
                sync_dir(&self.dir)?;
                lock(&self.state).used.remove(&id);
            }
            self.faults
                .pass("recycle.renamed")
                .at("cannot sync", &old)?;
        }
    }

    /// Number of segments ready for use.
    pub(crate) fn ready(&self) -> usize {
        lock(&self.state).ready.len()
    }

    /// The segment being written, with the lsn of its first record.
    pub(crate) fn active(&self) -> Option<(u32, u64)> {
        let state = lock(&self.state);
        let (id, used) = state.used.last_key_value()?;
        Some((*id, used.first_lsn))
    }

    /// The lsn of the first record of a segment in use.
    pub(crate) fn first_lsn(&self, id: u32) -> Option<u64> {
        lock(&self.state).used.get(&id).map(|used| used.first_lsn)
    }

    /// Bytes of all segments, and of those in use from `id` on.
    pub(crate) fn bytes(&self, from: u32) -> (u64, u64) {
        let state = lock(&self.state);
        let used = |from| state.used.range(from..).map(|(_, used)| used.size).sum();
        let ready: u64 = state.ready.iter().map(|segment| segment.size).sum();
        let all: u64 = used(0);
        (all + ready, used(from))
    }

    fn oldest(&self) -> Option<(u32, Used)> {
        let state = lock(&self.state);
        state.used.first_key_value().map(|(id, used)| (*id, *used))
    }

    fn pop_ready(&self, need: u64) -> Option<Segment> {
        let mut state = lock(&self.state);
        if state.ready.front()?.size < need {
            return None;
        }
        state.ready.pop_front()
    }

    /// The segment that follows the active one; a frame larger than a whole segment gets one of
    /// its own size, in the place of a ready one that is too small.
    fn make_next(&self, need: u64) -> Result<Segment, Error> {
        let too_small = lock(&self.state).ready.front().map(|segment| segment.id);
        let id = too_small.unwrap_or_else(|| self.new_id());
        let segment = self.make(id, self.size.max(need.next_multiple_of(4096)))?;
        if too_small.is_some() {
            lock(&self.state).ready.pop_front();
        }
        Ok(segment)
    }

    /// The id of the next file. Called with `making` held; if the file is then not made, the next
    /// caller gets the same id.
    fn new_id(&self) -> u32 {
        lock(&self.state).next
    }

    fn make(&self, id: u32, size: u64) -> Result<Segment, Error> {
        static BLOCK: [u8; 64 << 10] = [0; 64 << 10];
        let unfinished = self.dir.join(UNFINISHED);
        let mut file = File::create(&unfinished).at("cannot create", &unfinished)?;
        self.faults
            .pass("segment.zero")
            .at("cannot write", &unfinished)?;
        let mut left = size;
        while left > 0 {
            let step = left.min(BLOCK.len() as u64);
            let zeros = &BLOCK[..usize::try_from(step).unwrap_or(BLOCK.len())];
            file.write_all(zeros).at("cannot write", &unfinished)?;
            left -= step;
        }
        self.faults
            .pass("segment.sync")
            .at("cannot sync", &unfinished)?;
        file.sync_all().at("cannot sync", &unfinished)?;
        drop(file);
        self.faults
            .pass("segment.rename")
            .at("cannot rename", &unfinished)?;
        let path = path(&self.dir, id);
        fs::rename(&unfinished, &path).at("cannot rename", &unfinished)?;
        sync_dir(&self.dir)?;
        self.faults
            .pass("segment.renamed")
            .at("cannot open", &path)?;
        self.note_id(id);
        open(&self.dir, id)
    }

    fn note_id(&self, id: u32) {
        let mut state = lock(&self.state);
        state.next = state.next.max(id + 1);
    }
}

/// Opens a segment for writing.
pub(crate) fn open(dir: &Path, id: u32) -> Result<Segment, Error> {
    let path = path(dir, id);
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .open(&path)
        .at("cannot open", &path)?;
    let size = file.metadata().at("cannot read", &path)?.len();
    Ok(Segment {
        id,
        file,
        size,
        path,
    })
}

/// Where segment `id` is.
pub(crate) fn path(dir: &Path, id: u32) -> PathBuf {
    dir.join(format!("{id:08}.segment"))
}

/// The ids of the segments in `dir`, ascending.
pub(crate) fn list(dir: &Path) -> Result<Vec<u32>, Error> {
    let mut ids = Vec::new();
    for entry in fs::read_dir(dir).at("cannot list", dir)? {
        let name = entry.at("cannot list", dir)?.file_name();
        let id: Option<u32> = name
            .to_str()
            .and_then(|name| name.strip_suffix(".segment"))
            .and_then(|digits| digits.parse().ok());
        ids.extend(id);
    }
    ids.sort_unstable();
    Ok(ids)
}

/// Removes what an interrupted creation left behind.
pub(crate) fn remove_unfinished(dir: &Path) -> Result<(), Error> {
    let unfinished = dir.join(UNFINISHED);
    match fs::remove_file(&unfinished) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(error).at("cannot remove", &unfinished)
        }
        Ok(()) | Err(_) => Ok(()),
    }
}
