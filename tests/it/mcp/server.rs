//! `/mcp` and `crane mcp`.

use serde_json::{Value, json};

use super::assert_has;
use crate::program::Home;
use crate::program::serving::{Answer, Serving};

const DOUBLE: &str = r#"{"input": {"n": 1}, "steps": [{"id": "a", "tool": "calculator", "input": {"expression": "${input.n} * 2"}}]}"#;

fn send(node: &Serving, headers: &str, method: &str, params: &Value) -> Answer {
    let message = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params });
    let headers = format!("content-type: application/json\r\n{headers}");
    node.ask("POST", "/mcp", &headers, message.to_string().as_bytes())
}

/// The structured result of a call, with `isError` added.
pub(crate) fn call(node: &Serving, token: &str, name: &str, arguments: &Value) -> Value {
    let params = json!({ "name": name, "arguments": arguments });
    let response = send(
        node,
        &format!("authorization: Bearer {token}\r\n"),
        "tools/call",
        &params,
    )
    .json();
    let mut result = response["result"]["structuredContent"].clone();
    assert!(result.is_object(), "{response}");
    result["isError"] = response["result"]["isError"].clone();
    result
}

fn home_with_plan(name: &str) -> Home {
    let home = Home::new();
    home.file("plan.json", DOUBLE);
    assert_eq!(
        home.crane(&format!("plans put {name} plan.json --data d"))
            .code,
        Some(0)
    );
    home
}

#[test]
fn submits_answers_and_lists_runs() {
    let home = home_with_plan("get_run");
    let node = Serving::start(&home);
    let call = |name, arguments: Value| call(&node, "none", name, &arguments);
    assert_has(
        &send(&node, "", "tools/list", &json!({})).text(),
        "plan.get_run",
    );
    assert_eq!(call("plan.get_run", json!({ "n": 4 }))["result"], 8.0);
    let steps = json!([{ "id": "q", "wait": { "ask": "Who?" } }, { "id": "s", "wait": { "signal": "go" }, "depends_on": ["q"] }]);
    let order = json!({ "plan": { "steps": steps }, "idempotency_key": "k" });
    let run = call("submit_run", order.clone());
    let id = &run["run_id"];
    assert_eq!(run["waits"][0]["text"], "Who?", "{run}");
    assert_eq!(call("submit_run", order)["run_id"], *id);
    assert_eq!(call("list_waits", json!({}))["waits"][0]["run_id"], *id);
    assert_eq!(
        call("list_runs", json!({ "status": "waiting", "limit": 1 }))["runs"][0]["run_id"],
        *id
    );
    call("answer_run", json!({ "run_id": id, "answer": "Ada" }));
    call(
        "answer_run",
        json!({ "run_id": id, "signal": "go", "answer": 7 }),
    );
    assert_eq!(call("wait_for_run", json!({ "run_id": id }))["result"], 7);
    assert_eq!(
        call("get_run", json!({ "run_id": id }))["execution_log"][0]["output"],
        "Ada"
    );
    assert_has(&call("list_tools", json!({})), "calculator");
    for (name, arguments, error) in [
        ("get_run", json!({}), "run_id is required"),
        ("get_run", json!({ "run_id": "../tools?" }), "run_not_found"),
        ("list_runs", json!({ "limit": "1" }), "of type integer"),
        ("submit_run", json!({ "promt": "" }), "unknown argument"),
        (
            "submit_run",
            json!({ "prompt": "calculate 1 / 0" }),
            "failed",
        ),
    ] {
        let result = call(name, arguments);
        assert_has(&result, error);
        assert_eq!(result["isError"], true);
    }
    assert_eq!(
        send(&node, "", "tools/call", &json!({ "name": "none" })).json()["error"]["code"],
        -32602
    );
    for foreign in ["origin: https://evil.example\r\n", "host: evil.example\r\n"] {
        send(&node, foreign, "tools/list", &json!({})).refused(403, "forbidden");
    }
    assert_eq!(node.ask("GET", "/mcp", "", b"").status, 405);
}

#[test]
fn allows_a_token_no_more_than_the_api_does() {
    let home = Home::new();
    let tokens = ["read", "submit", "operate"].map(|role| {
        let hash = blake3::hash(role.as_bytes());
        format!("[api.tokens.{role}]\nhash = 'blake3:{hash}'\nrole = '{role}'\n")
    });
    home.file("crane.toml", tokens.concat());
    let node = Serving::start(&home);
    send(&node, "", "tools/list", &json!({})).refused(401, "unauthorized");
    send(
        &node,
        "authorization: Bearer read\r\n",
        "tools/list",
        &json!({}),
    )
    .refused(403, "forbidden");
    let plan = json!({ "plan": { "steps": [{ "id": "a", "wait": { "approval": "Pay?" } }] } });
    let id = &call(&node, "submit", "submit_run", &plan)["run_id"];
    let (run, yes) = (json!({ "run_id": id }), json!({ "approved": true }));
    let approval = json!({ "run_id": id, "step": "a", "approved": true });
    for (name, arguments) in [
        ("cancel_run", &run),
        ("answer_run", &approval),
        ("answer_run", &json!({ "run_id": id, "answer": yes })),
        (
            "answer_run",
            &json!({ "run_id": id, "signal": "a", "answer": yes }),
        ),
    ] {
        assert_has(&call(&node, "submit", name, arguments), "forbidden");
    }
    call(&node, "operate", "answer_run", &approval);
    assert_eq!(
        call(&node, "submit", "wait_for_run", &run)["result"]["by"],
        "operate"
    );
}

#[test]
#[ignore = "slow"]
fn serves_another_crane_by_every_transport() {
    let (server, crane) = (home_with_plan("double"), env!("CARGO_BIN_EXE_crane"));
    let doubles = |setting: &str| {
        let client = Home::new();
        client.file(
            "client.toml",
            format!("[mcp.other]\nstartup_wait = '2m'\n{setting}"),
        );
        let ended =
            client.crane(r#"tools call other.double --input {"n":21} --config client.toml"#);
        assert!(ended.stdout.contains("42.0"), "{setting}: {ended:?}");
    };
    let local = format!(
        "command = ['{crane}', 'mcp', '--data', '{}']",
        server.path("d").display()
    );
    doubles(&local);
    let node = Serving::start(&server);
    doubles(&local);
    doubles(&format!(
        "command = ['{crane}', 'mcp', '--server', 'http://{}']",
        node.address
    ));
    doubles(&format!("url = 'http://{}/mcp'", node.address));
}

#[test]
fn reads_half_an_emoji_on_standard_input() {
    let home = Home::new();
    let params = r#"{"protocolVersion":"2025-06-18","capabilities":{},"clientInfo":{"name":"ok \ud83d","version":"1"}}"#;
    let line = format!(r#"{{"jsonrpc":"2.0","id":1,"method":"initialize","params":{params}}}"#);
    let mut command = assert_cmd::Command::from_std(home.command(["mcp"]));
    command.write_stdin(line + "\n");
    assert_has(&crate::program::end(command).stdout, "serverInfo");
}
