//! The order of tasks among tenants and priorities, on one node and on several.

use super::*;

impl Fleet {
    async fn of_tenants(count: usize, has_tenants: bool) -> Self {
        Self::with(count, json!({ "timeout": "1h" }), |_, options| {
            options.tenant_label = has_tenants.then(|| "customer".into());
        })
        .await
    }

    /// Starts a run with so many tasks through this node, and waits until all are queued. Returns its owner.
    async fn flood_at(&self, node: usize, customer: &str, priority: &str, tasks: usize) -> usize {
        let waiting = |node: &Bench| {
            let tool = node.api.node.runtime().tool("t").unwrap();
            tool.declared.unwrap().1.waiting
        };
        let before = Vec::from_iter(self.nodes.iter().map(waiting));
        let input = json!({ "name": format!("{customer}/{priority}") });
        let steps =
            (0..tasks).map(|n| json!({ "id": format!("s{n}"), "tool": "t", "input": input }));
        let plan = json!({ "steps": Vec::from_iter(steps) });
        let run = json!({ "plan": plan, "labels": { "customer": customer }, "priority": priority });
        self.nodes[node].submit(&run).await;
        loop {
            // Even if they are queued already: tasks of the same millisecond are in the order of their runs' ids.
            sleep(SECOND / 100).await;
            let mut counts = self.nodes.iter().map(waiting).zip(&before);
            if let Some(node) = counts.position(|(now, before)| now == before + tasks) {
                return node;
            }
        }
    }

    /// The tasks of the next polls with so many slots each. None of them ends.
    async fn next_tasks(&self, polls: usize, slots: usize) -> Vec<Value> {
        let mut tasks = Vec::new();
        for _ in 0..polls {
            let holding = Vec::from_iter(tasks.iter().map(|task: &Value| task["task"].clone()));
            let answer = self
                .poll(0, json!({ "slots": slots, "holding": holding }))
                .await;
            tasks.extend(answer["tasks"].as_array().unwrap().iter().cloned());
        }
        tasks
    }
}

fn count(tasks: &[Value], name: &str) -> usize {
    let named = tasks.iter().filter(|task| task["input"]["name"] == name);
    named.count()
}

#[tokio::test(start_paused = true)]
async fn another_tenant_gets_one_of_twice_as_many_places_as_there_are_nodes() {
    // Without tenants, the same runs are the control.
    for (nodes, has_tenants) in [(1, true), (3, true), (3, false)] {
        for (polls, slots) in [(2 * nodes, 1), (1, 2 * nodes)] {
            let fleet = Fleet::of_tenants(nodes, has_tenants).await;
            let mut flooded = std::collections::BTreeSet::new();
            for entry in (0..nodes).cycle().take(200) {
                flooded.insert(fleet.flood_at(entry, "a", "normal", 12).await);
                if flooded.len() == nodes {
                    break;
                }
            }
            fleet.flood_at(nodes - 1, "b", "normal", 1).await;
            let tasks = fleet.next_tasks(polls, slots).await;
            assert_eq!(tasks.len(), 2 * nodes);
            assert_eq!(count(&tasks, "b/normal"), usize::from(has_tenants));
            let named = tasks.iter().filter(|task| task["tenant"] == "b");
            assert_eq!(named.count(), usize::from(has_tenants));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn priorities_take_their_turns_without_tenants() {
    let fleet = Fleet::of_tenants(1, false).await;
    for priority in ["low", "normal", "high"] {
        fleet.flood_at(0, "a", priority, 20).await;
    }
    let tasks = fleet.next_tasks(1, 21).await;
    let turns = ["a/high", "a/normal", "a/low"].map(|name| count(&tasks, name));
    assert_eq!(turns, [16, 4, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_tenant_with_many_tasks_in_progress_waits_for_one_with_few() {
    let fleet = Fleet::of_tenants(1, true).await;
    fleet.flood_at(0, "a", "normal", 30).await;
    let busy = fleet
        .poll(0, json!({ "session": "busy", "slots": 10 }))
        .await;
    assert_eq!(busy["tasks"].as_array().unwrap().len(), 10);
    fleet.flood_at(0, "b", "normal", 30).await;
    assert_eq!(count(&fleet.next_tasks(8, 1).await, "b/normal"), 8);
}
