//! Approvals, answers and signals, sent to a server and to a data directory.

use serde_json::{Value, json};

use super::Node;
use crate::program::Home;

/// The last step needs a process that executes the run.
const PLAN: &str = "steps:
  - {id: pay, wait: {approval: 'Pay?'}}
  - {id: color, wait: {ask: 'Which color?', schema: {type: string}}}
  - {id: paid, wait: {signal: paid}}
  - id: all
    tool: echo
    input:
      comment: '${steps.pay.output.comment}'
      color: '${steps.color.output}'
      paid: '${steps.paid.output}'
";

fn detached(home: &Home, plan: &str, node: &Node) -> String {
    let plan = home.file("p.yaml", plan);
    let detached = home.crane(&format!("run {plan} --detach --server {}", node.url));
    assert_eq!(detached.code, Some(0), "{detached:?}");
    detached.stdout.trim().to_owned()
}

/// Sends everything that the run waits for; `place` is an option that names the server or the directory,
/// and `sender` the same for commands that have data.
fn send_all(home: &Home, id: &str, place: &str, sender: &str) {
    for (line, code, expected) in [
        (format!("answer {id} --data 7 {sender}"), 2, "string"),
        (
            format!("answer {id} --data blue {sender}"),
            2,
            "a string needs quotes",
        ),
        (format!("answer {id} {sender}"), 2, "--data <JSON>"),
        (
            format!("approve {id} color {place}"),
            1,
            "does not wait for an approval",
        ),
        (
            format!("approve {id} --comment fine {place}"),
            0,
            "approved step pay of run",
        ),
        (
            format!("approve {id} pay --comment fine {place}"),
            0,
            "approved step pay of run",
        ),
        (
            format!("reject {id} pay {place}"),
            1,
            "step pay was answered by ",
        ),
        (
            format!("approve {id} {place}"),
            1,
            "waits for an approval; the run is ",
        ),
        (
            format!("signal {id} pait {sender}"),
            1,
            "known are color, paid, pay",
        ),
        (
            format!("answer {id} --data \"blue\" {sender}"),
            0,
            "answered step color of run",
        ),
        (
            format!("signal {id} paid --data {{\"cents\":1}} {sender}"),
            0,
            "sent signal paid to run",
        ),
    ] {
        let ended = home.crane(&format!("runs {line}"));
        assert_eq!(ended.code, Some(code), "{line}: {ended:?}");
        let text = format!("{}{}", ended.stdout, ended.stderr);
        assert!(text.contains(expected), "{line}: {text}");
    }
}

fn expected() -> Value {
    json!({"comment": "fine", "color": "blue", "paid": {"cents": 1}})
}

#[test]
fn a_run_of_a_server_continues_with_what_is_sent() {
    let home = Home::new();
    let node = Node::start(&home);
    let id = detached(&home, PLAN, &node);
    let server = format!("--server {}", node.url);
    let shown = home.crane(&format!("runs show {id} {server}"));
    assert!(shown.stdout.contains("Which color?"), "{shown:?}");
    send_all(&home, &id, &server, &server);
    let followed = home.crane(&format!("runs events {id} --follow -o ids {server}"));
    assert_eq!(followed.code, Some(0), "{followed:?}");
    let result = home.json(&format!("runs result {id} {server}"));
    assert_eq!(result, expected());
    let late = home.crane(&format!("runs signal {id} paid {server}"));
    assert_eq!(late.code, Some(1));
    assert!(late.stderr.contains("has completed already"), "{late:?}");
}

#[test]
fn a_data_directory_saves_what_is_sent_until_the_run_resumes() {
    let home = Home::new();
    let node = Node::start(&home);
    let id = detached(&home, PLAN, &node);
    drop(node);
    send_all(&home, &id, "--data served", "--data-dir served");
    let run = home.json(&format!("runs show {id} -o json --data served"));
    assert_eq!(run["status"], "running", "{run}");
    let all = home.json(&format!("run --resume {id} --data served"));
    assert_eq!(all, expected());
}

#[test]
fn a_step_must_be_named_when_several_wait() {
    let home = Home::new();
    let node = Node::start(&home);
    let plan =
        "steps: [{id: order, for_each: [1, 2], steps: [{id: pay, wait: {approval: '${item}?'}}]}]";
    let id = detached(&home, plan, &node);
    let server = format!("--server {}", node.url);
    let several = home.crane(&format!("runs approve last {server}"));
    assert_eq!(several.code, Some(1), "{several:?}");
    let names = "name one of order.0.pay, order.1.pay";
    assert!(several.stderr.contains(names), "{several:?}");
    let run = home.json(&format!("runs approve last order.1.pay -o json {server}"));
    assert_eq!(run["run_id"], json!(id));
    assert_eq!(run["execution_log"][0]["parts"]["completed"], 1);
    let rejected = home.crane(&format!("runs reject last {server}"));
    assert!(
        rejected.stdout.contains("rejected step order.0.pay"),
        "{rejected:?}"
    );
}

#[test]
fn last_is_the_only_run_that_waits_for_the_message() {
    let home = Home::new();
    let node = Node::start(&home);
    let waiting = |wait: &str| {
        let plan = home.file("w.yaml", format!("steps: [{{id: a, wait: {wait}}}]"));
        let mut running = home.start(&format!("run {plan} --server {}", node.url));
        running.wait_for("to answer a");
        let newest = format!("runs list --limit 1 -o ids --server {}", node.url);
        home.crane(&newest).stdout.trim().to_owned()
    };
    let [first, second] = ["{approval: One}", "{approval: Two}"].map(waiting);
    let asking = waiting("{ask: Three}");
    let refuses = |place: &str| {
        let ended = home.crane(&format!("runs approve last {place}"));
        assert_eq!(ended.code, Some(1), "{ended:?}");
        let lists = |id: &String| ended.stderr.contains(id.as_str());
        assert!(lists(&first) && lists(&second), "{ended:?}");
        assert!(!lists(&asking), "{ended:?}");
    };
    refuses(&format!("--server {}", node.url));
    drop(node);
    refuses("--data served");
    let send = |line: &str| home.crane(&format!("runs {line} -o ids")).stdout;
    assert_eq!(
        send("answer last --data 3 --data-dir served").trim(),
        asking
    );
    send(&format!("reject {second} --data served"));
    // Until these two continue, they may ask again.
    assert_eq!(send("approve last --data served"), "");
    let node = Node::start(&home);
    let server = format!("--server {}", node.url);
    for id in [&second, &asking] {
        home.crane(&format!("runs watch {id} {server}"));
    }
    assert_eq!(send(&format!("approve last {server}")).trim(), first);
}
