//! Workers that poll one of several nodes, in paused time: few nodes hear of a request, and every promise holds.

mod fairness;
mod outages;
mod races;
mod relaying;
mod suspects;
mod undos;
mod versions;
mod views;

use crane_actors::clock::Clock;
use crane_core::Timestamp;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::*;
use crate::workers::keep_pace;

const SECOND: Duration = Duration::from_secs(1);

/// Nodes with a store in common and the declared tool `t`. The shards go to them in turn.
struct Fleet {
    network: Network,
    store: Arc<MemoryStore>,
    nodes: Vec<Bench>,
    _pace: JoinSet<()>,
}

impl Fleet {
    async fn start(count: usize, declaration: Value) -> Self {
        Self::with(count, declaration, |_, _| {}).await
    }

    /// Starts `count` nodes. `change` gets the number and the options of each node, and may change the options.
    async fn with(count: usize, declaration: Value, change: impl Fn(usize, &mut Options)) -> Self {
        let (network, config) = (Network::default(), Config::default());
        let (store, mut pace) = (Arc::new(MemoryStore::new()), JoinSet::new());
        pace.spawn(keep_pace(store.clone()));
        let (start, mut nodes) = (Instant::now(), Vec::new());
        for number in 0..count {
            let leased = Leased {
                left: Arc::new(|| Duration::from_secs(60)),
                fenced: Arc::new(|_| {}),
                wrote: Arc::new(|_| {}),
            };
            let mut options = options(store.clone(), &config, Owning::Leased(leased));
            options.clock = clock(start, Duration::ZERO);
            change(number, &mut options);
            let (runtime, name) = (Runtime::start(options).await.unwrap(), format!("n{number}"));
            let router = network.shared(&name, &runtime);
            let api = Api::new(Parts {
                node: Node::of(runtime, router, store.clone()),
                name,
                limits: config.limits.clone(),
                config: config.api.clone(),
                life: Life::default(),
            });
            let router = crane_server::api::router(api.clone());
            nodes.push(Bench { api, router });
        }
        let fences = store.acquire((0..SHARD_COUNT).map(ShardId).collect()).await;
        for fence in fences.unwrap() {
            let owner = &nodes[usize::from(fence.shard.0) % count].api;
            owner.node.runtime().open_shard(fence, Vec::new());
            network.give_shard(fence.shard, Some(&owner.name));
        }
        let mut request = post("/tools/t", &declaration);
        *request.method_mut() = "PUT".parse().unwrap();
        assert_eq!(nodes[0].call(request).await.status, 200);
        Self {
            network,
            store,
            nodes,
            _pace: pace,
        }
    }

    /// Starts a run of one task that this node owns. `name` is unique, and comes back as the task's input.
    async fn task_at(&self, node: usize, name: &str) -> String {
        let steps = json!([{ "id": "a", "tool": "t", "input": { "name": name } }]);
        self.run_at(node, name, &json!({ "plan": { "steps": steps } }))
            .await
    }

    async fn run_at(&self, node: usize, name: &str, run: &Value) -> String {
        let is_there = |key: &String| {
            usize::from(RunId::from_key("", key).shard().0) % self.nodes.len() == node
        };
        let key = (0..).map(|n| format!("{name}-{n}")).find(is_there).unwrap();
        let answer = self.nodes[node].call(keyed("/runs", run, &key)).await;
        assert!(answer.status.is_success(), "{answer:?}");
        answer.json()["run_id"].as_str().unwrap().to_owned()
    }

    async fn work(&self, node: usize, request: &Value) -> Value {
        let answer = self.nodes[node].post("/work", request).await;
        assert_eq!(answer.status, 200, "{answer:?}");
        answer.json()
    }

    /// A poll of the session `s` for tasks of `t`, with these fields besides.
    async fn poll(&self, node: usize, fields: Value) -> Value {
        let mut poll = json!({ "session": "s", "tools": ["t"], "wait": "20s" });
        let fields = fields.as_object().unwrap().clone();
        poll.as_object_mut().unwrap().extend(fields);
        self.work(node, &poll).await
    }

    /// Lets a session poll once, so that all nodes know it and its further requests are relayed.
    async fn introduce(&self, node: usize, session: &str) {
        self.poll(
            node,
            json!({ "session": session, "wait": "0s", "slots": 0 }),
        )
        .await;
    }

    /// The name of the one task that a poll gets.
    async fn take(&self, node: usize, fields: Value) -> Value {
        let mut answer = self.poll(node, fields).await;
        assert_eq!(answer["tasks"].as_array().unwrap().len(), 1, "{answer}");
        answer["tasks"][0]["task"].take()
    }

    async fn has_event(&self, run: &str, event: &str) -> bool {
        let list = events(run, "application/json", None);
        self.nodes[0].call(list).await.text.contains(event)
    }

    /// All calls between nodes so far.
    fn calls(&self) -> usize {
        let nodes = self.nodes.iter();
        nodes.map(|node| self.network.calls(&node.api.name)).sum()
    }

    /// Hands the shard of a run over.
    async fn hand_over(&self, run: &str, from: usize, to: usize) {
        let shard = run.parse::<RunId>().unwrap().shard();
        let (from, to) = (self.nodes[from].api.node.runtime(), &self.nodes[to].api);
        let mut owned = from.owned().into_iter();
        let fence = owned.find(|fence| fence.shard == shard).unwrap();
        let hot = from.close_shard(fence, Duration::from_millis(50)).await;
        let fence = self.store.acquire(vec![shard]).await.unwrap()[0];
        to.node.runtime().open_shard(fence, hot);
        self.network.give_shard(shard, Some(&to.name));
    }
}

/// A clock that follows tokio's.
fn clock(start: Instant, ahead: Duration) -> Clock {
    Clock::new(move || Timestamp(1_750_000_000_000_000).after(ahead + start.elapsed()))
}
