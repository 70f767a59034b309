//! Handles the messages that chat pages send to a thread: finding the turn of a message by its id, refusing duplicates
//! and too many waiting messages, and checking whether a file belongs to the thread. A `Line` is the thread's stored
//! queue, a *place* is a run's entry in it, and its *holder* is the run whose turn it is. A turn is *settled* when it
//! has ended and is saved with the thread.

use std::collections::BTreeSet;

use crane_core::concurrency::thread::Sent;
use crane_core::file::{FileId, files_in};
use crane_core::run::view::chat::state_names;
use crane_core::{RunId, limits};
use crane_store::Error;
use crane_store::tables::FILE_PREFIX;

use super::line::Line;
use super::rows::{Numbered, Turn};
use super::view::SentTurn;
use crate::support::error::{Irreplaceable, ReadError, ThreadRefusal};
use crate::triggers::services::Services;

/// The latest turn that has the message with this id, or whose question that message answered.
pub(crate) async fn turn(
    services: &Services,
    line: RunId,
    id: &str,
) -> Result<Option<SentTurn>, ReadError> {
    let line = Line::current(services, line).await?;
    let Some((number, turn)) = line.find_sent(id).await? else {
        return Ok(None);
    };
    let turn = line.with_values(number, turn).await?;
    Ok(Some(SentTurn::of(number, line.whole_turn(turn).await?)))
}

/// The latest turns below `before` that were not replaced, and the cursor for the next older page.
pub(crate) async fn turns(
    services: &Services,
    line: RunId,
    before: Option<u64>,
    limit: usize,
) -> Result<(Vec<SentTurn>, Option<u64>), ReadError> {
    let line = Line::current(services, line).await?;
    // A turn is not yet marked as replaced while the turn that replaces it is still open.
    let mut replaced = None;
    if let Some(holder) = &line.head.holder
        && holder.number == before
    {
        let run = line.load(holder.run).await?;
        replaced = run.and_then(|run| run.sent()?.replaces);
    }
    let is_wanted = move |turn: &Turn| {
        std::mem::replace(&mut replaced, turn.replaces) != Some(turn.run) && !turn.is_replaced
    };
    let (turns, before) = line.latest(before, limit, is_wanted).await?;
    let view = |(number, turn)| SentTurn::of(number, turn);
    Ok((turns.into_iter().map(view).collect(), before))
}

/// Whether a thread refers to a file, either in its stored rows or in the message of a turn that is not settled yet.
pub(crate) async fn has_file(
    services: &Services,
    line: RunId,
    file: FileId,
) -> Result<bool, ReadError> {
    let line = Line::current(services, line).await?;
    if line.keeps_file(file).await? {
        return Ok(true);
    }
    for place in line.places(limits::WAITING_MESSAGES).await? {
        let run = line.load(place.run).await?;
        let mut input = run.and_then(|run| Some(run.accepted.as_ref()?.input.clone()));
        line.make_whole(&mut input).await?;
        if input.is_some_and(|input| files_in(input.as_str()).contains(&file)) {
            return Ok(true);
        }
    }
    // Check the stored rows again, since the turn with the file may have been settled meanwhile.
    Ok(line.keeps_file(file).await?)
}

impl Line<'_> {
    /// The reason why the thread refuses a chat page's message, regardless of its `overflow` setting.
    pub(super) async fn refusal_of(
        &mut self,
        sent: &Sent,
    ) -> Result<Option<ThreadRefusal>, ReadError> {
        if sent.replaces.is_some() {
            let is_busy = self.head.holder.is_some() || self.head.waiting > 0;
            return Ok(is_busy.then_some(Irreplaceable::Busy.into()));
        }
        if self.find_sent(&sent.id).await?.is_some() {
            return Ok(Some(ThreadRefusal::KnownMessage));
        }
        if self.head.waiting >= limits::WAITING_MESSAGES {
            // Check the waiting runs, so that a caller who has just cancelled one finds room.
            for place in self.entries(0, limits::WAITING_MESSAGES).await? {
                self.check(&place).await?;
            }
        }
        let is_full = self.head.waiting >= limits::WAITING_MESSAGES;
        Ok(is_full.then_some(ThreadRefusal::TooManyMessages))
    }

    /// Indexes a turn that is being settled by the ids of its messages. This may commit the staged changes, so call it
    /// only where the thread's rows are consistent.
    pub(super) async fn note_sent(&mut self, number: u64, turn: &Turn) -> Result<(), Error> {
        for id in turn.sent() {
            self.make_room().await?;
            self.head.extras.has_sent = true;
            self.put(self.sent_key(id), &number)?;
        }
        Ok(())
    }

    /// Removes the index rows of a turn that is being deleted, unless a later turn has the same message id.
    pub(super) async fn forget_sent(&mut self, number: u64) -> Result<(), Error> {
        if !self.head.extras.has_sent {
            return Ok(());
        }
        let turn: Option<Turn> = self.get(&Numbered::Turn.key(self.id, number)).await?;
        let ids = turn.iter().flat_map(Turn::sent);
        for key in BTreeSet::from_iter(ids.map(|id| self.sent_key(id))) {
            self.make_room().await?;
            if self.get(&key).await? == Some(number) {
                self.delete(key);
            }
        }
        Ok(())
    }

    /// The turn that has the message with this id, without its large values. It reads in the order in which a message
    /// moves, so it cannot miss one.
    async fn find_sent(&self, id: &str) -> Result<Option<(u64, Turn)>, ReadError> {
        // Only the holder can replace a turn, or have asked a question.
        let holder = self.head.holder.clone();
        let own = self.place_of(Sent::run_in(self.id, id, None)).await?;
        let own = own.filter(|place| !place.is_taken && !self.head.holds(place.run));
        for place in [holder, own].into_iter().flatten() {
            if let Some(number) = place.number
                && let Some(run) = self.load(place.run).await?
                && run.has_sent(id)
            {
                return Ok(Some((number, Turn::of(&run))));
            }
        }
        let number: Option<u64> = self.get(&self.sent_key(id)).await?;
        let Some(number) = number.filter(|number| *number > self.head.cleared) else {
            return Ok(None);
        };
        let turn = self.get(&Numbered::Turn.key(self.id, number)).await?;
        Ok(turn.map(|turn| (number, turn)))
    }

    /// Whether the state, or a message or result that was not cleared, refers to a file. The steps of a turn do not
    /// count, since they may be hidden from the page.
    async fn keeps_file(&self, file: FileId) -> Result<bool, Error> {
        let (prefix, mut after) = (
            format!("{FILE_PREFIX}{file}/{}", self.key("")),
            String::new(),
        );
        let (work, mut is_in_state) = (Numbered::Work.prefix(self.id), false);
        let is_live = |key: &str| {
            let number = key.rsplit('/').next().and_then(|last| last.parse().ok());
            number.is_some_and(|number: u64| number > self.head.cleared) && !key.contains(&work)
        };
        loop {
            let mut page = self.page(&prefix, &after, limits::THREAD_PAGE).await?;
            if page.iter().any(|(key, _)| is_live(key)) {
                return Ok(true);
            }
            is_in_state |= page.iter().any(|(key, _)| key.ends_with("/state"));
            match page.pop() {
                Some((last, _)) => after = last,
                None if is_in_state => break,
                None => return Ok(false),
            }
        }
        let state = self.text(&self.key("state")).await?;
        Ok(state.is_some_and(|state| state_names(&state, file)))
    }

    fn sent_key(&self, id: &str) -> String {
        key(self.id, id)
    }
}

/// The key of the row that leads to the turn with a message.
pub(super) fn key(line: RunId, id: &str) -> String {
    super::rows::key(line, &format!("sent/{}", Sent::run_in(line, id, None)))
}
