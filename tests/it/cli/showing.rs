//! Showing a run: short references, outputs of steps, responses of HTTP calls; and what a retry repeats.

use serde_json::json;

use super::answer;
use crate::program::serving::Serving;
use crate::program::targets::{on_both, on_server_then_its_data};
use crate::program::{Home, Server};

const PLAN: &str = "steps:\n  - {id: draft, tool: echo, input: {v: [1, 2]}}\n  - {id: no, tool: echo, when: false}\n";

#[test]
#[ignore = "slow"]
fn a_run_is_found_by_last_and_by_its_first_characters() {
    let home = Home::new();
    let plan = home.file("p.yaml", PLAN);
    let ids = [(); 2].map(|()| {
        let run = home.json(&format!("run {plan} -o json --data d"));
        run["run_id"].as_str().unwrap().to_owned()
    });
    let check = |place: &str| {
        let shown = |run: &str| home.crane(&format!("runs show {run} -o ids {place}"));
        assert_eq!(shown("last").stdout.trim(), ids[1]);
        assert_eq!(shown(&ids[0][..30].to_uppercase()).stdout.trim(), ids[0]);
        // Both runs began within the same minute, so they share their first characters.
        let both = shown(&ids[0][..4]);
        assert_eq!(both.code, Some(1), "{both:?}");
        assert!(both.stderr.contains("2 runs start with"), "{both:?}");
        assert_eq!(shown("ffffffff").code, Some(1));
        assert_eq!(shown("first").code, Some(2));

        let output = home.json(&format!("runs show last --step draft {place}"));
        assert_eq!(output, json!({"v": [1, 2]}));
        let skipped = home.crane(&format!("runs show last --step no {place}"));
        assert_eq!(skipped.code, Some(1), "{skipped:?}");
        assert!(
            skipped.stderr.contains("its status is skipped"),
            "{skipped:?}"
        );
        let unknown = home.crane(&format!("runs show last --step x {place}"));
        assert!(unknown.stderr.contains("are draft, no"), "{unknown:?}");
    };
    on_server_then_its_data(Serving::start(&home), check);
}

#[test]
fn a_child_run_is_found_by_its_first_characters() {
    on_both(|home| {
        let plan = "plans: {p: {steps: [{id: a, tool: echo}]}}\nsteps: [{id: c, plan: p, child_runs: true}]";
        home.file("p.yaml", plan);
        let run = home.json("run p.yaml -o json");
        let child = run["execution_log"][0]["child_run"].as_str().unwrap();
        home.check(&[(&format!("runs show {} -o ids", &child[..30]), 0, child)]);
    });
}

#[test]
fn shows_the_whole_error_of_a_run() {
    on_both(|home| {
        let message = format!("{}the cause", "long ".repeat(40));
        let input = json!({"kind": "permanent", "message": message});
        let plan = json!({"steps": [{"id": "a", "tool": "fail", "input": input}]});
        let plan = home.file("p.json", plan.to_string());
        assert_eq!(home.crane(&format!("run {plan}")).code, Some(1));
        let shown = home.crane("runs show last").stdout;
        assert!(shown.contains(&message), "{shown}");
    });
}

#[test]
fn shows_the_body_of_a_response_before_its_headers() {
    on_both(|home| {
        let server = Server::start();
        let plan = json!({"steps": [{"id": "ask", "tool": "http", "input": {"url": server.url}}]});
        let plan = home.file("p.json", plan.to_string());
        let running = home.start(&format!("run {plan}"));
        answer(server.request());
        assert_eq!(running.end().code, Some(0));
        let shown = home.crane("runs show last").stdout;
        let body = r#"{"status":200,"json":{"word":"yes"},"headers":"#;
        assert!(shown.contains(body), "{shown}");
    });
}

#[test]
#[ignore = "slow"]
fn a_retry_repeats_an_unanswered_call_with_its_key() {
    on_both(|home| {
        let server = Server::start();
        let plan = json!({"steps": [{"id": "pay", "tool": "http", "timeout": "1s",
        "retry": {"max_attempts": 1}, "input": {"method": "POST", "url": server.url, "json": {}}}]});
        let plan = home.file("p.json", plan.to_string());
        let running = home.start(&format!("run {plan}"));
        let first = server.request();
        let ended = running.end();
        assert_eq!(ended.code, Some(1), "{ended:?}");
        assert!(ended.stderr.contains("pay got no answer"), "{ended:?}");
        let running = home.start("runs retry last");
        let second = server.request();
        let key = first.header("idempotency-key").unwrap();
        assert_eq!(second.header("idempotency-key"), Some(key));
        answer(second);
        assert_eq!(running.end().code, Some(0));
    });
}

#[test]
#[ignore = "slow"]
fn a_retry_of_an_unknown_outcome_needs_an_answer() {
    on_both(|home| {
        let plan = "steps:\n  - {id: pay, tool: sleep, input: {milliseconds: 60000}, timeout: 10ms, \
        delivery: at_most_once}\n  - {id: thank, tool: echo, input: {for: '${steps.pay.output}'}}\n";
        let plan = home.file("p.yaml", plan);
        let ended = home.crane(&format!("run {plan}"));
        assert_eq!(ended.code, Some(1), "{ended:?}");
        assert!(ended.stderr.contains("step pay is in doubt"), "{ended:?}");
        let refused = home.crane("runs retry last");
        assert_eq!(refused.code, Some(1), "{refused:?}");
        assert!(refused.stderr.contains("--repeat pay"), "{refused:?}");
        assert_eq!(home.crane("runs retry last --repeat pay").code, Some(1));
        let assumed = home.json("runs retry last --assume pay=done");
        assert_eq!(assumed, json!({"for": "done"}));
    });
}
