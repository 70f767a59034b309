//! An evaluation whose runs are on different nodes.

use std::collections::BTreeSet;

use crane_models::Wire;
use crane_models::testing::{FakeProvider, Scripted};

use super::*;

#[test]
#[ignore = "slow"]
fn an_evaluation_replays_and_scores_on_all_nodes() {
    let provider = FakeProvider::start(|asked| Scripted::text(asked.prompt()));
    let (model, seed) = (provider.toml("any", Wire::OpenAi), free_port());
    let nodes =
        [("a", seed), ("b", free_port())].map(|(name, port)| Node::start(name, port, seed, &model));
    settle(&nodes);
    let plan = |prompt| json!({"steps": [{"id": "a", "tool": "llm", "input": {"prompt": prompt}}]});
    for node in nodes.iter().cycle().take(30) {
        node.serving
            .post("/runs?wait=30s", &json!({"plan": plan("old")}));
    }
    let output = json!({"new": "${1 if input.result.text == 'new' else 0}"});
    let scorer = json!({"steps": [{"id": "a", "tool": "echo"}], "output": output});
    let order = json!({"last": 99, "plan": plan("new"), "scorers": [scorer], "min": {"new": 1}});
    let run = nodes[0].serving.post("/evals?wait=60s", &order).json();
    let report = &run["result"];
    assert_eq!(report["passed"], true, "{run}");
    assert_eq!(report["scores"]["new"]["better"], 30);
    assert_eq!(provider.count(), 60);
    let path = format!("/runs?label=evaluation={}", run["run_id"].as_str().unwrap());
    // A list names the present owners, and on a busy machine a node can lose its lease for a moment.
    eventually("both nodes own replays", || {
        let replays = nodes[1].serving.get(&path).json();
        let runs = replays.as_array().unwrap().iter();
        BTreeSet::from_iter(runs.map(|run| run["node"].as_str())) == [Some("a"), Some("b")].into()
    });
}
