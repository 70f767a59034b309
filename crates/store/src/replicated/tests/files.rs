//! Files on all members: by the log, by a copy, and their removal.

use std::sync::Arc;

use super::kit::{Site, THREE, eventually, join};
use crate::RunStore;
use crate::conformance::{file_content, sample_content, sweep_files, upload_file};
use crate::embedded::copy::files_in;
use crate::embedded::lock;
use crate::files::{CHUNK_BYTES, NewFile, Upload};

#[tokio::test]
#[ignore = "slow"]
async fn every_member_has_a_file_until_one_removes_it() {
    let site = Site::small();
    let mut stores = site.start_all(&THREE).await;
    let a: Arc<dyn RunStore> = Arc::new(stores.remove(0));
    let content = sample_content(2 * CHUNK_BYTES + 9);
    let record = upload_file(&a, &content).await;
    stores.push(join(&site, "d", &THREE).await);
    for store in &stores {
        eventually("a majority", async || store.probe().await.ok()).await;
        assert!(file_content(store, record.id).await.as_ref() == Some(&content));
    }
    assert_eq!(sweep_files(&*a, 24).await, 1);
    for node in ["a", "b", "c", "d"] {
        let chunks = site.dir(node).join("payloads/files");
        let is_empty = async || files_in(&chunks).ok()?.is_empty().then_some(());
        eventually("the removal", is_empty).await;
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn no_chunk_enters_the_log_while_a_member_would_stop_at_it() {
    let site = Site::small();
    let mut stores = site.start_all(&["a", "b"]).await;
    let a = Arc::new(stores.remove(0));
    let is_seen = || a.status().members.iter().filter(|m| m.is_reachable).count() == 2;
    eventually("both members", async || is_seen().then_some(())).await;
    lock(&stores[0].shared.hello).keeps_files = false;
    let now = site.clock.as_clock()();
    let mut upload = Upload::begin(a.clone(), NewFile::default(), now)
        .await
        .unwrap();
    upload.write(b"scan", now).await.unwrap();
    let error = upload.finish(now).await.unwrap_err().to_string();
    assert!(error.contains("node b has a version"), "{error}");
    lock(&stores[0].shared.hello).keeps_files = true;
    upload_file(&(a as Arc<dyn RunStore>), b"scan").await;
}
