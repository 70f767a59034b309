//! The dashboard and the alerts for agents, evaluated by Prometheus' engine on scrapes of a node at work.

use std::collections::BTreeMap;

use crane_models::Wire;
use crane_models::testing::{FakeProvider, ProviderFault, Scripted};
use serde_json::{Value, json};

use super::node::program;
use crate::program::process::eventually;
use crate::program::serving::Serving;
use crate::program::{Home, Server, repository};

/// The samples of a node by series, with the labels that Prometheus adds.
fn scrape(node: &Serving) -> BTreeMap<String, f64> {
    let text = node.ask("GET", "/metrics", "", b"").text();
    let sample = |line: &str| {
        let (series, value) = line.rsplit_once(' ').unwrap();
        let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
        (
            format!("{name}{{job=\"crane\",instance=\"a\",{labels}"),
            value.parse().unwrap(),
        )
    };
    text.lines()
        .filter(|line| line.starts_with("crane_"))
        .map(sample)
        .collect()
}

/// The samples of a node that has had each kind of trouble once.
fn troubled_node(home: &Home) -> BTreeMap<String, f64> {
    let provider = FakeProvider::start(|asked| match asked.prompt() {
        "poor" => Scripted::fault(ProviderFault::OutOfMoney),
        "down" => Scripted::fault(ProviderFault::Overloaded),
        "busy" => Scripted::fault(ProviderFault::Limited(1)),
        _ => Scripted::call("echo", "{}").tokens(1_000, 1_000),
    });
    let (models, collector) = (["dear", "poor", "down", "busy"], Server::start());
    let model =
        |name| provider.toml(name, Wire::OpenAi) + "price = { input = 500, output = 500 }\n";
    home.file(
        "crane.toml",
        format!(
            "{}[telemetry]\notlp = \"{}\"\n",
            models.map(model).concat(),
            collector.url
        ),
    );
    let node = Serving::start(home);
    let submit = |step: Value| node.submit(&json!({"plan": {"steps": [step]}}));
    for name in models {
        let input = json!({"model": name, "prompt": name, "tools": ["echo"]});
        submit(json!({"id": "a", "tool": "agent", "input": input, "budget": {"model_calls": 1}}));
    }
    collector.request().answer("400 Bad Request", "");
    submit(json!({"id": "a", "wait": {"approval": "Yes?"}}));
    give_tasks_to_workers(&node);
    skip_ticks_and_fail_an_undo(&node);
    for part in [
        "schedule_skipped",
        "undos_failed",
        "\"out_of_money",
        "\"overloaded",
        "\"limited",
        "\"dropped",
        "cost_usd",
        "budget_exhausted",
        "wait_oldest",
        "tasks_oldest",
        "\"lost",
    ] {
        eventually(part, || {
            scrape(&node)
                .iter()
                .any(|(series, value)| series.contains(part) && *value > 0.0)
        });
    }
    scrape(&node)
}

/// Of the tasks of `slow`, one is completed, one is held, and one waits. `lonely` loses a task with its only worker.
fn give_tasks_to_workers(node: &Serving) {
    for (tool, lease) in [("slow", "1m"), ("lonely", "3s")] {
        let (path, declaration) = (
            format!("/api/v1/tools/{tool}"),
            json!({"lease": lease}).to_string(),
        );
        node.ask(
            "PUT",
            &path,
            "content-type: application/json\r\n",
            declaration.as_bytes(),
        );
        let step =
            json!({"id": "a", "tool": tool, "input": {}, "for_each": [1, 2, 3], "max_parallel": 3});
        node.submit(&json!({"plan": {"steps": [step]}}));
    }
    let mut question = json!({"session": "s", "tools": ["slow"], "slots": 1, "wait": "30s"});
    let task = node.post("/work", &question).json()["tasks"][0]["task"].take();
    question["results"] = json!([{"task": task, "output": 1}]);
    node.post("/work", &question);
    node.post(
        "/work",
        &json!({"session": "t", "tools": ["lonely"], "slots": 1, "wait": "30s"}),
    );
}

fn skip_ticks_and_fail_an_undo(node: &Serving) {
    let plan = br#"{"schedule": {"every": "1s"}, "steps": [{"id": "a", "wait": "1h"}]}"#;
    node.ask(
        "PUT",
        "/api/v1/plans/slow",
        "content-type: application/json\r\n",
        plan,
    );
    node.submit(&json!({"plan": {"steps": [
        {"id": "a", "tool": "echo", "undo": {"tool": "calculator", "input": {"expression": "1/0"}}},
        {"id": "b", "depends_on": ["a"], "tool": "calculator", "input": {"expression": "1/0"}},
    ]}}));
}

/// Half an hour in which all of that happens every minute, and what waits gets an hour older.
fn continued((series, value): (String, f64)) -> Value {
    let growth = if series.contains("_total{") || series.contains("_bucket{") {
        value
    } else if series.contains("oldest_seconds") && value > 0.0 {
        3_600.0
    } else {
        0.0
    };
    json!({"series": series, "values": format!("{value}+{growth}x30")})
}

#[test]
#[ignore = "needs promtool"]
fn every_panel_has_data_and_every_alert_fires() {
    let mut promtool = program("promtool");
    let read = |path: &str| std::fs::read_to_string(repository(path)).unwrap();
    let dashboard = read("docker/grafana/agents.json")
        .replace("$job", "crane")
        .replace("$instance", ".*")
        .replace("$__rate_interval", "5m");
    let dashboard: Value = serde_json::from_str(&dashboard).unwrap();
    let targets = dashboard["panels"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|panel| panel["targets"].as_array());
    let mut queries: Vec<String> = targets
        .flatten()
        .map(|target| target["expr"].as_str().unwrap().to_owned())
        .collect();
    let rules = read("docker/prometheus/alerts.yml");
    let group = rules
        .split("- name: ")
        .find(|group| group.starts_with("crane-agents"))
        .unwrap();
    let alerts = group
        .lines()
        .filter_map(|line| line.trim().strip_prefix("- alert: "));
    queries
        .extend(alerts.map(|name| format!("ALERTS{{alertname=\"{name}\",alertstate=\"firing\"}}")));
    assert!(queries.len() >= 30, "{queries:?}");

    let home = Home::new();
    let has_numbers = |query| json!({"expr": format!("group(({query}) >= 0)"), "eval_time": "30m", "exp_samples": [{"labels": "{}", "value": 1}]});
    let tests = json!({"rule_files": [repository("docker/prometheus/alerts.yml")], "tests": [{
        "interval": "1m",
        "input_series": Vec::from_iter(troubled_node(&home).into_iter().map(continued)),
        "promql_expr_test": Vec::from_iter(queries.iter().map(has_numbers)),
    }]});
    home.file("live.json", tests.to_string());
    let output = promtool
        .args(["test", "rules"])
        .arg(home.path("live.json"))
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
#[ignore = "needs promtool"]
fn counts_the_runs_of_a_shared_store_once() {
    let mut promtool = program("promtool");
    let text = std::fs::read_to_string(repository("docker/grafana/crane.json")).unwrap();
    let dashboard: Value =
        serde_json::from_str(&text.replace("$job", "crane").replace("$instance", ".*")).unwrap();
    let mut panels = dashboard["panels"].as_array().unwrap().iter();
    let panel = panels
        .find(|panel| panel["title"] == "Unfinished runs")
        .unwrap();
    let case = |metrics: &[&str], runs: u32| {
        let of_nodes = |name| {
            ["a", "b"].map(|node| json!({"series": format!("crane_{name}{{job='crane',instance='{node}'}}"), "values": "3"}))
        };
        json!({
            "interval": "1m",
            "input_series": Vec::from_iter(metrics.iter().flat_map(of_nodes)),
            "promql_expr_test": [{"expr": panel["targets"][0]["expr"], "exp_samples": [{"labels": "{}", "value": runs}]}],
        })
    };
    let (home, cases) = (
        Home::new(),
        [
            case(&["runs_active"], 3),
            case(&["runs_active", "storage_bytes"], 6),
            case(&["runs_active", "storage_bytes", "replication_term"], 3),
        ],
    );
    home.file("runs.json", json!({"tests": cases}).to_string());
    let output = promtool
        .args(["test", "rules"])
        .arg(home.path("runs.json"))
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
}
