//! Runs every example and compares the result with its comment.

use serde_json::{Value, json};

use crate::program::{Home, Server, repository};

fn example(name: &str) -> String {
    repository("examples").join(name).display().to_string()
}

/// Runs an example and gives its result.
fn result(home: &Home, name: &str, options: &str) -> Value {
    home.json(&format!("run {} {options}", example(name)))
}

#[test]
#[ignore = "slow"]
fn every_example_is_a_valid_plan_that_can_be_drawn() {
    let home = Home::new();
    let mut names = Vec::new();
    for entry in std::fs::read_dir(repository("examples")).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_none_or(|extension| extension != "yaml") {
            continue;
        }
        let path = path.display().to_string();
        let ended = home.crane(&format!("plan check {path}"));
        assert_eq!(ended.code, Some(0), "{ended:?}");
        assert!(!ended.stderr.contains("warning:"), "{ended:?}");
        for format in ["text", "mermaid", "dot"] {
            let ended = home.crane(&format!("plan graph {path} --format {format}"));
            assert_eq!(ended.code, Some(0), "{ended:?}");
            assert!(!ended.stdout.is_empty());
        }
        names.push(path);
    }
    assert!(names.len() >= 10, "{names:?}");
    assert!(
        !home.path("crane-data").exists(),
        "checking a plan stores nothing"
    );
}

#[test]
fn the_order_is_added_up_with_the_values_given() {
    let home = Home::new();
    let first = json!({"total": 360.4, "text": "7 pieces cost 360.4"});
    assert_eq!(result(&home, "order.yaml", ""), first);
    let other = result(&home, "order.yaml", "--input price=3 --input quantity=2");
    assert_eq!(other["total"], json!(20.7));
}

#[test]
fn the_trip_is_given_back_when_the_card_has_expired() {
    let line = format!("run {} --input card=expired", example("trip.yaml"));
    let ended = Home::new().crane(&line);
    assert_eq!(ended.code, Some(1));
    assert!(ended.stderr.contains("flight:undo: completed"), "{ended:?}");
}

#[test]
fn the_squares_are_added_up_over_all_child_runs() {
    let sum = result(&Home::new(), "squares.yaml", "--input count=501");
    assert_eq!(sum.as_f64(), Some(41_791_750.0));
}

#[test]
fn a_document_is_fetched_and_used() {
    let (home, server) = (Home::new(), Server::start());
    let running = home.start(&format!(
        "run {} --input url={}",
        example("fetch.yaml"),
        server.url
    ));
    let request = server.request();
    assert!(request.head.starts_with("get / "), "{}", request.head);
    assert!(request.header("idempotency-key").is_some());
    request.answer_json(&json!({"name": "crane", "stars": 3}));
    let ended = running.end();
    assert_eq!(ended.code, Some(0), "{ended:?}");
    let result: Value = serde_json::from_str(&ended.stdout).unwrap();
    assert_eq!(result["status"], json!(200));
    assert_eq!(result["members"], json!(2.0));
    assert_eq!(result["document"]["name"], json!("crane"));
}

#[test]
fn a_private_address_is_refused_unless_allowed() {
    let (home, server) = (Home::new(), Server::start());
    let line = format!("run {} --input url={}", example("fetch.yaml"), server.url);
    let mut command = home.command(line.split_whitespace());
    command.env_remove("CRANE__TOOLS__HTTP__ALLOW_PRIVATE");
    let ended = crate::program::end(assert_cmd::Command::from_std(command));
    assert_eq!(ended.code, Some(1), "{ended:?}");
    assert!(ended.stderr.contains("page: "), "{}", ended.stderr);
}

#[test]
fn ten_branches_take_as_long_as_the_slowest() {
    let home = Home::new();
    let path = example("parallel.yaml");
    let run = home.json(&format!("run {path} --input milliseconds=100 -o json"));
    assert_eq!(run["result"], json!({"slept_in_all_ms": 5500.0}));
    let log = run["execution_log"].as_array().unwrap();
    assert_eq!(log.len(), 12);
    let times = |step: &Value, name: &str| step[name].as_str().unwrap().to_owned();
    let branches = &log[1..11];
    let last_start = branches.iter().map(|step| times(step, "started_at")).max();
    let first_end = branches
        .iter()
        .map(|step| times(step, "completed_at"))
        .min();
    assert!(
        last_start < first_end,
        "the branches ran one after the other"
    );
}

#[test]
fn a_step_succeeds_at_the_third_attempt_and_a_fallback_is_used() {
    let home = Home::new();
    let run = home.json(&format!("run {} -o json", example("retry.yaml")));
    let expected = json!({
        "attempts": 3, "optional": "failed", "fallback": "used instead", "never": "skipped"
    });
    assert_eq!(run["result"], expected);
    let attempts = |id: &str| {
        let log = run["execution_log"].as_array().unwrap();
        log.iter()
            .find(|step| step["id"] == id)
            .map(|step| step["attempts"].clone())
    };
    assert_eq!(attempts("flaky"), Some(json!(3)));
    assert_eq!(
        attempts("optional"),
        Some(json!(1)),
        "permanent errors are not retried"
    );
    assert_eq!(attempts("never"), None);
}

#[test]
fn todos_stay_from_run_to_run() {
    let home = Home::new();
    let first = result(&home, "todo.yaml", "");
    assert_eq!(first, json!({"done": "water the plants", "in_all": 1}));
    let second = result(&home, "todo.yaml", "--input text=milk");
    assert_eq!(second, json!({"done": "milk", "in_all": 2}));
}

#[test]
fn a_large_refund_waits_for_an_approval() {
    let home = Home::new();
    let unanswered = json!({"approval": "completed", "refund": "skipped"});
    assert_eq!(result(&home, "refund.yaml", ""), unanswered);
    let small = json!({"approval": "skipped", "refund": "completed"});
    assert_eq!(result(&home, "refund.yaml", "--input amount=20"), small);
}

#[test]
fn each_order_is_added_up_and_one_may_fail() {
    let totals = json!({
        "totals": [{"id": "A-1", "total": 287.0}, {"id": "A-3", "total": 25.0}],
        "failed": [1],
    });
    assert_eq!(result(&Home::new(), "totals.yaml", ""), totals);
}

#[test]
fn a_loop_ends_when_its_condition_holds() {
    let home = Home::new();
    let root = json!({"root": 1.414, "turns": 3});
    assert_eq!(result(&home, "root.yaml", ""), root);
    let root = result(&home, "root.yaml", "--input number=1000");
    assert_eq!(root["root"], json!(31.623));
}

#[test]
fn a_job_is_looked_at_until_it_is_done() {
    let done = json!({"job": "export the data", "completed": true});
    assert_eq!(result(&Home::new(), "export.yaml", ""), done);
}

#[test]
fn a_plan_is_carried_out_for_each_guest_and_the_host() {
    let sent = json!({
        "guests": ["ben@example.com", "carla@example.com", "dora@example.com"],
        "host": "3 invitations are out",
    });
    assert_eq!(result(&Home::new(), "invitations.yaml", ""), sent);
}

#[test]
fn a_prompt_is_planned_and_carried_out() {
    let home = Home::new();
    let ended = home.run(["run", "--prompt", "calculate (10 + 5) * 2"]);
    assert_eq!(
        (ended.code, ended.stdout.trim()),
        (Some(0), "30.0"),
        "{}",
        ended.stderr
    );
    let ended = home.run(["run", "--prompt", "sing me a song"]);
    assert_eq!(ended.code, Some(1));
    assert!(
        ended.stderr.contains("Could not parse prompt: "),
        "{}",
        ended.stderr
    );
}
