//! What the tests of this folder share: a clock, settings, runs to write, a model to compare with.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crane_core::event::{Fact, Labels};
use crane_core::payload::Payload;
use crane_core::{Epoch, Event, Json, Record, Round, RunId, RunStatus, Seq, ShardId, Timestamp};

pub(crate) use crate::conformance::TestClock;
use crate::embedded::{EmbeddedStore, Options};
use crate::{
    Append, Encoded, Error, Fence, Filter, Page, Receipt, RowWrite, RunStore, Summary, Table,
    Write, codec, commit,
};

/// Settings under which everything happens all the time.
pub(crate) fn tight(options: &mut Options) {
    options.segment_bytes = 4 << 10;
    options.spare_segments = 1;
    options.checkpoint_segments = 2;
    options.export_bytes = 24 << 10;
    options.history_segment_bytes = 4 << 10;
    options.disk_reserve = 0;
}

pub(crate) fn tight_options(dir: &Path) -> Options {
    let mut options = Options::new(dir, TestClock::default().as_clock());
    tight(&mut options);
    options
}

pub(crate) fn open(dir: &Path) -> EmbeddedStore {
    EmbeddedStore::open(tight_options(dir)).unwrap()
}

/// A directory on a file system in memory, if there is one with room: for tests that keep count of
/// what was synced themselves, and sync thousands of times.
pub(crate) fn memory_dir() -> tempfile::TempDir {
    // A container has 64 MB.
    let room = rustix::fs::statvfs("/dev/shm").map_or(0, |disk| disk.f_bavail * disk.f_frsize);
    let in_memory = (room >= 2 << 30).then(|| tempfile::tempdir_in("/dev/shm").ok());
    in_memory
        .flatten()
        .unwrap_or_else(|| tempfile::tempdir().unwrap())
}

pub(crate) fn run_id(number: u64) -> RunId {
    RunId::from_time(1_700_000_000_000 + number, [7; 10])
}

/// A run as the model knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ModelRun {
    pub(crate) run: RunId,
    pub(crate) summary: Summary,
    pub(crate) labels: Labels,
    pub(crate) events: Encoded,
    pub(crate) payloads: Vec<Payload>,
}

impl ModelRun {
    /// A run without events.
    pub(crate) fn new(number: u64) -> Self {
        let run = run_id(number);
        let labels = match number % 3 {
            0 => Labels::from([("team".to_owned(), format!("t{}", number % 2))]),
            _ => Labels::new(),
        };
        Self {
            run,
            summary: Summary {
                seq: Seq(0),
                status: RunStatus::Pending,
                round: Round(1),
                created_at: Timestamp(1_700_000_000_000_000 + i64::try_from(number).unwrap()),
                completed_at: None,
                wake_at: None,
                waits: Box::default(),
                is_certain: false,
                usage: Default::default(),
                code_version: None,
            },
            labels,
            events: Encoded::default(),
            payloads: Vec::new(),
        }
    }

    /// The next append: some events, of which the last ends the run if `ends`.
    pub(crate) fn next(&mut self, epoch: Epoch, bytes: usize, ends: bool) -> Append {
        self.next_with(epoch, bytes, None, ends)
    }

    /// As [`ModelRun::next`], with an event that names the payload.
    pub(crate) fn next_with(
        &mut self,
        epoch: Epoch,
        bytes: usize,
        payload: Option<&Payload>,
        ends: bool,
    ) -> Append {
        let expected = self.summary.seq;
        let mut events: Vec<Event> = Vec::new();
        if self.summary.status.is_ended() {
            self.summary.round = self.summary.round.next();
            events.push(Event::RunReopened {
                undo: false,
                round: self.summary.round,
                restart: None,
            });
        }
        events.push(Event::RunPlanned {
            plan: Json::from_trusted(format!("\"{}\"", "x".repeat(bytes))),
        });
        events.extend(payload.map(|payload| Event::StepStarted {
            input: payload.reference(),
        }));
        let payloads = Vec::from_iter(payload.filter(|new| !self.payloads.contains(new)).cloned());
        self.payloads.extend_from_slice(&payloads);
        self.summary.status = RunStatus::Running;
        self.summary.completed_at = None;
        if ends {
            events.push(Event::RunCompleted {
                result: Json::null(),
            });
            self.summary.status = RunStatus::Completed;
            self.summary.completed_at = Some(self.summary.created_at);
        }
        let records: Vec<Record> = (expected.0 + 1..)
            .zip(events)
            .map(|(seq, event)| Fact::from(event).record(Seq(seq), self.summary.created_at))
            .collect();
        let encoded = codec::encode(&records);
        self.events.count += encoded.count;
        self.events.bytes.extend_from_slice(&encoded.bytes);
        self.summary.seq = Seq(u64::from(self.events.count));
        let is_first = expected == Seq(0) && !self.labels.is_empty();
        Append {
            fence: Fence {
                shard: self.run.shard(),
                epoch,
            },
            run: self.run,
            expected,
            summary: self.summary.clone(),
            labels: is_first.then(|| Arc::new(self.labels.clone())),
            payloads,
            events: encoded,
        }
    }
}

/// The write number `number` of rows: sets one, deletes an older one.
pub(crate) fn row_write(number: u64, run: Option<RunId>) -> RowWrite {
    let mut rows = BTreeMap::from([(
        format!("row-{}", number % 5),
        Some(Json::from_trusted(number.to_string())),
    )]);
    rows.insert(format!("row-{}", (number + 3) % 5), None);
    RowWrite {
        receipt: Some(Receipt {
            key: format!("key-{number}"),
            run,
            result: Json::from_trusted(format!("{{\"n\":{number}}}")),
        }),
        ..RowWrite::new(Table::shared("todo"), rows)
    }
}

pub(crate) async fn epoch(store: &EmbeddedStore) -> Epoch {
    store.acquire(vec![ShardId(0)]).await.unwrap()[0].epoch
}

pub(crate) async fn write(store: &EmbeddedStore, append: Append) -> Result<(), Error> {
    commit(store, Write::Append(append)).await
}

pub(crate) async fn write_rows(store: &EmbeddedStore, write: RowWrite) -> Result<(), Error> {
    commit(store, Write::Rows(write)).await
}

/// The store holds exactly `run`, as of now.
#[track_caller]
pub(crate) fn assert_holds(image: Option<crate::RunImage>, run: &ModelRun) {
    let image = image.unwrap_or_else(|| panic!("run {} is lost", run.run));
    assert_eq!(image.summary, run.summary, "of run {}", run.run);
    assert!(
        image.events == run.events,
        "events of run {}: {:?} instead of {:?}",
        run.run,
        image.events,
        run.events
    );
}

/// The runs of a store by label, to see that labels survive.
pub(crate) async fn labelled(store: &EmbeddedStore, key: &str, value: &str) -> Vec<RunId> {
    let filter = Filter {
        statuses: Vec::new(),
        labels: vec![(key.to_owned(), value.to_owned())],
        ..Filter::default()
    };
    let page = Page::new(0, 10_000);
    let listing = store.list(filter, page).await.unwrap();
    listing.runs.into_iter().map(|(run, _)| run).collect()
}

/// All files of payloads and references of the store in `dir`.
pub(crate) fn payload_files(dir: &Path) -> Vec<PathBuf> {
    let list = |dir: PathBuf| {
        let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
        entries.map(|entry| entry.path())
    };
    list(dir.join("payloads")).flat_map(list).collect()
}

/// Copies a directory with everything in it.
pub(crate) fn copy(from: &Path, to: &Path) {
    crate::faults::copy_directory(from, to).unwrap();
}
