//! Tenants, priorities, approvers, caps, hooks and subscriptions that an earlier version has stored.
//! `tests/stores/make-customers` writes them.

use serde_json::{Value, json};

use super::archive::{assert_sound, serve, unpack};
use crate::program::process::eventually;
use crate::program::serving::Serving;

/// The archives in `tests/stores`, oldest first.
const STORES: [&str; 1] = ["customers"];
const SETTINGS: &str = r#"
tenants.label = "customer"
secrets.SIGNING = { env = "SIGNING", hooks = ["first", "second"] }
"#;

/// The only run of a list.
fn only(node: &Serving, query: &str) -> Value {
    let mut runs = node.get(&format!("/runs?{query}")).json();
    assert_eq!(runs.as_array().unwrap().len(), 1, "{query}");
    runs[0].take()
}

fn signal(node: &Serving, run: &Value) -> String {
    let path = format!("/runs/{}", run["run_id"].as_str().unwrap());
    assert_eq!(
        node.post(&format!("{path}/signals/go"), &json!({})).status,
        202
    );
    path
}

fn check_tenant(node: &Serving, name: &str) {
    assert_eq!(node.get(&format!("/tenants/{name}")).json()["weight"], 3);
    assert_eq!(node.get(&format!("/caps/{name}")).json()["parallel"], 2);
    let subscription = node.get(&format!("/subscriptions/{name}")).json();
    assert_eq!(subscription["events"], json!(["wait.opened"]));
    let again = node.post(&format!("/plans/{name}/try-hook"), &json!({ "body": "{}" }));
    assert_eq!(again.json()["duplicate"], true);

    let list = json!({ "id": "a", "tool": "todo_store", "input": { "action": "list" } });
    let request = json!({ "plan": { "steps": [list] }, "labels": { "customer": name } });
    let todos = node.post("/runs?wait=30s", &request).json()["result"].take();
    assert_eq!(
        (&todos["total_count"], &todos["todos"][0]["text"]),
        (&json!(1), &json!(name))
    );
    let taken = node.post_with("/runs", "idempotency-key: order-1\r\n", &request);
    assert_eq!(taken.status, 409);

    let asking = only(node, &format!("label=customer={name}&label=kind=asking"));
    assert_eq!(asking["priority"], "low");
    let path = signal(node, &asking);
    let output = || node.get(&format!("{path}/steps/c/output"));
    eventually("the last step", || output().status == 200);
    assert_eq!(output().json()["tenant"], name);
    assert_eq!(
        node.post(&format!("{path}/steps/a/approve"), &json!({}))
            .status,
        403
    );

    let path = signal(node, &only(node, &format!("label=subscription={name}")));
    eventually("the delivery", || {
        node.get(&path).json()["result"] == "wait.opened"
    });
}

#[test]
fn tenants_and_their_settings_of_earlier_versions_hold() {
    for store in STORES {
        let home = unpack(store);
        home.file("crane.toml", SETTINGS);
        let node = serve(&home, &[("SIGNING", "not a secret")]);
        check_tenant(&node, "first");
        check_tenant(&node, "second");
        node.kill();
        assert_sound(&home, store);
    }
}
