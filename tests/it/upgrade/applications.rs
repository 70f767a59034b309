//! Files, tracebacks, agents and proxied calls that an earlier version has stored. `tests/stores/make-applications`
//! writes them.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use crane_models::Wire;
use crane_models::testing::{FakeProvider, Scripted};
use serde_json::{Value, json};

use super::archive::{assert_sound, serve, unpack};
use super::workflows::send;
use crate::program::process::eventually;
use crate::program::serving::Serving;

/// The archives in `tests/stores`, oldest first.
const STORES: [&str; 1] = ["applications"];
/// The key of a function, and its SHA-256.
const KEY: (&str, &str) = (
    "one",
    "7692c3ad3540bb803c020b3aee66cd8887123234ea0c6e7143c0add73ff431ed",
);
/// The agent's picture in base64.
const PICTURE: &str = "iVBORw0KGgprZXB0";

fn download(node: &Serving, file: &Value) -> Vec<u8> {
    let answer = node.get(&format!("/files/{}", file["$file"]["id"].as_str().unwrap()));
    assert_eq!(answer.status, 200, "{}", answer.text());
    answer.body
}

fn result(node: &Serving, id: &str) -> Value {
    node.follow(id, "").frames();
    node.get(&format!("/runs/{id}/result")).json()
}

/// Checks the traceback of a run, its files, and those of its plan and of nothing.
fn check_files(node: &Serving, id: &str) {
    let attempt = node.get(&format!("/runs/{id}/steps/a")).json()["history"][0].take();
    assert_eq!(attempt["traceback"], "line 7, in broken");
    assert_eq!(attempt["log"], json!(["opening"]));
    let input = node.get(&format!("/runs/{id}/input")).json();
    let large: Vec<u8> = (0..251).cycle().take(786_433).collect();
    assert!(download(node, &input["large"]) == large);
    assert!(download(node, &input["empty"]).is_empty());
    let new = node.submit(&json!({ "plan_name": input["plan"] }));
    assert_eq!(download(node, &result(node, &new)["file"]), b"of a plan");
    let unused = format!("/files/{}", input["unused"].as_str().unwrap());
    eventually("the sweep", || node.get(&unused).status == 404);
}

/// Approves the call of an agent, which then answers.
fn continue_agent(node: &Serving, id: &str) {
    let approved = node.post(&format!("/runs/{id}/steps/a.1.1/approve"), &json!({}));
    assert!(result(node, id).to_string().contains("seen"));
    assert!(approved.status < 300, "{}", approved.text());
    let output = node.get(&format!("/runs/{id}/steps/a.1.1/output")).json();
    assert_eq!(output, json!({ "order": 7, "customer": "ada" }));
}

/// Takes the next function, repeats its two requests to the model, and ends it.
fn replay(node: &Serving) {
    let tools = ["first", "second"];
    let poll =
        json!({ "session": "new", "tools": tools, "slots": 0, "workflow_slots": 1, "wait": "60s" });
    let task = node.post("/work", &poll).json()["tasks"][0].take();
    let proxy = json!({ "key_sha256": KEY.1, "started_ms": 0, "now_ms": 0 });
    let opened = send(node, &task, 1, json!({ "after": 0, "proxy": proxy }));
    let token = format!(
        "{}.{}",
        KEY.0,
        URL_SAFE_NO_PAD.encode(task["task"].as_str().unwrap())
    );
    let function = json!({ "name": "echo", "arguments": "{\"order\": 7}" });
    let call = json!({ "id": "c", "type": "function", "function": function });
    let messages = [
        json!({ "role": "user", "content": "Where is order 7?" }),
        json!({ "role": "assistant", "content": null, "tool_calls": [call] }),
        json!({ "role": "tool", "tool_call_id": "c", "content": "shipped" }),
    ];
    for (count, recorded) in [(1, "tool_calls"), (3, "kept999 ")] {
        let request = json!({ "model": "m", "stream": true, "messages": messages[..count] });
        let path = format!("/proxy/{token}/-/openai/v1/chat/completions");
        let answer = node.post(&path, &request).text();
        assert!(answer.contains(recorded), "{answer}");
    }
    let end = json!({ "after": opened["after"], "end": { "output": "done" } });
    assert_eq!(send(node, &task, 2, end)["reason"], "ended");
    assert_eq!(result(node, task["run_id"].as_str().unwrap()), "done");
}

#[test]
fn files_agents_and_proxied_calls_of_earlier_versions_continue() {
    for store in STORES {
        let home = unpack(store);
        let provider = FakeProvider::start(|_| Scripted::text("seen"));
        home.file("crane.toml", provider.toml("m", Wire::OpenAi));
        let node = serve(&home, &[]);
        let runs = node.get("/runs?limit=100").json();
        let of_kind = |kind: &str| {
            let runs = runs.as_array().unwrap().iter();
            let runs = Vec::from_iter(runs.filter(|run| run["labels"]["kind"] == kind));
            assert_eq!(runs.len(), 2, "{store}: {kind}");
            runs.into_iter().map(|run| run["run_id"].as_str().unwrap())
        };
        of_kind("files").for_each(|id| check_files(&node, id));
        of_kind("agent").for_each(|id| continue_agent(&node, id));
        for id in of_kind("sleeping") {
            let run = node.get(&format!("/runs/{id}")).json();
            assert_eq!(run["unrecorded_tools"], json!(["echo"]), "{store}");
            node.post(&format!("/runs/{id}/skip-timer"), &json!({}));
        }
        for _ in of_kind("sleeping").chain(of_kind("fork")) {
            replay(&node);
        }
        // Only the agents have called the model, and with their pictures.
        let requests = provider.requests();
        assert_eq!(requests.len(), 2, "{store}");
        assert!(requests.iter().all(|asked| asked.body.contains(PICTURE)));
        node.kill();
        assert_sound(&home, store);
    }
}
