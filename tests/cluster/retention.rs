//! Retention removes children as soon as it can, while their parents are unfinished and nodes fail.
//!
//! The replicated store keeps ended runs for a few seconds. On PostgreSQL a trigger makes every ended child ten years
//! old, and each takeover of shards lets the nodes' own retention remove it. That happens whether
//! its parent has seen its end or not.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use crate::clients::{EndOfClients, Shared};
use crate::copies;
use crate::fleet::{Fleet, Shape};
use crate::load::events_of;
use crate::nemesis::{Act, Nemesis, restart};
use crate::node::Node;
use crate::system::{self, PATIENCE, Random, until};
use crate::wire;

const PARENTS: usize = 12;
/// Children of each parent.
const CHILDREN: usize = 3;

/// Lists each creation of a run in the table `created`.
const LOG_CREATIONS: &str = "CREATE TABLE created (run_id uuid);
    CREATE FUNCTION log_creation() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN INSERT INTO crane.created VALUES (NEW.run_id); RETURN NEW; END';
    CREATE TRIGGER log_creation AFTER INSERT ON runs FOR EACH ROW EXECUTE FUNCTION log_creation()";

/// Ages all runs but these when they end, and those that have ended.
fn age_children(fleet: &Fleet, parents: &[String]) {
    let parents = parents.join("', '");
    fleet.database().sql(&format!(
        "CREATE FUNCTION age_child() RETURNS trigger LANGUAGE plpgsql
            AS $$ BEGIN NEW.completed_at := NEW.completed_at - interval '10 years'; RETURN NEW; END $$;
        CREATE TRIGGER age_child BEFORE UPDATE ON runs FOR EACH ROW
            WHEN (NEW.run_id NOT IN ('{parents}')) EXECUTE FUNCTION age_child()"
    ));
    fleet
        .database()
        .sql("UPDATE runs SET completed_at = completed_at WHERE completed_at IS NOT NULL");
}

/// Sends a request until a node has handled it. `key` makes that safe.
fn send(fleet: &Fleet, method: &str, path: &str, key: usize, body: &str) -> Value {
    let (path, headers) = (
        format!("/api/v1{path}"),
        [format!("idempotency-key: {key}")],
    );
    let mut handled = None;
    until("a request is handled", PATIENCE, || {
        let answer = wire::ask(fleet.any_ready().api(), method, &path, &headers, body);
        handled = answer.ok().filter(|answer| answer.status < 500);
        handled.is_some()
    });
    handled.unwrap().json()
}

/// Starts parents whose children end one after the other within 20 seconds, and waits until all children exist.
fn start_parents(fleet: &Fleet) -> Vec<String> {
    let parents = Vec::from_iter((0..PARENTS).map(|number| {
        let seconds = Vec::from_iter((1..=2 * CHILDREN).map(|item| number + item));
        let plan = json!({ "output": "${steps.page.output}", "steps": [
            { "id": "page", "for_each": seconds, "child_runs": 2, "steps": [
                { "id": "rest", "wait": "${item}s" },
                { "id": "book", "depends_on": ["rest"], "tool": "echo", "input": { "n": "${index}" }, "undo": { "tool": "echo" } },
            ] },
            { "id": "go", "depends_on": ["page"], "wait": { "signal": "go" } },
        ] });
        let run = send(fleet, "POST", "/runs", number, &json!({ "plan": plan }).to_string());
        run["run_id"].as_str().unwrap().to_owned()
    }));
    // Retention takes longer than the creation of a child.
    for id in &parents {
        until("the parent knows its children", PATIENCE, || {
            let events = events_of(fleet, id).into_iter();
            events
                .filter(|event| event["type"] == "child_accepted")
                .count()
                == CHILDREN
        });
    }
    parents
}

/// Whether a parent has ended as it was asked to, or has failed since it has lost the end of a child.
fn is_explained(parent: &Value, is_cancelled: bool) -> bool {
    let all = Vec::from_iter((0..2 * CHILDREN).map(|n| json!({ "n": n })));
    match parent["status"].as_str() {
        Some("completed") => !is_cancelled && parent["result"] == json!(all),
        Some("cancelled") => is_cancelled,
        _ => parent["error"]
            .to_string()
            .contains("was removed before its end was known"),
    }
}

/// Cancels every other parent and lets the rest complete. Returns the paths of those with a failed undo.
fn end_parents(fleet: &Fleet, parents: &[String]) -> Vec<String> {
    let mut not_undone = Vec::new();
    let mut statuses: BTreeMap<String, usize> = BTreeMap::new();
    for (number, id) in parents.iter().enumerate() {
        // A cancel asks the removed children to undo their items.
        let (path, is_cancelled) = (format!("/runs/{id}"), number % 2 == 0);
        match is_cancelled {
            true => send(fleet, "DELETE", &path, number, ""),
            false => send(fleet, "POST", &format!("{path}/signals/go"), number, "{}"),
        };
        let mut parent = Value::Null;
        until("the parent ends", PATIENCE, || {
            parent = send(fleet, "GET", &path, number, "");
            parent["completed_at"].is_string()
        });
        assert!(is_explained(&parent, is_cancelled), "{parent}");
        *statuses.entry(parent["status"].to_string()).or_default() += 1;
        if parent["undo"]["failed"].as_u64() > Some(0) {
            not_undone.push(path);
        }
    }
    println!("{statuses:?}");
    not_undone
}

/// The id and time of creation of each top-level run and each child of `parents` that a node lists.
fn listed(node: SocketAddr, parents: &[String]) -> Option<BTreeSet<(String, String)>> {
    let filters = parents.iter().map(|id| format!("&parent={id}"));
    let mut listed = BTreeSet::new();
    for filter in filters.chain([String::new()]) {
        let path = format!("/api/v1/runs?view=summary&limit=100{filter}");
        let answer = wire::ask(node, "GET", &path, &[], "");
        let runs = answer.ok().filter(|answer| answer.status == 200)?.json();
        let creation = |run: &Value| (run["run_id"].to_string(), run["created_at"].to_string());
        listed.extend(runs.as_array()?.iter().map(creation));
    }
    Some(listed)
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long: takes a minute"]
    fn parents_end_and_repeat_no_child_that_retention_removes() {
        let _turn = system::turn();
        let mut fleet = Fleet::start_with(
            Shape::replicated(),
            &[("CRANE__STORE__RETENTION_AGE", "8s")],
        );
        let shared = Arc::new(Shared::of(fleet.nodes.iter().map(Node::api).collect()));
        let end = EndOfClients(shared.clone());
        let parents = start_parents(&fleet);
        // Every run is listed for some seconds, so these see each creation.
        let watchers = Vec::from_iter(fleet.nodes.iter().map(|node| {
            let (shared, node, parents) = (shared.clone(), node.api(), parents.clone());
            thread::spawn(move || {
                let mut created = BTreeSet::new();
                while !shared.stop.load(Ordering::Relaxed) {
                    created.extend(listed(node, &parents).unwrap_or_default());
                    thread::sleep(Duration::from_secs(1));
                }
                created
            })
        }));
        let mut nemesis = Nemesis::new(Random::from_env());
        for act in [Act::KillLeader, Act::CutLeader, Act::Wipe] {
            nemesis.act(act, &mut fleet);
            fleet.calm();
        }
        let all_list = |count: usize| {
            let mut lists = shared.nodes.iter().map(|node| listed(*node, &parents));
            lists.all(|runs| runs.is_some_and(|runs| runs.len() == count))
        };
        until("all children are removed", PATIENCE, || all_list(PARENTS));
        let kept = end_parents(&fleet, &parents);
        assert!(!kept.is_empty(), "a removed child cannot be undone");
        until("only failed undos stay", PATIENCE, || all_list(kept.len()));
        for path in kept {
            send(&fleet, "POST", &format!("{path}/mark-checked"), 0, "{}");
        }
        until("all parents are removed", PATIENCE, || all_list(0));
        drop(end);
        let created = BTreeSet::from_iter(watchers.into_iter().flat_map(|one| one.join().unwrap()));
        let ids = BTreeSet::from_iter(created.iter().map(|(id, _)| id));
        let runs = PARENTS * (1 + CHILDREN);
        assert_eq!(
            (created.len(), ids.len()),
            (runs, runs),
            "each run is created once"
        );
        assert_eq!(copies::verify(&mut fleet), [""; 0]);
    }

    #[test]
    #[ignore = "long: the same on the other store"]
    fn parents_repeat_no_removed_child_on_postgres() {
        let _turn = system::turn();
        let mut fleet = Fleet::start(Shape {
            nodes: 3,
            ..Shape::default()
        });
        fleet.database().sql(LOG_CREATIONS);
        let parents = start_parents(&fleet);
        age_children(&fleet, &parents);
        let mut nemesis = Nemesis::new(Random::from_env());
        for act in [Act::Kill, Act::Partition, Act::LongPause, Act::Kill] {
            nemesis.act(act, &mut fleet);
            fleet.calm();
        }
        until("all children are removed", 2 * PATIENCE, || {
            restart(&mut fleet, &[0]);
            fleet.database().sql("SELECT count(*) FROM runs") == PARENTS.to_string()
        });
        end_parents(&fleet, &parents);
        let runs = PARENTS * (1 + CHILDREN);
        let created = fleet
            .database()
            .sql("SELECT count(*), count(DISTINCT run_id) FROM created");
        assert_eq!(
            created,
            format!("{runs}|{runs}"),
            "each run is created once"
        );
    }
}
