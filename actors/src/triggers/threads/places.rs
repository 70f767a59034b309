//! The operations on a thread's queue (its *line*): adding a run, advancing to the next one, and removing runs that
//! have ended or were never created.
//!
//! A *place* is a run's entry in the queue, and the *holder* is the run whose turn it is. *Settling* an ended run saves
//! its turn and the new state, and frees its place. Each place is also stored under the run's id (`spare_key`), in a
//! row that keeps retention from deleting the run.

use crane_core::{Run, RunId, Timestamp, limits};
use crane_store::Error;

use super::line::{Line, change};
use super::rows::{Numbered, Place, parse, spare_key};
use super::settle::Ended;
use crate::support::error::ReadError;
use crate::triggers::concurrency::line::{RoundState, state_of};
use crate::triggers::services::Services;

impl<'a> Line<'a> {
    /// Reads a thread for a reader. It first settles the turns that have ended, so the state includes every turn that
    /// anybody has seen end. It takes the lock only if there may be something to change.
    pub(super) async fn current(services: &'a Services, id: RunId) -> Result<Self, ReadError> {
        if let Some(line) = Self::peek(services, id).await?.if_current().await? {
            return Ok(line);
        }
        change(|| async {
            let mut line = Self::read(services, id).await?;
            line.advance().await?;
            line.commit().await?;
            line.unlock();
            Ok(line)
        })
        .await
    }

    /// The line, if [`Self::advance`] would certainly change nothing.
    async fn if_current(self) -> Result<Option<Self>, Error> {
        let (services, head) = (self.services, &self.head);
        let is_current = match &head.holder {
            _ if head.erasing.is_some() => false,
            Some(holder) => state_of(services, holder.round()).await? == RoundState::Open,
            None => head.waiting == 0 && !head.has_expired(services.clock.for_expiry()),
        };
        Ok(is_current.then_some(self))
    }

    /// The place of a run in this line.
    pub(super) async fn place_of(&self, run: RunId) -> Result<Option<Place>, Error> {
        if self.head.holds(run) {
            return Ok(self.head.holder.clone());
        }
        let place: Option<Place> = self.get(&spare_key(run)).await?;
        Ok(place.filter(|place| place.line == self.id))
    }

    /// The first places of the runs that wait, above the number `after`.
    pub(super) async fn entries(&self, after: u64, limit: usize) -> Result<Vec<Place>, Error> {
        if self.head.waiting == 0 {
            return Ok(Vec::new());
        }
        let entries = self.numbered(Numbered::Entry, after, limit).await?;
        Ok(entries.into_iter().map(|(_, place)| place).collect())
    }

    /// The first places of the runs that have no number yet.
    pub(super) async fn delayed(&self, limit: usize) -> Result<Vec<Place>, Error> {
        if self.head.delayed == 0 {
            return Ok(Vec::new());
        }
        let page = self.page(&self.key("delayed/"), "", limit).await?;
        page.iter().map(|(_, place)| parse(place)).collect()
    }

    /// The holder, and the first runs that wait and that are delayed.
    pub(super) async fn places(&self, limit: usize) -> Result<Vec<Place>, Error> {
        let mut places = Vec::from_iter(self.head.holder.clone());
        places.append(&mut self.entries(0, limit).await?);
        places.append(&mut self.delayed(limit).await?);
        Ok(places)
    }

    /// Allocates the sequence number of a new message.
    pub(super) fn next_number(&mut self) -> u64 {
        self.head.last += 1;
        self.head.turns += 1;
        self.head.updated_at = self.head.updated_at.max(self.services.clock.now());
        self.head.last
    }

    /// Adds a run to the waiting runs, or to the delayed ones if it has no number.
    pub(super) fn add(&mut self, place: &Place) -> Result<(), Error> {
        match place.number {
            Some(_) => self.head.waiting += 1,
            None => self.head.delayed += 1,
        }
        if let Some(due) = place.due {
            self.put(self.time_key(due), &place.run)?;
        }
        self.put(self.place_key(place), place)?;
        self.put(spare_key(place.run), place)
    }

    /// Makes a run that is not in the line its holder.
    pub(super) fn seat(&mut self, place: Place) -> Result<(), Error> {
        self.put(spare_key(place.run), &place)?;
        self.head.holder = Some(place);
        Ok(())
    }

    /// Takes a run out of the line.
    pub(super) fn remove(&mut self, place: &Place) {
        self.delete(spare_key(place.run));
        if let Some(due) = place.due {
            self.delete(self.time_key(due));
        }
        if self.head.holds(place.run) {
            self.head.holder = None;
        } else if !place.is_taken {
            let count = match place.number {
                Some(_) => &mut self.head.waiting,
                None => &mut self.head.delayed,
            };
            *count = count.saturating_sub(1);
            self.delete(self.place_key(place));
        }
    }

    /// Removes a run that was never created, and takes its message out of the counts.
    pub(super) async fn give_up(&mut self, place: &Place) -> Result<(), Error> {
        self.make_room().await?;
        self.remove(place);
        let Some(number) = place.number else {
            return Ok(());
        };
        // A retry has a row from its earlier round, and then its message still counts.
        let earlier = self.text(&Numbered::Turn.key(self.id, number)).await?;
        if earlier.is_none() && !place.is_taken {
            self.head.turns = self.head.turns.saturating_sub(1);
            self.head.last -= u64::from(self.head.last == number);
        }
        Ok(())
    }

    /// Settles what has ended at the front of the line, and makes the next run the holder.
    pub(super) async fn advance(&mut self) -> Result<(), ReadError> {
        let is_erasing = self.erasing().await?.is_some();
        loop {
            let front = match &self.head.holder {
                Some(holder) => Some(holder.clone()),
                None => self.entries(0, 1).await?.pop(),
            };
            let Some(front) = front else { break };
            match self.check(&front).await? {
                RoundState::Ended => continue,
                RoundState::Open if self.head.holder.is_none() && !is_erasing => {
                    self.remove(&front);
                    self.told.push(front.run);
                    self.seat(front)?;
                }
                RoundState::Open | RoundState::Missing => {}
            }
            break;
        }
        if self.head.has_expired(self.services.clock.for_expiry()) {
            self.clear().await?;
        }
        Ok(())
    }

    /// Frees the place of a run if it has ended or will never be created, and advances the queue.
    pub(super) async fn recheck(&mut self, run: RunId) -> Result<(), ReadError> {
        if let Some(place) = self.place_of(run).await? {
            self.check(&place).await?;
        }
        self.advance().await
    }

    /// Compares a place with its run. [`RoundState::Ended`] means that it has now left the line.
    pub(super) async fn check(&mut self, place: &Place) -> Result<RoundState, ReadError> {
        match state_of(self.services, place.round()).await? {
            RoundState::Open => return Ok(RoundState::Open),
            RoundState::Ended if place.is_taken => self.remove(place),
            RoundState::Ended => match self.settle_stored(place).await {
                // A thread whose run cannot be read must be erasable all the same.
                Err(error) if error.is_damage() && self.head.erasing.is_some() => {
                    self.give_up(place).await?;
                    self.put(self.gone_key(place.run), &())?;
                }
                settled => settled?,
            },
            RoundState::Missing if self.never_comes(place).await? => self.give_up(place).await?,
            RoundState::Missing => {
                self.missing.push(place.run);
                return Ok(RoundState::Missing);
            }
        }
        Ok(RoundState::Ended)
    }

    /// Checks all places, and returns those of the runs that are open: the holder, the entries and the delayed ones.
    pub(super) async fn check_all(&mut self) -> Result<Vec<Place>, ReadError> {
        let mut open = Vec::new();
        for place in self.places(usize::MAX).await? {
            // Settling the holder may have removed this place too, if the holder took its message.
            if self.place_of(place.run).await?.as_ref() == Some(&place)
                && self.check(&place).await? == RoundState::Open
                && !self.give_up_if_foreign(&place).await?
            {
                open.push(place);
            }
        }
        Ok(open)
    }

    /// Gives up a place if another request has used its id for a run that is no message for this thread.
    pub(super) async fn give_up_if_foreign(&mut self, place: &Place) -> Result<bool, ReadError> {
        let is_foreign = match self.services.load(place.run).await.map_err(ReadError::from) {
            Err(error) if error.is_damage() => false,
            run => run?.is_some_and(|run| !self.is_own(&run)),
        };
        if is_foreign {
            self.give_up(place).await?;
        }
        Ok(is_foreign)
    }

    /// The run of a place, if it exists.
    pub(super) async fn load(&self, run: RunId) -> Result<Option<Run>, ReadError> {
        let run = self.services.load(run).await?;
        Ok(run.filter(|run| self.is_own(run)))
    }

    /// Asks the owners of the missing runs, with the next commit, to check whether those will still be created.
    pub(super) fn ask_for_missing(&mut self) {
        let is_elsewhere = |run: &RunId| self.services.is_elsewhere(run.shard());
        self.told
            .extend(self.missing.drain(..).filter(is_elsewhere));
    }

    /// The job that is erasing the thread. A job that has ended is removed from the head.
    pub(super) async fn erasing(&mut self) -> Result<Option<RunId>, Error> {
        if let Some(job) = self.head.erasing {
            let summary = self.services.store.summary(job).await?;
            self.head.erasing = summary.filter(|job| !job.status.is_ended()).map(|_| job);
        }
        Ok(self.head.erasing)
    }

    /// Makes an idle thread a blank one, at once. The rows of its turns are deleted later.
    pub(super) async fn clear(&mut self) -> Result<(), Error> {
        if std::mem::take(&mut self.head.has_state) {
            self.set(self.key("state"), None).await?;
        }
        (self.head.cleared, self.head.turns, self.head.open) = (self.head.last, 0, 0);
        self.head.earlier_turns.clear();
        Ok(())
    }

    pub(super) fn gone_key(&self, run: RunId) -> String {
        self.key(&format!("gone/{run}"))
    }

    async fn settle_stored(&mut self, place: &Place) -> Result<(), ReadError> {
        let ended = self.load(place.run).await?.map(|run| Ended::of(&run));
        match ended {
            Some(ended) => self.settle(place, &ended).await,
            None => Ok(self.give_up(place).await?),
        }
    }

    /// Whether it is certain that a missing run or retry will never be created. A holder gets the thread's state before
    /// its run exists, so a guess is not enough. Only the owner of the run's shard can know.
    async fn never_comes(&self, place: &Place) -> Result<bool, Error> {
        let services = self.services;
        let epoch = services.terms.get(place.run.shard());
        let epoch = epoch.map_or(0, |term| term.epoch().0);
        if epoch == place.epoch {
            let is_recent = services.clock.now().since(place.since) < limits::LINE_ENTRY_WAIT;
            if is_recent || services.threads.is_coming(self.id, place.run) {
                return Ok(false);
            }
            // An actor that has failed may have left an append in the store's queue.
            services.store.probe().await?;
        }
        Ok(epoch >= place.epoch && state_of(services, place.round()).await? == RoundState::Missing)
    }

    fn is_own(&self, run: &Run) -> bool {
        run.thread().is_some_and(|thread| thread.line() == self.id)
    }

    pub(super) fn time_key(&self, (at, revision): (Timestamp, i64)) -> String {
        self.key(&format!("time/{:020}/{revision:020}", at.0))
    }

    fn place_key(&self, place: &Place) -> String {
        match place.number {
            Some(number) => Numbered::Entry.key(self.id, number),
            None => self.key(&format!("delayed/{}", place.run)),
        }
    }
}
