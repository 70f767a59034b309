//! The API of two nodes that own half of the shards each.

use crane_router::testing::Network;

use super::cluster::Pair;
use super::*;

/// Two nodes, and some runs at each; returns those at `b`.
pub(super) async fn pair() -> (Network, Bench, Bench, Vec<String>) {
    let Pair { network, a, b, .. } = Pair::with(|shard| shard.0 % 2 == 0).await;
    let mut at_b = Vec::new();
    let mut at_a = 0;
    while at_b.len() < 3 || at_a < 3 {
        let body = json!({ "prompt": "calculate 1" });
        let run = a.call(post("/runs?wait=10s", &body)).await.json();
        match run["node"].as_str() {
            Some("b") => at_b.push(run["run_id"].as_str().unwrap().to_owned()),
            _ => at_a += 1,
        }
    }
    (network, a, b, at_b)
}

#[tokio::test]
async fn a_list_continues_behind_a_run_of_any_node() {
    let (_network, a, _b, _) = pair().await;
    let ids = async |query: &str| -> Vec<String> {
        let list = a.get(&format!("/runs?view=summary&{query}")).await.json();
        let runs = list.as_array().unwrap().iter();
        runs.map(|run| run["run_id"].as_str().unwrap().to_owned())
            .collect()
    };
    let all = ids("limit=100").await;
    let mut paged = ids("limit=1").await;
    while let Some(next) = ids(&format!("limit=1&before={}", paged[paged.len() - 1]))
        .await
        .pop()
    {
        paged.push(next);
    }
    assert_eq!(paged, all);
}

#[tokio::test]
async fn waits_of_all_nodes_are_in_one_list() {
    let (_network, a, _b, _) = pair().await;
    let steps = json!([{ "id": "pay", "wait": { "approval": "Pay?" } }]);
    let body = json!({ "plan": { "steps": steps } });
    let (mut at_a, mut at_b) = (Vec::new(), Vec::new());
    while at_a.len() < 2 || at_b.len() < 2 {
        let run = a.call(post("/runs", &body)).await.json();
        match run["node"].as_str() {
            Some("b") => at_b.push(run["run_id"].clone()),
            _ => at_a.push(run["run_id"].clone()),
        }
    }
    let waits = async |query: &str| {
        let list = a.get(&format!("/waits?{query}")).await;
        let waits = list.json();
        let runs = waits.as_array().unwrap().iter();
        let runs: Vec<Value> = runs.map(|wait| wait["run_id"].clone()).collect();
        (list, runs)
    };
    let (_, runs) = waits("limit=100").await;
    assert_eq!(runs.len(), at_a.len() + at_b.len());
    let (first, mut paged) = waits("limit=1").await;
    let mut next = first.header("x-next").to_owned();
    while !next.is_empty() {
        let (list, runs) = waits(&format!("limit=1&before={next}")).await;
        paged.extend(runs);
        next = list.header("x-next").to_owned();
    }
    assert_eq!(paged, runs);
}

#[tokio::test]
async fn a_page_behind_all_runs_is_empty_however_far_behind_it_is() {
    let (_world, a, _b, _) = pair().await;
    let total = a.get("/runs").await.header("x-total-count").to_owned();
    for offset in ["1000", "99999", "100000", "9223372036854775807"] {
        let list = a.get(&format!("/runs?offset={offset}")).await;
        assert_eq!((list.status.as_u16(), &*list.text), (200, "[]"));
        assert_eq!(list.header("x-total-count"), total);
    }
}

#[tokio::test]
async fn a_summary_brings_the_result_from_any_node() {
    let (_network, a, _b, _) = pair().await;
    let (text, mut nodes) = ("x".repeat(20_000), std::collections::BTreeSet::new());
    let steps = json!([{ "id": "a", "tool": "echo", "input": { "text": text } }]);
    let body = json!({ "plan": { "steps": steps, "output": "${steps.a.output.text}" } });
    while nodes.len() < 2 {
        let run = a.post("/runs?wait=60s&view=summary", &body).await.json();
        assert!(run["result"] == text && run.get("execution_log").is_none());
        let path = format!("/runs/{}?view=summary", run["run_id"].as_str().unwrap());
        assert_eq!(a.get(&format!("{path}&wait=1ms")).await.json(), run);
        assert_eq!(a.get(&path).await.json().get("result"), None);
        nodes.insert(run["node"].to_string());
    }
}
