//! Measures what a million idle threads, of five small rows each, cost in the embedded store: startup time, memory, a
//! checkpoint and a thread's turn. An empty store is measured for comparison.
//!
//! `cargo bench -p crane-store --bench large_table`; it needs Linux. Each start is measured in a process of its own. The
//! store is in the temporary directory, which should be on a real disk.

#![allow(clippy::print_stdout, reason = "printing is what it is for")]
#![allow(clippy::disallowed_methods, reason = "it measures real time")]

#[path = "../../../benches/common/quick.rs"]
mod quick;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Instant;

use crane_core::{Json, Timestamp};
use crane_store::embedded::{EmbeddedStore, Options};
use crane_store::tables::THREADS;
use crane_store::{RowWrite, RunStore as _, Table, Write, commit, rows};
use futures_util::future::join_all;

const IDLE_THREADS: u32 = 1_000_000;
const ROWS: [&str; 5] = ["head", "state", "turn/1", "turn/2", "expiry"];
/// How many threads go into one write while the store is filled, and how many take a turn concurrently.
const TOGETHER: u32 = 100;
const TURNS: u32 = 50_000;

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let arguments = Vec::from_iter(std::env::args());
    if let [_, task, dir] = arguments.as_slice()
        && task == "measure"
    {
        return measure(Path::new(dir)).await;
    }
    for threads in [0, quick::scaled(IDLE_THREADS)] {
        let dir = tempfile::tempdir().expect("a directory");
        fill(dir.path(), threads).await;
        let mut child = Command::new(std::env::current_exe().expect("this program"));
        let ended = child.arg("measure").arg(dir.path()).status();
        assert!(ended.expect("it starts").success());
    }
}

fn open(dir: &Path) -> EmbeddedStore {
    EmbeddedStore::open(Options::new(dir, Arc::new(|| Timestamp(0)))).expect("the store opens")
}

/// A thread's id, scrambled because real ids have no order.
fn id(thread: u32) -> String {
    format!(
        "{:016x}",
        u64::from(thread).wrapping_mul(0x9E37_79B9_7F4A_7C15)
    )
}

fn row(thread: u32, name: &str, turn: u32) -> (String, Option<Json>) {
    let (key, run) = (format!("{}/{name}", id(thread)), id(!thread - turn));
    let text = format!(r#"{{"name":"support","key":"chat-{thread}","run":"{run}","turn":{turn}}}"#);
    (key, Some(Json::from_string(text)))
}

async fn fill(dir: &Path, threads: u32) {
    let (store, begun) = (open(dir), Instant::now());
    for first in (0..threads).step_by(TOGETHER as usize) {
        let rows =
            (first..first + TOGETHER).flat_map(|thread| ROWS.map(|name| row(thread, name, 0)));
        let write = RowWrite::new(Table::shared(THREADS), rows.collect());
        commit(&store, Write::Rows(write)).await.expect("a write");
    }
    store.close().await.expect("the store closes");
    let files = std::fs::read_dir(dir.join("large"))
        .into_iter()
        .flatten()
        .flatten();
    let bytes: u64 = files
        .filter_map(|file| Some(file.metadata().ok()?.len()))
        .sum();
    println!(
        "{threads} threads: written in {:.1?}, {} MiB in files",
        begun.elapsed(),
        bytes >> 20
    );
}

async fn measure(dir: &Path) {
    let begun = Instant::now();
    let store = &open(dir);
    println!("  start: {:.1?}, {} resident", begun.elapsed(), resident());
    let (turns, begun) = (quick::scaled(TURNS), Instant::now());
    let turn = |thread: u32| {
        rows::update(store, THREADS, move |mut write: RowWrite| async move {
            let (head, _) = row(thread, "head", 0);
            write.expected =
                BTreeMap::from([(head.clone(), store.row(&write.table, &head).await?)]);
            write.rows = ["head", "state", "turn/3"]
                .map(|name| row(thread, name, 3))
                .into();
            Ok::<_, crane_store::Error>((write, ()))
        })
    };
    for first in (0..turns).step_by(TOGETHER as usize) {
        for outcome in join_all((first..first + TOGETHER).map(turn)).await {
            outcome.expect("a turn");
        }
    }
    let rate = f64::from(turns) / begun.elapsed().as_secs_f64();
    println!(
        "  a read and a conditional write of {turns} threads: {rate:.0}/s, {} resident",
        resident()
    );
    let begun = Instant::now();
    store.checkpoint().await.expect("a checkpoint");
    println!("  checkpoint: {:.1?}", begun.elapsed());
    store.close().await.expect("the store closes");
}

fn resident() -> String {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    line.unwrap_or("unknown").trim().to_owned()
}
