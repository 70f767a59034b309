//! Makes retention keep (*spare*) [unchecked](crate::erasure::unchecked) runs for a while: those that ended with an
//! unknown outcome or with undos left, and that nobody has checked. Ended runs are stored in *history*, whose segment
//! files retention removes whole and in order. So these runs are copied to the end of history, where they do not delay
//! the removal of others. A `Place` is the location of a run's record there.

use std::collections::BTreeMap;
use std::sync::Arc;

use crane_core::{RunId, Timestamp, limits};

use super::Checkpointer;
use crate::embedded::{horizon, lock, read, readers, write};
use crate::erasure::unchecked::{Verdicts, is_unchecked};
use crate::history::{Finished, Place, Standing};
use crate::{Error, Filter, Page, Summary};

impl Checkpointer {
    /// The unchecked runs that ended before `before` and are to be spared, with their end times. While history is too
    /// large, the runs of its oldest segment are not spared.
    pub(super) fn unchecked_runs(
        &mut self,
        before: Timestamp,
    ) -> Result<BTreeMap<RunId, Timestamp>, Error> {
        let long_before = self.expiry().before(limits::UNCHECKED_TIME);
        let lacks_room = self.history.is_too_large(self.ended_payload_bytes());
        let filter = Filter {
            in_doubt: true,
            ..horizon::may_be_past(before)
        };
        let listing = read(&self.shared.catalog).list(&filter, Page::new(0, usize::MAX));
        let (mut spared, known) = (BTreeMap::new(), std::mem::take(&mut self.verdicts));
        for (run, summary) in listing.runs {
            let ended = summary.completed_at.unwrap_or(summary.created_at);
            if (long_before..before).contains(&ended)
                && !(lacks_room && self.is_in_oldest(run))
                && self.judge(run, &summary, &known)?
            {
                spared.insert(run, ended);
            }
        }
        Ok(spared)
    }

    /// Whether a run is unchecked. The run is read only if it changed since its cached verdict in `known`.
    fn judge(&mut self, run: RunId, summary: &Summary, known: &Verdicts) -> Result<bool, Error> {
        let writes = Vec::from_iter(lock(&self.shared.rows).data.receipts_of(run));
        let key = (run, summary.seq, writes.len());
        let verdict = match known.get(&key) {
            Some(verdict) => *verdict,
            None => {
                let receipts = writes.into_iter().filter_map(|write| write.receipt);
                let receipts =
                    Vec::from_iter(receipts.map(|one| (one.key, one.result.as_str().to_owned())));
                let image = unless_damaged(readers::load(&self.shared, run))?;
                image.is_some_and(|image| is_unchecked(run, &image.events, &receipts))
            }
        };
        self.verdicts.insert(key, verdict);
        Ok(verdict)
    }

    fn is_in_oldest(&self, run: RunId) -> bool {
        let place = read(&self.shared.catalog)
            .get(run)
            .and_then(|entry| entry.place);
        place.is_some_and(|place| self.history.is_in_oldest(place))
    }

    /// Moves the records of `spared` runs to the end of history, if they block the removal of other runs that ended
    /// before `before`. `standing` says whether a record is current, superseded or still needed, and must return `None`
    /// for the spared records.
    pub(super) fn move_spared<'a>(
        &mut self,
        mut spared: impl Iterator<Item = &'a RunId>,
        before: Timestamp,
        standing: impl Fn(RunId, Place) -> Option<Standing>,
    ) -> Result<(), Error> {
        if !spared.any(|run| self.is_in_oldest(*run)) {
            return Ok(());
        }
        let (shared, mut moved) = (Arc::clone(&self.shared), Vec::new());
        for from in self.history.in_the_way(before, standing)? {
            if let Some(old) = unless_damaged(shared.history.read(from))? {
                let (run, summary, labels, events) =
                    (old.run, &old.summary, &old.labels, &old.events);
                moved.push((
                    run,
                    from,
                    self.history.append(&Finished {
                        run,
                        summary,
                        labels,
                        events,
                    })?,
                ));
            }
        }
        // An old record counts as replaced only once the new one is durable.
        self.sync_history()?;
        let mut catalog = write(&shared.catalog);
        for (run, from, to) in moved {
            // It may have been reopened or erased meanwhile.
            if let Some(entry) = catalog.get(run).filter(|entry| entry.place == Some(from)) {
                catalog.ended(run, &entry.summary, to);
            }
        }
        Ok(())
    }
}

/// Treats a damaged record as missing, so that it does not stop retention.
fn unless_damaged<T>(read: Result<Option<T>, Error>) -> Result<Option<T>, Error> {
    match read {
        Err(Error::Corrupt { .. }) => Ok(None),
        read => read,
    }
}
