//! Conformance tests for uploaded files. A file is read back unchanged, is kept while a run refers to it (*names* it),
//! and is removed after a day without such a run.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crane_core::file::FileId;
use crane_core::payload::Payload;
use crane_core::{Json, RunStatus, Timestamp, limits};

use super::sample::{Random, SampleRun};
use super::{Open, Retire, Session};
use crate::files::{self, CHUNK_BYTES, FileRecord, NewFile, Survey, SweepTimes, TABLES, Upload};
use crate::{Error, RunStore};

/// When the files of these tests are uploaded.
const START: Timestamp = Timestamp(1_700_000_000_000_000);

fn after_hours(hours: u64) -> Timestamp {
    START.after(Duration::from_secs(hours * 3600))
}

/// Bytes that are not text, and whose chunks differ.
pub fn sample_content(bytes: usize) -> Vec<u8> {
    let mut random = Random(bytes as u64);
    let pattern: Vec<u8> = (0..4_099).map(|_| random.next().to_be_bytes()[0]).collect();
    let mut content = pattern.repeat(bytes.div_ceil(pattern.len()));
    content.truncate(bytes);
    content
}

async fn begin(store: &Arc<dyn RunStore>, content: &[u8]) -> Upload {
    let new = NewFile {
        name: "\"scan\"\u{fc}.pdf".to_owned(),
        media_type: "application/pdf".to_owned(),
        ..NewFile::default()
    };
    let upload = Upload::begin(Arc::clone(store), new, START).await;
    let mut upload = upload.expect("the upload begins");
    for piece in content.chunks(300_001) {
        upload.write(piece, START).await.expect("it is written");
    }
    upload
}

/// Stores a file with this content.
pub async fn upload_file(store: &Arc<dyn RunStore>, content: &[u8]) -> FileRecord {
    let finished = begin(store, content).await.finish(START).await;
    finished.expect("the upload ends")
}

/// The content of a file; `None` if it is unknown.
pub async fn file_content(store: &dyn RunStore, file: FileId) -> Option<Vec<u8>> {
    let record = files::record(store, file).await.expect("it is read")?;
    let mut content = Vec::new();
    for number in 0..record.chunks() {
        let chunk = files::read_chunk(store, &record, number).await;
        content.extend(chunk.expect("the chunk is read"));
    }
    Some(content)
}

/// Runs the garbage collection (*sweep*) of unused files as if `hours` had passed since their upload. A `Survey` is its
/// reading of one table of files. Returns how many files it removed.
pub async fn sweep_files(store: &dyn RunStore, hours: u64) -> usize {
    let surveys = (0..TABLES).map(|number| Survey::of(store, number));
    let mut removed = 0;
    for survey in futures_util::future::join_all(surveys).await {
        removed += sweep(store, survey.expect("a survey"), hours).await;
    }
    let released = store.files().release_chunks(None).await;
    released.expect("chunks are released");
    removed
}

async fn sweep(store: &dyn RunStore, survey: Survey, hours: u64) -> usize {
    let (times, kept) = (SweepTimes::at(after_hours(hours)), BTreeSet::new());
    survey.sweep(store, times, &kept).await.expect("a sweep")
}

fn value_of(file: &FileRecord) -> String {
    file.reference().to_value().to_string()
}

impl Session {
    /// Writes the next batch of a run as a node does, together with a record (*receipt*) of each file that the batch
    /// refers to.
    pub(super) async fn tell_naming(&self, sample: &mut SampleRun) {
        let append = sample.next_batch(self.epoch(sample.run));
        files::name_files(&*self.store, &append);
        self.write(append).await.expect("the batch is durable");
    }

    async fn has_chunk(&self, file: FileId) -> bool {
        let chunk = self.store.files().chunk(file, 0).await;
        chunk.expect("the chunk is read").is_some()
    }

    /// Whether the store has the file. It must have all of it or nothing.
    pub(super) async fn has_file(&self, file: &FileRecord) -> bool {
        let is_known = file_content(&*self.store, file.id).await.is_some();
        assert_eq!(self.has_chunk(file.id).await, is_known, "{file:?}");
        is_known
    }
}

/// Files that are empty, fill whole chunks, or have one byte more are read back, also after a restart.
pub async fn files_are_read_as_they_were_uploaded(open: &Open) {
    let mut session = Session::start(open).await;
    let mut stored = Vec::new();
    for bytes in [0, 1, CHUNK_BYTES, 2 * CHUNK_BYTES + 1] {
        let content = sample_content(bytes);
        let record = upload_file(&session.store, &content).await;
        assert_eq!(record.size(), bytes as u64);
        stored.push((record, content));
    }
    for _ in 0..2 {
        for (record, content) in &stored {
            let found = files::record(&*session.store, record.id).await;
            assert_eq!(found.expect("it is read").as_ref(), Some(record));
            let read = file_content(&*session.store, record.id).await;
            assert!(read.as_ref() == Some(content), "{record:?} differs");
        }
        assert_eq!(file_content(&*session.store, FileId(7)).await, None);
        session = session.restart(open).await;
    }
}

/// An unfinished upload cannot be read. It is removed when it is abandoned or idle for long, and then cannot be
/// finished.
pub async fn an_unfinished_upload_is_removed(open: &Open) {
    let session = Session::start(open).await;
    let (store, content) = (&session.store, sample_content(CHUNK_BYTES + 1));
    let abandoned = begin(store, &content).await;
    let mut silent = begin(store, &content).await;
    let mut slow = begin(store, &content).await;
    let id = abandoned.id();
    assert!(session.has_chunk(id).await);
    assert_eq!(file_content(&**store, id).await, None);
    abandoned.abandon().await.expect("it is abandoned");
    assert!(!session.has_chunk(id).await && session.has_chunk(silent.id()).await);

    slow.write(b"!", after_hours(2)).await.expect("it goes on");
    assert_eq!(sweep_files(&**store, 2).await, 1);
    assert!(!session.has_chunk(silent.id()).await);
    let late = silent.finish(after_hours(2)).await;
    assert!(matches!(late, Err(Error::RowChanged { .. })), "{late:?}");
    assert_eq!(file_content(&**store, silent.id()).await, None);
    let record = slow.finish(after_hours(2)).await.expect("it ends");
    let read = file_content(&**store, record.id).await;
    assert!(read == Some([&content[..], b"!"].concat()));
}

/// A file without a run goes after a day. One that an event or a payload names stays.
pub async fn a_file_stays_only_if_a_run_names_it(open: &Open) {
    let mut session = Session::start(open).await;
    let unused = upload_file(&session.store, b"unused").await;
    let quoted = upload_file(&session.store, b"quoted").await;
    let inline = upload_file(&session.store, b"inline").await;
    let apart = upload_file(&session.store, b"apart").await;
    let refused = upload_file(&session.store, b"refused").await;
    let large = format!("[\"{}\",{}]", "x".repeat(2_000), value_of(&apart));
    let mut run = SampleRun::plain(1);
    run.start()
        .step(&value_of(&inline))
        .step(&serde_json::Value::from(value_of(&quoted)).to_string())
        .step_with(&Payload::of(Json::from_trusted(large)));
    session.tell_naming(&mut run).await;
    // A run that never comes to exist.
    let mut other = SampleRun::plain(2);
    let epoch = session.epoch(other.start().step(&value_of(&refused)).run);
    let gap = other.batch(1, 4, epoch);
    files::name_files(&*session.store, &gap);
    assert!(session.write(gap).await.is_err());

    assert_eq!(sweep_files(&*session.store, 23).await, 0);
    assert_eq!(sweep_files(&*session.store, 24).await, 2);
    session = session.restart(open).await;
    assert_eq!(sweep_files(&*session.store, 1_000).await, 1);
    for (file, stays) in [
        (unused, false),
        (quoted, false),
        (refused, false),
        (inline, true),
        (apart, true),
    ] {
        assert_eq!(session.has_file(&file).await, stays, "{file:?}");
    }
}

/// A sweep that has decided to remove a file leaves it if a run names it meanwhile.
pub async fn a_file_stays_when_it_is_named_during_its_removal(open: &Open) {
    let session = Session::start(open).await;
    let file = upload_file(&session.store, b"late").await;
    let table = file.id.0.to_be_bytes()[0].into();
    let survey = Survey::of(&*session.store, table).await.expect("a survey");
    // The receipt is durable before the run, so the sweep finds no run that names the file.
    let mut run = SampleRun::plain(1);
    let epoch = session.epoch(run.start().step(&value_of(&file)).run);
    let append = run.next_batch(epoch);
    files::name_files(&*session.store, &append);
    while !files::is_named_by(&*session.store, file.id, run.run)
        .await
        .expect("it is read")
    {
        session.store.probe().await.expect("a probe");
    }
    let day = limits::UNUSED_FILE.as_secs() / 3600;
    assert_eq!(sweep(&*session.store, survey, day).await, 0);
    session.write(append).await.expect("the batch is durable");
    assert_eq!(sweep_files(&*session.store, 1_000).await, 0);
    assert!(session.has_file(&file).await);
}

/// A file that two runs name outlives the first, and is removed a day after the second.
pub async fn a_file_goes_a_day_after_its_last_run(open: &Open, retire: &Retire) {
    let mut session = Session::start(open).await;
    let file = upload_file(&session.store, b"shared").await;
    let (mut first, mut second) = (SampleRun::plain(1), SampleRun::plain(2));
    for run in [&mut first, &mut second] {
        session
            .tell_naming(run.start().step(&value_of(&file)))
            .await;
    }
    session.tell(first.end(RunStatus::Completed)).await;
    retire(session.store.clone()).await;
    session = session.restart(open).await;
    for hours in [100, 200] {
        assert_eq!(sweep_files(&*session.store, hours).await, 0);
    }
    session.tell(second.end(RunStatus::Completed)).await;
    retire(session.store.clone()).await;
    for hours in [300, 323] {
        assert_eq!(sweep_files(&*session.store, hours).await, 0);
    }
    assert!(session.has_file(&file).await);
    assert_eq!(sweep_files(&*session.store, 324).await, 1);
    assert!(!session.has_file(&file).await);
}
