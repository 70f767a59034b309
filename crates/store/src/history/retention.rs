//! Applies retention to history, the files of ended runs. It removes (*retires*) whole segments, oldest first, when
//! they are too old or history is too large.

use std::fs::{self, File};

use crane_core::{RunId, Timestamp};

use super::active::Active;
use super::index::{entries, read_index};
use super::segment::{Info, corrupt, path};
use super::writer::History;
use super::{Place, Standing, hit, io_error, sync_directory};
use crate::Error;

impl History {
    /// Removes the oldest segments as retention demands, and returns the runs that were removed with them. `standing`
    /// says whether a record is still needed. A segment with a record that is [`Standing::Needed`] stays, and so do all
    /// later ones.
    ///
    /// # Errors
    /// [`Error::Io`] or [`Error::Corrupt`]; segments may have been removed by then, so the caller
    /// must read the history anew.
    pub fn retire(
        &mut self,
        now: Timestamp,
        mut standing: impl FnMut(RunId, Place) -> Standing,
    ) -> Result<Vec<RunId>, Error> {
        let mut removed = Vec::new();
        while let Some(runs) = self.retire_oldest(now, 0, &mut standing)? {
            removed.extend(runs);
        }
        Ok(removed)
    }

    /// Like [`History::retire`], but removes at most one segment; `None` if the oldest segment stays. `payload_bytes`
    /// is the size of the payloads of all runs in history, which counts toward the limit.
    pub(crate) fn retire_oldest(
        &mut self,
        now: Timestamp,
        payload_bytes: u64,
        mut standing: impl FnMut(RunId, Place) -> Standing,
    ) -> Result<Option<Vec<RunId>>, Error> {
        self.seal_if_old(now)?;
        match self.sealed.front().copied() {
            Some(first) if self.is_due(&first, now, payload_bytes) => {
                self.retire_first(&first, &mut standing)
            }
            Some(_) | None => Ok(None),
        }
    }

    /// If the oldest segment is due for removal, a time before which all of its runs ended.
    pub(crate) fn due_before(
        &mut self,
        now: Timestamp,
        payload_bytes: u64,
    ) -> Result<Option<Timestamp>, Error> {
        self.seal_if_old(now)?;
        let first = self.sealed.front();
        let due = first.filter(|first| self.is_due(first, now, payload_bytes));
        Ok(due.map(|first| Timestamp(first.newest.0.saturating_add(1))))
    }

    /// Removes the oldest segment if all of its runs ended before `horizon` and none is needed; returns whether it did.
    pub(crate) fn retire_before(
        &mut self,
        horizon: Timestamp,
        mut standing: impl FnMut(RunId, Place) -> Standing,
    ) -> Result<bool, Error> {
        match self.sealed.front().copied() {
            Some(first) if first.newest < horizon => {
                Ok(self.retire_first(&first, &mut standing)?.is_some())
            }
            Some(_) | None => Ok(false),
        }
    }

    /// Records that the run at `place` keeps `bytes` of payloads. They count toward its segment's size, so that
    /// retention frees space in steps of about one segment.
    pub(crate) fn add_payload_bytes(&mut self, place: Place, bytes: u64) {
        if let Some(active) = &mut self.active
            && active.info.id == place.segment
        {
            active.payload_bytes += bytes;
        }
    }

    /// A node with little traffic would fill a segment in months; it is sealed when it spans a
    /// quarter of the retention age, so that runs are kept for about 1.25 times that.
    fn seal_if_old(&mut self, now: Timestamp) -> Result<(), Error> {
        let span = self.options.retention.age / 4;
        let is_old =
            |active: &Active| !active.index.is_empty() && now.since(active.info.oldest) > span;
        if self.active.as_ref().is_some_and(is_old) {
            self.seal()?;
        }
        Ok(())
    }

    fn is_due(&self, first: &Info, now: Timestamp, payload_bytes: u64) -> bool {
        now.since(first.newest) > self.options.retention.age || self.is_too_large(payload_bytes)
    }

    /// Whether it takes more bytes than retention allows, together with the payloads of its runs.
    pub(crate) fn is_too_large(&self, payload_bytes: u64) -> bool {
        self.bytes() + payload_bytes > self.options.retention.bytes
    }

    /// Whether a record is in the segment that retention removes next.
    pub(crate) fn is_in_oldest(&self, place: Place) -> bool {
        self.sealed
            .front()
            .is_some_and(|first| first.id == place.segment)
    }

    /// Finds the first segment with a run that ended at or after `horizon`. If that segment is old enough to be
    /// removed, returns a time before which all of its runs ended.
    pub(crate) fn due_behind(&self, horizon: Timestamp, now: Timestamp) -> Option<Timestamp> {
        let next = self.sealed.iter().find(|info| info.newest >= horizon)?;
        (now.since(next.newest) > self.options.retention.age)
            .then_some(Timestamp(next.newest.0.saturating_add(1)))
    }

    /// The records of spared runs that must be moved so that retention can remove other runs. It looks at the oldest
    /// segments whose runs all ended before `before`. `standing` must return `None` for a spared record.
    pub(crate) fn in_the_way(
        &self,
        before: Timestamp,
        standing: impl Fn(RunId, Place) -> Option<Standing>,
    ) -> Result<Vec<Place>, Error> {
        let (mut found, mut spared) = (Vec::new(), Vec::new());
        for info in self.sealed.iter().take_while(|info| info.newest < before) {
            let mut has_others = false;
            for entry in entries(&self.index_of(info)?, info.id) {
                let (place, head) = entry?;
                match standing(head.run, place) {
                    None => spared.push(place),
                    Some(Standing::Needed) => return Ok(found),
                    Some(Standing::Current | Standing::Superseded) => has_others = true,
                }
            }
            if has_others {
                found.append(&mut spared);
            }
        }
        Ok(found)
    }

    fn index_of(&self, sealed: &Info) -> Result<Vec<u8>, Error> {
        let path = path(&self.dir, sealed.id);
        let file = File::open(&path).map_err(io_error("opening", &path))?;
        read_index(&file, &path, sealed.id)?
            .ok_or_else(|| corrupt(&path, 0, "the index is damaged"))
    }

    /// Removes the oldest segment; the runs that are gone with it, or `None` if it must stay.
    fn retire_first(
        &mut self,
        first: &Info,
        standing: &mut dyn FnMut(RunId, Place) -> Standing,
    ) -> Result<Option<Vec<RunId>>, Error> {
        let (path, index) = (path(&self.dir, first.id), self.index_of(first)?);
        let mut current = Vec::new();
        for entry in entries(&index, first.id) {
            let (place, head) = entry?;
            match standing(head.run, place) {
                Standing::Current => current.push(head.run),
                Standing::Superseded => {}
                Standing::Needed => return Ok(None),
            }
        }
        hit(&self.options, "history.retire.before_unlink", &self.dir)?;
        // Tell the readers first, so that one that finds the file missing knows why.
        self.reader.set_first(first.id.get() + 1);
        if let Err(error) = fs::remove_file(&path) {
            self.reader.set_first(first.id.get());
            return Err(io_error("removing", &path)(error));
        }
        self.sealed.pop_front();
        hit(
            &self.options,
            "history.retire.before_directory_sync",
            &self.dir,
        )?;
        // Sync after each removal. If only a later one reached the disk, the segments would have a gap.
        sync_directory(&self.dir)?;
        hit(
            &self.options,
            "history.retire.after_directory_sync",
            &self.dir,
        )?;
        Ok(Some(current))
    }
}
