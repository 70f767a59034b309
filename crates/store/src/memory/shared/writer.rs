//! The writers of the simulation's store. Like those on PostgreSQL, they send queued writes in groups, in this order:
//! references to uploaded files, appends, and other rows.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::{fmt, mem};

use crane_system::boot_time;
use futures_core::future::BoxFuture;
use futures_util::future::join_all;
use tokio::sync::Notify;

use super::database::fence_of;
use super::{SharedStore, Statement, pause};
use crate::embedded::lock;
use crate::{Ack, Error, Write, files};

struct Job {
    /// The write; `None` for a probe.
    write: Option<Write>,
    ack: Ack,
    is_after_close: bool,
}

impl Job {
    /// The index of the statement that carries this job within its group.
    fn stage(&self) -> u8 {
        match &self.write {
            _ if self.is_after_close => 4,
            Some(Write::Rows(rows)) if files::is_naming(rows) => 0,
            Some(Write::Append(_)) => 1,
            Some(Write::Rows(_)) => 2,
            None => 3,
        }
    }
}

/// The queue of one writer. A shard always has the same writer.
#[derive(Default)]
pub(super) struct Lane {
    jobs: Mutex<Vec<Job>>,
    filled: Notify,
}

impl SharedStore {
    /// Runs the writers. It never ends.
    pub fn work(self: Arc<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            join_all(self.lanes.iter().map(|lane| self.serve(lane))).await;
        })
    }

    pub(super) fn queue(&self, lane: usize, write: Option<Write>, ack: Ack) {
        let lane = &self.lanes[lane % self.lanes.len()];
        let is_after_close = self.is_closed.load(Ordering::Relaxed);
        lock(&lane.jobs).push(Job {
            write,
            ack,
            is_after_close,
        });
        lane.filled.notify_one();
    }

    pub(super) fn end_outage(&self) {
        *lock(&self.outage) = None;
    }

    async fn serve(&self, lane: &Lane) {
        loop {
            lane.filled.notified().await;
            let mut group = mem::take(&mut *lock(&lane.jobs));
            let mut order = Vec::from_iter(group.iter().map(Job::stage).zip(0_usize..));
            order.sort_unstable();
            let mut outcomes = vec![Ok(()); group.len()];
            for stage in order.chunk_by(|one, other| one.0 == other.0) {
                let writes =
                    Arc::from_iter(stage.iter().filter_map(|(_, job)| group[*job].write.take()));
                let answer = match group[stage[0].1].is_after_close {
                    true => Err(Error::Fatal("it was closed".into())),
                    false => self.write(&writes).await,
                };
                for (at, (_, job)) in stage.iter().enumerate() {
                    outcomes[*job] = match (&answer, writes.get(at).and_then(fence_of)) {
                        (Ok(each), _) => each.get(at).cloned().unwrap_or(Ok(())),
                        (Err(Error::LeaseLost { .. }), Some(fence)) => Err(Error::Fenced {
                            shard: fence.shard,
                            current: None,
                        }),
                        (Err(error), _) => Err(error.clone()),
                    };
                }
            }
            crate::wake_together(|| {
                for (job, outcome) in group.into_iter().zip(outcomes) {
                    (job.ack)(outcome);
                }
            });
        }
    }

    /// Sends writes until they are answered, or the lease is over.
    async fn write(&self, writes: &Arc<[Write]>) -> Result<Vec<Result<(), Error>>, Error> {
        loop {
            let by = self.lease.owner().map(|owner| owner.generation);
            let needs_lease = writes.iter().any(|write| fence_of(write).is_some());
            if by.is_none() && needs_lease && self.database.is_fenced() {
                return Err(self.lease.none());
            }
            let (database, from, sent) = (
                self.database.clone(),
                self.connection.clone(),
                writes.clone(),
            );
            let work = async move {
                sent.iter()
                    .map(|write| database.write(write, by, &*from))
                    .collect()
            };
            if let Ok(outcomes) = self.send(Statement::Write(writes), work).await {
                self.end_outage();
                return Ok(outcomes);
            }
            lock(&self.outage).get_or_insert_with(boot_time);
            if self.lease.lose_if_over("a write was not answered") {
                return Err(self.lease.none());
            }
            pause().await;
        }
    }
}

impl fmt::Debug for Lane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Lane({} jobs)", lock(&self.jobs).len())
    }
}
