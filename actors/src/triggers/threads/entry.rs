//! Gives a run its *place* (an entry) in its thread's queue (the *line*) before the run is created or retried. That
//! fixes its position, and a refused request leaves no run behind.
//!
//! The *holder* is the run whose turn it is. A *round* is a run's first execution or one of its retries.

use std::sync::atomic::{AtomicBool, Ordering};

use crane_core::concurrency::thread::{Handover, Sent, Thread};
use crane_core::{Epoch, Run, RunId, Timestamp};
use crane_store::Error;
use futures_util::future::try_join4;

use super::heads::Stored;
use super::line::{Line, change};
use super::local::Coming;
use super::rows::{self, Head, Place, spare_key};
use super::sent;
use crate::support::error::{Irreplaceable, ReadError, ThreadRefusal};
use crate::triggers::concurrency::line::{RoundState, state_of};
use crate::triggers::concurrency::local::RunRound;
use crate::triggers::services::Services;

/// The ways in which a run can enter a thread's queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A message that is due.
    Message,
    /// A message that first needs the slots of its concurrency keys. It gets its sequence number in the thread when it
    /// has them.
    Claiming,
    /// A delayed message. It gets its number in the queue when it is due, whatever the thread's `overflow` setting
    /// says.
    Delayed,
    /// A turn that replaces the state.
    State,
    /// Another round of a message, under its old number.
    Retry,
}

impl Kind {
    /// The kind of entry that the next round of `run` needs.
    pub(crate) fn of_retry(run: &Run) -> Self {
        match run.was_never_due() {
            true => Self::Delayed,
            false => Self::Retry,
        }
    }

    fn has_number(self) -> bool {
        !matches!(self, Self::Claiming | Self::Delayed)
    }
}

/// The result of entering a thread's queue.
#[derive(Debug)]
pub(crate) enum Entered {
    /// The run's turn begins at once. It records this state and these interrupted messages with its first events.
    Admitted(Box<Handover>),
    /// The run is queued, and the thread's background task (its keeper) will admit it.
    Waits,
    /// That round of the run exists already.
    Exists,
    /// Another request is creating a different run with this id.
    Reused,
    Refused(ThreadRefusal),
}

/// The result of one attempt to enter the queue.
enum Attempt {
    Done(Entered),
    /// The run id already has this place, which belongs to a different run.
    Taken(Place),
    /// The run is the holder, but the thread's state could not be read.
    Unread(Error),
}

/// A run that is entering a thread's queue. Keep this value until the run's round is durable or refused, so that the
/// node does not give its place up.
#[derive(Debug)]
pub(crate) struct Entry<'a> {
    services: &'a Services,
    thread: &'a Thread,
    line: RunId,
    run: RunRound,
    epoch: Epoch,
    kind: Kind,
    /// Set if a chat page sent the message.
    sent: Option<&'a Sent>,
    due: Option<Timestamp>,
    coming: Option<Coming<'a>>,
}

impl<'a> Entry<'a> {
    /// Prepares an entry. `epoch` is the current ownership epoch of the run's shard, and the round must not begin in
    /// any other epoch.
    pub(crate) fn new(
        services: &'a Services,
        thread: &'a Thread,
        (run, epoch): (RunRound, Epoch),
        kind: Kind,
    ) -> Self {
        Self {
            services,
            thread,
            line: thread.line(),
            run,
            epoch,
            kind,
            sent: None,
            due: None,
            coming: None,
        }
    }

    /// Sets how the message was sent, if a chat page sent it.
    pub(crate) fn sent_as(self, sent: Option<&'a Sent>) -> Self {
        Self { sent, ..self }
    }

    /// Sets the time at which a delayed run is due. Pass `None` for a run that also needs a concurrency key, since it
    /// must get that key first.
    pub(crate) fn due_at(self, due: Option<Timestamp>) -> Self {
        Self { due, ..self }
    }

    /// Gets the run its place in the queue.
    pub(crate) async fn enter(&mut self) -> Result<Entered, ReadError> {
        let is_first = AtomicBool::new(true);
        for _ in 0..2 {
            self.coming = Some(self.services.threads.expect(self.line, self.run.0));
            let attempt =
                change(|| self.try_to_enter(is_first.swap(false, Ordering::Relaxed))).await?;
            let other = match attempt {
                Attempt::Done(entered) => return Ok(entered),
                Attempt::Taken(other) => other,
                Attempt::Unread(error) => {
                    Box::pin(self.give_back()).await;
                    return Err(error.into());
                }
            };
            // The place may be left over from an earlier request with the same idempotency key.
            self.coming = None;
            change(|| async {
                let mut line = Line::read(self.services, other.line).await?;
                line.recheck(other.run).await?;
                Ok(line.commit().await?)
            })
            .await?;
        }
        Ok(Entered::Reused)
    }

    /// Gives the place back. Call this only when it is certain that this request has not begun the round. If the write
    /// fails, the place expires.
    pub(crate) async fn withdraw(mut self) {
        self.give_back().await;
    }

    async fn give_back(&mut self) {
        self.coming = None;
        if let Err(error) = change(|| self.try_to_withdraw()).await {
            tracing::debug!(%error, "the place of a refused run stays in its thread for a moment");
        }
    }

    /// Reads in parallel everything that entering an idle thread needs. It does so before taking the lock, under which
    /// the previous turn may still be settling. Also returns the run's state, if that is known.
    ///
    /// These reads may be older than the head row that is read with them, and so miss a whole turn of this very run.
    /// They are therefore trusted only as far as the head that this node knew beforehand rules that out.
    async fn read_ahead(&self) -> Result<(Line<'a>, Option<RoundState>), Error> {
        let (services, id, run) = (self.services, self.line, self.run.0);
        let earlier = services.threads.heads.get(id);
        let (mut stored, state, no_place, not_sent) = try_join4(
            Stored::read(services.store.as_ref(), id),
            state_of(services, self.run),
            self.if_absent(Some(spare_key(run))),
            self.if_absent(self.sent.map(|message| sent::key(id, &message.id))),
        )
        .await?;
        let turn = services.queues.turn(id).await;
        let latest = services.threads.heads.get(id);
        if latest.row != earlier.row && latest.head.revision >= stored.head.revision {
            stored = latest;
        }
        let is_same = stored.row == earlier.row;
        let is_known = state != RoundState::Missing || !stored.may_have_settled(run, &earlier);
        let mut line = Line::at(services, id, stored, Some(turn));
        // An idle line has no places, and the write expects that no other line has one for the run.
        let no_place = no_place.filter(|_| is_same || line.head.is_idle());
        line.absent.extend(no_place);
        line.absent.extend(not_sent.filter(|_| is_same));
        Ok((line, is_known.then_some(state)))
    }

    /// The key, if it has no row.
    async fn if_absent(&self, key: Option<String>) -> Result<Option<String>, Error> {
        let Some(key) = key else { return Ok(None) };
        let row = self.services.store.row(&rows::table(), &key).await?;
        Ok(row.is_none().then_some(key))
    }

    async fn try_to_enter(&self, reads_ahead: bool) -> Result<Attempt, ReadError> {
        let (mut line, state) = match reads_ahead {
            true => Box::pin(self.read_ahead()).await?,
            false => (Line::read(self.services, self.line).await?, None),
        };
        let state = match state {
            Some(state) => state,
            None => state_of(self.services, self.run).await?,
        };
        if state != RoundState::Missing {
            return Ok(Attempt::Done(Entered::Exists));
        }
        line.advance().await?;
        let key = spare_key(self.run.0);
        let mut entered = match line.get::<Place>(&key).await? {
            Some(old) if !self.is_repeat_of(&old) => return Ok(Attempt::Taken(old)),
            Some(old) => self.renew(&mut line, &old).await?,
            None => {
                // A request for another thread is conditional on another head, so make the write conditional on this
                // row too.
                line.expect_absent(key);
                self.take_place(&mut line).await?
            }
        };
        if matches!(entered, Entered::Refused(_)) {
            line.ask_for_missing();
        }
        let replaces = self.sent.is_some_and(|sent| sent.replaces.is_some());
        match &mut entered {
            Entered::Admitted(handover) if self.kind != Kind::State && !replaces => {
                match Box::pin(line.commit_with_state()).await? {
                    Ok(state) => handover.state = state,
                    Err(error) => return Ok(Attempt::Unread(error)),
                }
            }
            _ => line.commit().await?,
        }
        Ok(Attempt::Done(entered))
    }

    fn is_repeat_of(&self, old: &Place) -> bool {
        (old.line, old.round(), old.is_taken) == (self.line, self.run, false)
            && old.number.is_some() == self.kind.has_number()
    }

    /// A repeated request keeps the number of the first.
    async fn renew(&self, line: &mut Line<'_>, old: &Place) -> Result<Entered, ReadError> {
        if let Some(job) = line.head.erasing {
            return Ok(Entered::Refused(ThreadRefusal::Erasing { job }));
        }
        let mut place = self.place(line, old.number);
        place.epoch = place.epoch.max(old.epoch);
        let handover = match self.replacing(line, old.number.unwrap_or_default()).await? {
            Ok(handover) => handover,
            Err(why) => return Ok(Entered::Refused(why.into())),
        };
        let was_holder = line.head.holds(place.run);
        line.remove(old);
        Ok(self.put(line, place, was_holder, handover).await?)
    }

    async fn take_place(&self, line: &mut Line<'_>) -> Result<Entered, ReadError> {
        if let Some(refusal) = self.refusal(line).await? {
            return Ok(Entered::Refused(refusal));
        }
        let handover = match self.replacing(line, line.head.last + 1).await? {
            Ok(handover) => handover,
            Err(why) => return Ok(Entered::Refused(why.into())),
        };
        let number = match self.kind {
            Kind::Retry => match line.number_to_retry(self.run.0).await? {
                Some(number) => Some(number),
                None => return Ok(Entered::Refused(self.overtaken(line).await?)),
            },
            kind => {
                line.write_to(self.thread, kind != Kind::State);
                kind.has_number().then(|| line.next_number())
            }
        };
        let is_free = line.head.holder.is_none() && line.head.waiting == 0;
        let is_new = matches!(self.kind, Kind::Message | Kind::State);
        let place = self.place(line, number);
        Ok(self.put(line, place, is_free && is_new, handover).await?)
    }

    /// The state and interrupted messages that the run gets under this number, if it replaces the previous turn.
    async fn replacing(
        &self,
        line: &Line<'_>,
        number: u64,
    ) -> Result<Result<Option<Handover>, Irreplaceable>, ReadError> {
        let Some(sent) = self.sent.filter(|sent| sent.replaces.is_some()) else {
            return Ok(Ok(None));
        };
        let handover = line.handover_of_replaced(number.saturating_sub(1), sent);
        Ok(Box::pin(handover).await?.map(Some))
    }

    /// Stages the place, as the holder's if `holds`. A holder gets `given`, or else the thread's interrupted messages.
    /// The thread's state is added when the change is committed.
    async fn put(
        &self,
        line: &mut Line<'_>,
        place: Place,
        holds: bool,
        given: Option<Handover>,
    ) -> Result<Entered, Error> {
        let Some(number) = place.number.filter(|_| holds) else {
            line.add(&place)?;
            return Ok(Entered::Waits);
        };
        line.seat(place)?;
        Ok(Entered::Admitted(Box::new(match (given, self.kind) {
            (Some(given), _) => given,
            (None, Kind::State) => Handover::default(),
            (None, _) => line.interrupted(number).await?,
        })))
    }

    async fn refusal(&self, line: &mut Line<'_>) -> Result<Option<ThreadRefusal>, ReadError> {
        if let Some(job) = line.head.erasing {
            return Ok(Some(ThreadRefusal::Erasing { job }));
        }
        if let Some(sent) = self.sent
            && let Some(refusal) = Box::pin(line.refusal_of(sent)).await?
        {
            return Ok(Some(refusal));
        }
        let (head, room) = (&line.head, self.thread.claim().max_queued);
        if self.kind == Kind::Delayed || usize::from(head.holder.is_some()) + head.waiting <= room {
            return Ok(None);
        }
        let first = line.places(1).await?.into_iter().next();
        Ok(first.map(|first| ThreadRefusal::Busy {
            name: self.thread.name.clone(),
            key: self.thread.key.clone(),
            holder: first.run,
            room,
        }))
    }

    async fn overtaken(&self, line: &Line<'_>) -> Result<ThreadRefusal, Error> {
        let head = &line.head;
        let latest = match &head.holder {
            Some(holder) => Some(holder.run),
            None if head.admitted > head.cleared => {
                line.turn(head.admitted).await?.map(|it| it.run)
            }
            None => None,
        };
        let turn = latest.filter(|turn| *turn != self.run.0);
        Ok(ThreadRefusal::Overtaken { turn })
    }

    fn place(&self, line: &Line<'_>, number: Option<u64>) -> Place {
        Place {
            line: self.line,
            run: self.run.0,
            round: self.run.1,
            number,
            since: self.services.clock.now(),
            epoch: self.epoch.0,
            is_taken: false,
            due: self.due.map(|at| (at, line.head.revision)),
        }
    }

    async fn try_to_withdraw(&self) -> Result<(), ReadError> {
        let services = self.services;
        let mut line = Line::read(services, self.line).await?;
        let is_own = |place: &Place| (place.round(), place.epoch) == (self.run, self.epoch.0);
        let Some(place) = line.place_of(self.run.0).await?.filter(is_own) else {
            return Ok(());
        };
        let is_wanted = services.threads.is_coming(self.line, place.run);
        // Another request for this run may have failed, and have left its append in the store's queue.
        services.store.probe().await?;
        match state_of(services, self.run).await? {
            RoundState::Missing if is_wanted => {}
            RoundState::Missing => line.give_up(&place).await?,
            RoundState::Open | RoundState::Ended => drop(line.give_up_if_foreign(&place).await?),
        }
        line.advance().await?;
        Ok(line.commit().await?)
    }
}

impl Line<'_> {
    /// Makes sure that the thread exists. Its `keep` is that of the latest message.
    pub(super) fn write_to(&mut self, thread: &Thread, sets_keep: bool) {
        let (now, head) = (self.services.clock.now(), &mut self.head);
        if sets_keep || !head.exists() {
            head.keep_us = thread.keep_us;
        }
        if head.is_blank() {
            (head.created_at, head.updated_at) = (now, now);
        }
        if !head.exists() {
            *head = Head {
                name: thread.name.clone(),
                key: thread.key.clone(),
                tenant: thread.tenant.clone(),
                due: now.after(head.keep()).0,
                ..head.clone()
            };
        }
    }

    /// The number under which a run may be retried: its own, or `None` if a later turn has been admitted.
    pub(super) async fn number_to_retry(&self, run: RunId) -> Result<Option<u64>, Error> {
        let holder = self.head.holder.as_ref().and_then(|holder| holder.number);
        let admitted = self.head.admitted.max(holder.unwrap_or(0));
        let open = self.open(usize::MAX).await?.into_iter();
        let mut own = open.filter(|(number, open)| open.run == run && *number >= admitted);
        Ok(own.next_back().map(|(number, _)| number))
    }
}
