//! Caps while a shard has no owner, and declarations that a node has missed.

use crane_core::{ToolName, cap, limits};

use super::*;

fn put(path: &str, body: &Value) -> Request<Body> {
    let mut request = post(path, body);
    *request.method_mut() = "PUT".parse().unwrap();
    request
}

impl Fleet {
    /// Three nodes with a cap of one, and the tasks that carry its messages. A worker holds a task of the second node,
    /// whose shard is returned, and a task of the first waits.
    async fn at_cap(lease: &str) -> (Self, JoinSet<()>, ShardId) {
        let tool = json!({ "idempotent": false, "lease": lease, "timeout": "10m" });
        let (fleet, mut links) = (Self::start(3, tool).await, JoinSet::new());
        for node in &fleet.nodes {
            let link = node.api.node.router().caps();
            links.spawn(async move { link.keep(3 * SECOND).await });
        }
        let cap = put("/caps/bank", &json!({ "on": ["t"], "parallel": 1 }));
        assert!(fleet.nodes[0].call(cap).await.status.is_success());
        let held: RunId = fleet.task_at(1, "held").await.parse().unwrap();
        fleet.take(1, json!({})).await;
        fleet.task_at(0, "waiting").await;
        assert!(!fleet.gives_task(2 * SECOND).await);
        (fleet, links, held.shard())
    }

    /// Whether another worker gets a task within this time.
    async fn gives_task(&self, time: Duration) -> bool {
        let until = Instant::now() + time;
        while Instant::now() < until {
            let poll = json!({ "session": "other", "wait": "1s" });
            if self.poll(0, poll).await["tasks"] != json!([]) {
                return true;
            }
        }
        false
    }

    fn orphan(&self, shard: ShardId, node: usize) {
        let runtime = self.nodes[node].api.node.runtime();
        let epoch = runtime.epoch_of(shard).unwrap();
        runtime.stop_shard(Fence { shard, epoch });
    }

    async fn assign(&self, shard: ShardId, node: usize) {
        let fence = self.store.acquire(vec![shard]).await.unwrap()[0];
        let to = &self.nodes[node].api;
        to.node.runtime().open_shard(fence, Vec::new());
        self.network.give_shard(shard, Some(&to.name));
        self.network.settle();
    }

    /// Declares a tool at the second node, and tells no other.
    async fn declare_quietly(&self, name: &str, schema: Value) {
        let service = self.nodes[1].api.node.runtime().task_service();
        let (name, like) = (ToolName::new(name), service.records().remove(0));
        let declared = service.declare(&name, &like.declaration, &schema).await;
        declared.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_cap_waits_for_a_slow_takeover_and_no_longer() {
    for has_new_owner in [false, true] {
        let (fleet, _links, shard) = Fleet::at_cap("2m").await;
        fleet.orphan(shard, 1);
        assert!(!fleet.gives_task(2 * limits::CAP_HAND_OVER).await);
        if has_new_owner {
            fleet.orphan(cap::SHARD, 0);
            fleet.assign(cap::SHARD, 2).await;
            assert!(!fleet.gives_task(3 * SECOND).await);
        }
        fleet.assign(shard, 2).await;
        assert!(!fleet.gives_task(3 * SECOND).await);
        assert_eq!(fleet.nodes[0].get("/caps/bank").await.json()["running"], 1);
        let wider = put("/caps/bank", &json!({ "on": ["t"], "parallel": 2 }));
        assert!(fleet.nodes[0].call(wider).await.status.is_success());
        assert!(fleet.gives_task(2 * SECOND).await);
    }
}

/// It is also the control of the test above: nothing but the wait for the shard holds the task back.
#[tokio::test(start_paused = true)]
async fn runs_that_are_never_loaded_do_not_block_a_cap_for_ever() {
    let (fleet, _links, shard) = Fleet::at_cap("2m").await;
    fleet.orphan(shard, 1);
    assert!(!fleet.gives_task(limits::CAP_ADOPTION).await);
    assert!(fleet.gives_task(15 * SECOND).await);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_cut_off_keeps_its_places_while_it_owns_shards() {
    let (fleet, _links, _) = Fleet::at_cap("5s").await;
    fleet.network.cut("n0", "n1");
    fleet.network.down("n1");
    assert!(!fleet.gives_task(limits::CAP_ADOPTION + 15 * SECOND).await);
    for fence in fleet.nodes[1].api.node.runtime().owned() {
        fleet.orphan(fence.shard, 1);
        fleet.assign(fence.shard, 2).await;
    }
    assert!(fleet.gives_task(15 * SECOND).await);
}

#[tokio::test(start_paused = true)]
async fn every_check_of_a_plan_finds_a_tool_that_its_node_has_missed() {
    let fleet = Fleet::start(2, json!({})).await;
    let node = &fleet.nodes[0];
    let plan = |tool: &str| json!({ "steps": [{ "id": "a", "tool": tool }] });
    let run = |tool: &str| json!({ "plan": plan(tool) });
    let source = node.ended(&run("echo")).await["run_id"].take();
    let fork = format!("/runs/{}/fork", source.as_str().unwrap());
    let is_here = |key: &String| RunId::from_key("", key).shard().0.is_multiple_of(2);
    for door in [
        "run",
        "only",
        "stored",
        "fork",
        "preview",
        "evaluated",
        "scorer",
    ] {
        let key = (0..).map(|n| format!("{door}{n}")).find(is_here).unwrap();
        let request = || match door {
            "run" => keyed("/runs", &run(door), &key),
            "only" => post("/runs?plan=only", &run(door)),
            "stored" => put("/plans/p", &plan(door)),
            "fork" => keyed(&fork, &run(door), &key),
            "preview" => post(&format!("{fork}?preview"), &run(door)),
            "evaluated" => post("/evals", &json!({ "runs": [source], "plan": plan(door) })),
            _ => post(
                "/evals",
                &json!({ "runs": [source], "scorers": [plan(door)] }),
            ),
        };
        assert_eq!(node.call(request()).await.status, 422, "{door}");
        fleet.declare_quietly(door, json!({})).await;
        let answer = node.call(request()).await;
        assert!(answer.status.is_success(), "{door}: {answer:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_has_missed_a_new_schema_takes_an_input_that_fits_it() {
    let narrow = json!({ "type": "object", "additionalProperties": false });
    let fleet = Fleet::start(2, json!({ "input_schema": narrow, "workflow": {} })).await;
    let run = json!({ "workflow": "t", "input": { "name": "new" } });
    assert_eq!(fleet.nodes[0].post("/runs", &run).await.status, 422);
    fleet
        .declare_quietly("t", json!({ "type": "object" }))
        .await;
    fleet.run_at(0, "new", &run).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_makes_a_pass_for_a_workflow_that_it_has_missed() {
    let fleet = Fleet::start(2, json!({ "workflow": { "thread": { "key": "k" } } })).await;
    let (node, order) = (&fleet.nodes[0], json!({ "workflow": "chat" }));
    let runtime = node.api.node.runtime();
    runtime.set_public_url("https://crane.example");
    assert_eq!(node.post("/passes", &order).await.status, 422);
    let schema = json!({ "type": "object", "properties": { "text": { "type": "string" } } });
    fleet.declare_quietly("chat", schema).await;
    let answer = node.post("/passes", &order).await;
    assert_eq!(answer.status, 200, "{answer:?}");
}
