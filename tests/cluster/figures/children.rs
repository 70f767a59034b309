//! 100,000 items in child runs of 500 on three nodes, also while a node is killed.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::quick::scaled;
use super::{figure, medians, samples};
use crate::fleet::Fleet;
use crate::{system, wire};

fn measure(fleet: &mut Fleet, kills: bool) -> Value {
    fleet.balanced();
    let items = scaled(100_000_u32);
    let each = json!({ "id": "each", "for_each": "${input.items}", "child_runs": scaled(500_u32), "max_parallel": 20, "tool": "calculator", "input": { "expression": "${item} + 1" } });
    let body = json!({ "input": { "items": Vec::from_iter(0..items) }, "plan": { "steps": [each], "output": "${steps.each.output | sum}" } });
    let (api, begun) = (fleet.nodes[0].api(), Instant::now());
    let get = |path: &str| {
        wire::ask(api, "GET", &format!("/api/v1/runs{path}"), &[], "")
            .unwrap()
            .json()
    };
    let run = wire::ask(api, "POST", "/api/v1/runs", &[], &body.to_string())
        .unwrap()
        .json();
    let id = run["run_id"].as_str().unwrap();
    if kills {
        system::until("a fifth has begun", system::PATIENCE, || {
            get(&format!("?parent={id}&offset=40&limit=1&view=summary")) != json!([])
        });
        fleet.nodes[1].kill();
    }
    system::until("the run has ended", Duration::from_secs(300), || {
        get("?status=pending,running,waiting&view=summary") == json!([])
    });
    let mut measured = BTreeMap::from([("seconds".to_owned(), begun.elapsed().as_secs_f64())]);
    let sum: f64 = (1..=items).map(f64::from).sum();
    assert_eq!(get(&format!("/{id}"))["result"], sum);
    let pages = [0, 100, 200].map(|offset| {
        get(&format!(
            "?parent={id}&limit=100&offset={offset}&view=summary"
        ))
    });
    for child in pages.iter().flat_map(|page| page.as_array().unwrap()) {
        for name in ["children", child["node"].as_str().unwrap()] {
            *measured.entry(name.to_owned()).or_default() += 1.0;
        }
    }
    if kills {
        fleet.nodes[1].start();
        fleet.calm();
    }
    json!(measured)
}

#[test]
#[ignore = "benchmark: prints a figure"]
fn figures_of_children() {
    let _turn = system::turn();
    let mut fleet = Fleet::start(super::shape());
    for kills in [false, true] {
        let rounds: Vec<_> = (0..samples()).map(|_| measure(&mut fleet, kills)).collect();
        figure(
            "children",
            json!({ "kills": kills, "each": medians(&rounds) }),
        );
    }
}
