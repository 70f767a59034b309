//! Notifications through kills and power loss: a receiver gets exactly the events that the journal has in the end.
//!
//! `CRANE_NOTIFIED_RUNS` sets the number of runs.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use crane_actors::clock::Clock;
use crane_actors::notify::courier::{Courier, Post, PostResponse};
use crane_actors::notify::subscription::Draft;
use crane_actors::submit::Request;
use crane_actors::tool::{CallContext, Outcome, Tool};
use crane_actors::{Options, Owning, Restore, Runtime};
use crane_core::ids::SHARD_COUNT;
use crane_core::notify::Message;
use crane_core::run::view::Lineage;
use crane_core::tool::{ToolError, ToolSpec};
use crane_core::{Event, Limits, NodeName, ShardId};
use crane_router::Router;
use crane_store::double::Double;
use crane_store::embedded::EmbeddedStore;
use crane_store::{Ack, Filter, Page, RowQuery, RunStore, Write, codec};
use crane_tools::planner::RulesPlanner;
use futures_util::future::{BoxFuture, join_all};
use serde_json::{Value, json};

use super::power::Disk;
use super::{Notes, Random, child, kill, system};
use crate::program::process::eventually;

const MARKS: &str = "crane.outbox.1";
/// Sabotage: marks are acknowledged and not written.
const NO_MARKS: &str = "marks=skip";
/// Sabotage: the journal acknowledges what is not on the disk.
const NO_SYNC: &str = "journal.sync=skip";
/// Runs that are submitted together.
const BATCH: usize = 8;

/// Takes the place of the `http` tool, and leaves a line in a file for each message.
struct Receiver(File);

impl Tool for Receiver {
    fn spec(&self) -> ToolSpec {
        ToolSpec::new("http", "receives messages", json!({}))
    }

    fn call(&self, _: Value, _: CallContext) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        Box::pin(async { Err(ToolError::permanent("no plan calls it")) })
    }

    fn courier(&self) -> Option<&dyn Courier> {
        Some(self)
    }
}

impl Courier for Receiver {
    fn check(&self, _: &str) -> Result<(), String> {
        Ok(())
    }

    fn post(&self, post: Post) -> BoxFuture<'_, Result<PostResponse, ToolError>> {
        let message: Message = serde_json::from_str(&post.body).expect("a message");
        let (run, seq) = (message.data.run_id.zip(message.data.seq)).expect("of a run");
        let (topic, at) = (message.topic.as_str(), message.timestamp);
        // The first line break ends a line that a kill has cut.
        let line = format!("\n{run} {seq} {topic} {at}\n");
        (&self.0).write_all(line.as_bytes()).expect("a note");
        let response = PostResponse {
            status: 204,
            ..PostResponse::default()
        };
        Box::pin(async { Ok(response) })
    }
}

/// A store that may forget marks.
#[derive(Debug)]
struct Sabotaged {
    store: EmbeddedStore,
    forgets_marks: bool,
}

impl Double for Sabotaged {
    fn inner(&self) -> &dyn RunStore {
        &self.store
    }

    fn submit(&self, write: Write, ack: Ack) {
        match &write {
            Write::Rows(rows) if self.forgets_marks && &*rows.table.name == MARKS => ack(Ok(())),
            _ => self.store.submit(write, ack),
        }
    }
}

/// Not a real test: it does nothing unless a test has started this process as its child.
#[test]
#[ignore = "child: a process of another test"]
fn child_process() {
    let Ok(data) = std::env::var(child::DATA) else {
        return;
    };
    let notes = PathBuf::from(std::env::var(child::NOTES).expect("the notes' directory"));
    let sabotage = std::env::var(child::SABOTAGE).unwrap_or_default();
    let mut options = child::store_options(Path::new(&data));
    if sabotage == NO_SYNC {
        options.faults = child::sabotaged(&sabotage);
    }
    let store: Arc<dyn RunStore> = Arc::new(Sabotaged {
        store: EmbeddedStore::open(options).expect("the store opens"),
        forgets_marks: sabotage == NO_MARKS,
    });
    let mut threads = tokio::runtime::Builder::new_multi_thread();
    let threads = threads.worker_threads(2).enable_all().build();
    threads.expect("a runtime").block_on(async {
        let runtime = start(store.clone(), &notes).await;
        let _router = Router::alone(runtime.clone(), NodeName::new("node"));
        match std::env::var(child::TASK).is_ok_and(|task| task == "Finish") {
            true => note_journal(store.as_ref(), &notes).await,
            false => submit_for_ever(&runtime, &notes).await,
        }
        std::process::exit(0);
    });
}

async fn start(store: Arc<dyn RunStore>, notes: &Path) -> Runtime {
    let receiver = Receiver(child::append_to(&notes.join("received")));
    let runtime = Runtime::start(Options {
        store,
        tools: vec![Arc::new(receiver)],
        secrets: Default::default(),
        models: Default::default(),
        spans: None,
        tenant_label: None,
        planner: Arc::new(RulesPlanner),
        limits: Limits {
            lost_attempts: 1_000,
            ..Limits::default()
        },
        clock: Clock::system(),
        owning: Owning::All,
        restore: Restore::All,
        shards: 4,
    });
    runtime.await.expect("the node starts")
}

/// Each run asks a question that expires at once, and then completes or fails.
async fn submit_for_ever(runtime: &Runtime, notes: &Path) {
    let events = ["run.completed", "run.failed", "wait.opened", "wait.closed"];
    let draft = Draft {
        url: Some("file".to_owned()),
        events: events.map(str::to_owned).into(),
        ..Draft::default()
    };
    let subscribed = runtime.put_subscription("all", draft).await;
    subscribed.expect("it is stored");
    let mut file = child::append_to(&notes.join("batches"));
    loop {
        let batch = (0..BATCH).map(|number| {
            let mut step = json!({"id": "w", "wait": {"ask": "?"}, "timeout": "20ms"});
            if number % 2 == 0 {
                step["wait"]["default"] = json!("late");
            }
            let request = Request {
                plan: Some(json!({ "steps": [step] })),
                ..Request::default()
            };
            runtime.submit(request, false)
        });
        for submitted in join_all(batch).await {
            submitted.expect("the run is accepted");
        }
        file.write_all(b"batch\n").expect("a note");
        // Keeps the deliveries within reach, so that kills meet all of their stages.
        while unfinished(runtime).await > 8 * BATCH {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }
}

fn of_unfinished() -> Filter {
    let statuses = crane_core::RunStatus::ALL.into_iter();
    Filter {
        statuses: statuses.filter(|status| !status.is_ended()).collect(),
        ..Filter::default()
    }
}

async fn unfinished(runtime: &Runtime) -> usize {
    let listing = runtime.list(of_unfinished(), Page::new(0, 0)).await;
    listing.expect("the store reads").total
}

/// Waits until nothing is left to do, and writes the events that should have been reported.
async fn note_journal(store: &dyn RunStore, notes: &Path) {
    let all_ended = async || {
        let listing = store.list(of_unfinished(), Page::new(0, 0)).await;
        listing.expect("the store reads").total == 0
    };
    let no_marks = async || {
        let query = RowQuery::of((0..SHARD_COUNT).map(ShardId).collect(), MARKS);
        store.rows(query).await.expect("the store reads").is_empty()
    };
    while !(all_ended().await && no_marks().await && all_ended().await) {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    // Without marks nothing shows that the last deliveries are being created.
    tokio::time::sleep(Duration::from_millis(200)).await;
    let top_level = Filter {
        lineage: Lineage::TopLevel,
        ..Filter::default()
    };
    let runs = store.list(top_level, Page::new(0, usize::MAX)).await;
    let mut lines = String::new();
    for (run, _) in runs.expect("the store reads").runs {
        let image = store.load(run).await.expect("the store reads");
        for record in codec::decode(&image.expect("it is there").events).expect("it decodes") {
            let topic = match record.event {
                Event::StepWaiting { .. } => "wait.opened",
                Event::StepCompleted { .. } | Event::StepFailed { .. } => "wait.closed",
                Event::RunCompleted { .. } => "run.completed",
                Event::RunFailed { .. } => "run.failed",
                _ => continue,
            };
            lines.push_str(&format!("{run} {} {topic} {}\n", record.seq, record.at));
        }
    }
    std::fs::write(notes.join("journal"), lines).expect("a note");
}

fn spawn(data: &Path, notes: &Notes, task: &str, sabotage: &str) -> Child {
    let this = "crash::notifications::child_process";
    let mut command = Command::new(std::env::current_exe().expect("this test's own path"));
    command
        .args([this, "--exact", "--ignored", "--nocapture"])
        .env(child::DATA, data)
        .env(child::NOTES, notes.path(""))
        .env(child::TASK, task)
        .env(child::SABOTAGE, sabotage)
        .stdin(Stdio::null())
        .stdout(Stdio::null());
    command.spawn().expect("the child starts")
}

/// What the receiver and the journal disagree on.
#[derive(Debug, Default, PartialEq, Eq)]
struct Wrong {
    missing: Vec<String>,
    not_durable: Vec<String>,
}

/// Submits so many runs to a node that dies `rounds` times. Every `cut`-th time its disk loses power, too.
fn soak(runs: usize, rounds: usize, cut: usize, sabotage: &str) -> Wrong {
    let (notes, mut random) = (Notes::new(), Random::from_env());
    let mut disk = Disk::sized(&notes, 64 + runs as u64 / 100);
    let data = notes.path("disk").join("data");
    for round in 0..rounds {
        let mut done = notes.lines("batches").len();
        let enough = (done + 1).max((round + 1) * runs.div_ceil(rounds * BATCH));
        let child = spawn(&data, &notes, "Load", sabotage);
        while done < enough {
            eventually("more runs", || notes.lines("batches").len() > done);
            done = notes.lines("batches").len();
        }
        eventually("a message", || !notes.lines("received").is_empty());
        std::thread::sleep(Duration::from_millis(random.below(40)));
        if round % cut == 0 {
            system("kill", &["-STOP", &child.id().to_string()]);
            disk = disk.lose_power(&notes, || kill(child));
        } else {
            kill(child);
        }
    }
    let mut last = spawn(&data, &notes, "Finish", "");
    if !last.wait().expect("the child is reaped").success() {
        // Without syncs the store may be too damaged to open, which shows nothing about notifications.
        assert_eq!(sabotage, NO_SYNC);
        return Wrong::default();
    }
    let journal = BTreeSet::from_iter(notes.lines("journal"));
    let mut received = BTreeSet::from_iter(notes.lines("received"));
    received.retain(|line| line.ends_with('Z'));
    println!("{} events, {} received", journal.len(), received.len());
    assert!(sabotage == NO_SYNC || journal.len() >= 3 * runs);
    Wrong {
        missing: journal.difference(&received).cloned().collect(),
        not_durable: received.difference(&journal).cloned().collect(),
    }
}

#[test]
#[ignore = "needs root, to mount"]
fn every_durable_event_is_reported_and_no_other() {
    let runs = std::env::var("CRANE_NOTIFIED_RUNS").ok();
    let runs = runs.and_then(|runs| runs.parse().ok()).unwrap_or(200);
    assert_eq!(soak(runs, 6 + runs / 250, 2, ""), Wrong::default());
}

#[test]
#[ignore = "needs root, to mount"]
fn without_marks_a_notification_is_missing() {
    let misses = || !soak(64, 4, 2, NO_MARKS).missing.is_empty();
    assert!((0..10).any(|_| misses()));
}

#[test]
#[ignore = "needs root, to mount"]
fn without_fsync_an_event_is_reported_that_is_not_durable() {
    let loses = || !soak(32, 1, 1, NO_SYNC).not_durable.is_empty();
    assert!((0..10).any(|_| loses()));
}
