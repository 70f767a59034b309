//! The part of a PostgreSQL writer task that sends payloads, the large values that are stored in blocks apart from
//! their events. Payloads that are too large for the statement of their events are *uploaded* first, a few blocks at a
//! time.
//!
//! ```text
//!   blocks ─> writes of other runs ─> blocks ─> ... ─> the events, which name the payloads ─> ack
//! ```
//!
//! One statement with a gigabyte would exceed every timeout, and an open transaction would hold up a takeover. So the
//! blocks go first, in statements of their own that check the shard's ownership epoch. The run's references to the
//! payloads keep the blocks for as long as that epoch lasts, and only in that epoch can the events follow.

use std::collections::VecDeque;

use crane_core::limits;
use crane_core::payload::Payload;

use super::{Stop, Writer, fenced};
use crate::postgres::batch::Group;
use crate::postgres::connect::Params;
use crate::postgres::payloads::{Cut, PayloadColumns, needs_upload};
use crate::postgres::queue::{Job, Task, Waiter};
use crate::postgres::shared::Delays;
use crate::postgres::types::{Uuid, big};
use crate::postgres::{chunks, shards, sql};
use crate::{Append, Error, Write, blocks};

/// An append whose payloads are being uploaded.
pub(super) struct Upload {
    append: Append,
    waiter: Waiter,
    /// The number of blocks that were sent so far.
    sent: usize,
    /// Later appends of the same run, which wait for this upload.
    behind: Vec<Job>,
}

/// Where an upload is after a statement.
enum Uploaded {
    Partly,
    Fully,
    Refused(Error),
}

impl Writer {
    /// Deduplicates (*cuts*) the blocks that resemble recent ones, unless an older node is in the cluster. Each such
    /// block is replaced by a *recipe*, a list of literal bytes and of *chunks* that similar values share.
    pub(super) async fn cut(&mut self, columns: &mut PayloadColumns<'_>) {
        let cuts = columns.plan(&self.shared.chunks.seen);
        if cuts.is_empty() {
            return;
        }
        let me = self.shared.incarnation();
        let mut may_cut = self.shared.chunks.have_begun(me);
        if !may_cut && cuts.iter().any(Cut::is_new) {
            match self.query(chunks::BEGIN, &[]).await {
                Ok(answer) => may_cut = self.shared.chunks.note(me, &answer),
                // Storing whole blocks is always correct, and their statement will run into the same problem and handle
                // it.
                Err(_) => self.conn = None,
            }
        }
        if may_cut {
            columns.apply(cuts);
        }
    }

    /// Returns a job unless it needs an upload, or must wait for one.
    pub(super) fn admit(&mut self, job: Job) -> Option<Job> {
        if let Task::Write(Write::Append(append)) = &job.task
            && let Some(upload) = self
                .uploads
                .iter_mut()
                .find(|upload| upload.append.run == append.run)
        {
            upload.behind.push(job);
            return None;
        }
        let Job { task, waiter } = job;
        match task {
            Task::Write(Write::Append(append)) if needs_upload(&append) => {
                self.uploads.push_back(Upload {
                    append,
                    waiter,
                    sent: 0,
                    behind: Vec::new(),
                });
                None
            }
            Task::Write(_) | Task::Probe => Some(Job { task, waiter }),
        }
    }

    /// Sends one statement of the upload whose turn it is; returns the jobs that need not wait any more.
    pub(super) async fn continue_upload(&mut self, mut upload: Upload) -> Vec<Job> {
        let refused = match self.send_blocks(&upload.append, &mut upload.sent).await {
            Ok(Uploaded::Partly) => {
                self.uploads.push_back(upload);
                return Vec::new();
            }
            Ok(Uploaded::Fully) => Ok(None),
            Ok(Uploaded::Refused(error)) => Ok(Some(error)),
            Err(Stop::Refused(problem)) if problem.is_of_values() => {
                Ok(Some(problem.into_error("the database refuses a payload")))
            }
            Err(stop) => Err(stop),
        };
        let (run, epoch) = (Uuid(upload.append.run), big(upload.append.fence.epoch.0));
        let job = Job {
            task: Task::Write(Write::Append(upload.append)),
            waiter: upload.waiter,
        };
        let mut group = Group::fill(&mut VecDeque::from([job]));
        match refused {
            Ok(None) => self.carry_out(&mut group).await,
            Ok(Some(error)) => group.settle(0, Err(error)),
            Err(stop) => self.give_up(&mut group, stop),
        }
        // After any other outcome, a statement may still be in flight. The upload then ends with the epoch instead.
        if matches!(
            group.outcomes[..],
            [Some(Ok(()) | Err(Error::Conflict { .. }))]
        ) && self.query(sql::END_UPLOAD, &[&run, &epoch]).await.is_err()
        {
            self.conn = None;
        }
        self.report(&group);
        group.tell();
        upload.behind
    }

    async fn send_blocks(&mut self, append: &Append, sent: &mut usize) -> Result<Uploaded, Stop> {
        if let Err(error) = self.shared.still_open() {
            return Ok(Uploaded::Refused(error));
        }
        let mut columns = next_blocks(append, sent);
        self.cut(&mut columns).await;
        if columns.is_empty() {
            return Ok(Uploaded::Fully);
        }
        let (shard, epoch) = (
            shards::number(append.run.shard()),
            big(append.fence.epoch.0),
        );
        let mut delays = Delays::new(self.shared.lease.ttl());
        loop {
            let me = self.shared.incarnation().ok_or(Stop::LeaseOver)?;
            let fence: Params<'_> = &[&shard, &epoch, &me];
            let answer = self
                .query(sql::UPLOAD, &[fence, &columns.params()].concat())
                .await;
            if let Some(owned) = self.endure(answer, &mut delays).await? {
                return Ok(match owned.is_empty() {
                    true => Uploaded::Refused(fenced(append, None)),
                    false => Uploaded::Partly,
                });
            }
        }
    }
}

/// Collects the blocks after the first `sent`, as many as fit into one statement, and adds them to `sent`.
fn next_blocks<'a>(append: &'a Append, sent: &mut usize) -> PayloadColumns<'a> {
    let mut columns = PayloadColumns::default();
    let mut bytes = 0;
    let blocks_of = |payload: &'a Payload| blocks::of(payload).map(move |block| (payload, block));
    for (payload, block) in append.payloads.iter().flat_map(blocks_of).skip(*sent) {
        if bytes >= limits::STATEMENT_PAYLOAD_BYTES {
            break;
        }
        columns.add_reference(append.run, payload);
        columns.add_block(payload, block);
        bytes += block.data.len();
        *sent += 1;
    }
    columns
}
