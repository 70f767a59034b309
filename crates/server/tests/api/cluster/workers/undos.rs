//! Undos that wait for a body while their run moves to another node.

use super::*;

impl Fleet {
    /// Polls the first node for so many seconds, without a free slot.
    async fn hold(&self, holding: Value, seconds: u32) {
        let until = Instant::now() + seconds * SECOND;
        while Instant::now() < until {
            let poll = json!({ "holding": holding, "slots": 0, "wait": "1s" });
            self.poll(0, poll).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_undo_waits_for_its_body_at_the_next_owner() {
    for (owner, next, knows_the_move) in [(1, 2, true), (1, 2, false), (0, 2, true), (1, 0, true)] {
        let case = format!("from {owner} to {next}, known: {knows_the_move}");
        let fleet = Fleet::start(3, json!({ "idempotent": true })).await;
        fleet.introduce(0, "s").await;
        let steps = json!([{ "id": "a", "tool": "t", "undo": { "tool": "echo" } }]);
        let run = (fleet.run_at(owner, "x", &json!({ "plan": { "steps": steps } }))).await;
        let task = fleet.take(0, json!({})).await;
        fleet.hold(json!([task]), 2).await;
        let cancel = change("DELETE", &format!("/runs/{run}"));
        assert!(fleet.nodes[owner].call(cancel).await.status.is_success());
        fleet.hold(json!([task]), 1).await;
        assert!(fleet.has_event(&run, "run_undoing").await, "{case}");

        fleet.hand_over(&run, owner, next).await;
        if !knows_the_move {
            // The frontend goes on leaving the task out of what it tells the next owner.
            fleet.hold(json!([task]), 5).await;
        }
        fleet.network.settle();
        fleet.hold(json!([task]), 20).await;
        assert!(!fleet.has_event(&run, "step_undoing").await, "{case}");
        fleet.hold(json!([]), 3).await;
        assert!(fleet.has_event(&run, "run_cancelled").await, "{case}");
    }
}
