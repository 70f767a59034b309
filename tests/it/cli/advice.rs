//! The advice after a failure and after the check of a plan, and the commands that it names.

use serde_json::json;

use crate::program::process::eventually;
use crate::program::serving::Serving;
use crate::program::targets::{on_both, on_server_then_its_data};
use crate::program::{Ended, Home};

#[track_caller]
pub(super) fn assert_notes(ended: &Ended, code: i32, part: &str) {
    assert_eq!(ended.code, Some(code), "{ended:?}");
    assert!(ended.stderr.contains(part), "{part}: {ended:?}");
}

#[test]
#[ignore = "slow"]
fn suggests_assume_or_repeat_when_a_worker_is_lost() {
    let home = Home::new();
    let node = Serving::start(&home);
    let declaration = br#"{"idempotent": false, "lease": "3s"}"#;
    node.ask(
        "PUT",
        "/api/v1/tools/pay",
        "content-type: application/json\r\n",
        declaration,
    );
    let id = node.submit(&json!({"plan": {"steps": [{"id": "a", "tool": "pay"}]}}));
    node.post(
        "/work",
        &json!({"session": "s", "tools": ["pay"], "slots": 1, "wait": "30s"}),
    );
    node.follow(&id, "").frames();
    let shown = home.crane(&format!("runs show last --server http://{}", node.address));
    assert_notes(&shown, 0, &format!("crane runs answer {id} a "));
    assert_notes(&shown, 0, "The input of a: ");
}

#[test]
fn warns_that_a_retry_repeats_a_tool_that_is_not_idempotent() {
    for is_idempotent in [false, true] {
        let home = Home::new();
        let node = Serving::start(&home);
        super::stalls::declare(&node, "pay", &json!({"idempotent": is_idempotent}));
        let id = node.submit(&json!({"plan": {"steps": [{"id": "a", "tool": "pay"}]}}));
        let poll = json!({"tools": ["pay"], "slots": 1, "wait": "30s"});
        let given = node.post("/work", &poll).json();
        let error = json!({"kind": "permanent", "message": "declined"});
        let result = json!({"task": given["tasks"][0]["task"], "error": error});
        node.post("/work", &json!({"results": [result]}));
        node.follow(&id, "").frames();
        on_server_then_its_data(node, |target| {
            let shown = home.crane(&format!("runs show {id} {target}"));
            let warns = shown.stderr.contains("a retry or fork repeats them: a");
            assert_eq!(warns, !is_idempotent, "{shown:?}");
        });
    }
}

#[test]
fn warns_of_an_unknown_outcome_when_the_run_completes() {
    let home = Home::new();
    let node = Serving::start(&home);
    super::stalls::declare(&node, "pay", &json!({"idempotent": false}));
    let step = json!({"id": "a", "tool": "pay", "input": {"order": 7}, "on_error": "continue"});
    let id = node.submit(&json!({"plan": {"steps": [step]}}));
    let question = json!({"tools": ["pay"], "slots": 1, "wait": "30s"});
    let given = node.post("/work", &question).json();
    let error = json!({"message": "outcome unknown: TimeoutError"});
    let result = json!({"task": given["tasks"][0]["task"], "error": error});
    node.post("/work", &json!({"results": [result]}));
    node.follow(&id, "").frames();
    let shown = home.crane(&format!("runs show last --server http://{}", node.address));
    assert!(shown.stdout.contains("status     completed"), "{shown:?}");
    assert_notes(&shown, 0, "step a is in doubt");
    assert!(shown.stdout.contains("  unknown  "), "{shown:?}");
    let run = node.get(&format!("/runs/{id}")).json();
    assert_eq!(run["unknown_outcomes"], json!(["a"]));
    let list = format!("runs list --server http://{}", node.address);
    eventually("the mark in the list", || {
        home.crane(&list).stdout.contains("1 outcome unknown")
    });
    let crane = |line: &str| home.crane(&format!("{line} --server http://{}", node.address));
    assert_notes(&crane("runs result last"), 0, r#"of a: {"order":7}"#);
    let step = crane("runs show last --step a");
    assert_notes(&step, 1, "its status is unknown: TimeoutError");
    node.submit(&json!({"plan": {"steps": [{"id": "a", "tool": "echo"}]}}));
    let listed = crane("runs list --unknown-outcomes -o ids");
    assert_eq!(listed.stdout.trim(), id);
    let selected = crane("runs bulk retry --unknown-outcomes --preview");
    assert!(selected.stdout.contains("matches 1 run"), "{selected:?}");
}

/// A plan that completes with an unknown outcome of its step `pay`.
const PAYMENT: &str = "steps: [{id: pay, tool: sleep, input: {milliseconds: 600000}, timeout: 1s,
  delivery: at_most_once, on_error: continue}]";

#[test]
#[ignore = "slow"]
fn forks_an_unknown_outcome_only_when_it_is_named() {
    on_both(|home| {
        home.file("p.yaml", PAYMENT);
        let crane = |line: &str| home.crane(line);
        assert_notes(&crane("run p.yaml"), 0, "step pay is in doubt");
        assert_notes(&crane("runs retry last --repeat pay"), 1, "crane runs fork");
        let preview = crane("runs fork last --preview");
        assert!(preview.stdout.contains("is unknown: pay"), "{preview:?}");
        let named = crane("runs fork last --repeat pay --preview");
        assert!(named.stdout.ends_with("  pay\n"), "{named:?}");
        assert_notes(&crane("runs fork last"), 1, "add --repeat pay");
        assert_notes(&crane("runs fork last --repeat pay"), 2, "by its id");
        let source = crane("runs list -o ids").stdout;
        let repeat = format!("runs fork {} --repeat pay", source.trim());
        let stray = crane(&format!("{repeat} --repeat mail"));
        assert_notes(&stray, 2, "invalid --repeat mail");
        assert_eq!(crane("runs list -o ids").stdout.lines().count(), 1);
        assert_notes(&crane(&repeat), 0, "step pay is in doubt");
    });
}

#[test]
#[ignore = "slow"]
fn repeats_a_call_in_a_second_fork_only_with_a_new_key() {
    on_both(|home| {
        home.file("p.yaml", PAYMENT);
        let crane = |line: &str| home.crane(line);
        let ids = || crane("runs list -o ids").stdout;
        assert_notes(&crane("run p.yaml"), 0, "repeated it: crane runs fork");
        let source = ids().trim().to_owned();
        let fork = |more: &str| crane(&format!("runs fork {source} --repeat pay{more}"));
        let show = || crane(&format!("runs show {source}"));
        assert_notes(&show(), 0, "crane runs fork");
        let forked = fork("");
        assert_notes(&forked, 0, "step pay is in doubt");
        assert_notes(&forked, 0, &format!("mark-checked {source}"));
        let first = ids().replace(&source, "");
        let made = format!("fork {} has already been made", first.trim());
        let shown = show();
        let named = format!("{made} to repeat pay, and is completed");
        assert_notes(&shown, 0, &named);
        assert!(!shown.stderr.contains("crane runs fork"), "{shown:?}");
        assert_notes(&fork(""), 0, &made);
        assert_notes(&fork(" --label a=b"), 1, &made);
        assert_eq!(ids().lines().count(), 2);
        assert_notes(&fork(" --key second"), 0, "step pay is in doubt");
        assert_notes(&fork(" --key second"), 0, "has already been made");
        assert_eq!(ids().lines().count(), 3);
    });
}

#[test]
#[ignore = "slow"]
fn stops_listing_an_unknown_outcome_when_it_is_checked() {
    on_both(|home| {
        home.file("p.yaml", PAYMENT);
        // On a data directory, each command is a restart.
        let crane = |line: &str| home.crane(line);
        assert_notes(&crane("run p.yaml"), 0, "crane runs answer");
        assert_ne!(crane("runs list --unknown-outcomes -o ids").stdout, "");
        let marked = crane("runs mark-checked last --comment unpaid");
        assert!(marked.stdout.contains("marked as checked"), "{marked:?}");
        let again = crane("runs mark-checked last --comment refunded");
        assert_eq!(again.code, Some(0), "{again:?}");
        assert_eq!(crane("runs list --unknown-outcomes -o ids").stdout, "");
        assert!(!crane("runs list").stdout.contains("unknown"));
        let shown = crane("runs show last");
        assert!(shown.stdout.contains(": refunded\n"), "{shown:?}");
        assert!(shown.stdout.contains(": unpaid\n"), "{shown:?}");
        assert!(!shown.stderr.contains("warning"), "{shown:?}");
        crane("runs mark-checked last --withdraw");
        assert_ne!(crane("runs list --unknown-outcomes -o ids").stdout, "");
        let shown = crane("runs show last");
        assert!(shown.stdout.contains("\nwithdrawn  "), "{shown:?}");
        crane("runs mark-checked last");
        assert_eq!(crane("runs list --unknown-outcomes -o ids").stdout, "");
    });
}

#[test]
fn stops_listing_a_failed_undo_when_it_is_checked() {
    let home = Home::new();
    let fail = "tool: fail, input: {kind: permanent}";
    let plan = format!(
        "steps: [{{id: a, tool: echo, undo: {{{fail}}}}}, {{id: b, depends_on: [a], {fail}}}]"
    );
    home.file("p.yaml", plan);
    let newest = || {
        home.crane("runs list --failed-undos --limit 1 -o ids")
            .stdout
    };
    let [older, newer] = [(); 2].map(|()| {
        home.crane("run p.yaml");
        newest()
    });
    assert!(!older.is_empty() && older != newer, "{older} {newer}");
    home.crane("runs mark-checked last");
    assert_eq!(newest(), older);
    let shown = home.crane("runs show last");
    assert_notes(&shown, 0, "marked as checked");
    assert!(!shown.stderr.contains("runs undo"), "{shown:?}");
    home.crane("runs mark-checked last --withdraw");
    assert_eq!(newest(), newer);
    assert_notes(&home.crane("runs show last"), 0, "crane runs undo");
}

#[test]
fn watch_prints_the_error_of_a_run_that_has_already_failed() {
    let home = Home::new();
    home.file(
        "p.yaml",
        "steps: [{id: a, tool: fail, input: {kind: permanent}}]",
    );
    home.crane("run p.yaml");
    let error = home.json("runs show last -o json")["error"].take();
    assert_notes(&home.crane("runs watch last"), 1, error.as_str().unwrap());
}

#[test]
fn offers_to_ask_again_when_a_step_was_rejected() {
    on_both(|home| {
        home.file("p.yaml", "steps: [{id: ok, wait: {approval: 'Pay?'}}]");
        let mut running = home.start("run p.yaml");
        running.wait_for("to answer ok");
        assert_eq!(home.crane("runs reject last").code, Some(0));
        for ended in [running.end(), home.crane("runs watch last")] {
            assert_notes(&ended, 1, "step ok was rejected. To ask again");
        }
    });
}

#[test]
fn prints_a_question_whole_when_the_table_cuts_it() {
    on_both(|home| {
        let text = format!("Pay {}to ada?", "a lot ".repeat(80));
        let plan = json!({"steps": [{"id": "ok", "wait": {"approval": text}}]});
        home.file("p.json", plan.to_string());
        let line = home.run_until("run p.json", "for a yes or no");
        assert!(line.contains(&text), "{line}");
        let whole = format!("ok asks: {text}");
        home.check(&[("waits", 0, &whole), ("runs show last", 0, &whole)]);
    });
}

#[test]
#[ignore = "slow"]
fn warns_of_a_retry_when_an_at_most_once_step_failed() {
    on_both(|home| {
        let plan = |rule: &str| {
            format!("steps: [{{id: pay, tool: fail, input: {{kind: transient}}, {rule}}}]")
        };
        home.file("p.yaml", plan("delivery: at_most_once"));
        let failed = home.crane("run p.yaml");
        assert_notes(&failed, 1, "warning: step pay is in doubt; find out");
        assert_notes(&failed, 1, " pay --assume JSON");
        assert_notes(&failed, 1, "Settle the calls in doubt before you go on");
        let both = home.crane("runs retry last --assume pay=1 --repeat pay");
        assert_notes(&both, 2, "both --assume and --repeat");
        assert_eq!(home.crane("runs retry last --assume pay=1").code, Some(0));
        home.file("p.yaml", plan("retry: {max_attempts: 1}"));
        assert!(!home.crane("run p.yaml").stderr.contains("warning"));
    });
}

#[test]
fn names_undone_steps_and_the_effects_behind_them() {
    on_both(|home| {
        home.file(
            "p.yaml",
            "steps:
  - {id: before, tool: todo_store, input: {action: add, text: a}}
  - {id: book, tool: echo, undo: {tool: echo}, depends_on: [before]}
  - {id: text, tool: echo, depends_on: [book]}
  - {id: mail, tool: todo_store, input: {action: add, text: b}, depends_on: [text]}
  - {id: pay, tool: fail, input: {kind: permanent}, depends_on: [mail]}
",
        );
        assert_notes(
            &home.crane("run p.yaml"),
            1,
            "change their input: mail. Check",
        );
        let shown = home.crane("runs show last");
        assert!(shown.stdout.contains("undone     book\n"), "{shown:?}");
        assert_notes(&shown, 0, "change their input: mail. Check");
    });
}

#[test]
fn mentions_approvals_when_a_fork_would_keep_one() {
    on_both(|home| {
        let steps = json!([
            {"id": "ok", "wait": {"approval": "Pay?"}},
            {"id": "pay", "tool": "fail", "input": {"kind": "invalid_input"}, "depends_on": ["ok"]},
        ]);
        home.file("p.json", json!({"steps": steps}).to_string());
        let mut running = home.start("run p.json");
        running.wait_for("to answer ok");
        assert_eq!(home.crane("runs approve last").code, Some(0));
        for ended in [running.end(), home.crane("runs watch last")] {
            assert_notes(&ended, 1, "A fork keeps an approval");
        }
    });
}

#[test]
fn detaches_from_a_retry_only_on_a_server() {
    let home = Home::new();
    assert_notes(
        &home.crane("runs retry last --detach"),
        2,
        "--detach requires --server",
    );
    home.file(
        "p.yaml",
        "steps: [{id: a, tool: fail, input: {kind: permanent}}]",
    );
    let node = Serving::start(&home);
    let crane = |line: &str| home.crane(&format!("{line} --server http://{}", node.address));
    assert_eq!(crane("run p.yaml").code, Some(1));
    let retried = crane("runs retry last --detach");
    assert_eq!(
        (retried.code, retried.stdout),
        (Some(0), crane("runs list -o ids").stdout)
    );
    assert!(crane("runs show last").stdout.contains("round      2"));
}

#[test]
#[ignore = "slow"]
fn lists_runs_by_tool_and_by_text() {
    on_both(|home| {
        home.file("a.yaml", "name: apple\nsteps: [{id: a, tool: echo}]");
        home.file(
            "b.yaml",
            "name: berry\nsteps: [{id: a, tool: calculator, input: {expression: 1+1}}]",
        );
        let crane = |line: &str| home.crane(line).stdout;
        crane("run a.yaml");
        crane("run b.yaml");
        for (filter, listed, other) in [
            ("--tool echo", "apple", "berry"),
            ("--text BERR", "berry", "apple"),
        ] {
            let list = crane(&format!("runs list {filter}"));
            assert!(
                list.contains(listed) && !list.contains(other),
                "{filter}: {list}"
            );
        }
    });
}

#[test]
fn notes_that_no_node_was_asked_when_none_is_named() {
    let home = Home::new();
    for (line, code) in [("tools list", 0), ("runs list", 1), ("waits", 1)] {
        assert_notes(&home.crane(line), code, "no node was asked");
    }
    assert_eq!(home.crane("tools list --data other").stderr, "");
    home.crane("tools close echo");
    for line in ["runs list", "waits"] {
        assert_notes(&home.crane(line), 0, "no node was asked");
    }
}

#[test]
fn explains_declarations_when_a_tool_is_unknown() {
    let home = Home::new();
    home.file(
        "p.yaml",
        "steps: [{id: a, tool: pay, retry: {max_attempts: 3}}]",
    );
    for line in [
        "plan check p.yaml",
        "plan check p.yaml -o json",
        "plans put p p.yaml",
    ] {
        assert_notes(&home.crane(line), 2, "once a worker has declared it");
    }
    let node = Serving::start(&home);
    for line in ["plan check p.yaml", "plans put p p.yaml"] {
        let refused = home.crane(&format!("{line} --server http://{}", node.address));
        assert_notes(&refused, 2, "Start the worker against this server");
        assert!(!refused.stderr.contains("--work"), "{refused:?}");
    }
    super::stalls::declare(&node, "pay", &json!({"idempotent": false}));
    let checked = home.crane(&format!(
        "plan check p.yaml --server http://{}",
        node.address
    ));
    assert_notes(&checked, 0, "warning: p.yaml:1:");
    assert_notes(&checked, 0, "retry has no effect on step a");
    assert_eq!(checked.stdout, "p.yaml is valid, 1 step\n");
}
