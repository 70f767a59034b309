//! A worker states the cause of an error in a member of its own. Only without that member do the words count.

use crane_actors::secrets::{Secret, Source};

use super::*;

/// An error of an at-most-once call, and the kind and message with which the call then fails.
fn cases() -> Vec<(Value, &'static str, &'static str)> {
    let error = |kind: &str, cause: Option<&str>, message: &str| {
        let mut error = json!({ "kind": kind, "message": message });
        if let Some(cause) = cause {
            error["cause"] = json!(cause);
        }
        error
    };
    let lost = "outcome unknown: lost";
    vec![
        (error("permanent", None, lost), "outcome_unknown", lost),
        (error("permanent", Some("none"), lost), "permanent", lost),
        (error("transient", Some("none"), lost), "transient", lost),
        (
            error("permanent", Some("outcome_unknown"), lost),
            "outcome_unknown",
            lost,
        ),
        (
            error("transient", Some("outcome_unknown"), "lost"),
            "outcome_unknown",
            lost,
        ),
        (
            error("transient", Some("no_effect"), "busy"),
            "transient",
            "no effect: busy",
        ),
        (
            error("transient", Some("none"), "no effect: busy"),
            "transient",
            "the error says: no effect: busy",
        ),
    ]
}

#[tokio::test(start_paused = true)]
async fn the_stated_cause_of_a_task_counts_and_not_its_words() {
    let shop = Shop::open(json!({ "idempotent": false })).await;
    for (error, kind, message) in cases() {
        let run = shop.start(json!({})).await;
        let task = shop.take("s").await;
        let results = json!([{ "task": task["task"], "error": error }]);
        shop.work(json!({ "results": results })).await;
        let run = shop.run(&run).await;
        assert_eq!(run["execution_log"][0]["error_kind"], kind, "{error}");
        assert_eq!(run["error"], format!("a: {message}"), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_stated_cause_of_a_local_call_comes_back_in_the_record() {
    for (error, kind, message) in cases() {
        let shop = Shop::of_workflow(json!({})).await;
        let (_, task) = shop.begin().await;
        let started = shop.entry(&task, super::workflows::pay()).await;
        let results = json!([{ "id": "a", "attempt": 1, "error": error }]);
        let entry = json!({ "n": 2, "after": started["after"], "results": results });
        let answer = shop.entry(&task, entry).await;
        let mut expected = json!({ "kind": kind, "message": message });
        match error["cause"].as_str() {
            Some("none") => {}
            stated => expected["cause"] = json!(stated.unwrap_or("outcome_unknown")),
        }
        assert_eq!(answer["record"][0]["error"], expected, "{answer}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_unknown_cause_is_refused_with_the_known_ones() {
    let shop = Shop::open(json!({})).await;
    shop.start(json!({})).await;
    let task = shop.take("s").await;
    let results = json!([{ "task": task["task"], "error": { "cause": "rejected" } }]);
    let refused = shop.post("/work", &json!({ "results": results })).await;
    assert_eq!(refused.status, 422);
    assert!(refused.text.contains("no_effect"), "{refused:?}");
    assert!(shop.complete(&task).await);
}

#[tokio::test(start_paused = true)]
async fn a_secret_that_is_a_word_of_a_cause_does_not_hide_that_cause() {
    let mut config = Config::default();
    let secret = Secret {
        source: Source::Value(Ok("effect".to_owned())),
        tools: Vec::new(),
    };
    config.secrets.insert("KEY".to_owned(), secret);
    let shop = Shop::configured(config, json!({ "idempotent": false })).await;
    let run = shop.start(json!({})).await;
    let task = shop.take("s").await;
    let error = json!({ "cause": "no_effect", "message": "the effect was refused" });
    shop.work(json!({ "results": [{ "task": task["task"], "error": error }] }))
        .await;
    assert_eq!(
        shop.run(&run).await["error"],
        "a: no effect: the *** was refused"
    );
}
