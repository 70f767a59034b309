//! `POST /runs/{id}/fork`.

use super::*;

fn path(run: &Value, query: &str) -> String {
    format!("/runs/{}/fork?{query}", run["run_id"].as_str().unwrap())
}

fn order() -> Value {
    json!({"labels": {"team": "red"}, "input": {"b": 2}, "plan": {"input": {"a": 1, "b": 1}, "steps": [
        {"id": "large", "tool": "echo", "input": {"value": {"text": "${'é' * 20000}", "headers": {"authorization": "hush"}}}},
        {"id": "sum", "tool": "echo", "input": {"value": "${input.a + input.b + steps.large.output.value.text | length}"}},
    ], "output": "${steps.sum.output.value}"}})
}

/// Forks a run with payloads; returns whether the fork is on another node.
pub(super) async fn fork_large(bench: &Bench) -> bool {
    let source = bench.ended(&order()).await;
    let edits = json!({"input": {"a": 5}});
    let preview = bench.post(&path(&source, "preview"), &edits).await.json();
    assert_eq!(
        preview,
        json!({"kept": ["large"], "called": ["sum"], "uncertain": [], "error": null})
    );
    let answer = bench.post(&path(&source, "wait=30s"), &edits).await;
    assert_eq!(answer.status, 201, "{answer:?}");
    let fork = answer.json();
    assert_eq!(
        (&fork["forked_from"], &fork["labels"]),
        (&source["run_id"], &source["labels"])
    );
    assert_eq!(fork["result"], 20_007);
    assert_eq!(each(&fork["execution_log"], "kept"), json!([true, null]));
    assert!(
        !fork["execution_log"][0]["tool_input"]
            .to_string()
            .contains("hush")
    );
    let after = bench
        .get(&format!("/runs/{}", source["run_id"].as_str().unwrap()))
        .await;
    assert_eq!(after.json()["seq"], source["seq"]);
    fork["node"] != source["node"]
}

#[tokio::test]
async fn forks_a_run_with_payloads_on_another_node() {
    let (_network, a, _b, _) = spread::pair().await;
    while !fork_large(&a).await {}
}

#[tokio::test]
async fn a_key_creates_one_fork_and_a_preview_none() {
    let bench = Bench::new().await;
    let source = bench.ended(&order()).await;
    for (query, from, status) in [
        ("preview=true", "sum", 200),
        ("", "sum", 201),
        ("", "sum", 200),
        ("", "large", 409),
    ] {
        let mut request = post(&path(&source, query), &json!({"from": from}));
        request
            .headers_mut()
            .insert("idempotency-key", "k".parse().unwrap());
        assert_eq!(bench.call(request).await.status, status);
    }
    assert_eq!(bench.get("/runs").await.header("x-total-count"), "2");
}

#[tokio::test]
async fn another_plan_brings_its_own_defaults() {
    let bench = Bench::new().await;
    let (source, mut plan) = (bench.ended(&order()).await, order()["plan"].take());
    plan["input"] = json!({"a": 10, "b": 10});
    let fork = bench
        .post(&path(&source, ""), &json!({"plan": plan}))
        .await
        .json();
    assert_eq!(fork["input"], json!({"a": 10, "b": 2}));
}

#[tokio::test]
async fn the_fork_of_a_prompt_stays_a_prompt() {
    let bench = Bench::new().await;
    let source = bench.ended(&json!({"prompt": "calculate 1 + 2"})).await;
    let fork = bench
        .post(&path(&source, "wait=30s"), &json!({}))
        .await
        .json();
    assert_eq!(
        (&fork["prompt"], &fork["result"]),
        (&source["prompt"], &source["result"])
    );
    assert_eq!(fork["execution_log"][0]["kept"], true);
}

#[tokio::test]
async fn names_what_is_wrong_with_a_fork() {
    let bench = Bench::new().await;
    let source = bench.ended(&order()).await;
    for (edits, wrong) in [
        (json!({"from": "nothing"}), "from"),
        (json!({"input": {"c": 1}}), "input.c"),
        (json!({"input": 1}), "input"),
        (json!({"form": "sum"}), ""),
        (one("nothing", &json!({})), "plan.steps[0].tool"),
    ] {
        assert_eq!(
            bench.post(&path(&source, ""), &edits).await.invalid(),
            [wrong]
        );
    }
    let unknown = json!({"run_id": bench.api.node.runtime().random_id()});
    bench
        .post(&path(&unknown, ""), &json!({}))
        .await
        .refused(404, "run_not_found");
}

#[tokio::test]
async fn keeps_child_runs_with_the_same_plan_and_input() {
    let bench = Bench::new().await;
    let plan = |word: &str| {
        json!({"input": {"list": [1, 0, 2]}, "plans": {"say": one("echo", &json!({"word": word}))["plan"]}, "steps": [
        {"id": "whole", "plan": "say", "child_runs": true},
        {"id": "each", "for_each": "${input.list}", "child_runs": true, "tool": "echo", "input": {"n": "${item}"}},
        {"id": "pairs", "for_each": "${input.list}", "child_runs": 2, "tolerate": 1, "tool": "calculator", "input": {"expression": "2 / ${item}"}},
    ], "output": "${steps.pairs.error['items'] | length}"})
    };
    let source = bench.ended(&json!({"plan": plan("a")})).await;
    for (edits, children) in [
        (json!({}), "0"),
        (json!({"plan": plan("b")}), "1"),
        (json!({"input": {"list": [1, 0, 4, 2]}}), "2"),
        (json!({"from": "pairs.0"}), "1"),
    ] {
        let fork = bench.post(&path(&source, "wait=30s"), &edits).await.json();
        assert_eq!(fork["result"], 1, "{}", fork["error"]);
        let listed = bench
            .get(&format!(
                "/runs?parent={}",
                fork["run_id"].as_str().unwrap()
            ))
            .await;
        assert_eq!(listed.header("x-total-count"), children, "{edits}");
    }
}

#[tokio::test(start_paused = true)]
async fn keeps_steps_after_its_source_was_removed() {
    let node = starting::Timed::new().await;
    let (source, mut plan) = (node.ended(&order()).await, order()["plan"].take());
    plan["steps"][0]["depends_on"] = json!(["later"]);
    let steps = plan["steps"].as_array_mut().unwrap();
    steps.push(json!({"id": "later", "wait": "1m"}));
    let edits = json!({"plan": plan, "input": {"a": 5}});
    let fork = node.post(&path(&source, ""), &edits).await.json();
    // It has no actor by now, so it has only what is stored.
    assert_eq!(node.after(10, "status").await.split(' ').count(), 2);
    node.store.retire_ended();
    node.order(&path(&source, ""))
        .await
        .refused(404, "run_not_found");
    assert_eq!(node.after(60, "status").await, "completed");
    let fork = node
        .get(&format!("/runs/{}", fork["run_id"].as_str().unwrap()))
        .await
        .json();
    assert_eq!(fork["result"], 20_007);
    assert_eq!(
        each(&fork["execution_log"], "kept")
            .to_string()
            .matches("true")
            .count(),
        1
    );
}

/// Forks a run that has two unknown outcomes, with and without the guard.
pub(super) async fn fork_guarded(bench: &Bench) {
    let source = ended_unknown(bench).await;
    let fork = async |edits: Value| bench.post(&path(&source, ""), &edits).await;
    for (edits, unnamed) in [
        (
            json!({"refuse_unknown_outcomes": true}),
            json!(["pay", "ship"]),
        ),
        (json!({"repeat": ["pay"]}), json!(["ship"])),
    ] {
        let preview = bench.post(&path(&source, "preview"), &edits).await;
        assert_eq!(preview.json()["unknown_outcomes"], json!(["pay", "ship"]));
        assert_eq!(
            fork(edits).await.refused(409, "conflict"),
            json!({"steps": unnamed, "unknown_outcomes": ["pay", "ship"]})
        );
    }
    let wrong = fork(json!({"repeat": ["pay", "mail", "ship"]})).await;
    assert_eq!(wrong.invalid(), ["repeat[1]"]);
    assert_eq!(bench.get("/runs").await.header("x-total-count"), "1");

    let without = json!({"steps": [{"id": "mail", "tool": "echo"}]});
    for edits in [
        json!({"refuse_unknown_outcomes": true, "plan": without}),
        json!({"repeat": ["ship", "pay"]}),
        json!({}),
    ] {
        let forked = fork(edits).await;
        assert_eq!(forked.status, 201, "{forked:?}");
    }
    // The guard is no part of what a key identifies, and does not refuse a fork that exists.
    for (edits, status) in [
        (json!({}), 201),
        (json!({"refuse_unknown_outcomes": true}), 200),
    ] {
        let mut request = post(&path(&source, ""), &edits);
        let key = "k".parse().unwrap();
        request.headers_mut().insert("idempotency-key", key);
        assert_eq!(bench.call(request).await.status, status);
    }
}

/// A run whose steps `pay` and `ship` have ended with unknown outcomes.
pub(super) async fn ended_unknown(bench: &Bench) -> Value {
    let unanswered = |id| {
        json!({"id": id, "tool": "sleep", "input": {"milliseconds": 600_000}, "timeout": "10ms",
            "delivery": "at_most_once", "on_error": "continue"})
    };
    let steps = json!([unanswered("pay"), unanswered("ship"), {"id": "mail", "tool": "echo"}]);
    bench.ended(&json!({"plan": {"steps": steps}})).await
}

#[tokio::test]
async fn a_guarded_fork_names_exactly_the_unknown_outcomes_that_it_repeats() {
    fork_guarded(&Bench::new().await).await;
}

#[tokio::test]
async fn lists_forks_by_their_source_and_runs_by_an_id_prefix() {
    let bench = Bench::new().await;
    let steps = json!([{"id": "each", "for_each": [1], "child_runs": true, "tool": "echo"}]);
    let source = bench.ended(&json!({"plan": {"steps": steps}})).await;
    let fork = async |run| bench.post(&path(run, "wait=30s"), &json!({})).await.json();
    let (first, second) = (fork(&source).await, fork(&source).await);
    let nested = fork(&first).await;
    let id = |run: &Value| run["run_id"].as_str().unwrap().to_owned();
    let listed = async |query: String| {
        let list = bench.get(&format!("/runs?{query}")).await;
        let mut ids = Vec::from_iter(list.json().as_array().unwrap().iter().map(id));
        assert_eq!(list.header("x-total-count"), ids.len().to_string());
        ids.sort();
        ids
    };
    let mut both = [id(&first), id(&second)];
    both.sort();
    assert_eq!(listed(format!("forked_from={}", id(&source))).await, both);
    assert_eq!(
        listed(format!("forked_from={}", id(&first))).await,
        [id(&nested)]
    );
    assert_eq!(
        listed(format!("forked_from={}", id(&nested))).await,
        [""; 0]
    );

    let child = listed(format!("parent={}", id(&source))).await.remove(0);
    for run in [id(&source), child] {
        let prefix = run[..30].to_uppercase();
        let failed = listed(format!("id_prefix={prefix}&status=failed")).await;
        assert_eq!(failed, [""; 0]);
        assert_eq!(listed(format!("id_prefix={prefix}")).await, [run]);
    }
    assert_eq!(listed("id_prefix=01-".to_owned()).await, [""; 0]);
    for query in ["id_prefix=", "id_prefix=xyz", "forked_from=last"] {
        let refused = bench.get(&format!("/runs?{query}")).await;
        refused.refused(400, "bad_request");
    }
}
