//! Retention of files on a running node: what keeps a file, and for how long.

use std::time::Duration;

use crane_core::file::FileRef;
use crane_store::files::{CHUNK_BYTES, SweepTimes};
use futures_util::TryStreamExt as _;

use super::*;
use crate::jobs::file_sweeper::sweep;
use crate::support::files::{FileError, NewFile};

impl Node {
    async fn upload(&self, content: &[u8]) -> FileRef {
        let files = self.runtime.files();
        let mut upload = files.begin(NewFile::default()).await.unwrap();
        upload.write(content).await.unwrap();
        upload.finish().await.unwrap()
    }

    async fn has_file(&self, file: &FileRef) -> bool {
        match self.runtime.files().record(file.id).await {
            Err(FileError::Unknown(_)) => false,
            found => found.map(|_| true).unwrap(),
        }
    }

    /// Lets a day pass between two sweeps, which removes every file that nothing names.
    async fn sweep_twice(&self) -> usize {
        let mut removed = 0;
        for _ in 0..2 {
            self.world.pass(Duration::from_secs(24 * 3600));
            let services = &self.runtime.task_service().0.services;
            let times = SweepTimes::at(services.clock.now());
            removed += sweep(services, times).await.unwrap().unwrap_or(0);
        }
        removed
    }
}

fn echoing(value: &Value) -> Value {
    json!({ "steps": [{ "id": "a", "tool": "echo", "input": { "v": value } }] })
}

#[tokio::test]
async fn a_file_lives_as_long_as_a_run_or_a_stored_plan_names_it() {
    let node = Node::start().await;
    let [unused, in_run, in_payload, in_plan] = [
        node.upload(b"1").await,
        node.upload(b"2").await,
        node.upload(b"3").await,
        node.upload(b"4").await,
    ];
    let large = Request {
        input: Some(json!({ "text": "x".repeat(20_000), "scan": in_payload.to_value() })),
        ..request(echoing(&in_run.to_value()))
    };
    let run = node.runtime.submit(large, false).await.unwrap().run.id;
    node.ended(run).await;
    let plan = echoing(&in_plan.to_value());
    node.runtime.put_plan("kept", &plan).await.unwrap();
    let node = node.crash().await;

    node.sweep_twice().await;
    assert!(!node.has_file(&unused).await);
    assert!(node.has_file(&in_run).await && node.has_file(&in_payload).await);
    node.store.retire_ended();
    assert_eq!(node.sweep_twice().await, 2);
    assert!(node.has_file(&in_plan).await);
    node.runtime.remove_plan("kept").await.unwrap();
    assert_eq!(node.sweep_twice().await, 1);
}

#[tokio::test]
async fn any_range_of_a_file_is_read_and_its_size_is_limited() {
    let size = 2 * CHUNK_BYTES + 5;
    let limits = Limits {
        payload_bytes: size,
        ..Limits::default()
    };
    let node = Node::with(limits).await;
    let content = crane_store::conformance::sample_content(size);
    let files = node.runtime.files();
    let record = files.record(node.upload(&content).await.id).await.unwrap();
    let places = [0, 1, CHUNK_BYTES, CHUNK_BYTES + 1, size, size + 1];
    for (from, to) in places
        .into_iter()
        .flat_map(|from| places.map(|to| (from, to)))
    {
        let parts = files.stream(record.clone(), from as u64..to as u64);
        let parts: Vec<_> = parts.try_collect().await.unwrap();
        let wanted = content.get(from..to.min(size)).unwrap_or_default();
        assert!(parts.concat() == wanted, "{from}..{to}");
    }
    let mut upload = files.begin(NewFile::default()).await.unwrap();
    upload.write(&content).await.unwrap();
    let refused = upload.write(b"!").await;
    assert!(matches!(refused, Err(FileError::TooLarge(_))));
}
