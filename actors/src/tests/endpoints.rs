//! Endpoints of one tool: one that is down, slow or busy stops no call to another, and nothing that
//! only waits for it fails.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crane_core::breaker::{Mode, State};
use crane_core::run::view::run_view;
use crane_core::tool::ErrorKind;
use crane_core::{Limits, RunId, RunStatus};
use crane_store::memory::MemoryStore;
use serde_json::{Value, json};

use super::shared::SharedStore;
use super::{Node, START, World};
use crate::Owning;
use crate::ports::tool::Followers;
use crate::runtime::ToolView;
use crate::tools::call::Call;
use crate::tools::entry::WaitLimit;

fn call(host: &str) -> Value {
    json!({ "steps": [{ "id": "a", "tool": "web", "input": { "host": host } }] })
}

fn web(node: &Node) -> ToolView {
    let mut tools = node.runtime.tools().into_iter();
    let web = tools.find(|tool| tool.spec.name.as_str() == "web");
    web.unwrap()
}

#[tokio::test]
async fn a_slow_endpoint_takes_no_place_of_another() {
    let node = Node::start().await;
    let mut slow = Vec::new();
    for _ in 0..20 {
        slow.push(node.submit(call("slow")).await);
    }
    let id = node.submit(call("fine")).await;
    assert_eq!(node.ended(id).await.status(), RunStatus::Completed);
    let web = loop {
        let web = web(&node);
        if web.running + web.waiting == slow.len() {
            break web;
        }
        tokio::task::yield_now().await;
    };
    assert_eq!((web.running, web.waiting), (4, 16));
    let (name, view) = &web.endpoints[1];
    assert_eq!((name.as_ref(), view.running), ("slow", 4));
    for id in slow {
        node.runtime.cancel(id).await.unwrap();
    }
}

/// Submits a call that is at most once, and returns when it is recorded as waiting behind a breaker.
async fn queued(node: &Node) -> RunId {
    node.runtime.force_breaker("web", Mode::ForcedOpen);
    let mut plan = call("fine");
    plan["steps"][0]["delivery"] = json!("at_most_once");
    // No longer than the sleep behind such a breaker, so that the call stays in the queue.
    plan["steps"][0]["start_within"] = json!("30s");
    let id = node.submit(plan).await;
    node.wait_for(id, |event| event.name() == "step_waiting")
        .await;
    id
}

#[tokio::test]
async fn records_the_wait_and_its_end_when_a_call_is_queued() {
    let node = Node::start().await;
    let id = queued(&node).await;
    let stored = node.runtime.summary(id).await.unwrap().unwrap();
    assert_eq!(stored.status, RunStatus::Waiting);
    let run = node.runtime.load(id).await.unwrap().unwrap();
    assert!(!node.runtime.needs_owner(&run));
    node.runtime.force_breaker("web", Mode::Auto);
    assert_eq!(node.ended(id).await.status(), RunStatus::Completed);
    let names = node.names(id).await;
    let end = ["step_taken", "step_completed", "run_completed"];
    assert!(names.ends_with(&end), "{names:?}");
}

#[tokio::test]
async fn interrupts_a_pure_call_when_cancelled_after_a_wait() {
    let node = Node::start().await;
    node.runtime.force_breaker("web", Mode::ForcedOpen);
    let mut plan = call("slow");
    plan["steps"][0]["pure"] = json!(true);
    plan["steps"][0]["start_within"] = json!("30s");
    let id = node.submit(plan).await;
    node.wait_for(id, |event| event.name() == "step_waiting")
        .await;
    node.runtime.force_breaker("web", Mode::Auto);
    node.wait_for(id, |event| event.name() == "step_taken")
        .await;
    node.runtime.cancel(id).await.unwrap();
    assert_eq!(node.ended(id).await.status(), RunStatus::Cancelled);
}

#[tokio::test]
async fn makes_a_queued_call_when_its_node_has_crashed() {
    let node = Node::start().await;
    let id = queued(&node).await;
    let node = node.crash().await;
    node.runtime.force_breaker("web", Mode::Auto);
    let run = node.ended(id).await;
    assert_eq!(run.status(), RunStatus::Completed, "{:?}", run.error);
    assert_eq!(run.steps[0].attempt.0, 1);
}

/// In real time, a busy machine would lengthen the outage until the probes have used up a run's attempts.
#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn runs_outlast_an_endpoint_that_is_away() {
    let store = Arc::new(MemoryStore::new());
    // It keeps the paused clock from jumping over writes.
    let outer = Arc::new(SharedStore::new(store.clone()));
    let world = Arc::new(World::new());
    let node = Node::owning(store, outer, world, Limits::default(), Owning::All).await;
    node.world.failing.store(true, Ordering::SeqCst);
    let mut runs = Vec::new();
    for _ in 0..200 {
        runs.push(node.submit(call("away")).await);
    }
    for _ in 0..20 {
        let id = node.submit(call("fine")).await;
        assert_eq!(node.ended(id).await.status(), RunStatus::Completed);
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
    let web = web(&node);
    let (_, away) = &web.endpoints[0];
    assert_ne!(away.breaker.state, State::Closed);
    let error = away.last_error.as_ref().unwrap();
    assert_eq!(error.message.as_ref(), "away is down");
    node.world.failing.store(false, Ordering::SeqCst);
    for id in runs {
        let run = node.ended(id).await;
        assert_eq!(run.status(), RunStatus::Completed, "{:?}", run.error);
    }
}

#[tokio::test(start_paused = true)]
async fn an_endpoint_that_asks_for_pauses_sets_the_pace() {
    let node = Node::start().await;
    node.world.refusals.store(5, Ordering::SeqCst);
    let begun = tokio::time::Instant::now();
    let id = node.submit(call("limited")).await;
    let run = node.ended(id).await;
    assert_eq!(run.status(), RunStatus::Completed, "{:?}", run.error);
    assert_eq!(run.steps[0].attempt.0, 1, "a refusal is no attempt");
    assert_eq!(begun.elapsed().as_secs(), 15, "5 pauses of 3 seconds");
    assert_eq!(web(&node).breaker.state, State::Closed);
}

#[tokio::test(start_paused = true)]
async fn puts_a_call_at_the_end_when_it_gets_a_pause() {
    let node = Node::start().await;
    node.world.refusals.store(2, Ordering::SeqCst);
    let services = node.runtime.services();
    let web = services.tools.get("web").unwrap();
    let share = crane_core::tenant::Share::default();
    let limited = |since| Call {
        lenders: &[],
        input: json!({ "host": "limited" }),
        large: None,
        secrets: Vec::new(),
        links: Vec::new(),
        origin: None,
        trace: None,
        followers: Followers::default(),
        timeout: None,
        share: &share,
        wait_limit: WaitLimit::of_step(None).queued_since(since),
        recorder: None,
    };
    let since = Some(START.before(Duration::from_secs(1)));
    let old = crate::tools::call::call(services, None, &web, limited(since));
    let young = crate::tools::call::call(services, None, &web, limited(None));
    tokio::select! {
        biased;
        called = old => panic!("{called:?}"),
        called = young => assert!(called.result.is_ok(), "{called:?}"),
    }
}

// In real time, with two jumps: a paused clock would reach the timeouts of the calls that hold the places.
#[tokio::test]
async fn puts_a_step_that_has_slept_ahead_of_a_younger_one() {
    let node = Node::start().await;
    let block = |id: &str| json!({ "steps": [{ "id": id, "tool": "block", "input": {} }] });
    let jump = async |seconds: u64| {
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(seconds)).await;
        tokio::time::resume();
    };
    for _ in 0..2 {
        node.submit(block("holder")).await;
        node.world.wait_begun().await;
    }
    node.runtime.force_breaker("block", Mode::ForcedOpen);
    let old = node.submit(block("old")).await;
    node.wait_for(old, |event| event.name() == "step_waiting")
        .await;
    jump(6).await;
    node.wait_for(old, |event| event.name() == "step_attempt_failed")
        .await;
    node.runtime.force_breaker("block", Mode::Auto);
    let young = node.submit(block("young")).await;
    node.wait_for(young, |event| event.name() == "step_waiting")
        .await;
    jump(60).await;
    let entry = node.runtime.services().tools.get("block").unwrap();
    let begun = std::time::Instant::now();
    while entry.gates.load(START).waiting < 2 {
        assert!(begun.elapsed().as_secs() < 90, "the step is not queued");
        tokio::task::yield_now().await;
    }
    node.world.open.add_permits(1);
    node.world.wait_begun().await;
    assert_eq!(node.world.called(), ["holder", "holder", "old"]);
}

#[tokio::test(start_paused = true)]
async fn pauses_that_an_endpoint_asks_for_are_bounded_as_well() {
    let node = Node::start().await;
    node.world.refusals.store(usize::MAX, Ordering::SeqCst);
    let mut plan = call("limited");
    plan["steps"][0]["start_within"] = json!("10s");
    let begun = tokio::time::Instant::now();
    let id = node.submit(plan).await;
    let run = node.ended(id).await;
    let error = run.steps[0].error.clone().unwrap();
    assert_eq!(error.kind, ErrorKind::Unavailable, "{error}");
    assert!(error.message.contains("slow down"), "{error}");
    assert_eq!(begun.elapsed().as_secs(), 9, "3 pauses of 3 seconds");
    assert_eq!(run.steps[0].attempt.0, 1);
}

#[tokio::test(start_paused = true)]
async fn a_run_behind_a_breaker_that_is_forced_open_sleeps() {
    let node = Node::start().await;
    node.runtime.force_breaker("web", Mode::ForcedOpen);
    let id = node.submit(call("fine")).await;
    loop {
        let run = node.runtime.load(id).await.unwrap().unwrap();
        // It needs no actor meanwhile.
        if run.status() == RunStatus::Waiting && run.wake_at().is_some() {
            break;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    node.runtime.force_breaker("web", Mode::Auto);
    assert_eq!(node.ended(id).await.status(), RunStatus::Completed);
}

// In real time: a paused clock would jump to the timeouts of the slow calls while the store writes.
#[tokio::test]
async fn a_step_shows_why_its_tool_does_not_take_it() {
    let node = Node::start().await;
    let waits_for = async |id: RunId| loop {
        let run = node.runtime.load(id).await.unwrap().unwrap();
        let view = serde_json::to_value(run_view(&run, "north")).unwrap();
        if let Some(kind) = view["waiting_for"]["kind"].as_str() {
            assert_eq!(view["execution_log"][0]["waiting_for"]["kind"], kind);
            break kind.to_owned();
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    };
    for _ in 0..4 {
        node.submit(call("slow")).await;
    }
    while web(&node).running < 4 {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let busy = node.submit(call("slow")).await;
    assert_eq!(waits_for(busy).await, "all_busy");
    node.world.refusals.store(1, Ordering::SeqCst);
    let limited = node.submit(call("limited")).await;
    assert_eq!(waits_for(limited).await, "rate");
    node.runtime.force_breaker("web", Mode::ForcedOpen);
    let refused = node.submit(call("fine")).await;
    assert_eq!(waits_for(refused).await, "breaker");
    // Also when its run sleeps meanwhile.
    tokio::time::pause();
    while node
        .runtime
        .load(refused)
        .await
        .unwrap()
        .unwrap()
        .wake_at()
        .is_none()
    {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(waits_for(refused).await, "breaker");
}

#[tokio::test(start_paused = true)]
async fn a_step_waits_no_longer_than_its_bound() {
    let node = Node::start().await;
    node.world.failing.store(true, Ordering::SeqCst);
    for _ in 0..3 {
        let down = json!({ "host": "down" });
        node.runtime.try_tool("web", down).await.unwrap();
    }
    node.runtime.force_breaker("web", Mode::ForcedOpen);
    for (start_within, seconds) in [("0s", 0), ("3s", 3)] {
        let mut plan = call("down");
        plan["steps"][0]["start_within"] = json!(start_within);
        let begun = tokio::time::Instant::now();
        let id = node.submit(plan).await;
        let run = node.ended(id).await;
        let error = run.steps[0].error.clone().unwrap();
        assert_eq!(error.kind, ErrorKind::Unavailable, "{error}");
        assert!(error.message.contains("web for down"), "{error}");
        assert!(error.message.contains("down is down"), "{error}");
        assert_eq!(begun.elapsed().as_secs(), seconds);
        assert_eq!(run.steps[0].attempt.0, 1);
    }
}
