//! Plays the part of an SDK for a function whose calls race. It drops the losers, says when the function is blocked, and
//! holds its task until the last body has returned. It tells the checks what the function has read, dropped and begun.

use futures_util::future::BoxFuture;
use serde_json::{Value, json};
use strum::{Display, EnumString};

use super::bodies::{Bodies, WORK};
use super::{Attempt, End};
use crate::checks::{Situation, drops, signals};
use crate::cluster::client::{items, run_id, text};
use crate::world::{now, one_in, timeout};

/// The code of a workflow whose calls race. It returns `None` as soon as its attempt is over.
pub(crate) type RacingFunction = for<'a> fn(&'a mut Racer) -> BoxFuture<'a, Option<End>>;

/// The SDK that runs a function, which `input.sdk` names. The last three are for negative controls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Display, EnumString)]
#[strum(serialize_all = "snake_case")]
pub(crate) enum Sdk {
    /// It has the rules for drops, if its task accepts them.
    Dropping,
    /// It has the rules from before drops.
    Earlier,
    /// Each attempt has either.
    Changing,
    /// It sends `cancel` in place of `drop`.
    WithoutDrops,
    /// It says nothing about the losers of a race.
    WithoutCancels,
    /// It gives its task up while a body still runs.
    WithoutHolding,
}

/// One attempt of a function whose calls race. Its methods return `None` once the attempt is over.
pub(crate) struct Racer {
    attempt: Attempt,
    sdk: Sdk,
    bodies: Bodies,
    /// The calls that have lost a race since the last entry.
    losers: Vec<String>,
    /// The signals that were read since the last entry with `blocked`.
    read: Vec<u64>,
    /// Whether the next entry is due even without news.
    owes_entry: bool,
}

impl Racer {
    pub(in crate::workers) async fn run(mut attempt: Attempt, function: RacingFunction) {
        let is_accepted = items(&attempt.task["accepts"]).contains(&json!("drop"));
        let sdk = match text(&attempt.task["input"]["sdk"])
            .parse()
            .expect("it is an SDK")
        {
            _ if !is_accepted => Sdk::Earlier,
            Sdk::Changing if one_in(2) => Sdk::Earlier,
            sdk => sdk,
        };
        match sdk {
            Sdk::Earlier => drops::note_earlier_rules(attempt.run_id()),
            _ => attempt.rules = Some(3),
        }
        let mut racer = Self {
            attempt,
            sdk,
            bodies: Bodies::default(),
            losers: Vec::new(),
            read: Vec::new(),
            owes_entry: true,
        };
        racer.play(function).await;
        racer.outlast_bodies().await;
    }

    pub(crate) fn task(&self) -> &Value {
        &self.attempt.task
    }

    pub(crate) fn version(&self) -> u64 {
        self.attempt.version()
    }

    /// Whether the function may use the options `interruptible` and `clean_up`.
    pub(crate) fn has_drops(&self) -> bool {
        self.sdk != Sdk::Earlier
    }

    pub(crate) async fn call(&mut self, call: Value) -> Option<End> {
        Some(self.race(&[call]).await?.1)
    }

    /// Makes all calls, returns the position and the end of the first that ends, and drops the others.
    pub(crate) async fn race(&mut self, calls: &[Value]) -> Option<(usize, End)> {
        let (winner, end) = self.first(calls).await?;
        self.give_up(&calls[..winner]);
        self.give_up(&calls[winner + 1..]);
        Some((winner, end))
    }

    /// Drops calls with the next entry.
    pub(crate) fn give_up(&mut self, calls: &[Value]) {
        (self.losers).extend(calls.iter().map(|call| text(&call["id"]).to_owned()));
    }

    /// As [`Self::race`], but the other calls go on.
    pub(crate) async fn first(&mut self, calls: &[Value]) -> Option<(usize, End)> {
        let ids = Vec::from_iter(calls.iter().map(|call| text(&call["id"]).to_owned()));
        self.attempt.reached.extend(ids.iter().cloned());
        let mut may_suspend = calls.iter().all(|call| call["step"] != WORK.name) && one_in(2);
        loop {
            if let Some(winner) = self.first_ended(&ids) {
                return Some((winner, self.hand_over(&calls[winner])));
            }
            let record = &mut self.attempt.record;
            let mut due = Vec::new();
            for (id, call) in ids.iter().zip(calls) {
                if record.get(id).is_none_or(|item| item["again"] == true) {
                    record.insert(id.clone(), json!({}));
                    due.push(call);
                }
            }
            let entry = if !due.is_empty() {
                // Some calls are sent before the function has blocked.
                json!({ "calls": due, "blocked": !one_in(3) })
            } else if self.owes_entry || !self.losers.is_empty() {
                json!({ "blocked": true })
            } else if self.bodies.is_empty() && std::mem::take(&mut may_suspend) {
                json!({ "blocked": true, "suspend": true })
            } else {
                self.wait().await;
                json!({ "blocked": true })
            };
            self.send(entry, calls).await?;
        }
    }

    async fn play(&mut self, function: RacingFunction) -> Option<()> {
        if self.attempt.task["workflow"]["recorded"] == true {
            self.attempt.send(json!({})).await?;
        }
        let end = match function(self).await? {
            Ok(output) => json!({ "output": output }),
            Err(error) => json!({ "error": { "kind": "permanent", "message": error["message"] } }),
        };
        while self.bodies.is_working() {
            if self.losers.is_empty() {
                self.wait().await;
            }
            self.send(json!({ "blocked": true }), &[]).await?;
        }
        self.send(json!({ "end": end }), &[]).await
    }

    /// Waits for news, or until a body returns or times out. Nothing else ends this, so that lost news shows up as a run
    /// that never ends.
    async fn wait(&self) {
        let news = self.attempt.news.notified();
        match self.bodies.next_deadline() {
            Some(at) => _ = timeout(at.saturating_sub(now()), news).await,
            None => news.await,
        }
    }

    /// The position of the call that has ended first. A wait whose signal was put back has to be made again instead.
    fn first_ended(&mut self, ids: &[String]) -> Option<usize> {
        let record = &mut self.attempt.record;
        loop {
            let ended = |(position, id): (usize, &String)| {
                Some((record.get(id)?["seq"].as_u64()?, position))
            };
            let (seq, position) = ids.iter().enumerate().filter_map(ended).min()?;
            let mark = record.get(&format!(":returned.{}", ids[position]));
            if self.sdk == Sdk::Earlier || mark.is_none_or(|mark| mark["value"] != seq) {
                return Some(position);
            }
            record.remove(&ids[position]);
        }
    }

    fn hand_over(&mut self, call: &Value) -> End {
        let id = text(&call["id"]);
        let item = &self.attempt.record[id];
        if let Some(error) = item.get("error") {
            return Err(error.clone());
        }
        if let Some(number) = item["output"]
            .as_u64()
            .filter(|_| call["wait"]["signal"].is_string())
        {
            signals::read(self.attempt.run_id(), number, id);
            self.read.push(number);
        }
        Ok(item["output"].clone())
    }

    /// Whether this function runs under a dropped call. `input.caller` has the run and the id of its call.
    fn is_barred(&self) -> bool {
        let caller = &self.attempt.task["input"]["caller"];
        caller.is_object()
            && drops::is_barred(self.attempt.run_id(), run_id(caller), text(&caller["call"]))
    }

    /// Sends an entry together with the results and the losers so far, and begins the bodies that its answer lists.
    async fn send(&mut self, mut entry: Value, calls: &[Value]) -> Option<()> {
        let (run, task) = (self.attempt.run_id(), self.attempt.task["task"].clone());
        let (losers, is_blocked) = (std::mem::take(&mut self.losers), entry["blocked"] == true);
        entry["referenced"] = json!(self.bodies.referenced());
        entry["results"] = json!(self.bodies.collect(text(&task)).await);
        if self.sdk != Sdk::WithoutHolding {
            entry["overdue"] = json!(self.bodies.overdue());
        }
        match self.sdk {
            Sdk::WithoutCancels => {}
            Sdk::Earlier | Sdk::WithoutDrops => entry["cancel"] = json!(losers),
            Sdk::Dropping | Sdk::Changing | Sdk::WithoutHolding => entry["drop"] = json!(losers),
        }
        if self.sdk == Sdk::Earlier {
            entry.as_object_mut()?.remove("blocked");
        }
        let was_barred = self.is_barred();
        let answer = self.attempt.send(entry).await?;
        losers.iter().for_each(|id| drops::acknowledge(run, id));
        if is_blocked {
            self.read
                .drain(..)
                .for_each(|number| signals::acknowledge(run, number));
        }
        for start in items(&answer["start"]) {
            drops::check_start(run, text(&start["step"]), was_barred);
            let call = calls.iter().find(|call| call["id"] == start["id"]);
            self.bodies.begin(
                &self.attempt,
                call.expect("only a call of the entry starts"),
                start,
            );
        }
        let record = &self.attempt.record;
        let has_ended = |id: &str| record.get(id).is_some_and(|item| item["seq"].is_number());
        let is_interrupted = self.bodies.abandon(has_ended);
        Situation::StepInterrupted.count_if(is_interrupted);
        // The node has to hear `blocked` after each signal, also after one whose wait this entry has dropped.
        let ends = (items(&answer["record"]).iter()).filter(|item| item["seq"].is_number());
        let mut targets = ends.filter_map(|item| item["target"].as_str());
        let has_signal = targets.any(|target| target.starts_with("signal:"));
        self.owes_entry = is_interrupted || (has_signal || !is_blocked) && self.has_drops();
        Some(())
    }

    /// Keeps the task in `holding` after its attempt is over, until all bodies have returned.
    async fn outlast_bodies(&mut self) {
        let task = self.attempt.task["task"].clone();
        self.bodies.abandon(|_| true);
        Situation::BodyOutlastedAttempt.count_if(!self.bodies.is_empty());
        while self.sdk != Sdk::WithoutHolding {
            self.bodies.collect(text(&task)).await;
            if self.bodies.is_empty() {
                return;
            }
            self.wait().await;
        }
    }
}
