//! Servers at a URL.

use serde_json::json;

use super::{assert_has, plan};
use crate::program::{Home, Request, Server};

/// Acts as a server with sessions, until a tool is called.
fn next_call(server: &Server, session: &str) -> Request {
    loop {
        let request = server.request();
        // An earlier run may have ended between opening a connection and using it.
        if request.head.is_empty() {
            continue;
        }
        assert_eq!(request.header("x-key"), Some("s3cret"));
        if request.body.is_empty() {
            request.answer("405 Method Not Allowed", "");
            continue;
        }
        let message = request.json();
        let (status, result) = match message["method"].as_str().unwrap_or_default() {
            "tools/call" => return request,
            "server/discover" => ("400 Bad Request", json!(null)),
            "initialize" => {
                let info = json!({ "name": "fake", "version": "1" });
                (
                    "200 OK",
                    json!({ "protocolVersion": "2025-06-18", "capabilities": {}, "serverInfo": info }),
                )
            }
            "tools/list" => (
                "200 OK",
                json!({ "tools": [{ "name": "pay", "inputSchema": {} }] }),
            ),
            _ => ("202 Accepted", json!(null)),
        };
        let body = json!({ "jsonrpc": "2.0", "id": message["id"], "result": result });
        request.answer(
            &format!("{status}\r\nmcp-session-id: {session}"),
            &body.to_string(),
        );
    }
}

fn home(server: &Server) -> Home {
    let (home, url) = (Home::new(), &server.url);
    home.file("key", "s3cret");
    home.file(
        "crane.toml",
        format!("secrets.K.file = 'key'\n[mcp.far]\nurl = '{url}'\nheaders.X-Key = 'secret://K'"),
    );
    home.file("plan.json", plan("far.pay").to_string());
    home
}

#[test]
fn initializes_again_when_its_session_is_unknown() {
    let server = Server::start();
    let home = home(&server);
    let run = home.start("run plan.json");
    next_call(&server, "old").answer("404 Not Found", "");
    let call = next_call(&server, "new");
    assert_eq!(call.header("mcp-session-id"), Some("new"));
    let result = json!({ "content": [{ "type": "text", "text": "paid" }] });
    let response = json!({ "jsonrpc": "2.0", "id": call.json()["id"], "result": result });
    call.answer_json(&response);
    assert_has(&run.end().stdout, "paid");
}

#[test]
fn does_not_repeat_a_call_whose_connection_broke() {
    let server = Server::start();
    let home = home(&server);
    let run = home.start("run plan.json");
    drop(next_call(&server, "one"));
    assert_eq!(run.end().code, Some(1));
    assert_has(
        &home.crane("runs events last -o json").stdout,
        "outcome_unknown",
    );
}

#[test]
fn reports_an_error_that_has_no_id() {
    let server = Server::start();
    let home = home(&server);
    let run = home.start("run plan.json");
    let error =
        json!({ "jsonrpc": "2.0", "error": { "code": -32000, "message": "wrong key s3cret" } });
    next_call(&server, "one").answer("400 Bad Request", &error.to_string());
    assert_has(&run.end().stderr, "error -32000: wrong key ***");
}

#[test]
#[ignore = "slow"]
fn reads_half_an_emoji_in_json_and_in_events() {
    let server = Server::start();
    let home = home(&server);
    for (status, before, behind) in [
        ("200 OK", "", ""),
        (
            "200 OK\r\ncontent-type: text/event-stream",
            "data: ",
            "\n\n",
        ),
    ] {
        let run = home.start("run plan.json");
        let call = next_call(&server, "one");
        let (id, result) = (
            &call.json()["id"],
            r#"{"content":[{"type":"text","text":"ok \ud83d"}]}"#,
        );
        call.answer(
            status,
            &format!(r#"{before}{{"jsonrpc":"2.0","id":{id},"result":{result}}}{behind}"#),
        );
        assert_has(&run.end().stdout, "ok \u{fffd}");
    }
}

#[test]
#[ignore = "slow"]
fn tells_a_refused_call_from_one_that_may_have_arrived() {
    let server = Server::start();
    let home = home(&server);
    for (status, error, is_unknown) in [
        (
            "401 Unauthorized\r\nwww-authenticate: Bearer",
            "refuses the credentials",
            false,
        ),
        ("503 Service Unavailable", "status 503", true),
        ("405 Method Not Allowed", "status 405", false),
        ("502 Bad Gateway", "status 502", true),
        ("200 OK", "no valid response", true),
    ] {
        let run = home.start("run plan.json");
        next_call(&server, "one").answer(status, "{}");
        assert_has(&run.end().stderr, error);
        let events = home.crane("runs events last -o json").stdout;
        assert_eq!(events.contains("outcome_unknown"), is_unknown, "{events}");
    }
}
