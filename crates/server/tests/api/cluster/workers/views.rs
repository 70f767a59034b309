//! What people see of code versions, and their answers to many held runs. Workers poll the first node, the second owns
//! the runs, and readers ask the first unless a test compares them.

use crane_core::bulk::BulkAction;
use crane_core::run::view::Search;

use super::*;
use crate::documents::{document, fits};

/// Text that a query could mistake.
const ODD: &str = "a&b='%_";
const ODD_IN_QUERY: &str = "a%26b%3D'%25_";

struct Site(Fleet);

impl Site {
    async fn start() -> Self {
        let fleet = Fleet::start(2, json!({ "workflow": {} })).await;
        sleep(4 * SECOND).await;
        Self(fleet)
    }

    async fn get(&self, path: &str) -> Value {
        let answer = self.0.nodes[0].get(path).await;
        assert_eq!(answer.status, 200, "{answer:?}");
        answer.json()
    }

    async fn post(&self, path: &str, body: Value) -> Value {
        let answer = self.0.nodes[0].post(path, &body).await;
        assert!(answer.status.is_success(), "{answer:?}");
        answer.json()
    }

    async fn submit(&self, name: &str) -> String {
        let run = json!({ "workflow": "t", "input": { "card": name }, "labels": { "all": "1" } });
        self.0.run_at(1, name, &run).await
    }

    /// A poll of the worker of this version, which is also its session. Returns its task, or null.
    async fn poll(&self, version: &str, fields: Value) -> Value {
        // Polls are numbered by the clock, which stands still otherwise.
        sleep(SECOND / 100).await;
        let mut poll =
            json!({ "session": version, "tools": ["t"], "workflow_slots": 1, "wait": "2s" });
        (poll.as_object_mut().unwrap()).extend(fields.as_object().unwrap().clone());
        let mut request = post("/work", &poll);
        (request.headers_mut()).insert("x-crane-code-version", version.parse().unwrap());
        let answer = self.0.nodes[0].call(request).await;
        assert_eq!(answer.status, 200, "{answer:?}");
        answer.json()["tasks"][0]["task"].clone()
    }

    /// Takes a function, and sends these entries. Returns the last answer.
    async fn attempt(&self, version: &str, entries: &[Value]) -> Value {
        let (task, mut answer) = (self.poll(version, json!({})).await, Value::Null);
        assert!(task.is_string(), "{version} gets no task");
        for (entry, n) in [json!({})].iter().chain(entries).zip(1..) {
            let mut entry = entry.clone();
            (entry["task"], entry["n"]) = (task.clone(), json!(n));
            entry["after"] = json!(answer["after"].as_u64().unwrap_or(0));
            let request = json!({ "session": version, "entries": [entry] });
            answer = self.post("/work/calls", request).await["entries"][0].take();
        }
        answer
    }

    /// A run that waits for the signal `go`.
    async fn waiting(&self, name: &str, version: &str) -> String {
        let run = self.submit(name).await;
        let wait = json!({ "calls": [{ "id": "w", "wait": { "signal": "go" } }], "suspend": true });
        self.attempt(version, &[wait]).await;
        run
    }

    /// A run that has paid, and whose next attempt is held by this entry.
    async fn held(&self, name: &str, entry: Value) -> String {
        let run = self.submit(name).await;
        let paid = json!({ "results": [{ "id": "a", "attempt": 1 }], "suspend": true });
        self.attempt("v1", &[pay("a"), paid]).await;
        self.hold(entry).await;
        run
    }

    async fn hold(&self, mut entry: Value) {
        entry["unreached"] = json!(["a"]);
        assert_eq!(self.attempt("v1", &[entry]).await["reason"], "diverged");
    }

    /// The versions, on which both nodes must agree.
    async fn versions(&self) -> Value {
        sleep(2 * SECOND).await;
        let answer = self.0.nodes[1].get("/versions").await;
        fits(
            &document(&self.0.nodes[1]).await,
            "get",
            "/versions",
            &answer,
        );
        assert_eq!(self.get("/versions").await, answer.json());
        let row = |one: &Value| {
            json!([
                one["code_version"],
                one["open_runs"],
                one["workers"],
                one["new_runs"]
            ])
        };
        answer.json().as_array().unwrap().iter().map(row).collect()
    }

    async fn listed(&self, version: &str) -> Value {
        let path = format!("/runs?view=summary&code_version={version}");
        each(&self.get(&path).await, "run_id")
    }

    /// The error for each of these runs, or null.
    async fn answer_all<const N: usize>(&self, action: &str, runs: [&String; N]) -> [Value; N] {
        let order = json!({ "action": action, "filter": { "label": "all=1" }, "expect": N });
        let report = self.post("/runs/bulk?wait=60s", order).await["result"].take();
        runs.map(|run| {
            let mut results = report["results"].as_array().unwrap().iter();
            results.find(|one| one["run_id"] == *run).unwrap()["error"].clone()
        })
    }
}

fn pay(id: &str) -> Value {
    json!({ "calls": [{ "id": id, "step": "pay", "input": { "for": id } }] })
}

#[tokio::test(start_paused = true)]
async fn a_run_is_shown_found_and_counted_by_its_version() {
    let site = Site::start().await;
    let old = site.waiting("old", "v1").await;
    let new = site.waiting("new", ODD).await;
    site.poll("v1", json!({ "new_runs": false })).await;
    site.post("/runs", sleeper()).await;
    for view in ["", "?view=summary", "?view=steps"] {
        let run = site.get(&format!("/runs/{old}{view}")).await;
        assert_eq!(run["code_version"], "v1", "{view}");
    }
    assert_eq!(site.listed("v1").await, json!([old]));
    assert_eq!(site.listed(ODD_IN_QUERY).await, json!([new]));
    // As the stream of changes asks.
    let search = Search {
        code_version: Some("v1".to_owned()),
        ..Search::default()
    };
    for (run, is_found) in [(&old, true), (&new, false)] {
        let router = site.0.nodes[0].api.node.router();
        let found = router.matching(run.parse().unwrap(), &search).await;
        assert_eq!(found.unwrap().is_some(), is_found);
    }
    assert_eq!(
        site.versions().await,
        json!([[ODD, 1, 1, true], ["v1", 1, 1, false]])
    );
    site.poll("v1", json!({ "closing": true, "wait": "0s" }))
        .await;
    assert_eq!(
        site.versions().await,
        json!([[ODD, 1, 1, true], ["v1", 1, 0, false]])
    );

    site.post(&format!("/runs/{old}/signals/go"), json!({}))
        .await;
    site.attempt(ODD, &[json!({ "end": {} })]).await;
    let function = site.get(&format!("/runs/{old}/steps/t:code")).await;
    assert_eq!(
        each(&function["history"], "code_version"),
        json!(["v1", ODD])
    );
    assert_eq!(site.listed("v1").await, json!([]));

    let fork = site
        .post(
            &format!("/runs/{old}/fork"),
            json!({ "input": { "card": "other" } }),
        )
        .await;
    assert_eq!(fork["code_version"], Value::Null);
    assert_eq!(site.listed(ODD_IN_QUERY).await.as_array().unwrap().len(), 2);
    assert_eq!(site.versions().await, json!([[ODD, 1, 1, true]]));
}

#[tokio::test(start_paused = true)]
async fn a_child_run_has_the_version_of_its_caller_and_counts_for_it() {
    let site = Site::start().await;
    let parent = site.submit("parent").await;
    let call =
        json!({ "id": "c", "workflow": "t", "input": {}, "options": { "child_runs": true } });
    site.attempt("v1", &[json!({ "calls": [call], "suspend": true })])
        .await;
    let wait = json!({ "calls": [{ "id": "w", "wait": { "signal": "go" } }], "suspend": true });
    assert_eq!(site.poll("v2", json!({})).await, Value::Null);
    let counts = json!([["v1", 2, 1, true], ["v2", 0, 1, true]]);
    assert_eq!(site.versions().await, counts);
    site.attempt("v1", &[wait]).await;
    let children = site.get(&format!("/runs?parent={parent}")).await;
    assert_eq!(each(&children, "code_version"), json!(["v1"]));
    assert_eq!(site.versions().await, counts);
}

#[tokio::test(start_paused = true)]
async fn a_run_names_the_field_that_no_worker_accepts() {
    let site = Site::start().await;
    let run = site.waiting("private", "v1").await;
    site.poll("v1", json!({ "closing": true, "wait": "0s" }))
        .await;
    site.post(&format!("/runs/{run}/signals/go"), json!({}))
        .await;
    let cause = async |run: &str| {
        let wait = site.get(&format!("/runs/{run}")).await["waiting_for"].take();
        assert_eq!(wait["kind"], "no_worker", "{wait}");
        wait["text"].clone()
    };
    assert_eq!(cause(&run).await, Value::Null);
    for (schema, problem) in [
        (json!({ "required": ["amount"] }), "amount is required"),
        (
            json!({ "properties": { "card": { "pattern": "^4" } } }),
            "invalid card",
        ),
    ] {
        let mut request = post(
            "/tools/t",
            &json!({ "workflow": {}, "input_schema": schema }),
        );
        *request.method_mut() = "PUT".parse().unwrap();
        let hash = site.0.nodes[0].call(request).await.json()["schema"].take();
        let tools = json!({ "tools": [{ "name": "t", "schema": hash }] });
        assert_eq!(site.poll("v2", tools).await, Value::Null);
        assert_eq!(
            cause(&run).await,
            format!("no worker accepts its input: {problem}")
        );
    }
    site.attempt("v2", &[json!({ "end": {} })]).await;

    let unbegun = site.submit("4242").await;
    assert_eq!(
        site.poll("v2", json!({ "new_runs": false })).await,
        Value::Null
    );
    assert_eq!(cause(&unbegun).await, "no worker takes new runs");
}

#[tokio::test(start_paused = true)]
async fn a_bulk_action_answers_the_held_runs_and_reports_the_others() {
    for action in ["keep", "repeat"] {
        let site = Site::start().await;
        let held = site.held("held", pay("b")).await;
        let raised = site
            .held(
                "raised",
                json!({ "end": { "error": { "kind": "permanent", "message": "no" } } }),
            )
            .await;
        let waiting = site.waiting("waiting", "v1").await;
        let [none, unfit, idle] = site.answer_all(action, [&held, &raised, &waiting]).await;
        assert_eq!(none, Value::Null);
        assert!(unfit.to_string().contains("no call to keep"), "{unfit}");
        assert!(idle.to_string().contains("is not held"), "{idle}");
        let record = site.attempt("v1", &[]).await["record"].take();
        assert_eq!(
            record[0]["keep_for"].is_object(),
            action == "keep",
            "{record}"
        );
        let waits = site.get("/waits?kind=diverged").await;
        assert_eq!(each(&waits, "run_id"), json!([raised]));
        let audit = site.get("/audit?kind=order").await.to_string();
        let entry = format!(r#"t:code was answered with \"{action}\""#);
        assert_eq!(audit.matches(&entry).count(), 1, "{audit}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_bulk_answer_counts_once_and_for_no_later_hold() {
    let site = Site::start().await;
    let run = site.held("held", pay("b")).await;
    let path = format!("/runs/{run}");
    let seq = async || crane_core::Seq(site.get(&path).await["seq"].as_u64().unwrap());
    let runs = site.0.nodes[0].api.node.runtime().runs().unwrap();
    let keep = |seen| {
        runs.apply(
            BulkAction::Keep,
            run.parse().unwrap(),
            seen,
            Some("anna".into()),
        )
    };

    let selected = seq().await;
    site.post(&format!("{path}/steps/t:code/try-now"), json!({}))
        .await;
    site.hold(pay("c")).await;
    let refusal = keep(selected).await.unwrap_err().message;
    assert!(refusal.contains("after it had been selected"), "{refusal}");

    let selected = seq().await;
    keep(selected).await.unwrap();
    // A batch is repeated after a crash.
    keep(selected).await.unwrap();
    let audit = site.get("/audit?kind=order").await;
    let answers = audit.as_array().unwrap().iter();
    let answers = Value::from_iter(answers.filter(|one| one["action"] == "answer").cloned());
    assert_eq!(each(&answers, "by"), json!(["anna"]), "{audit}");
}
