//! Stored plans: kept, replaced and deleted as a whole, and runs that begin with them.

use crane_store::RowQuery;

use super::*;
use crate::mail::submit::SubmitError;
use crate::triggers::stored_plans::PutPlanError;

/// A plan whose only step has this input.
fn saying(text: &str) -> Value {
    json!({ "steps": [{ "id": "a", "tool": "echo", "input": { "v": text } }] })
}

/// A run of a stored plan, with a key.
async fn keyed(node: &Node, name: &str, key: &str) -> Request {
    Request {
        stored_plan: Some(node.runtime.named_plan(name).await.unwrap()),
        key: Some(key.to_owned()),
        ..Request::default()
    }
}

async fn names(node: &Node, after: Option<&str>, limit: usize) -> Vec<String> {
    let plans = node.runtime.stored_plans(after, limit).await.unwrap();
    plans.into_iter().map(|plan| plan.name).collect()
}

#[tokio::test]
async fn a_stored_plan_is_read_as_it_was_written() {
    let node = Node::start().await;
    // Larger than a row, with characters that are escaped and others that take several bytes.
    let large = saying(&"\"\\ü\n".repeat(50_000));
    let (head, is_new) = node.runtime.put_plan("large", &large).await.unwrap();
    assert!(is_new);
    assert_eq!((head.name.as_str(), head.steps), ("large", 1));
    let node = node.crash().await;
    let stored = node.runtime.stored_plan("large").await.unwrap().unwrap();
    assert_eq!(stored.head, head);
    assert_eq!(stored.text.as_str(), large.to_string());
    let id = node.runtime.submit(keyed(&node, "large", "k").await, false);
    let run = node.ended(id.await.unwrap().run.id).await;
    let result = node.runtime.payloads().whole(&run.result.unwrap()).await;
    assert_eq!(result.unwrap().to_value(), large["steps"][0]["input"]);
}

#[tokio::test]
async fn a_plan_is_replaced_and_deleted_as_a_whole() {
    let node = Node::start().await;
    let put = async |name: &str, plan: &Value| node.runtime.put_plan(name, plan).await.unwrap();
    let (first, _) = put("a", &saying(&"x".repeat(200_000))).await;
    node.world.pass(std::time::Duration::from_secs(60));
    let (second, is_new) = put("a", &saying("y")).await;
    assert!(!is_new && second.version != first.version);
    assert!(second.stored_at > first.stored_at);
    node.world.pass(std::time::Duration::from_secs(60));
    // The same again is not stored again.
    assert_eq!(put("a", &saying("y")).await, (second.clone(), false));
    put("b", &saying("y")).await;
    let rows = async || {
        let rows = node.store.rows(RowQuery::shared("crane.plans")).await;
        rows.unwrap().len()
    };
    assert_eq!(rows().await, 4, "a head and a text each");
    assert_eq!(node.runtime.remove_plan("a").await.unwrap(), Some(second));
    assert_eq!(node.runtime.remove_plan("a").await.unwrap(), None);
    assert_eq!(node.runtime.stored_plan("a").await.unwrap(), None);
    assert_eq!(rows().await, 2);
}

#[tokio::test]
async fn stored_plans_are_listed_by_name_in_pages() {
    let node = Node::start().await;
    assert_eq!(names(&node, None, 9).await, [""; 0]);
    for name in ["c", "a-1", "a", "b"] {
        node.runtime.put_plan(name, &saying(name)).await.unwrap();
    }
    assert_eq!(names(&node, None, 9).await, ["a", "a-1", "b", "c"]);
    assert_eq!(names(&node, Some("a"), 2).await, ["a-1", "b"]);
    assert_eq!(names(&node, Some("aa"), 9).await, ["b", "c"]);
    assert_eq!(names(&node, Some("c"), 9).await, [""; 0]);
}

#[tokio::test]
async fn what_is_wrong_with_name_and_plan_is_reported_together() {
    let node = Node::start().await;
    let findings = match node.runtime.put_plan("a b", &one("nothing")).await {
        Err(PutPlanError::Invalid(findings)) => findings,
        other => panic!("{other:?}"),
    };
    let paths: Vec<&str> = findings.iter().map(|finding| &*finding.path).collect();
    assert_eq!(paths, ["name", "plan.steps[0].tool"]);
    for name in ["", "a/b", "a b", "1", &"x".repeat(65), &"x".repeat(10_000)] {
        let put = node.runtime.put_plan(name, &one("echo")).await;
        assert!(matches!(put, Err(PutPlanError::Invalid(_))), "{name}");
        assert_eq!(node.runtime.stored_plan(name).await.unwrap(), None);
        assert_eq!(node.runtime.remove_plan(name).await.unwrap(), None);
    }
    assert_eq!(names(&node, None, 9).await, [""; 0]);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_plan_larger_than_a_stored_one_may_be_is_refused() {
    let limits = Limits {
        request_bytes: 64 << 20,
        payload_bytes: 64 << 20,
        ..Limits::default()
    };
    let node = Node::with(limits).await;
    let most = crane_core::limits::STORED_PLAN_BYTES - saying("").to_string().len();
    // Quotes double the text when it is escaped, in the plan and again in its rows.
    for text in ["x".repeat(most), "\"".repeat(most / 2)] {
        let stored = node.runtime.put_plan("a", &saying(&text)).await;
        assert!(stored.is_ok(), "{stored:?}");
    }
    let larger = saying(&"x".repeat(most + 1));
    let error = node.runtime.put_plan("a", &larger).await.unwrap_err();
    let error = error.to_string();
    assert!(error.contains("the limit of stored plans"), "{error}");
}

#[tokio::test]
async fn an_unknown_name_is_answered_with_the_nearest() {
    let node = Node::start().await;
    let unknown = async |name: &str| node.runtime.unknown_plan(name).await.unwrap();
    let none = "unknown plan \"refnd\" (no plan is stored)";
    assert_eq!(unknown("refnd").await, none);
    for name in ["refund", "order"] {
        node.runtime.put_plan(name, &saying(name)).await.unwrap();
    }
    let near = "unknown plan \"refnd\"; did you mean \"refund\"?";
    assert_eq!(unknown("refnd").await, near);
    let far = "unknown plan \"x\" (known are order, refund)";
    assert_eq!(unknown("x").await, far);
    let refused = node.runtime.submit(keyed(&node, "refnd", "k").await, false);
    let Err(SubmitError::Invalid(findings)) = refused.await else {
        panic!("it was accepted");
    };
    assert_eq!(findings.len(), 1);
    assert_eq!(findings[0].path, "plan_name");
    assert_eq!(findings[0].message, near);
}

#[tokio::test]
async fn a_key_finds_its_run_after_the_plan_was_replaced() {
    let node = Node::start().await;
    node.runtime.put_plan("a", &saying("one")).await.unwrap();
    let first = node.runtime.submit(keyed(&node, "a", "k").await, false);
    let first = first.await.unwrap().run.id;
    let same = async || {
        let again = keyed(&node, "a", "k").await;
        let again = node.runtime.submit(again, false).await.unwrap();
        assert!(!again.created);
        assert_eq!(again.run.id, first);
    };
    node.runtime.put_plan("a", &saying("two")).await.unwrap();
    same().await;
    let run = node.ended(first).await;
    assert_eq!(run.result.unwrap().to_value(), json!({ "v": "one" }));
    let other = node.runtime.submit(keyed(&node, "a", "l").await, false);
    let run = node.ended(other.await.unwrap().run.id).await;
    assert_eq!(run.result.unwrap().to_value(), json!({ "v": "two" }));
    node.runtime.remove_plan("a").await.unwrap();
    same().await;
    let another = Request {
        key: Some("k".to_owned()),
        ..request(saying("one"))
    };
    let refused = node.runtime.submit(another, false).await;
    assert!(
        matches!(refused, Err(SubmitError::KeyReused(_))),
        "{refused:?}"
    );
}

#[tokio::test]
async fn a_reader_never_sees_a_mixture_of_two_plans() {
    let node = Node::start().await;
    let plans = ["x", "y"].map(|letter| saying(&letter.repeat(100_000)));
    let (runtime, plans) = (&node.runtime, &plans);
    runtime.put_plan("a", &plans[0]).await.unwrap();
    let writes = (0..20).map(|number| async move {
        let stored = runtime.put_plan("a", &plans[number % 2]).await;
        stored.unwrap();
    });
    let reads = (0..20).map(|_| async move {
        let stored = runtime.stored_plan("a").await.unwrap().unwrap();
        assert!(plans.contains(&stored.text.to_value()));
    });
    tokio::join!(
        futures_util::future::join_all(writes),
        futures_util::future::join_all(reads),
    );
}
