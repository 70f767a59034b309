//! Nodes that crash again and again, in virtual time: who is blamed, and when the runs restart.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use crane_core::event::FailureReason;
use crane_core::tool::{ToolError, ToolSpec};
use crane_core::{Limits, RunStatus};
use crane_store::double::Double;
use crane_store::memory::MemoryStore;
use crane_store::{Ack, RunStore, Write};
use futures_util::future::BoxFuture;
use serde_json::{Value, json};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use super::member::{SHARD, id, with_id};
use super::world::spec;
use super::{NoPlanner, START};
use crate::ports::tool::{CallContext, Outcome, Tool};
use crate::runtime::{Leased, Options, Owning, Restore, Runtime};
use crate::support::clock::Clock;

/// One life of a node: its store, and its only tool.
struct Life {
    store: MemoryStore,
    /// The negative control: trials leave no trace.
    drops_rows: bool,
    is_dead: AtomicBool,
    killed: Notify,
    /// The writes of a dead node, which never get a response.
    unanswered: Mutex<Vec<Ack>>,
}

impl std::fmt::Debug for Life {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Life")
    }
}

impl Double for Life {
    fn inner(&self) -> &dyn RunStore {
        &self.store
    }

    /// Blocks, so that virtual time stands still during a write.
    fn submit(&self, write: Write, ack: Ack) {
        if self.is_dead.load(SeqCst) {
            return self.unanswered.lock().unwrap().push(ack);
        }
        if self.drops_rows && matches!(write, Write::Rows(_)) {
            return ack(Ok(()));
        }
        let (done, result) = mpsc::channel();
        let done: Ack = Box::new(move |result| done.send(result).unwrap());
        self.store.submit(write, done);
        ack(result.recv().unwrap());
    }
}

/// Takes so many `seconds`, and then returns or `kills` the node.
struct Slow(Arc<Life>);

impl Tool for Slow {
    fn spec(&self) -> ToolSpec {
        ToolSpec {
            concurrency: 1_000,
            timeout: Duration::from_secs(100_000),
            ..spec("slow")
        }
    }

    fn call(&self, input: Value, _: CallContext) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        let life = self.0.clone();
        Box::pin(async move {
            sleep(Duration::from_secs_f64(input["seconds"].as_f64().unwrap())).await;
            if input["kills"] == true {
                life.is_dead.store(true, SeqCst);
                life.killed.notify_one();
            }
            Ok(input.into())
        })
    }
}

/// Nodes that follow each other on one store.
struct Nodes {
    store: MemoryStore,
    /// Whether each takes the shard over, as in a cluster.
    take_over: bool,
    drops_rows: bool,
    began: Instant,
    /// All of them, the living one last.
    lives: Vec<(Arc<Life>, Runtime)>,
}

impl Nodes {
    /// The first node has runs with these inputs.
    async fn with(take_over: bool, inputs: impl IntoIterator<Item = Value>) -> Self {
        let mut nodes = Self {
            store: MemoryStore::new(),
            take_over,
            drops_rows: false,
            began: Instant::now(),
            lives: Vec::new(),
        };
        nodes.start().await;
        for (number, input) in inputs.into_iter().enumerate() {
            let plan = json!({ "steps": [{ "id": "a", "tool": "slow", "input": input }] });
            let request = with_id(id(number), plan);
            nodes.runtime().submit(request, false).await.unwrap();
        }
        nodes
    }

    /// Kills the living node, and starts the next.
    async fn start(&mut self) {
        if let Some((life, _)) = self.lives.last() {
            life.is_dead.store(true, SeqCst);
        }
        let life = Arc::new(Life {
            store: self.store.reopen(),
            drops_rows: self.drops_rows,
            is_dead: AtomicBool::new(false),
            killed: Notify::new(),
            unanswered: Mutex::default(),
        });
        let owning = match self.take_over {
            true => Owning::Leased(Leased {
                left: Arc::new(|| Duration::from_secs(10)),
                fenced: Arc::new(|_| ()),
                wrote: Arc::new(|_| ()),
            }),
            false => Owning::All,
        };
        let began = self.began;
        let options = Options {
            store: life.clone(),
            tools: vec![Arc::new(Slow(life.clone()))],
            secrets: Default::default(),
            models: Default::default(),
            spans: None,
            tenant_label: None,
            planner: Arc::new(NoPlanner),
            limits: Limits::default(),
            clock: Clock::new(move || START.after(began.elapsed())),
            owning,
            restore: Restore::All,
            shards: 1,
        };
        let runtime = Runtime::start(options).await.unwrap();
        if self.take_over {
            let fences = life.store.acquire(vec![SHARD]).await.unwrap();
            runtime.open_shard(fences[0], Vec::new());
        }
        self.lives.push((life, runtime));
    }

    fn runtime(&self) -> &Runtime {
        &self.lives.last().unwrap().1
    }

    /// Starts a node after each crash that a step causes, until none does or there were `most`; returns how many.
    async fn crashes(&mut self, most: usize) -> usize {
        for count in 0..most {
            let life = self.lives.last().unwrap().0.clone();
            let killed = timeout(Duration::from_secs(1_000), life.killed.notified());
            if killed.await.is_err() {
                return count;
            }
            self.start().await;
        }
        most
    }

    /// The numbers of the runs that are poisoned, and how many have completed.
    async fn ends(&self, runs: usize) -> (Vec<usize>, usize) {
        let (mut poisoned, mut completed) = (Vec::new(), 0);
        for number in 0..runs {
            let run = self.runtime().load(id(number)).await.unwrap().unwrap();
            poisoned.extend((run.failure == Some(FailureReason::Poisoned)).then_some(number));
            completed += usize::from(run.status() == RunStatus::Completed);
        }
        (poisoned, completed)
    }
}

/// How runs with a step of a minute have ended 20 seconds and that minute after ten kills, `apart` seconds apart.
async fn after_ten_kills(take_over: bool, runs: usize, apart: u64) -> (Vec<usize>, usize) {
    let mut nodes = Nodes::with(take_over, vec![json!({ "seconds": 60 }); runs]).await;
    for _ in 0..10 {
        sleep(Duration::from_secs(apart)).await;
        nodes.start().await;
    }
    sleep(Duration::from_secs(80)).await;
    nodes.ends(runs).await
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn kills_from_outside_poison_no_run() {
    for take_over in [false, true] {
        for (runs, apart) in [
            (1, 4),
            (2, 4),
            (3, 4),
            (60, 4),
            (1, 14),
            (2, 7),
            (9, 14),
            (9, 25),
        ] {
            let ends = after_ten_kills(take_over, runs, apart).await;
            assert_eq!(ends, (vec![], runs), "{take_over} {runs} {apart}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn slow_kills_that_always_hit_one_run_look_like_its_fault() {
    for take_over in [false, true] {
        assert_eq!(after_ten_kills(take_over, 1, 16).await, (vec![0], 0));
    }
}

/// Runs that take longer than any node lives beside them, and those with these numbers, which kill it after so long.
fn with_killers(runs: usize, killers: &[usize], seconds: f64) -> Vec<Value> {
    let input = |number| match killers.contains(&number) {
        true => json!({ "seconds": seconds, "kills": true }),
        false => json!({ "seconds": 500 }),
    };
    (0..runs).map(input).collect()
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn only_the_steps_that_kill_their_node_are_poisoned() {
    for take_over in [false, true] {
        for (runs, killers, seconds, most) in [
            (1, vec![0], 0.01, 5),
            (2, vec![1], 0.01, 6),
            (60, vec![31], 0.01, 6),
            (20, vec![7], 3.0, 18),
            (20, vec![3, 12], 0.01, 12),
            (8, vec![5], 25.0, 20),
        ] {
            let mut nodes = Nodes::with(take_over, with_killers(runs, &killers, seconds)).await;
            let crashes = nodes.crashes(most + 1).await;
            let case = format!("{take_over} {runs} {seconds}: {crashes} crashes");
            assert!(crashes <= most, "{case}");
            let expected = (killers.clone(), runs - killers.len());
            assert_eq!(nodes.ends(runs).await, expected, "{case}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn without_the_record_of_trials_the_crashes_never_end() {
    let mut nodes = Nodes::with(true, with_killers(3, &[1], 0.01)).await;
    nodes.drops_rows = true;
    assert_eq!(nodes.crashes(12).await, 12);
}
