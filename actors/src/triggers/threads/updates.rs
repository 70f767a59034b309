//! Notifies open chat pages when their thread changes, without polling the store. Each node logs the ids of the threads
//! (*lines*) that it changes, and other nodes fetch that log. A page's task then reads the thread's *stamp*, which
//! serves as its version, and notifies the page if that is new.
//!
//! ```text
//!   a write to a line or to one of its runs ──> this node's log ──> the listeners of other nodes ask
//!                                                      │                         │
//!                                                      └──> a page's task <──────┘
//!                                                             reads the thread's stamp, and tells if that is new
//! ```
//!
//! The logs only tell the tasks when to read. If part of a log may have been lost, the tasks of all pages read.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

use crane_core::concurrency::thread::Thread;
use crane_core::{Run, RunId, Seq, Timestamp, limits};
use crane_store::Error;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep, timeout};

use super::line::Line;
use super::local::lock;
use super::marks::{self, EraseMarks};
use crate::observe::activity::{ChangeLog, ChangedRuns};
use crate::support::background::background;
use crate::support::supervised::supervised;
use crate::triggers::services::Services;

/// The threads that this node has changed, and those that its chat pages watch.
#[derive(Debug)]
pub(crate) struct Updates {
    log: ChangeLog,
    /// The threads with a write whose outcome is unknown, and when to log them again in case it succeeds late.
    doubted: Mutex<VecDeque<(Instant, RunId)>>,
    /// The listener runs while this is not empty, and only it removes entries.
    watched: Mutex<BTreeMap<RunId, watch::Sender<()>>>,
    reads: Semaphore,
}

impl Default for Updates {
    fn default() -> Self {
        Self {
            log: ChangeLog::default(),
            doubted: Mutex::default(),
            watched: Mutex::default(),
            reads: Semaphore::new(limits::UPDATE_READS),
        }
    }
}

/// A special id that stands for all threads.
pub(super) fn all_lines() -> RunId {
    RunId::from_time(0, [0; 10])
}

impl Updates {
    /// The lines that have changed after a position, for another node.
    pub(crate) fn read(&self, after: Option<i64>, now: Timestamp) -> ChangedRuns {
        self.note_doubted(now);
        self.log.read(after, now)
    }

    fn note(&self, line: RunId, at: Timestamp) {
        self.log.note(line, at);
        self.wake(line);
    }

    fn note_doubted(&self, now: Timestamp) {
        let mut doubted = lock(&self.doubted);
        while let Some((_, line)) = doubted.pop_front_if(|entry| entry.0 <= Instant::now()) {
            self.note(line, now);
        }
    }

    fn wake(&self, line: RunId) {
        let watched = lock(&self.watched);
        if line == all_lines() {
            watched.values().for_each(|pages| pages.send_replace(()));
        } else if let Some(pages) = watched.get(&line) {
            pages.send_replace(());
        }
    }

    /// Forgets the lines whose pages have gone, and returns whether any is left.
    fn is_watched(&self) -> bool {
        let mut watched = lock(&self.watched);
        watched.retain(|_, pages| !pages.is_closed());
        !watched.is_empty()
    }
}

/// A guard for a write that changes a thread. Dropping it logs the change, even if the write failed or was abandoned.
pub(crate) struct Writing {
    updates: Arc<Updates>,
    line: RunId,
    since: Timestamp,
    is_decided: bool,
}

impl Writing {
    pub(super) fn to_line(services: &Services, line: RunId) -> Self {
        Self {
            updates: services.threads.updates.clone(),
            line,
            since: services.clock.now(),
            is_decided: false,
        }
    }

    /// `None` for a run without a thread.
    pub(crate) fn to_run(services: &Services, run: &Run) -> Option<Self> {
        Some(Self::to_line(services, run.thread()?.line()))
    }

    /// Records the store's response to the write.
    pub(crate) fn end(mut self, result: &Result<(), Error>) {
        self.is_decided = matches!(
            result,
            Ok(()) | Err(Error::RowChanged { .. } | Error::Conflict { .. })
        );
    }
}

impl Drop for Writing {
    fn drop(&mut self) {
        self.updates.note(self.line, self.since);
        if !self.is_decided {
            let (mut doubted, mut line) = (lock(&self.updates.doubted), self.line);
            if doubted.len() >= limits::CHANGED_RUNS {
                doubted.clear();
                line = all_lines();
            }
            doubted.push_back((Instant::now() + limits::UPDATE_SWEEP, line));
        }
    }
}

/// Starts the task of a page. It is not a part of the response, so that a stalled connection holds no permit.
pub(crate) fn subscribe(
    services: &Arc<Services>,
    thread: Thread,
    marks: EraseMarks,
) -> watch::Receiver<()> {
    let mut watched = lock(&services.threads.updates.watched);
    if watched.is_empty() {
        let services = services.clone();
        supervised("thread listener", move || listen(services.clone()));
    }
    let pages = watched.entry(thread.line());
    let mut woken = pages.or_insert_with(|| watch::channel(()).0).subscribe();
    drop(watched);
    let (services, (page, changes)) = (services.clone(), watch::channel(()));
    background(async move {
        let tell = async {
            let mut told = None;
            let read = || Box::pin(stamp(&services, &thread, &marks));
            while let Ok(Ok(Some(now))) = timeout(limits::UPDATE_READ_WAIT, read()).await {
                if told.as_ref() != Some(&now) {
                    told = Some(now);
                    page.send_replace(());
                }
                sleep(limits::UPDATE_PAUSE).await;
                if woken.changed().await.is_err() {
                    break;
                }
            }
        };
        tokio::select! {
            biased;
            () = page.closed() => {}
            () = tell => {}
        }
    });
    changes
}

/// The revision of a thread's head, and the last events of its first open runs.
type Stamp = (i64, Vec<Option<Seq>>);

/// Reads a thread's stamp; `None` if an erasure has revoked the page's pass, which was made under the marks `then`.
async fn stamp(
    services: &Services,
    thread: &Thread,
    then: &EraseMarks,
) -> Result<Option<Stamp>, Error> {
    let _permit = services.threads.updates.reads.acquire().await;
    let line = Line::peek(services, thread.line()).await?;
    let mut places = line.entries(0, limits::WAITING_MESSAGES).await?;
    places.extend(line.head.holder.clone());
    let mut events = Vec::new();
    for place in places {
        let summary = services.store.summary(place.run).await?;
        events.push(summary.map(|summary| summary.seq));
    }
    let is_revoked = marks::read(services, thread).await?.revokes(then);
    Ok((!is_revoked).then_some((line.head.revision, events)))
}

/// Wakes the pages of this node for what other nodes change, until no page is left.
async fn listen(services: Arc<Services>) {
    let updates = &services.threads.updates;
    let (mut cursor, mut owes_sweep, mut sweep_at) = (BTreeMap::new(), false, Instant::now());
    while updates.is_watched() {
        updates.note_doubted(services.clock.now());
        let (lines, is_complete) = match services.runs() {
            Some(runs) => runs.changed_lines(&mut cursor).await,
            None => (Vec::new(), true),
        };
        for line in &lines {
            updates.wake(*line);
        }
        owes_sweep |= !is_complete;
        if owes_sweep && sweep_at <= Instant::now() {
            updates.wake(all_lines());
            // Keep waking all pages regularly, and once more after all nodes have responded again.
            (owes_sweep, sweep_at) = (!is_complete, Instant::now() + limits::UPDATE_SWEEP);
        }
        if lines.len() < limits::CHANGE_BATCH {
            sleep(limits::UPDATE_PAUSE).await;
        }
    }
}
