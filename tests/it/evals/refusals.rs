//! Requests and command lines that start no evaluation.

use super::*;

#[test]
fn an_error_names_its_field() {
    let desk = Desk::new();
    let (node, runs) = desk.serve(1);
    let unknown = "0199d3a0-1f2e-7c3b-9a4d-5e6f708192a3";
    let broken = json!({"steps": [{"id": "a", "tool": "nothing"}]});
    for (fields, path) in [
        (json!({"last": null}), "filter"),
        (json!({"last": 0}), "last"),
        (json!({"last": "1"}), "last"),
        (json!({"lats": 1}), "lats"),
        (json!({"filter": {"label": "odd=7"}}), "filter"),
        (json!({"filter": {"lable": "odd=0"}}), "filter.lable"),
        (json!({"filter": {"status": "running"}}), "filter.status"),
        (json!({"runs": runs}), "runs"),
        (json!({"last": null, "runs": [runs[0], unknown]}), "runs[1]"),
        (json!({"usd": -1}), "usd"),
        (json!({"on_miss": "call"}), "on_miss"),
        (json!({"max_diverged": 5}), "max_diverged"),
        (json!({"min": {"polite": 1}}), "min"),
        (json!({"models": {"smart": "chaep"}}), "models.smart"),
        (json!({"worker_group": "live"}), "worker_group"),
        (json!({"plan": broken}), "plan.steps[0].tool"),
        (json!({"scorers": [broken]}), "scorers[0].steps[0].tool"),
        (json!({"scorers": ["nobody"]}), "scorers[0]"),
        (json!({"scorers": [1]}), "scorers[0]"),
    ] {
        let mut order = json!({"last": 1});
        let members = order.as_object_mut().unwrap();
        members.extend(fields.as_object().unwrap().clone());
        let answer = node.post("/evals", &order);
        let found = answer.json()["details"]["errors"][0]["path"].take();
        assert_eq!(
            (answer.status, found),
            (422, json!(path)),
            "{}",
            answer.text()
        );
    }
    assert_eq!(node.get("/runs?label=eval=run").json(), json!([]));
    let own = json!({"plan": {"steps": [{"id": "a", "tool": "crane:eval"}]}});
    assert_eq!(node.post("/runs", &own).status, 422);
}

#[test]
fn an_invalid_command_exits_with_2() {
    let desk = Desk::new();
    desk.home
        .file("broken.yaml", "steps:\n  - id: a\n    tool: nothing\n");
    for (options, error) in [
        ("--last 1", "no runs yet"),
        ("--cases none.jsonl", "none.jsonl: No such file"),
        (
            "--cases none.jsonl --score judge",
            "with --cases there are no stored plans",
        ),
    ] {
        assert_says(
            &desk.home.crane(&format!("eval run {options}")),
            2,
            &[error],
        );
    }
    let (node, _) = desk.serve(1);
    for (options, error) in [
        ("--baseline", "no runs are selected"),
        ("--label odd=7", "no run matches"),
        ("--run ffff", "no id starts with ffff"),
        ("--last 1 --score broken.yaml", "broken.yaml:3"),
        ("--last 1 --plan missing.yaml", "missing.yaml"),
        ("--last 1 --model smart=cheap --model smart=smart", "twice"),
        ("--last 1 --min polite=nan", "use a number"),
    ] {
        assert_says(&desk.eval(&node, options), 2, &[error]);
    }
}
