//! Tenants, priorities and caps in the queues for slots and for the node's own tools.

use std::time::Duration;

use crane_core::RunStatus;
use crane_core::tenant::{Priority, Tenant};

use super::*;
use crate::admission::TenantLoad;
use crate::admission::tenants::TenantSettings;
use crate::mail::submit::SubmitError;

const LABEL: &str = "customer";

pub(super) async fn node(active_runs: usize, pending_runs: usize, has_tenants: bool) -> Node {
    let limits = Limits {
        active_runs,
        pending_runs,
        ..Limits::default()
    };
    let mut world = World::new();
    world.tenant_label = has_tenants.then(|| LABEL.into());
    Node::on(Arc::new(MemoryStore::new()), Arc::new(world), limits).await
}

/// A run with one step that is named after its tenant.
fn of(tenant: &str, tool: &str) -> Request {
    Request {
        labels: [(LABEL.into(), tenant.into())].into(),
        ..request(json!({ "steps": [{ "id": tenant, "tool": tool, "input": {} }] }))
    }
}

async fn until(mut holds: impl FnMut() -> bool) {
    let begun = std::time::Instant::now();
    while !holds() {
        assert!(begun.elapsed().as_secs() < 90, "it does not come true");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

impl Node {
    async fn submit_many(&self, request: &Request, count: usize) -> RunId {
        let all = (0..count).map(|_| self.runtime.submit(request.clone(), false));
        let all = futures_util::future::try_join_all(all).await.unwrap();
        all[count - 1].run.id
    }

    fn load_of(&self, tenant: &str) -> TenantLoad {
        let mut loads = self.runtime.tenant_load();
        loads.remove(&Tenant::new(tenant)).unwrap_or_default()
    }

    /// Waits until so many runs wait for a slot or for their tool.
    async fn queued(&self, count: usize) {
        let waiting = |load: TenantLoad| load.pending_runs + load.waiting_calls;
        let loads = || self.runtime.tenant_load().into_values();
        until(|| loads().map(waiting).sum::<usize>() == count).await;
    }

    /// Frees so many places of `block`, one after the other, and returns who has got them.
    async fn next_calls(&self, count: usize) -> Vec<String> {
        let before = self.world.called().len();
        for number in 1..=count {
            self.world.open.add_permits(1);
            until(|| self.world.called().len() == before + number).await;
        }
        self.world.called().split_off(before)
    }

    /// Submits runs until all slots, or both places of `block`, are taken.
    async fn fill(&self, tenant: &str) {
        let places = self.limits.active_runs.min(2);
        self.submit_many(&of(tenant, "block"), places).await;
        until(|| self.world.called().len() == places).await;
    }

    async fn cap(&self, settings: Value) {
        let settings = serde_json::from_value(settings).unwrap();
        self.runtime.put_cap("few", &settings).await.unwrap();
    }
}

fn count(calls: &[String], tenant: &str) -> usize {
    calls.iter().filter(|call| *call == tenant).count()
}

/// With one slot, runs wait for that. With many, their calls wait for the tool.
const SLOTS: [usize; 2] = [1, 1_000];

#[tokio::test]
async fn gives_another_tenant_one_of_the_next_two_places_but_not_without_tenants() {
    for slots in SLOTS {
        for has_tenants in [true, false] {
            let node = node(slots, 1_000, has_tenants).await;
            node.fill("flood").await;
            node.submit_many(&of("flood", "block"), 40).await;
            node.queued(40).await;
            node.submit_many(&of("other", "block"), 1).await;
            node.queued(41).await;
            let calls = node.next_calls(2).await;
            assert_eq!(count(&calls, "other"), usize::from(has_tenants), "{slots}");
        }
    }
}

#[tokio::test]
async fn keeps_the_turn_of_another_tenant_through_a_crash() {
    let node = node(1, 1_000, true).await;
    node.fill("flood").await;
    node.submit_many(&of("flood", "block"), 40).await;
    let other = node.submit_many(&of("other", "echo"), 1).await;
    let node = node.crash().await;
    // The run that was under way goes first. The call of the old tree takes a permit too.
    until(|| node.world.called().len() == 2).await;
    node.world.open.add_permits(3);
    until(|| node.world.called().len() >= 4).await;
    assert_eq!(count(&node.world.called()[2..4], "other"), 1);
    assert_eq!(node.ended(other).await.status(), RunStatus::Completed);
}

#[tokio::test]
async fn divides_slots_and_permits_by_weight() {
    for slots in SLOTS {
        let node = node(slots, 1_000, true).await;
        let settings = &node.runtime.services().tenants.settings;
        let heavy = |_: Option<&TenantSettings>| Ok::<_, ()>(Some(TenantSettings { weight: 3 }));
        settings.update("heavy", heavy).await.unwrap().unwrap();
        node.fill("first").await;
        node.submit_many(&of("light", "block"), 40).await;
        node.submit_many(&of("heavy", "block"), 40).await;
        node.queued(80).await;
        let heavy = count(&node.next_calls(40).await, "heavy");
        assert!((29..=31).contains(&heavy), "{heavy} of 40 with {slots}");
    }
}

#[tokio::test]
async fn gives_priorities_their_turns_without_tenants() {
    for slots in SLOTS {
        let node = node(slots, 1_000, false).await;
        node.fill("first").await;
        for priority in Priority::ALL.into_iter().rev() {
            let request = Request {
                priority: Some(priority),
                ..of(priority.as_str(), "block")
            };
            node.submit_many(&request, 20).await;
        }
        node.queued(60).await;
        let calls = node.next_calls(21).await;
        let counts = Priority::ALL.map(|priority| count(&calls, priority.as_str()));
        assert_eq!(counts, [16, 4, 1], "{slots}");
    }
}

#[tokio::test]
async fn refuses_only_the_runs_of_the_flooding_tenant() {
    let node = node(1, 20, true).await;
    node.fill("flood").await;
    node.submit_many(&of("flood", "block"), 18).await;
    let refused = node.runtime.submit(of("flood", "block"), false).await;
    let is_full = matches!(refused, Err(SubmitError::TooMany { limit: 18 }));
    assert!(is_full, "{refused:?}");
    node.submit_many(&of("other", "block"), 1).await;
    node.queued(19).await;
    node.world.pass(Duration::from_secs(100));
    let load = node.load_of("flood");
    assert_eq!((load.active_runs, load.pending_runs), (1, 18));
    assert_eq!((load.running_calls, load.waiting_calls), (1, 0));
    assert!(load.oldest_wait >= Some(Duration::from_secs(100)));
}

#[tokio::test]
async fn skips_a_tenant_at_its_cap_and_names_the_cap_in_its_step() {
    let node = node(100, 100, true).await;
    node.cap(json!({ "on": ["block"], "per": "tenant", "parallel": 1 }))
        .await;
    node.submit_many(&of("capped", "block"), 1).await;
    node.world.wait_begun().await;
    let waiting = node.submit_many(&of("capped", "block"), 1).await;
    node.wait_for(waiting, |event| event.name() == "step_waiting")
        .await;
    let run = node.runtime.load(waiting).await.unwrap().unwrap();
    let text = run.cap_text(crane_core::StepIndex(0)).unwrap();
    assert!(text.starts_with("the cap \"few\""), "{text}");
    assert!(node.runtime.needs_owner(&run));
    node.submit_many(&of("other", "block"), 1).await;
    node.world.wait_begun().await;
    assert_eq!(node.world.called(), ["capped", "other"]);
    assert_eq!(node.next_calls(1).await, ["capped"]);
    node.world.open.add_permits(2);
    assert_eq!(node.ended(waiting).await.status(), RunStatus::Completed);
    until(|| node.runtime.tenant_load().is_empty()).await;
}

#[tokio::test]
async fn holds_runs_back_at_a_cap_on_starts_until_it_is_deleted() {
    let node = node(100, 100, true).await;
    node.cap(json!({ "on": ["runs"], "per": "tenant", "rate": "1/1h" }))
        .await;
    let first = node.submit_many(&of("capped", "echo"), 1).await;
    node.ended(first).await;
    let held = node.submit_many(&of("capped", "echo"), 1).await;
    let other = node.submit_many(&of("other", "echo"), 1).await;
    node.ended(other).await;
    node.queued(1).await;
    assert_eq!(node.world.called(), ["capped", "other"]);
    assert_eq!(node.load_of("capped").pending_runs, 1);
    node.runtime.delete_cap("few").await.unwrap();
    assert_eq!(node.ended(held).await.status(), RunStatus::Completed);
}

#[tokio::test]
async fn hides_the_last_error_of_a_tool_from_steps_only_on_a_node_with_tenants() {
    for has_tenants in [true, false] {
        let node = node(100, 100, has_tenants).await;
        node.world.failing.store(true, Ordering::SeqCst);
        let plan = json!({ "steps": [{
            "id": "a", "tool": "flaky", "input": {}, "retry": { "max_attempts": 1 }, "start_within": "1ms",
        }] });
        let mut error = String::new();
        for _ in 0..4 {
            let run = node.ended(node.submit(plan.clone()).await).await;
            error = run.steps[0].error.as_ref().unwrap().message.to_string();
        }
        assert!(error.contains("breaker"), "{error}");
        assert_eq!(error.contains("flaky on demand"), !has_tenants, "{error}");
    }
}
