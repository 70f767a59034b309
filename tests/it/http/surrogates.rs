//! Half an emoji, as JavaScript writes it for `'ok 😀'.slice(0, 4)`, wherever a program sends JSON.

use super::*;

const CUT: &str = r#""ok \ud83d""#;
const WHOLE: &str = "ok \u{fffd}";

/// Sends JSON in which the string `CUT` stands for the cut one.
#[track_caller]
fn send(node: &Serving, method: &str, path: &str, body: &Value) -> Value {
    let body = body.to_string().replace("\"CUT\"", CUT);
    let headers = "content-type: application/json\r\n";
    let answer = node.ask(method, path, headers, body.as_bytes());
    assert!(answer.status < 300, "{answer:?}");
    answer.json()
}

fn ended(node: &Serving, id: &str) -> Value {
    node.follow(id, "").frames();
    node.get(&format!("/runs/{id}")).json()
}

#[test]
fn in_a_request() {
    let home = Home::new();
    let node = Serving::start(&home);
    let message = one("echo", &json!({ "text": "CUT" }));
    let run = send(&node, "POST", &format!("{BASE}/runs?wait=30s"), &message);
    assert_eq!(run["result"]["text"], WHOLE, "{run}");
}

#[test]
fn in_the_arguments_of_an_mcp_client() {
    let home = Home::new();
    let node = Serving::start(&home);
    let params =
        json!({ "name": "submit_run", "arguments": one("echo", &json!({ "text": "CUT" })) });
    let call = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params });
    let response = send(&node, "POST", "/mcp", &call);
    assert_eq!(
        response["result"]["structuredContent"]["result"]["text"], WHOLE,
        "{response}"
    );
}

#[test]
fn in_what_a_worker_sends() {
    let home = Home::new();
    let node = Serving::start(&home);
    send(
        &node,
        "PUT",
        &format!("{BASE}/tools/t"),
        &json!({ "description": "CUT" }),
    );
    let work = |body: Value| send(&node, "POST", &format!("{BASE}/work"), &body);
    let start = || {
        let id = node.submit(&one("t", &json!({})));
        let given = work(json!({ "session": "s", "tools": ["t"], "wait": "20s" }));
        (id, text(&given["tasks"][0]["task"]))
    };
    let (id, task) = start();
    work(json!({ "results": [{ "task": task, "output": ["CUT"] }] }));
    assert_eq!(ended(&node, &id)["result"], json!([WHOLE]));
    let (id, task) = start();
    send(
        &node,
        "PUT",
        &format!("{BASE}/work/{task}/output"),
        &json!("CUT"),
    );
    assert_eq!(ended(&node, &id)["result"], WHOLE);
    let (id, task) = start();
    work(
        json!({ "results": [{ "task": task, "error": { "kind": "permanent", "message": "CUT" } }] }),
    );
    assert!(text(&ended(&node, &id)["error"]).contains(WHOLE));
}

#[test]
fn in_a_response_to_the_http_tool() {
    let (home, service) = (Home::new(), Server::start());
    let node = Serving::start(&home);
    let id = node.submit(&one("http", &json!({ "url": service.url })));
    service.request().answer("200 OK", CUT);
    assert_eq!(ended(&node, &id)["result"]["json"], WHOLE);
}
