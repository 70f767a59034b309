//! Schedules and concurrency keys beside the load of a soak.

use std::sync::atomic::Ordering;
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use serde_json::{Value, json};

use crate::clients::{EndOfClients, Shared, Submitter};
use crate::fleet::Fleet;
use crate::load::Observed;
use crate::starts::{check_ticks, check_turns};
use crate::system::{self, Random};
use crate::wire;

const SCHEDULES: usize = 8;
/// The limit of each client's key. The last one is the negative control: its runs must be found to overlap.
const LIMITS: [usize; 3] = [1, 1, 3];
/// The number of the first client, behind those of the load.
const FIRST: usize = 100;
const PATIENCE: Duration = Duration::from_secs(120);

/// Schedules that tick every second, and clients that each submit runs of one key.
pub(crate) struct Starters {
    /// Each schedule ticks at least so often.
    ticks: u64,
    clients: EndOfClients,
    threads: Vec<JoinHandle<()>>,
}

impl Starters {
    pub(crate) fn start(fleet: &Fleet, ticks: u64) -> Self {
        let schedule = json!({ "every": "1s", "overlap": "allow", "catch_up": "all" });
        let plan = json!({ "schedule": schedule, "steps": [{ "id": "a", "tool": "echo" }] });
        for number in 0..SCHEDULES {
            ask(fleet, "PUT", &format!("s{number}"), &plan.to_string());
        }
        let shared = Arc::new(Shared::of(
            fleet.nodes.iter().map(|node| node.api()).collect(),
        ));
        let threads = (FIRST..).zip(LIMITS).map(|(number, limit)| {
            let submitter = Submitter {
                shared: shared.clone(),
                number,
                random: Random::from_env(),
                message: Box::new(move |count, name| {
                    // Others queue up behind every eighth.
                    let steps = json!([{ "id": "a", "wait": if count % 8 == 0 { "2s" } else { "20ms" } }]);
                    let plan = json!({ "concurrency": { "key": number.to_string(), "limit": limit }, "steps": steps });
                    json!({ "plan": plan, "labels": { "name": name } })
                }),
                every: Duration::from_millis(700),
                wait: None,
                to_follow: mpsc::channel().0,
                patience: PATIENCE,
            };
            thread::spawn(move || submitter.work())
        });
        Self {
            ticks,
            threads: threads.collect(),
            clients: EndOfClients(shared),
        }
    }

    /// Stops all of them, once each schedule has shown that it still ticks.
    pub(crate) fn stop(&mut self, fleet: &Fleet) {
        self.clients.0.stop.store(true, Ordering::Relaxed);
        self.threads
            .drain(..)
            .for_each(|thread| thread.join().unwrap());
        let next = ask(fleet, "GET", "s0", "")["schedule"]["next_ticks"][0].take();
        for name in (0..SCHEDULES).map(|number| format!("s{number}")) {
            system::until("the schedule has caught up", PATIENCE, || {
                let schedule = ask(fleet, "GET", &name, "")["schedule"].take();
                schedule["last_tick"].as_str() >= next.as_str()
                    && schedule["started_total"].as_u64() >= Some(self.ticks)
            });
            assert_eq!(
                ask(fleet, "POST", &format!("{name}/pause"), "")["skipped_total"],
                0
            );
        }
    }

    /// Adds what is wrong to `seen`, and leaves the other checks of the clients' runs to the checker.
    pub(crate) fn check(self, seen: &mut Observed) {
        let ticks = Vec::from_iter(
            seen.listed
                .extract_if(.., |run| run["labels"]["schedule"].is_string()),
        );
        for name in (0..SCHEDULES).map(|number| format!("s{number}")) {
            let runs = Vec::from_iter(ticks.iter().filter(|run| run["labels"]["schedule"] == name));
            assert!(runs.len() as u64 >= self.ticks);
            seen.unexpected.extend(check_ticks(&runs));
        }
        for (number, limit) in (FIRST..).zip(LIMITS) {
            let names = (0..).map(|count| format!("c{number}-{count}"));
            let runs =
                Vec::from_iter(names.map_while(|name| {
                    seen.listed.iter().find(|run| run["labels"]["name"] == name)
                }));
            let wrong = check_turns(&runs);
            println!(
                "limit {limit}: {} runs, {} overlap",
                runs.len(),
                wrong.len()
            );
            seen.unexpected.extend(check_limit(&runs, limit));
            match limit {
                1 => seen.unexpected.extend(wrong),
                _ => assert!(!wrong.is_empty(), "the check of turns cannot fail"),
            }
        }
        println!("{} ticks", ticks.len());
        seen.info
            .extend(self.clients.0.info.lock().unwrap().clone());
        seen.unexpected
            .append(&mut self.clients.0.unexpected.lock().unwrap());
    }
}

/// The runs that started while `limit` runs that were submitted before them had not ended.
fn check_limit(runs: &[&Value], limit: usize) -> Vec<String> {
    let is_early = |(position, run): &(usize, &&Value)| {
        let ahead = runs[..*position]
            .iter()
            .filter(|earlier| !check_turns(&[earlier, run]).is_empty());
        ahead.count() >= limit
    };
    runs.iter()
        .enumerate()
        .filter(is_early)
        .map(|(_, run)| format!("run {} exceeds the limit of {limit}", run["run_id"]))
        .collect()
}

/// A request about a stored plan, repeated until it succeeds.
fn ask(fleet: &Fleet, method: &str, path: &str, body: &str) -> Value {
    let (path, mut answer) = (format!("/api/v1/plans/{path}"), None);
    system::until(&path, PATIENCE, || {
        answer = wire::ask(fleet.any_ready().api(), method, &path, &[], body).ok();
        answer.as_ref().is_some_and(|answer| answer.status < 500)
    });
    let answer = answer.unwrap();
    assert!(answer.status < 300, "{answer:?}");
    answer.json()
}
