//! The inbox: what runs wait for and somebody can send.

use crane_core::run::{Signal, SignalKind, SignalTo};
use crane_core::{Address, Json};

use super::*;

/// A run message with a plan of these steps.
fn plan(team: &str, steps: &Value) -> Value {
    json!({ "plan": { "steps": steps }, "labels": { "team": team } })
}

fn approval(team: &str) -> Value {
    plan(
        team,
        &json!([{ "id": "pay", "wait": { "approval": "Pay?" }, "timeout": "1d" }]),
    )
}

/// The steps of a list, with the number of their run.
fn steps(answer: &Answer, runs: &[String]) -> Vec<(usize, String)> {
    assert_eq!(answer.status, StatusCode::OK, "{answer:?}");
    let waits = answer.json();
    let waits = waits.as_array().unwrap().iter();
    let place = |wait: &Value| {
        let run = runs.iter().position(|run| wait["run_id"] == **run);
        (run.unwrap(), wait["step"].as_str().unwrap().to_owned())
    };
    waits.map(place).collect()
}

/// The expected steps with the numbers of their runs, in the form that `steps` returns.
fn expected(steps: &[(usize, &str)]) -> Vec<(usize, String)> {
    let steps = steps.iter();
    steps
        .map(|(run, step)| (*run, (*step).to_owned()))
        .collect()
}

#[tokio::test]
async fn lists_what_runs_ask_until_somebody_answers() {
    let bench = Bench::new().await;
    let both = json!([
        { "id": "who", "wait": { "ask": "Who?", "schema": { "type": "string" } } },
        { "id": "paid", "wait": { "signal": "payment" } },
    ]);
    let pause = json!([{ "id": "pause", "wait": "1d" }]);
    let mut runs = Vec::new();
    for body in [approval("red"), plan("blue", &both), plan("red", &pause)] {
        runs.push(bench.submit(&body).await);
    }
    let list = bench.get("/waits").await;
    assert_eq!(list.header("x-next"), "");
    let all = expected(&[(1, "who"), (1, "paid"), (0, "pay")]);
    assert_eq!(steps(&list, &runs), all);
    let list = list.json();
    let run = bench.get(&format!("/runs/{}", runs[1])).await.json();
    assert_eq!(
        list[0],
        json!({
            "run_id": runs[1], "step": "who", "kind": "ask", "text": "Who?",
            "schema": { "type": "string" }, "since": run["execution_log"][0]["started_at"], "expires_at": null,
            "labels": { "team": "blue" },
        })
    );
    assert_eq!(
        (&list[1]["kind"], &list[1]["text"]),
        (&json!("signal"), &json!("payment"))
    );
    assert!(list[2]["expires_at"].is_string(), "{list}");
    for (query, found) in [
        ("kind=approval,ask", &[(1, "who"), (0, "pay")][..]),
        ("kind=signal&kind=approval", &[(1, "paid"), (0, "pay")]),
        ("kind=&label=team=red", &[(0, "pay")]),
        ("kind=ask&label=team=red", &[]),
    ] {
        let list = bench.get(&format!("/waits?{query}")).await;
        assert_eq!(steps(&list, &runs), expected(found), "{query}");
    }
    let answer = Signal {
        to: SignalTo::Step(Address::new("who")),
        data: Json::from_trusted("\"me\""),
        by: None,
        key: None,
        kind: SignalKind::Any,
        sender: Default::default(),
    };
    let asked = runs[1].parse().unwrap();
    let answered = bench.api.node.runtime().signal(asked, answer).await;
    answered.unwrap();
    let cancel = get(&format!("/runs/{}", runs[0])).method("DELETE");
    bench.call(cancel.body(Body::empty()).unwrap()).await;
    let list = bench.get("/waits").await;
    assert_eq!(steps(&list, &runs), expected(&[(1, "paid")]));
}

#[tokio::test]
async fn a_page_may_end_in_the_middle_of_a_run() {
    let bench = Bench::new().await;
    let each = json!([{
        "id": "page", "for_each": [1, 2, 3, 4],
        "steps": [{ "id": "ok", "wait": { "approval": "Page ${item}?" } }],
    }]);
    let mut runs = Vec::new();
    for body in [approval("red"), plan("red", &each), approval("red")] {
        runs.push(bench.submit(&body).await);
    }
    let all = steps(&bench.get("/waits").await, &runs);
    let pages = ["page.0.ok", "page.1.ok", "page.2.ok", "page.3.ok"];
    let pages = pages.map(|step| (1, step));
    let known = [&[(2, "pay")][..], &pages, &[(0, "pay")]].concat();
    assert_eq!(all, expected(&known));
    for limit in 1..=6 {
        let mut found = Vec::new();
        let mut query = format!("limit={limit}");
        loop {
            let list = bench.get(&format!("/waits?{query}")).await;
            let page = steps(&list, &runs);
            assert!((1..=limit).contains(&page.len()), "{page:?}");
            found.extend(page);
            match list.header("x-next") {
                "" => break,
                next => query = format!("limit={limit}&before={next}"),
            }
        }
        assert_eq!(found, all, "{limit}");
    }
}

#[tokio::test]
async fn a_wrong_query_for_waits_is_refused_by_name() {
    let bench = Bench::new().await;
    assert_eq!(bench.get("/waits").await.json(), json!([]));
    for (query, name) in [
        ("limit=0", "limit"),
        ("limit=101", "limit"),
        ("kind=time", "kind"),
        ("kind=ask,approve", "kind"),
        ("label=red", "label"),
        ("before=", "before"),
        ("before=01a21420-0761-7fa5-84cf-1dbd7af0eb9f", "before"),
        ("offset=1", "offset"),
    ] {
        let refused = bench.get(&format!("/waits?{query}")).await;
        let details = refused.refused(400, "bad_request");
        assert_eq!(details["parameter"], name, "{query}");
    }
    // A run that was removed since is passed over.
    let gone = "before=17.01a21420-0761-7fa5-84cf-1dbd7af0eb9f.page.3.ok";
    let list = bench.get(&format!("/waits?{gone}")).await;
    assert_eq!((list.status, &*list.text), (StatusCode::OK, "[]"));
}
