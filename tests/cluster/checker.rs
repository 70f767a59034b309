//! What must hold in the end, as sentences about what does not.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::effects::Effect;
use crate::fleet::{Fleet, Store};
use crate::history::check_history;
use crate::load::Observed;
use crate::logs::time_of;
use crate::system;
use crate::wire::TOKEN;

/// Longest time from an effect to the commit of its completion, on a machine that has much to do.
const COMMIT: Duration = Duration::from_secs(3);
/// How late a node may be to notice that it was cut off: steps that passed the check of the lease
/// before still have their effects.
const NOTICE: Duration = Duration::from_secs(1);

/// A time in which nodes may have done what was not journaled.
#[derive(Clone, Debug)]
pub(crate) struct Disturbance {
    pub(crate) what: String,
    pub(crate) nodes: Vec<Ipv4Addr>,
    pub(crate) from: Instant,
    pub(crate) to: Instant,
}

impl Disturbance {
    fn explains(&self, effect: &Effect) -> bool {
        let from = self.from.checked_sub(COMMIT).unwrap_or(self.from);
        let within = effect.at >= from && effect.at <= self.to + NOTICE;
        within && self.nodes.contains(&effect.node)
    }
}

/// What was done, and how much of it twice.
#[derive(Default)]
pub(crate) struct Tally {
    effects: usize,
    keys: usize,
    /// Effects beside the one that was journaled, by what explains them.
    explained: BTreeMap<String, usize>,
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (effects, keys) = (self.effects, self.keys);
        write!(
            f,
            "{effects} effects of {keys} steps, explained: {:?}",
            self.explained
        )
    }
}

/// All that is wrong with a cluster that is at rest.
pub(crate) fn check(
    fleet: &Fleet,
    seen: &Observed,
    disturbances: &[Disturbance],
) -> (Vec<String>, Tally) {
    let mut wrong = seen.unexpected.clone();
    stored(fleet, &mut wrong);
    runs(seen, &mut wrong);
    let last: HashMap<&str, u64> = seen.listed.iter().filter_map(seq_of).collect();
    for (id, history) in &seen.histories {
        if let Err(why) = check_history(history, last.get(&**id).copied()) {
            wrong.push(format!("the stream of {id}: {why}"));
        }
    }
    for (id, events) in &seen.events {
        let sent = seen.signals.iter().filter(|(run, _)| run == id);
        let sent: Vec<&str> = sent.map(|(_, mark)| &**mark).collect();
        signals(id, events, &sent, &mut wrong);
        payloads(id, events, &mut wrong);
    }
    let journaled = journaled(&seen.events, &mut wrong);
    let tally = effects(&seen.effects, &journaled, disturbances, &mut wrong);
    fleet.logs.add_check(seen, disturbances, &wrong);
    if !wrong.is_empty() {
        print_lost_leases(fleet);
    }
    (wrong, tally)
}

/// A lease that is lost outside of all disturbances repeats effects, too.
fn print_lost_leases(fleet: &Fleet) {
    for node in &fleet.nodes {
        let log = std::fs::read_to_string(node.log()).unwrap_or_default();
        for line in log.lines().filter(|line| line.contains("lost the lease")) {
            println!("{line}");
        }
    }
}

fn seq_of(run: &Value) -> Option<(&str, u64)> {
    Some((run["run_id"].as_str()?, run["seq"].as_u64()?))
}

/// What `crane check` finds in the database, and at any node.
fn stored(fleet: &Fleet, wrong: &mut Vec<String>) {
    if fleet.shape.store == Store::Postgres {
        wrong.extend(findings(fleet, &["--store", &fleet.database().url()]));
    }
    let server = format!("http://{}", fleet.any_ready().api());
    wrong.extend(findings(fleet, &["--server", &server]));
}

/// What `crane check` finds in a place.
pub(crate) fn findings(fleet: &Fleet, place: &[&str]) -> Vec<String> {
    let mut command = fleet.network.client(&system::crane());
    let output = command
        .args(["check", "-o", "json"])
        .args(place)
        .env("CRANE_TOKEN", TOKEN)
        .output()
        .unwrap();
    let info: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    match info["findings"].as_array() {
        Some(found) => found
            .iter()
            .map(|finding| format!("{}: {finding}", place[0]))
            .collect(),
        None => vec![format!("crane check {place:?}: {output:?}")],
    }
}

/// Each acknowledged submission is one run, and all runs have come to their end.
fn runs(seen: &Observed, wrong: &mut Vec<String>) {
    let mut by_name: HashMap<&str, Vec<&Value>> = HashMap::new();
    let mut ids = BTreeSet::new();
    for run in &seen.listed {
        let name = run["labels"]["name"].as_str().unwrap_or_default();
        by_name.entry(name).or_default().push(run);
        let id = run["run_id"].as_str().unwrap_or_default();
        if !ids.insert(id) {
            wrong.push(format!("run {id} is listed twice"));
        }
        if run["status"] != "completed" {
            let (status, error) = (&run["status"], &run["error"]);
            wrong.push(format!("run {id} is {status}, error {error}"));
        }
    }
    for (name, id) in &seen.info {
        match by_name.remove(&**name).as_deref() {
            None => wrong.push(format!("{name} was acknowledged as {id} and is gone")),
            Some([only]) if only["run_id"] == **id => {}
            Some(others) => wrong.push(format!("{name} is not run {id} alone: {others:?}")),
        }
    }
    for name in by_name.keys() {
        wrong.push(format!("a run {name:?} was never acknowledged"));
    }
}

/// Every signal that a run has received counts once and has ended one wait, and none that was acknowledged is
/// missing.
fn signals(id: &str, events: &[Value], sent: &[&str], wrong: &mut Vec<String>) {
    let marks = |kind: &str, field: &str| -> Vec<&str> {
        let events = events.iter().filter(|event| event["type"] == *kind);
        let marks = events.filter_map(|event| event["data"][field]["mark"].as_str());
        marks.collect()
    };
    let received = marks("signal_received", "data");
    let taken = marks("step_completed", "output");
    let distinct: BTreeSet<&str> = received.iter().copied().collect();
    if received != taken || distinct.len() < received.len() {
        wrong.push(format!(
            "{id} has received the signals {received:?}, and its waits have taken {taken:?}"
        ));
    }
    for mark in sent.iter().filter(|mark| !distinct.contains(*mark)) {
        wrong.push(format!(
            "{id} has acknowledged the signal {mark}, and it is gone"
        ));
    }
}

/// Values that were stored apart are read back as they were, by whichever node has the run by then.
fn payloads(id: &str, events: &[Value], wrong: &mut Vec<String>) {
    let is_last = |event: &&Value| event["step"] == "texts" && event["type"] == "step_completed";
    if let Some(event) = events.iter().find(is_last) {
        let texts: String = ["1", "2", "3"].map(|item| id.repeat(500) + item).concat();
        if event["data"]["output"]["texts"] != texts {
            wrong.push(format!("{id} has read other payloads than it has stored"));
        }
    }
}

/// What is journaled of effects.
#[derive(Default)]
struct Journaled {
    /// By key: the number of the effect whose completion is journaled.
    completed: HashMap<String, usize>,
    /// The keys of looks after which a poll continued: nothing else is journaled of them.
    looks: BTreeSet<String>,
}

fn journaled(events: &[(String, Vec<Value>)], wrong: &mut Vec<String>) -> Journaled {
    let mut journaled = Journaled::default();
    for (id, events) in events {
        let mut looks: HashMap<&str, u32> = HashMap::new();
        for event in events {
            let step = event["step"].as_str().unwrap_or_default();
            let round = &event["round"];
            if event["type"] == "step_repeats" {
                let look = looks.entry(step).or_default();
                *look += 1;
                let key = format!("{id}/{step}.{look}/{round}");
                journaled.looks.insert(key);
            }
            let effect = event["data"]["output"]["json"]["effect"].as_u64();
            let effect = effect.filter(|_| event["type"] == "step_completed");
            let Some(effect) = effect.and_then(|effect| usize::try_from(effect).ok()) else {
                continue;
            };
            let key = match looks.get(step) {
                Some(before) => format!("{id}/{step}.{}/{round}", before + 1),
                None => format!("{id}/{step}/{round}"),
            };
            if journaled.completed.insert(key.clone(), effect).is_some() {
                wrong.push(format!("{key} is completed twice"));
            }
        }
    }
    journaled
}

/// Each effect is the one whose completion is journaled, or a disturbance explains it.
fn effects(
    effects: &[Effect],
    Journaled { completed, looks }: &Journaled,
    disturbances: &[Disturbance],
    wrong: &mut Vec<String>,
) -> Tally {
    let mut tally = Tally {
        effects: effects.len(),
        ..Tally::default()
    };
    let (mut keys, mut looks) = (BTreeSet::new(), looks.clone());
    for (number, effect) in effects.iter().enumerate() {
        keys.insert(&*effect.key);
        if completed.get(&effect.key) == Some(&number) {
            continue;
        }
        let (key, node) = (&effect.key, effect.node);
        match disturbances.iter().find(|one| one.explains(effect)) {
            Some(one) => *tally.explained.entry(one.what.clone()).or_default() += 1,
            None if looks.remove(key) => {}
            None => wrong.push(format!(
                "{key} was done by {node} at {} and is not what was journaled ({:?}); nothing explains it",
                time_of(effect.at),
                completed.get(key).and_then(|number| effects.get(*number)).map(|other| other.node)
            )),
        }
    }
    for (key, number) in completed {
        if effects.get(*number).is_none_or(|effect| effect.key != *key) {
            wrong.push(format!(
                "{key} is completed by effect {number}, which is another's"
            ));
        }
    }
    tally.keys = keys.len();
    tally
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::history::History;

    const NODE: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 1);

    fn made(keys: &[&str], at: Instant) -> Vec<Effect> {
        let effect = |key: &&str| Effect {
            key: (*key).to_owned(),
            node: NODE,
            at,
        };
        keys.iter().map(effect).collect()
    }

    #[track_caller]
    fn found(keys: &[&str], completed: &[(&str, usize)], disturbed: Option<Duration>) -> usize {
        let now = Instant::now();
        let completed = completed
            .iter()
            .map(|(key, n)| ((*key).to_owned(), *n))
            .collect();
        let disturbances: Vec<Disturbance> = disturbed
            .map(|after| Disturbance {
                what: "kill".to_owned(),
                nodes: vec![NODE],
                from: now + after,
                to: now + after,
            })
            .into_iter()
            .collect();
        let journaled = Journaled {
            completed,
            looks: BTreeSet::from(["p/s.1/1".to_owned()]),
        };
        let mut wrong = Vec::new();
        effects(&made(keys, now), &journaled, &disturbances, &mut wrong);
        wrong.len()
    }

    #[test]
    fn finds_effects_done_twice_unless_a_disturbance_explains_them() {
        let once = [("a/s/1", 0), ("b/s/1", 1)];
        assert_eq!(found(&["a/s/1", "b/s/1"], &once, None), 0);
        assert_eq!(found(&["a/s/1", "b/s/1", "a/s/1"], &once, None), 1);
        let soon = Some(Duration::from_millis(100));
        assert_eq!(found(&["a/s/1", "b/s/1", "a/s/1"], &once, soon), 0);
        let much_later = Some(Duration::from_secs(60));
        assert_eq!(found(&["a/s/1", "b/s/1", "a/s/1"], &once, much_later), 1);
    }

    #[test]
    fn finds_differences_between_effects_and_the_journal() {
        assert_eq!(found(&["a/s/1"], &[], None), 1);
        assert_eq!(found(&[], &[("a/s/1", 0)], None), 1);
        assert_eq!(found(&["b/s/1"], &[("a/s/1", 0)], None), 2);
    }

    #[test]
    fn a_look_of_a_poll_is_made_once() {
        assert_eq!(found(&["p/s.1/1"], &[], None), 0);
        assert_eq!(found(&["p/s.1/1", "p/s.1/1"], &[], None), 1);
        assert_eq!(found(&["p/s.2/1"], &[], None), 1);
        let event = |kind: &str, data: Value| json!({ "type": kind, "step": "s", "round": 1, "data": data });
        let events = vec![
            event("step_repeats", json!({})),
            event(
                "step_completed",
                json!({ "output": { "json": { "effect": 7 } } }),
            ),
        ];
        let journaled = journaled(&[("p".to_owned(), events)], &mut Vec::new());
        assert!(journaled.looks.contains("p/s.1/1"));
        assert_eq!(journaled.completed.get("p/s.2/1"), Some(&7));
    }

    #[test]
    fn finds_signals_that_are_gone_or_count_twice() {
        let found = |received: &[&str], taken: &[&str], sent: &[&str]| {
            let event = |kind: &str, field: &str, mark: &str| json!({ "type": kind, "data": { field: { "mark": mark } } });
            let received = received
                .iter()
                .map(|mark| event("signal_received", "data", mark));
            let taken = taken
                .iter()
                .map(|mark| event("step_completed", "output", mark));
            let events: Vec<Value> = received.chain(taken).collect();
            let mut wrong = Vec::new();
            signals("run", &events, sent, &mut wrong);
            wrong.len()
        };
        assert_eq!(found(&["a", "b"], &["a", "b"], &["a", "b"]), 0);
        assert_eq!(found(&["a"], &["a"], &["a", "b"]), 1);
        assert_eq!(found(&["a", "a"], &["a", "a"], &["a"]), 1);
        assert_eq!(found(&["a", "b"], &["a"], &["a", "b"]), 1);
    }

    #[test]
    fn streams_with_gaps_or_without_an_end_are_found() {
        let whole: History = ["run_accepted", "run_started", "run_completed"]
            .iter()
            .zip(1..)
            .map(|(event, seq)| (seq, (*event).to_owned()))
            .collect();
        assert_eq!(check_history(&whole, Some(3)), Ok(()));
        assert!(check_history(&whole, Some(4)).is_err());
        assert!(check_history(&whole[..2].to_vec(), Some(3)).is_err());
        assert!(check_history(&whole[1..].to_vec(), Some(3)).is_err());
    }
}
