//! Rewrites the segment files of *history*, which hold ended runs, without the records of removed runs. The history
//! must be closed. A record's *head* is everything but its events, and its *place* is its segment and offset.
//!
//! A segment keeps its id even if no record is left, because a gap in the ids means a loss. Nothing on disk refers to
//! the place of a record, so each segment can be replaced on its own.

use std::fs::{self, File};
use std::num::NonZeroU32;
use std::path::Path;

use crane_core::RunId;

use super::active::Active;
use super::frame::{self, Kind};
use super::index::{entries, put_entry, read_index};
use super::{HistoryOptions, Place, io_error, segment, sync_directory};
use crate::{Error, Summary};

/// Removes the records for which `is_kept` is false, and returns their number. New segments are written in `work`, an
/// empty directory on the same file system. `pass` is called with a name between any two steps.
pub(crate) fn scrub(
    dir: &Path,
    work: &Path,
    is_kept: impl Fn(RunId, &Summary) -> bool,
    pass: impl Fn(&'static str) -> Result<(), Error>,
) -> Result<u64, Error> {
    let mut removed = 0;
    for id in segment::list(dir)? {
        let path = segment::path(dir, id);
        let (mut kept, before) = (Vec::new(), removed);
        for entry in entries(&index_of(&path, id)?, id) {
            let (place, head) = entry?;
            match is_kept(head.run, &head.summary) {
                true => kept.push(place),
                false => removed += 1,
            }
        }
        if removed == before {
            continue;
        }
        copy_records(&path, work, id, &kept)?;
        pass("scrub.history_rename")?;
        fs::rename(segment::path(work, id), &path).map_err(io_error("replacing", &path))?;
        pass("scrub.history_renamed")?;
    }
    sync_directory(dir)?;
    Ok(removed)
}

/// The body of a segment's index. The last segment may have none yet.
fn index_of(path: &Path, id: NonZeroU32) -> Result<Vec<u8>, Error> {
    let file = File::open(path).map_err(io_error("opening", path))?;
    if let Some(index) = read_index(&file, path, id)? {
        return Ok(index);
    }
    let bytes = fs::read(path).map_err(io_error("reading", path))?;
    Ok(segment::scan(&bytes, path, id)?.index)
}

/// Writes a sealed segment with these records of the one at `path` into `work`.
fn copy_records(path: &Path, work: &Path, id: NonZeroU32, kept: &[Place]) -> Result<(), Error> {
    let bytes = fs::read(path).map_err(io_error("reading", path))?;
    let options = HistoryOptions::default();
    let mut fresh = Active::create(work, id, &options)?;
    let (mut frames, mut index) = (Vec::new(), Vec::new());
    for place in kept {
        let damaged = |detail| segment::corrupt(path, place.offset, detail);
        let rest = bytes.get(place.offset as usize..).unwrap_or_default();
        let body = frame::check(rest, *place)
            .map_err(|flaw| damaged(flaw.as_str()))?
            .body;
        let (head, _) = segment::split_run(body).ok_or_else(|| damaged("a run has no head"))?;
        let to = fresh.next_place(frames.len());
        frame::put(&mut frames, to, Kind::Run, 0, |out| {
            out.extend_from_slice(body);
        });
        put_entry(&mut index, to.offset, head);
    }
    fresh
        .append(&frames, &index)
        .map_err(io_error("writing into", work))?;
    fresh.seal(work, &options)
}
