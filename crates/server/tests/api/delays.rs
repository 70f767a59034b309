//! `delay` and `at` of a submission.

use super::cluster::Pair;
use super::documents::{document, fits};
use super::*;

fn echo(terms: Value) -> Value {
    let mut run = terms;
    run["plan"] = one("echo", &json!({ "a": 1 }))["plan"].take();
    run
}

#[tokio::test]
async fn a_delayed_run_waits_until_its_timer_is_skipped_whichever_node_has_it() {
    let (alone, pair) = (Bench::new().await, Pair::with(|_| false).await);
    let document = document(&alone).await;
    for bench in [&alone, &pair.a] {
        bench.put_plan("p", &echo(json!({}))["plan"]).await;
        for (path, body) in [
            ("/runs", echo(json!({ "delay": "3d" }))),
            (
                "/runs?wait=1ms",
                echo(json!({ "at": "9999-01-01T09:00:00+02:00" })),
            ),
            ("/plans/p/run", json!({ "delay": "1h" })),
            ("/plans/p/run", json!({ "at": "2999-01-01T00:00:00Z" })),
        ] {
            let accepted = bench.post(path, &body).await;
            fits(&document, "post", "/runs", &accepted);
            let run = accepted.json();
            assert_eq!(run["status"], "waiting", "{run}");
            assert!(run["delayed_until"].is_string() && run["started_at"].is_null());
            assert_eq!(run["waiting_for"]["until"], run["delayed_until"]);
            let path = format!("/runs/{}", run["run_id"].as_str().unwrap());
            bench.post(&format!("{path}/skip-timer"), &json!({})).await;
            let ended = bench.get(&format!("{path}?wait=30s")).await.json();
            assert_eq!(ended["result"], json!({ "a": 1 }), "{ended}");
        }
    }
}

#[tokio::test]
async fn a_time_that_is_over_is_no_delay() {
    let bench = Bench::new().await;
    for terms in [
        json!({ "at": "2001-01-01T00:00:00Z" }),
        json!({ "at": "0001-01-01T00:00:00Z", "delay": null }),
        json!({ "delay": "0s" }),
    ] {
        let run = bench.ended(&echo(terms)).await;
        assert_eq!(run["status"], "completed");
        assert_eq!(run.get("delayed_until"), None);
    }
}

#[tokio::test]
async fn a_wrong_delay_is_refused_by_its_field() {
    let bench = Bench::new().await;
    bench.put_plan("p", &echo(json!({}))["plan"]).await;
    let both = json!({ "delay": "1s", "at": "2999-01-01T00:00:00Z" });
    for (terms, field) in [
        (both.clone(), "at"),
        (json!({ "delay": 5 }), "delay"),
        (json!({ "delay": "-1s" }), "delay"),
        (json!({ "delay": "366d" }), "delay"),
        (json!({ "delay": "9".repeat(10_000) }), "delay"),
        (json!({ "at": "2999-01-01T00:00:00" }), "at"),
        (json!({ "at": "\u{0}" }), "at"),
        (json!({ "at": 1 }), "at"),
    ] {
        let refused = bench.post("/runs", &echo(terms.clone())).await;
        assert_eq!(refused.invalid(), [field], "{terms}");
        assert!(refused.text.len() < 1_000, "{refused:?}");
        bench.post("/plans/p/run", &terms).await.invalid();
    }
    assert_eq!(bench.post("/plans/p/run", &both).await.invalid(), ["at"]);
    assert_eq!(bench.get("/runs").await.json(), json!([]));
}

#[tokio::test]
async fn the_delay_belongs_to_the_request_of_a_key() {
    let bench = Bench::new().await;
    for (delay, status) in [("1h", 201), ("1h", 200), ("2h", 409)] {
        let mut request = post("/runs", &echo(json!({ "delay": delay })));
        let key = "k".parse().unwrap();
        request.headers_mut().insert("idempotency-key", key);
        assert_eq!(bench.call(request).await.status, status, "{delay}");
    }
}
