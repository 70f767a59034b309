//! The chunks of files on disk: backups, damage, and a start between a receipt and its run.

use std::fs;
use std::sync::Arc;

use crane_core::Json;
use crane_core::payload::Payload;

use super::kit::{ModelRun, epoch, open, run_id, write};
use crate::conformance::{file_content, sample_content, sweep_files, upload_file};
use crate::embedded::payloads::PayloadDir;
use crate::embedded::{restore, verify};
use crate::files::{self, CHUNK_BYTES};
use crate::{Error, RunStore};

#[tokio::test]
async fn a_backup_has_the_files_and_a_check_finds_their_damage() {
    let root = tempfile::tempdir().unwrap();
    let [data, backup, restored] = ["data", "backup", "restored"].map(|dir| root.path().join(dir));
    let store: Arc<dyn RunStore> = Arc::new(open(&data));
    let content = sample_content(CHUNK_BYTES + 9);
    let record = upload_file(&store, &content).await;
    store.backup(backup.clone()).await.unwrap();
    assert_eq!(sweep_files(&*store, 24).await, 1);
    store.close().await.unwrap();
    let report = verify(&data).unwrap();
    assert_eq!((report.files, report.findings), (0, vec![]));

    restore(&backup, &restored).unwrap();
    let report = verify(&restored).unwrap();
    assert_eq!((report.files, report.findings), (1, vec![]));
    let store = open(&restored);
    assert!(file_content(&store, record.id).await == Some(content));
    let chunks = PayloadDir(restored.join("payloads")).chunks(record.id);
    // A valid chunk in the wrong place.
    fs::copy(chunks.join("0"), chunks.join("1")).unwrap();
    let read = files::read_chunk(&store, &record, 1).await;
    assert!(matches!(read, Err(Error::Corrupt { .. })));
    store.close().await.unwrap();
    let found = || verify(&restored).unwrap().findings.remove(0).detail;
    assert!(found().contains("chunk 1: a block fails"), "{}", found());
    fs::remove_file(chunks.join("0")).unwrap();
    assert!(
        found().contains("chunk 0: a chunk is missing"),
        "{}",
        found()
    );
}

#[tokio::test]
async fn a_run_that_is_submitted_again_after_a_crash_keeps_its_files() {
    let dir = tempfile::tempdir().unwrap();
    let store: Arc<dyn RunStore> = Arc::new(open(dir.path()));
    let record = upload_file(&store, b"scan").await;
    let payload = Payload::of(Json::from_value(&record.reference().to_value()));
    let first = |epoch| ModelRun::new(1).next_with(epoch, 1, Some(&payload), false);
    // The process ends after the receipt and the payload's reference, and before the events.
    let fences = store.acquire(vec![run_id(1).shard()]).await.unwrap();
    files::name_files(&*store, &first(fences[0].epoch));
    store.probe().await.unwrap();
    drop(store);
    let names = PayloadDir(dir.path().join("payloads"));
    fs::write(names.reference(payload.hash, run_id(1), 1), "").unwrap();

    let store = open(dir.path());
    let append = first(epoch(&store).await);
    files::name_files(&store, &append);
    write(&store, append).await.unwrap();
    drop(store);
    let store = open(dir.path());
    for hours in [100, 200] {
        assert_eq!(sweep_files(&store, hours).await, 0);
    }
}
