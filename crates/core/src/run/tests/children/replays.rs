//! The children of a replay are replays.

use super::*;

fn pages(pages: &[&str], child_runs: Value) -> Value {
    let fetch = json!({"id": "fetch", "tool": "http", "input": {"url": "${item}"}});
    json!({"steps": [{"id": "page", "for_each": pages, "child_runs": child_runs, "steps": [fetch]}]})
}

fn replayed(before: &Value, after: &Value) -> (Value, Family) {
    let mut family = Family::new(before);
    let source = result(family.finish(echo));
    family.replay(after);
    family.finish(|start| panic!("the replay has called {}", start.address));
    (source, family)
}

#[test]
fn replays_the_children_of_its_source() {
    for (before, after) in [(1, 1), (2, 2), (2, 3)] {
        let plan = |size| pages(&["a", "b", "c"], json!(size));
        let (source, mut family) = replayed(&plan(before), &plan(after));
        let replay = family.runs.get_mut(&family.root).unwrap();
        assert_eq!(replay.case_record().result.unwrap().to_value(), source);
        assert!(family.child("page.0").is_replay());
    }
}

#[test]
fn diverges_with_a_child_also_if_the_source_has_no_such_child() {
    let mut tolerant = pages(&["a", "b", "x"], json!(1));
    tolerant["steps"][0]["tolerate"] = json!(1);
    let (_, family) = replayed(&pages(&["a", "b"], json!(1)), &tolerant);
    let run = &family.parent().run;
    assert_eq!(run.failure, Some(FailureReason::Diverged));
    assert!(
        run.miss().unwrap().step.starts_with("page.2/"),
        "{:?}",
        run.miss()
    );
}

#[test]
fn a_node_that_knows_no_replays_cannot_read_the_plan_of_the_child() {
    let plan = pages(&["a"], json!(1));
    let mut family = Family::new(&plan);
    family.finish(echo);
    family.replay(&plan);
    let mut new = None;
    while new.is_none() {
        let message = family.network.remove(0);
        if let family::Message::Order(_, order) = &message {
            new = order.new.clone();
        }
        family.deliver(message);
    }
    assert!(Plan::load(&Json::from_value(&new.unwrap().plan)).is_err());
}
