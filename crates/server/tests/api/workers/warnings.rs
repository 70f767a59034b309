//! What the protocol of workflows has gained with its rules 2: warnings, changes and unfit signals.

use super::workflows::pay;
use super::*;

#[tokio::test(start_paused = true)]
async fn the_task_of_a_function_names_the_rules_and_the_label_of_its_tenant() {
    let config = Config {
        tenant_label: Some("customer".into()),
        ..Config::default()
    };
    let shop = Shop::configured(config, json!({ "workflow": {} })).await;
    for (session, labels, label) in [
        ("a", json!({ "customer": "ada" }), json!("customer")),
        ("b", json!({ "team": "red" }), Value::Null),
    ] {
        shop.submit(&json!({ "workflow": "t", "labels": labels }))
            .await;
        let task = shop.take_function(session).await["workflow"].take();
        assert_eq!((&task["rules"], &task["tenant_label"]), (&json!(2), &label));
    }
}

#[tokio::test(start_paused = true)]
async fn warnings_are_stored_without_secrets_and_find_their_run() {
    let shop = Shop::with_secret().await;
    let (run, task) = shop.begin().await;
    let other = shop.submit(&json!({ "workflow": "t" })).await;
    let warning = json!({ "kind": "misuse", "message": "it has s3cret" });
    let last = json!({ "n": 1, "warnings": [warning], "end": {} });
    let wanted =
        json!([{ "kind": "misuse", "step": "t:code", "message": "it has ***", "count": 1 }]);
    assert_eq!(shop.entry(&task, last.clone()).await["warnings"], wanted);
    let shop = shop.crash().await;
    assert_eq!(shop.entry(&task, last).await["warnings"], wanted);
    assert_eq!(shop.run(&run).await["warnings"], wanted);
    let document = crate::documents::document(&shop).await;
    for (query, id, warnings) in [("true", &run, &wanted), ("false", &other, &Value::Null)] {
        let listed = shop
            .get(&format!("/runs?view=summary&warnings={query}"))
            .await;
        crate::documents::fits(&document, "get", "/runs", &listed);
        let listed = listed.json();
        assert_eq!(
            (&listed[0]["run_id"], &listed[0]["warnings"]),
            (&json!(id), warnings)
        );
        assert_eq!(listed[1], Value::Null);
    }
}

#[tokio::test(start_paused = true)]
async fn kinds_of_warnings_are_checked() {
    let shop = Shop::of_workflow(json!({ "quiet": ["misuse"] })).await;
    assert_eq!(
        shop.get("/tools/t").await.json()["quiet"],
        json!(["misuse"])
    );
    let wrong = json!({ "workflow": { "quiet": ["noise"] } });
    let refused = shop.ask("PUT", "/tools/t", &wrong).await.json();
    let finding = &refused["details"]["errors"][0];
    assert_eq!(finding["path"], "workflow.quiet");
    assert!(
        finding["message"]
            .as_str()
            .unwrap()
            .contains("paid_again, unrecorded_io")
    );

    let (_, task) = shop.begin().await;
    let entry = |kind| json!({ "task": task, "warnings": [{ "kind": kind, "message": "m" }] });
    assert_eq!(
        shop.entry(&task, entry("misuse")).await["warnings"],
        Value::Null
    );
    let request = json!({ "session": "s", "entries": [entry("No kind")] });
    assert_eq!(shop.post("/work/calls", &request).await.status, 422);
}

#[tokio::test(start_paused = true)]
async fn changes_with_a_secret_are_not_stored_as_sent_and_no_view_has_them() {
    let shop = Shop::with_secret().await;
    let (run, task) = shop.begin().await;
    shop.entry(&task, pay()).await;
    let changes = |key| json!([{ "path": "history", "items": [key, "private".repeat(10_000)] }]);
    let result = json!({ "id": "a", "attempt": 1, "changes": changes("s3cret"), "ahead": true });
    let answer = shop
        .entry(&task, json!({ "n": 2, "results": [result] }))
        .await;
    assert_eq!(answer["status"], "replay");
    let shop = shop.crash().await;
    let record = shop.entry(&task, json!({ "n": 3 })).await;
    assert_eq!(record["record"][0]["changes"], changes("***"));
    for view in ["", "/steps", "/steps/t.pay.1", "/events?limit=100"] {
        let shown = shop
            .get(&format!("/runs/{run}{view}"))
            .await
            .json()
            .to_string();
        assert!(shown.contains(r#"["history"]"#), "{view}: {shown:.2000}");
        assert!(!shown.contains("private"), "{view}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_unfit_signal_is_passed_over_before_its_wait_and_refused_during_it() {
    let shop = Shop::of_workflow(json!({})).await;
    let (run, task) = shop.begin().await;
    let path = format!("/runs/{run}/signals/paid");
    let send = async |data: Value| shop.post(&path, &data).await.status.as_u16();
    assert!(send(json!("12 EUR")).await < 300);
    let wait = json!({ "id": "w", "wait": { "signal": "paid", "schema": { "type": "integer" } } });
    let answer = shop.entry(&task, json!({ "n": 1, "calls": [wait] })).await;
    assert_eq!(answer["warnings"][0]["kind"], "unfit_signal");
    assert_eq!(send(json!("13 EUR")).await, 422);
    assert!(send(json!(1_200)).await < 300);
    let answer = shop.entry(&task, json!({ "n": 2 })).await;
    assert_eq!(answer["record"][0]["output"], 1_200);
}
