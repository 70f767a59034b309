//! Agents that call the tools of a server.

use serde_json::{Value, json};

use super::assert_has;
use super::children::{CONFIG, count, ended, home, submit};
use crate::program::process::eventually;
use crate::program::serving::Serving;
use crate::program::{Request, Server};

fn respond(request: Request, message: &Value, reason: &str) {
    request.answer_json(
        &json!({ "choices": [{ "index": 0, "message": message, "finish_reason": reason }] }),
    );
}

#[test]
#[ignore = "slow"]
fn asks_by_the_hints_and_does_not_repeat_a_lost_call() {
    let (home, model) = (home(&["hold"]), Server::start());
    let url = &model.url;
    home.file(
        "crane.toml",
        format!("{CONFIG}\n[models.m]\nwire = 'openai'\nurl = '{url}v1'\nmodel = 'm'"),
    );
    let node = Serving::start(&home);
    let input = json!({ "model": "m", "prompt": "Go", "tools": ["fake.*"] });
    let id = submit(
        &node,
        &json!({ "steps": [{ "id": "a", "tool": "agent", "input": input }] }),
    );
    for name in ["fake__refuse", "fake__write"] {
        let call = json!({ "id": name, "type": "function", "function": { "name": name, "arguments": "{}" } });
        respond(
            model.request(),
            &json!({ "role": "assistant", "tool_calls": [call] }),
            "tool_calls",
        );
    }
    eventually("an approval", || {
        node.get("/waits").json()[0]["step"] == "a.2.1"
    });
    assert_eq!((count(&home, "refuse"), count(&home, "write")), (1, 0));
    assert_eq!(
        node.post(&format!("/runs/{id}/steps/a.2.1/approve"), &json!({}))
            .status,
        200
    );
    eventually("the call", || count(&home, "write") == 1);
    home.file("down", "");
    node.kill();
    let node = Serving::start(&home);
    let request = model.request();
    assert_has(&request.body, "no such order");
    respond(
        request,
        &json!({ "role": "assistant", "content": "Done" }),
        "stop",
    );
    let events = ended(&node, &id);
    assert_has(&events, "outcome_unknown");
    assert_has(&events, "run_completed");
    assert_eq!(count(&home, "write"), 1);
}
