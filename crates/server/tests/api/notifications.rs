//! What the receiver of a notification gets.

use super::*;

#[tokio::test]
async fn characters_that_control_a_display_arrive_as_text() {
    let bench = Bench::new().await;
    let handler = json!({ "input": { "data": {} },
        "steps": [{ "id": "post", "tool": "echo", "input": { "data": "${input.data}" } }] });
    assert!(bench.put_plan("chat", &handler).await.status.is_success());
    let subscription = json!({ "events": ["wait.opened"], "plan": "chat" });
    let mut request = post("/subscriptions/team", &subscription);
    *request.method_mut() = "PUT".parse().unwrap();
    let made = bench.call(request).await;
    assert!(made.status.is_success(), "{made:?}");

    let ask = json!({ "id": "a", "wait": { "ask": "Pay \u{202e}9001\x1b[2J\r\nto שלום?" } });
    let plan = json!({ "name": "pay\u{2066}", "steps": [ask] });
    bench
        .submit(&json!({ "plan": plan, "labels": { "user": "a\u{202e}b" } }))
        .await;
    let data = loop {
        let handled = bench
            .get("/runs?label=subscription=team&status=completed")
            .await
            .json();
        if let Some(id) = handled[0]["run_id"].as_str() {
            break bench.get(&format!("/runs/{id}")).await.json()["result"]["data"].take();
        }
        tokio::task::yield_now().await;
    };
    assert_eq!(data["text"], "Pay \\u202e9001\\u001b[2J\nto שלום?");
    assert_eq!(data["plan"], "pay\\u2066");
    assert_eq!(data["labels"]["user"], "a\\u202eb");
}
