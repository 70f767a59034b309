//! Which code version gets an attempt. The workers poll the first node, and the last one owns the runs.

use super::*;

/// A session, and its version; an empty one stands for none.
#[derive(Clone, Copy)]
struct Worker<'a> {
    fleet: &'a Fleet,
    session: &'static str,
    version: &'static str,
    new_runs: bool,
}

impl Fleet {
    /// Nodes that have been awake for long enough to know every worker.
    async fn of_workflow(count: usize) -> Self {
        let fleet = Self::start(count, json!({ "workflow": {} })).await;
        sleep(4 * SECOND).await;
        fleet
    }

    async fn hire(&self, session: &'static str, version: &'static str) -> Worker<'_> {
        let worker = Worker {
            fleet: self,
            session,
            version,
            new_runs: true,
        };
        worker.arrive().await
    }

    async fn begin(&self, name: &str) -> String {
        let run = json!({ "workflow": "t", "input": { "name": name } });
        self.run_at(self.nodes.len() - 1, name, &run).await
    }

    async fn tell(&self, run: &str, path: &str, body: Value) {
        let answer = self.nodes[0]
            .post(&format!("/runs/{run}/{path}"), &body)
            .await;
        assert!(answer.status.is_success(), "{answer:?}");
    }

    async fn state(&self, run: &str) -> crane_core::Run {
        let runtime = self.nodes[self.nodes.len() - 1].api.node.runtime();
        runtime.load(run.parse().unwrap()).await.unwrap().unwrap()
    }

    async fn version_of(&self, run: &str) -> String {
        let run = self.state(run).await;
        run.code_version().map_or("", |version| version).to_owned()
    }

    async fn is_held(&self, run: &str) -> bool {
        let run = self.state(run).await;
        run.divergence(run.find("t:code").unwrap()).is_some()
    }
}

impl Worker<'_> {
    async fn send(&self, fields: Value) -> Answer {
        // Polls are numbered by the clock, which stands still otherwise.
        sleep(SECOND / 100).await;
        let mut poll =
            json!({ "session": self.session, "tools": ["t"], "new_runs": self.new_runs });
        let fields = fields.as_object().unwrap().clone();
        poll.as_object_mut().unwrap().extend(fields);
        let mut request = post("/work", &poll);
        if !self.version.is_empty() {
            let version = self.version.parse().unwrap();
            request
                .headers_mut()
                .insert("x-crane-code-version", version);
        }
        self.fleet.nodes[0].call(request).await
    }

    async fn arrive(self) -> Self {
        let answer = self
            .send(json!({ "wait": "0s", "workflow_slots": 0 }))
            .await;
        assert_eq!(answer.status, 200, "{answer:?}");
        self
    }

    async fn close(&self) {
        assert_eq!(self.send(json!({ "closing": true })).await.status, 200);
    }

    /// The task that it gets within this time, or null.
    async fn poll(&self, wait: &str) -> Value {
        let answer = self
            .send(json!({ "wait": wait, "workflow_slots": 1 }))
            .await;
        assert_eq!(answer.status, 200, "{answer:?}");
        answer.json()["tasks"][0]["task"].clone()
    }

    async fn gets_nothing(&self) {
        assert_eq!(self.poll("2s").await, Value::Null, "{}", self.session);
    }

    /// Takes a function, and returns the answer to this entry of it.
    async fn attempt(&self, mut entry: Value) -> Value {
        let task = self.poll("2s").await;
        assert!(task.is_string(), "{} gets no task", self.session);
        // It has read the whole record.
        let read = self.entry(json!({ "task": task, "n": 1 })).await;
        (entry["task"], entry["n"], entry["after"]) = (task, json!(2), read["after"].clone());
        self.entry(entry).await
    }

    async fn entry(&self, entry: Value) -> Value {
        let request = json!({ "session": self.session, "entries": [entry] });
        let answer = self.fleet.nodes[0].post("/work/calls", &request).await;
        answer.json()["entries"][0].take()
    }

    /// Takes a function, which goes on to wait for the signal with this name.
    async fn waits_for(&self, signal: &str) {
        let calls = json!([{ "id": signal, "wait": { "signal": signal } }]);
        let answer = self
            .attempt(json!({ "calls": calls, "suspend": true }))
            .await;
        assert_eq!(answer["reason"], "suspended", "{answer}");
    }

    /// Takes a function, which raises before it has reached the wait `a`.
    async fn holds(&self) {
        let end = json!({ "error": { "kind": "permanent", "message": "bug" } });
        let answer = self
            .attempt(json!({ "unreached": ["a"], "end": end }))
            .await;
        assert_eq!(answer["reason"], "diverged", "{answer}");
    }
}

/// A run that this worker has begun, and whose next attempt waits.
async fn woken(worker: Worker<'_>) -> String {
    let run = worker.fleet.begin("x").await;
    worker.waits_for("a").await;
    worker.fleet.tell(&run, "signals/a", json!(1)).await;
    run
}

#[tokio::test(start_paused = true)]
async fn a_run_stays_with_its_version_until_that_stops() {
    for nodes in [1, 3] {
        let fleet = Fleet::of_workflow(nodes).await;
        let (old, new) = (fleet.hire("old", "v1").await, fleet.hire("new", "v2").await);
        let run = woken(old).await;
        new.gets_nothing().await;
        old.waits_for("b").await;
        assert_eq!(fleet.version_of(&run).await, "v1");
        fleet.tell(&run, "signals/b", json!(1)).await;
        let mut stopping = post("/work", &json!({ "session": "old" }));
        let yes = "true".parse().unwrap();
        stopping.headers_mut().insert("x-crane-stopping", yes);
        fleet.nodes[0].call(stopping).await;
        new.waits_for("c").await;
        assert_eq!(fleet.version_of(&run).await, "v2");
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_has_just_started_waits_for_the_workers_that_it_does_not_know() {
    let fleet = Fleet::start(1, json!({ "workflow": {} })).await;
    let old = fleet.hire("old", "v1").await;
    woken(old).await;
    old.close().await;
    let new = fleet.hire("new", "v2").await;
    new.gets_nothing().await;
    new.waits_for("b").await;
}

/// The control: without versions, the other worker gets the attempt.
#[tokio::test(start_paused = true)]
async fn a_worker_without_a_version_pins_nothing() {
    let fleet = Fleet::of_workflow(3).await;
    let (old, new) = (fleet.hire("old", "").await, fleet.hire("new", "").await);
    let run = woken(old).await;
    new.waits_for("b").await;
    assert_eq!(fleet.version_of(&run).await, "");
}

#[tokio::test(start_paused = true)]
async fn a_run_leaves_a_silent_version_for_the_one_that_appeared_last() {
    for nodes in [1, 3] {
        let fleet = Fleet::of_workflow(nodes).await;
        let run = woken(fleet.hire("gone", "v1").await).await;
        let (second, third) = (fleet.hire("b", "v2").await, fleet.hire("c", "v3").await);
        // The third one stays there, without a free slot, while the lease of the first one ends.
        for _ in 0..10 {
            second.gets_nothing().await;
            third.arrive().await;
        }
        third.waits_for("b").await;
        assert_eq!(fleet.version_of(&run).await, "v3");
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_takes_no_new_runs_gets_its_own_and_stranded_ones() {
    for nodes in [1, 3] {
        let fleet = Fleet::of_workflow(nodes).await;
        let (mut old, new) = (fleet.hire("old", "v1").await, fleet.hire("new", "v2").await);
        woken(old).await;
        old.new_runs = false;
        old.waits_for("b").await;
        let run = fleet.begin("y").await;
        old.gets_nothing().await;
        new.waits_for("a").await;
        fleet.tell(&run, "signals/a", json!(1)).await;
        new.close().await;
        old.waits_for("b").await;
        fleet.begin("z").await;
        old.gets_nothing().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_held_run_tries_each_version_once_and_its_own_first() {
    for nodes in [1, 3] {
        let fleet = Fleet::of_workflow(nodes).await;
        let first = fleet.hire("a", "v1").await;
        let run = woken(first).await;
        first.close().await;
        let (second, third) = (fleet.hire("b", "v2").await, fleet.hire("c", "v3").await);
        third.holds().await;
        third.gets_nothing().await;
        second.holds().await;
        for worker in [second, third, fleet.hire("d", "v2").await] {
            worker.gets_nothing().await;
        }
        assert!(fleet.is_held(&run).await);
        assert_eq!(fleet.version_of(&run).await, "v1");
        let (own, newest) = (fleet.hire("e", "v1").await, fleet.hire("f", "v4").await);
        newest.gets_nothing().await;
        own.waits_for("b").await;
        assert!(!fleet.is_held(&run).await);
    }
}

#[tokio::test(start_paused = true)]
async fn try_now_goes_to_the_version_that_appeared_last() {
    let fleet = Fleet::of_workflow(3).await;
    let old = fleet.hire("old", "v1").await;
    let run = fleet.begin("x").await;
    old.waits_for("a").await;
    let new = fleet.hire("new", "v2").await;
    fleet.tell(&run, "steps/t/try-now", json!({})).await;
    old.gets_nothing().await;
    new.waits_for("a").await;
    assert_eq!(fleet.version_of(&run).await, "v2");
}

#[tokio::test(start_paused = true)]
async fn a_version_whose_schema_refuses_the_input_is_passed_over() {
    let fleet = Fleet::of_workflow(1).await;
    let first = fleet.hire("a", "v1").await;
    woken(first).await;
    let second = fleet.hire("b", "v2").await;
    let strict =
        json!({ "workflow": {}, "input_schema": { "type": "object", "required": ["other"] } });
    let mut declare = post("/tools/t", &strict);
    *declare.method_mut() = "PUT".parse().unwrap();
    let schema = fleet.nodes[0].call(declare).await.json()["schema"].take();
    let newest = Worker {
        session: "c",
        version: "v3",
        ..second
    };
    let poll =
        json!({ "tools": [{ "name": "t", "schema": schema }], "wait": "0s", "workflow_slots": 1 });
    assert_eq!(newest.send(poll).await.json()["tasks"], json!([]));
    first.close().await;
    second.waits_for("b").await;
}

#[tokio::test(start_paused = true)]
async fn a_held_run_tries_a_version_that_has_appeared_while_its_shard_moved() {
    let fleet = Fleet::of_workflow(3).await;
    let old = fleet.hire("old", "v1").await;
    let run = woken(old).await;
    old.holds().await;
    let shard = run.parse::<RunId>().unwrap().shard();
    let (from, to) = (fleet.nodes[2].api.node.runtime(), &fleet.nodes[1].api);
    let fence = from.owned().into_iter().find(|fence| fence.shard == shard);
    from.close_shard(fence.unwrap(), SECOND).await;
    let new = fleet.hire("new", "v2").await;
    new.gets_nothing().await;
    let fence = fleet.store.acquire(vec![shard]).await.unwrap()[0];
    to.node.runtime().open_shard(fence, Vec::new());
    fleet.network.give_shard(shard, Some(&to.name));
    fleet.network.settle();
    sleep(2 * SECOND).await;
    new.waits_for("b").await;
}

#[tokio::test(start_paused = true)]
async fn a_version_must_be_visible_text() {
    let fleet = Fleet::of_workflow(1).await;
    let worker = Worker {
        version: "version two",
        ..fleet.hire("a", "v1").await
    };
    let refused = worker.send(json!({})).await;
    assert_eq!(refused.status, 422);
    assert!(refused.text.contains("x-crane-code-version"), "{refused:?}");
}
