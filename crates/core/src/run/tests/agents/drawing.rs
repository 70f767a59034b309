//! The drawing of a run that grows, and the search for what an agent has called.

use super::*;
use crate::run::view::{DrawingOptions, Search, draw};

/// The row of each box.
fn rows(run: &Run, under: Option<&str>) -> serde_json::Map<String, Value> {
    let options = DrawingOptions {
        under: under.map(str::to_owned),
        is_grouped: true,
    };
    let drawing = json!(draw(run, &options));
    let nodes = drawing["nodes"].as_array().unwrap().iter();
    nodes
        .map(|node| (node["id"].as_str().unwrap().to_owned(), node["row"].clone()))
        .collect()
}

#[test]
fn holds_all_rows_while_an_agent_and_a_loop_grow() {
    let mut plan = agent(json!({}));
    plan["input"] = json!({"list": [0, 1, 2, 3, 4, 5, 6]});
    plan["steps"].as_array_mut().unwrap().extend([
        json!({"id": "each", "for_each": "${input.list}", "max_parallel": 1, "steps": [{"id": "x", "tool": "http"}]}),
        json!({"id": "end", "tool": "http", "depends_on": ["a", "each"]}),
    ]);
    let mut bench = Bench::started(&plan);
    let mut seen = [None, Some("a"), Some("each")].map(|under| (under, rows(&bench.run, under)));
    for turn in 1..=6 {
        bench.reply(&format!("a.{turn}"), "", &vec![FIND; turn]);
        for call in 1..=turn {
            bench.complete(&format!("a.{turn}.{call}"));
        }
        bench.complete(&format!("each.{}.x", turn - 1));
        for (under, seen) in &mut seen {
            for (id, row) in rows(&bench.run, *under) {
                assert_eq!(*seen.entry(&id).or_insert(row.clone()), row, "{id}");
            }
        }
    }
    let ids: Vec<_> = rows(&bench.run, None).keys().cloned().collect();
    assert_eq!(
        ids.join(" "),
        "a a.* a.4 a.4.* a.5 a.5.* a.6 a.6.* a.7 each each.*.x end"
    );
    assert_eq!(seen[1].1["a.6.6"], 5);
}

#[test]
fn finds_a_run_by_the_tools_that_its_agent_has_called() {
    let mut bench = Bench::started(&agent(json!({})));
    let search = Search {
        tool: Some("orders.find".to_owned()),
        ..Search::default()
    };
    assert!(!search.matches(&bench.run));
    bench.reply("a.1", "", &[FIND]);
    assert!(search.matches(&bench.run));
}
