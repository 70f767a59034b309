//! What one node shows of the others, before and after one of them is killed.

use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use crate::fleet::{Fleet, Shape};
use crate::node::Node;
use crate::system::{self, PATIENCE, until};
use crate::wire;

fn get(node: &Node, path: &str) -> Value {
    node.ask(&format!("/api/v1{path}")).unwrap().json()
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long: the simulation has the short form"]
    fn a_node_reports_on_another_and_on_its_takeover() {
        let _turn = system::turn();
        let mut fleet = Fleet::start(Shape {
            nodes: 2,
            // Statistics miss a batch whose shard is lost before its acknowledgement, so no shard may move: a slow
            // node keeps this lease, and balancing is over.
            lease: Duration::from_secs(10),
            ..Shape::default()
        });
        fleet.balanced();
        let [first, second] = &mut fleet.nodes[..] else {
            panic!("two nodes were started")
        };
        let (name, body) = (second.name.clone(), r#"{"prompt":"calculate 6 * 7"}"#);
        let run = wire::ask(second.api(), "POST", "/api/v1/runs?wait=20s", &[], body)
            .unwrap()
            .json();
        assert_eq!(run["status"], "completed");
        assert_eq!(
            get(first, "/runs?text=CALC&tool=calculator")[0]["run_id"],
            run["run_id"]
        );
        // A node that takes longer than two seconds is left out of a response.
        until("each node reports on the other", PATIENCE, || {
            let has_call = |node| get(node, "/stats")["tools"][0]["calls"] == 1;
            get(first, &format!("/supervision?node={name}"))["node"] == name
                && has_call(first)
                && has_call(second)
        });

        second.kill();
        until("the takeover is in the audit log", PATIENCE, || {
            get(first, "/audit?kind=takeover")[0]["subject"] == format!("node {name}")
        });
        assert_eq!(
            get(first, &format!("/audit?kind=restart&node={name}"))[0]["action"],
            "start"
        );
        assert_eq!(
            get(first, &format!("/supervision?node={name}"))["error_type"],
            "unavailable"
        );
    }

    #[test]
    #[ignore = "long: the simulation has the short form"]
    fn selects_by_a_wait_that_only_the_owner_knows() {
        let _turn = system::turn();
        let fleet = Fleet::start(Shape {
            nodes: 2,
            // No shard may move, also while its node is paused.
            lease: Duration::from_secs(40),
            ..Shape::default()
        });
        fleet.balanced();
        let post = |node: &Node, path: &str, body: Value| {
            let (path, body) = (format!("/api/v1{path}"), body.to_string());
            let answer = wire::ask(node.api(), "POST", &path, &[], &body);
            answer.unwrap().json()
        };
        let retry = json!({"max_attempts": 2, "initial": "24h", "max": "24h"});
        let plan = json!({"steps": [{"id": "a", "tool": "fail", "input": {}, "retry": retry}]});
        // The node with more shards may still be giving some away, and a breaker does not move with a run.
        let shards = fleet.shards();
        let taker = usize::from(shards[1] < shards[0]);
        let (owner, other) = (&fleet.nodes[taker], &fleet.nodes[1 - taker]);
        let submit = |_| {
            let run = post(owner, "/runs", json!({ "plan": plan }));
            if run["node"] == owner.name {
                return Some(run);
            }
            let path = format!("/api/v1/runs/{}", run["run_id"].as_str().unwrap());
            wire::ask(other.api(), "DELETE", &path, &[], "").unwrap();
            None
        };
        let run = (0..100).find_map(submit).unwrap();
        let is_listed = |kind: &str| {
            get(other, &format!("/runs?waiting_for={kind}"))[0]["run_id"] == run["run_id"]
        };
        let preview = |kind: &str| {
            let order = json!({"action": "cancel", "filter": {"waiting_for": kind}});
            post(other, "/runs/bulk?preview", order)
        };
        until("the first attempt fails", PATIENCE, || is_listed("retry"));

        post(owner, "/tools/fail/breaker", json!({"state": "open"}));
        until("the other node has the owner's view", PATIENCE, || {
            let cluster = get(other, "/cluster?reports=true");
            let mut members = cluster["members"].as_array().into_iter().flatten();
            let member = members.find(|member| member["node"] == owner.name);
            member.is_some_and(|member| member["report"]["degraded"].to_string().contains("tools"))
                && is_listed("breaker")
                && preview("breaker")["count"] == 1
        });

        // The store has only `retry`. A list shows that, and a bulk action does not rely on it.
        owner.pause();
        until("the owner has stopped", PATIENCE, || owner.is_paused());
        let has_guess = is_listed("retry");
        // Each waits 15 seconds for the owner.
        let refusals = thread::scope(|scope| {
            let of_breaker = scope.spawn(|| preview("breaker"));
            [preview("retry"), of_breaker.join().unwrap()]
        });
        owner.resume();
        assert!(has_guess);
        for refusal in refusals {
            assert_eq!(refusal["error_type"], "unavailable", "{refusal}");
        }
    }
}
