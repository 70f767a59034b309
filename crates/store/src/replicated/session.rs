//! Batches this node's writes into commands, and proposes them to the Raft log until they are applied.
//!
//! A proposal may be lost or enter the log twice. So the commands of a *session* are numbered, members apply only the
//! next number, and this node proposes a command again until it has applied it. A new session begins at each start, and
//! whenever the node gives up on its commands. Writes that queue up behind a command share the next one (group commit),
//! as in the journal of a single node.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use crane_core::Seq;
use tokio::sync::oneshot;

use super::command::{self, Change, FRAGMENT_BYTES, Kind, Origin};
use super::ownership::Outcome;
use crate::embedded::EmbeddedStore;
use crate::files::Chunk;
use crate::metrics::Metrics;
use crate::waiter::Waiter;
use crate::{Error, RunStore as _, Write, rows};

/// A batch of writes that is too large for one command is split into *fragments*, each a command of its own. At most
/// this many are proposed at once.
const FRAGMENT_WINDOW: usize = 8;
/// The most writes in one command. The local journal puts a whole command into one batch of records (a *frame*), so the
/// command must fit even if that frame is nearly full.
const COMMAND_WRITES: usize = 4_096;
/// After so long without progress the commands are proposed again. The time doubles with each repetition.
const FIRST_RETRY: Duration = Duration::from_millis(500);

/// Receives the outcome of a `Change`, which is any command other than a write, such as taking a lease or shards.
pub(super) type Responder = oneshot::Sender<Result<Outcome, Error>>;

/// Something to be written to the log.
pub(super) enum Job {
    Write(Write, Waiter),
    Chunk(Chunk, Waiter),
    Change(Change, Responder),
}

/// The callers that wait for one command.
#[derive(Default)]
pub(super) struct Callers {
    /// The waiter of each write, and whether that write depends on the ownership of a shard (is *fenced*).
    pub(super) writes: Vec<(Waiter, bool)>,
    pub(super) change: Option<Responder>,
}

struct Proposal {
    bytes: Bytes,
    callers: Callers,
    made_at: Duration,
}

/// The commands that this node has not applied yet. All times are those of [`crane_system::boot_time`].
#[derive(Default)]
pub(super) struct Session {
    /// The session and number of the last command that was made.
    last: Origin,
    queued: VecDeque<Job>,
    /// The commands that are not applied yet, oldest first, up to `last`.
    proposals: VecDeque<Proposal>,
    /// How many of them the replica has been given.
    proposed: usize,
    progress_at: Duration,
    retries: u32,
    pub(super) metrics: Metrics,
}

impl Session {
    /// Begins the first session after `member` has started. `start` counts the member's starts, and must be higher than
    /// at every earlier one.
    pub(super) fn begin(&mut self, member: u64, start: u32) {
        self.last = Origin {
            member,
            session: u64::from(start) << 32,
            number: 0,
        };
    }

    pub(super) fn push(&mut self, job: Job) {
        self.queued.push_back(job);
    }

    pub(super) fn is_idle(&self) -> bool {
        self.queued.is_empty() && self.proposals.is_empty()
    }

    /// Whether a command could be made or proposed now.
    pub(super) fn has_work(&self) -> bool {
        let can_seal = self.proposals.is_empty() && !self.queued.is_empty();
        can_seal || self.proposed < self.proposals.len().min(FRAGMENT_WINDOW)
    }

    /// Makes a command of the queued jobs, unless one is in progress. `local` may refuse new runs.
    pub(super) fn seal(&mut self, local: &EmbeddedStore, now: Duration) {
        if self.proposals.is_empty() {
            (self.progress_at, self.retries) = (now, 0);
        }
        while self.proposals.is_empty() && !self.queued.is_empty() {
            let (mut body, mut callers) = (Vec::new(), Callers::default());
            while body.len() < FRAGMENT_BYTES / 2
                && callers.writes.len() < COMMAND_WRITES
                && callers.change.is_none()
            {
                match self
                    .queued
                    .pop_front_if(|job| body.is_empty() || !matches!(job, Job::Change(..)))
                {
                    Some(Job::Write(write, waiter)) => match admit(&write, local) {
                        Ok(is_fenced) => {
                            command::put_write(&mut body, write);
                            callers.writes.push((waiter, is_fenced));
                        }
                        Err(error) => waiter.tell(Err(error)),
                    },
                    Some(Job::Chunk(chunk, waiter)) => match local.refusing() {
                        None => {
                            command::put_chunk(&mut body, &chunk);
                            callers.writes.push((waiter, false));
                        }
                        Some(error) => waiter.tell(Err(error)),
                    },
                    Some(Job::Change(change, responder)) => {
                        (body, callers.change) = (change.encode(), Some(responder))
                    }
                    None => break,
                }
            }
            let mut pieces = body.chunks(FRAGMENT_BYTES);
            if let Some(last) = pieces.next_back() {
                pieces.for_each(|piece| self.add(Kind::Fragment, piece, Callers::default(), now));
                let kind = if callers.change.is_some() {
                    Kind::Change
                } else {
                    Kind::Writes
                };
                self.add(kind, last, callers, now);
            }
        }
    }

    fn add(&mut self, kind: Kind, body: &[u8], callers: Callers, made_at: Duration) {
        self.last.number += 1;
        let bytes = command::encode(kind, self.last, body);
        self.proposals.push_back(Proposal {
            bytes,
            callers,
            made_at,
        });
    }

    /// The next command for the replica.
    pub(super) fn next_proposal(&mut self) -> Option<Bytes> {
        let next = self
            .proposals
            .get(self.proposed)
            .filter(|_| self.proposed < FRAGMENT_WINDOW)?;
        self.proposed += 1;
        Some(next.bytes.clone())
    }

    /// Has all commands proposed again, since the leader has changed.
    pub(super) fn repeat(&mut self) {
        self.proposed = 0;
    }

    /// Has all commands proposed again if they are overdue. Returns how long none has been applied.
    pub(super) fn check(&mut self, now: Duration) -> Duration {
        if self.proposals.is_empty() {
            return Duration::ZERO;
        }
        let stalled = now.saturating_sub(self.progress_at);
        if stalled >= FIRST_RETRY.saturating_mul(2_u32.saturating_pow(self.retries)) {
            self.retries += 1;
            self.repeat();
        }
        stalled
    }

    /// The callers of a command that has been applied; none if it is not of this session.
    pub(super) fn applied(&mut self, origin: Origin, now: Duration) -> Callers {
        let number = self.last.number + 1 - self.proposals.len() as u64;
        let Some(proposal) = self.proposals.pop_front_if(|_| {
            origin
                == Origin {
                    number,
                    ..self.last
                }
        }) else {
            return Callers::default();
        };
        self.proposed = self.proposed.saturating_sub(1);
        (self.progress_at, self.retries) = (now, 0);
        if !proposal.callers.writes.is_empty() {
            self.metrics
                .append_seconds
                .record(now.saturating_sub(proposal.made_at));
            self.metrics
                .batch_records
                .record(proposal.callers.writes.len() as f64);
        }
        proposal.callers
    }

    /// Gives up on everything, and begins the next session. The commands of this one may still be applied, but only
    /// before the first of the next. Writes with a fence get the error `fenced`, all other callers `other`.
    pub(super) fn abandon(&mut self, fenced: &Error, other: &Error) {
        self.last = Origin {
            session: self.last.session + 1,
            number: 0,
            ..self.last
        };
        self.proposed = 0;
        let error = |is_fenced: bool| if is_fenced { fenced } else { other }.clone();
        for Proposal { callers, .. } in self.proposals.drain(..) {
            for (waiter, is_fenced) in callers.writes {
                waiter.tell(Err(error(is_fenced)));
            }
            respond(callers.change, Err(other.clone()));
        }
        for job in self.queued.drain(..) {
            let is_fenced = matches!(&job, Job::Write(write, _) if has_fence(write));
            job.refuse(error(is_fenced));
        }
    }
}

impl Job {
    pub(super) fn refuse(self, error: Error) {
        match self {
            Self::Write(_, waiter) | Self::Chunk(_, waiter) => waiter.tell(Err(error)),
            Self::Change(_, responder) => respond(Some(responder), Err(error)),
        }
    }
}

/// Reports the outcome of a change, if somebody still waits for it.
pub(super) fn respond(responder: Option<Responder>, outcome: Result<Outcome, Error>) {
    if let Some(responder) = responder {
        let _ = responder.send(outcome);
    }
}

/// The checks that depend on this node, and so cannot be made when a command is applied. Returns whether the write
/// has a fence.
fn admit(write: &Write, local: &EmbeddedStore) -> Result<bool, Error> {
    match write {
        Write::Append(append) if append.expected == Seq(0) => {
            // An erased run would be refused when the command is applied, but by then its data would be in the log
            // again.
            local.check_unmarked(append.run)?;
            local.refusing().map_or(Ok(()), Err)?;
        }
        Write::Append(_) => {}
        Write::Rows(write) => rows::check_size(write)?,
    }
    Ok(has_fence(write))
}

fn has_fence(write: &Write) -> bool {
    !matches!(write, Write::Rows(write) if write.fence.is_none())
}
