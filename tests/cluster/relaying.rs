//! Two nodes that have no connection with each other, while both reach a third one.

use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;

use crate::clients::SIGNAL;
use crate::fleet::{Fleet, Shape};
use crate::history::{History, check_history};
use crate::node::Node;
use crate::system::{self, PATIENCE, until};
use crate::wire;

/// Submits runs that wait for a signal at `node`, until one belongs to `owner`; returns its id.
fn submit_for(node: &Node, owner: &Node) -> String {
    let steps = json!([{ "id": "word", "wait": { "signal": SIGNAL } }]);
    let body = json!({ "plan": { "steps": steps } }).to_string();
    // Without a key, the node would avoid an owner that it has no connection with.
    let submit = |number: u32| {
        let headers = [format!("idempotency-key: relayed-{number}")];
        let answer = wire::ask(node.api(), "POST", "/api/v1/runs", &headers, &body).unwrap();
        assert_eq!(answer.status, 201, "{answer:?}");
        answer.json()
    };
    let run = (0..100).map(submit).find(|run| run["node"] == owner.name);
    run.unwrap()["run_id"].as_str().unwrap().to_owned()
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long: the simulation has the short form"]
    fn relays_requests_when_the_link_to_the_owner_is_cut() {
        let _turn = system::turn();
        let fleet = Fleet::start(Shape {
            nodes: 3,
            // No shard may move: a slow node keeps this lease.
            lease: Duration::from_secs(10),
            ..Shape::default()
        });
        fleet.balanced();
        let (node, owner) = (&fleet.nodes[0], &fleet.nodes[1]);
        fleet.network.part(0, 1);

        // The first attempt is lost with the connection, and the next one is relayed.
        let run = submit_for(node, owner);
        until("health reports the missing connection", PATIENCE, || {
            let health = node.ask("/api/v1/health").unwrap().json();
            let detail = health["checks"]["cluster"]["detail"].as_str();
            health["status"] == "degraded"
                && detail
                    .is_some_and(|detail| detail.starts_with("it has no connection to 1 node,"))
        });
        assert!(node.is_ready());

        let (address, begun) = (node.api(), Instant::now());
        let wanted = || begun.elapsed() < PATIENCE;
        let mut history = History::new();
        thread::scope(|scope| {
            let stream = scope.spawn(|| wire::follow(address, &run, &mut history, wanted));
            let path = format!("/api/v1/runs/{run}/signals/{SIGNAL}");
            let answer = wire::ask(address, "POST", &path, &[], "{}").unwrap();
            assert_eq!(answer.status, 202, "{answer:?}");
            assert_eq!(stream.join().unwrap().unwrap(), 200);
        });
        let last = history.last().map(|(seq, _)| *seq);
        assert_eq!(check_history(&history, last), Ok(()));
        let ended = node.ask(&format!("/api/v1/runs/{run}")).unwrap().json();
        assert_eq!(ended["status"], "completed");
        assert_eq!(ended["node"], owner.name);
    }
}
