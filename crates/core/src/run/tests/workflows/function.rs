//! A function as an SDK runs it, for the random test: branches that make calls side by side, whose inputs depend on the
//! order in which earlier calls have ended.

use super::random::{Dice, Rules};
use super::*;
use crate::workflow::{
    AnswerStatus, Call, CallResult, End, Item, LocalStart, RaisedError, RaisedKind,
};

/// What a branch does next.
#[derive(Clone, Debug)]
struct Op {
    /// The same in every attempt, so that a second effect can be told from another call.
    label: String,
    kind: usize,
}

const ONCE: usize = 0;
const NESTED: usize = 1;
const TOOL: usize = 2;
const SLEEP: usize = 3;
const APPROVED: usize = 4;
const UNDONE: usize = 5;
const CHILD: usize = 6;
const KINDS: usize = 9;

#[derive(Debug)]
struct Branch {
    ops: Vec<Op>,
    /// The attempt of the local call whose body it is.
    body_of: Option<LocalStart>,
    awaits: Option<Call>,
}

/// An attempt of a function.
#[derive(Debug)]
pub(super) struct Function {
    rules: Rules,
    /// Differs between attempts, like a uuid that is not recorded.
    nonce: Option<u32>,
    branches: Vec<Branch>,
    /// The labels of the calls that have ended, in the order in which the function has got them.
    ended: Vec<String>,
    record: BTreeMap<Arc<str>, Item>,
    made: BTreeSet<Arc<str>>,
    has_read: bool,
    has_raised: bool,
    /// The local calls that have started and make no calls themselves.
    pub(super) bodies: Vec<(LocalStart, String)>,
    pub(super) entry: Entry,
    pub(super) has_news: bool,
}

fn ops(label: &str, count: usize, kinds: usize, dice: &mut Dice) -> Vec<Op> {
    let op = |number| Op {
        label: format!("{label}_{number}"),
        kind: dice.below(kinds),
    };
    (0..count).map(op).collect()
}

impl Function {
    /// The program follows from the seed of the rules and the label in the input.
    pub(super) fn new(start: &StartStep, rules: Rules) -> Self {
        let input = start.input.to_value();
        let label = input["id"].as_str().unwrap_or("w");
        let mut dice = Dice(rules.seed ^ xxhash_rust::xxh3::xxh3_64(label.as_bytes()));
        let (count, kinds) = if label == "w" { (3, KINDS) } else { (1, CHILD) };
        let branch = |number| {
            let ops = ops(
                &format!("{label}{number}"),
                1 + dice.below(3),
                kinds,
                &mut dice,
            );
            Branch {
                ops,
                body_of: None,
                awaits: None,
            }
        };
        Self {
            rules,
            nonce: rules.has_nonces.then_some(start.attempt.0),
            branches: (0..count).map(branch).collect(),
            ended: Vec::new(),
            record: BTreeMap::new(),
            made: BTreeSet::new(),
            has_read: false,
            has_raised: false,
            bodies: Vec::new(),
            entry: Entry::default(),
            has_news: true,
        }
    }

    fn call(&self, op: &Op, parent: Option<&LocalStart>) -> Call {
        // A finished local call is answered as a whole, so what happens inside of it must not show outside.
        let before = self.ended.last().filter(|_| parent.is_none());
        let rank = before.and(self.rules.has_races.then_some(self.ended.len()));
        let input = json!({"id": op.label, "before": before, "rank": rank, "nonce": self.nonce});
        let mut call = match op.kind {
            ONCE => once("", &op.label),
            NESTED if parent.is_none() => option(once("", &op.label), "pure", json!(true)),
            TOOL => member(tool("", "mail.send"), "name", &op.label),
            SLEEP => json!({"wait": {"for": "1m"}}),
            APPROVED => option(once("", &op.label), "approve", json!(true)),
            UNDONE => option(
                local("", &op.label),
                "undo",
                json!({"tool": "orders.refund", "input": {"id": op.label}}),
            ),
            CHILD => json!({"workflow": "audit"}),
            _ => local("", &op.label),
        };
        call["id"] = json!(format!("{:?} {input}", parent.map(|parent| &parent.id)));
        call["parent"] = json!(parent.map(|parent| &parent.id));
        call["input"] = input;
        serde_json::from_str(&call.to_string()).unwrap()
    }

    /// Lets each branch make its next call, or return from its local call.
    fn make_calls(&mut self) {
        for position in 0..self.branches.len() {
            let branch = &self.branches[position];
            if branch.awaits.is_some() || self.has_raised {
                continue;
            }
            let Some(call) = branch
                .ops
                .last()
                .map(|op| self.call(op, branch.body_of.as_ref()))
            else {
                if let Some(start) = self.branches[position].body_of.take() {
                    self.report(&start, None);
                }
                continue;
            };
            if self.record.get(&call.id).is_none_or(|item| item.again) {
                self.entry.calls.push(call.clone());
            }
            self.made.insert(call.id.clone());
            self.branches[position].awaits = Some(call);
        }
    }

    /// Runs until nothing more can be handed over: of the awaited calls that have ended, always the first to end.
    fn run(&mut self) {
        loop {
            self.make_calls();
            let ended = self
                .branches
                .iter()
                .enumerate()
                .filter_map(|(position, branch)| {
                    let item = self.record.get(&branch.awaits.as_ref()?.id)?;
                    Some((
                        item.seq.map(|seq| self.rules.keeps_order.then_some(seq))?,
                        position,
                        item.error.clone(),
                    ))
                });
            let Some((_, position, error)) =
                ended.min_by_key(|(seq, position, _)| (*seq, *position))
            else {
                return;
            };
            let branch = &mut self.branches[position];
            let (op, _) = (branch.ops.pop().unwrap(), branch.awaits.take());
            if branch.body_of.is_none() {
                self.has_raised |= error.is_some_and(|error| &*error.message == "fatal");
                self.ended.push(op.label);
            }
        }
    }

    /// Ends the body of a local call.
    pub(super) fn report(&mut self, start: &LocalStart, error: Option<(RaisedKind, &str)>) {
        self.entry.results.push(CallResult {
            id: start.id.clone(),
            attempt: start.attempt,
            output: Some(Json::from_value(&json!(start.step))),
            error: error.map(|(kind, message)| RaisedError {
                kind,
                message: Some(message.into()),
                ..RaisedError::default()
            }),
            ahead: false,
            is_changed: false,
        });
    }

    fn is_reached(&self, item: &Item) -> bool {
        let is_answered = |id: &Arc<str>| self.made.contains(id) && self.record[id].seq.is_some();
        self.made.contains(&item.id) || item.parent.as_ref().is_some_and(is_answered)
    }

    /// Whether it only waits for calls elsewhere.
    pub(super) fn is_idle(&self) -> bool {
        self.has_read
            && self.entry.calls.is_empty()
            && self.entry.results.is_empty()
            && self.entry.end.is_none()
    }

    /// The next entry.
    pub(super) fn take_entry(&mut self, suspend: bool) -> Entry {
        let next = Entry {
            n: self.entry.n + 1,
            after: self.entry.after,
            ..Entry::default()
        };
        let mut entry = Entry {
            suspend,
            ..std::mem::replace(&mut self.entry, next)
        };
        let is_last = suspend || entry.end.is_some();
        let unreached = self
            .record
            .values()
            .filter(|item| !self.is_reached(item) && (is_last || item.guarded));
        entry.unreached = unreached
            .filter(|_| self.rules.has_guard)
            .map(|item| item.id.clone())
            .collect();
        self.has_news = false;
        entry
    }

    /// Continues with an answer. Returns whether the attempt goes on.
    pub(super) fn take_answer(&mut self, answer: Answer) -> bool {
        if answer.status != AnswerStatus::Ok {
            return false;
        }
        self.entry.after = answer.after;
        for item in answer.record {
            let parent = self
                .record
                .get(&item.id)
                .and_then(|known| known.parent.clone());
            self.record.insert(
                item.id.clone(),
                Item {
                    parent: item.parent.clone().or(parent),
                    ..item
                },
            );
        }
        let awaited = |id: &Arc<str>| {
            self.branches
                .iter()
                .filter_map(|branch| branch.awaits.clone())
                .find(|call| call.id == *id)
        };
        self.entry
            .calls
            .extend(answer.ready.iter().filter_map(awaited));
        let started = Vec::from_iter(
            answer
                .start
                .into_iter()
                .map(|start| (awaited(&start.id).unwrap(), start)),
        );
        for (call, start) in started {
            let label = call.step.as_deref().unwrap();
            match call.read_options().unwrap().pure {
                true => {
                    let ops = ops(label, 2, CHILD, &mut Dice(self.rules.seed));
                    self.branches.push(Branch {
                        ops,
                        body_of: Some(start),
                        awaits: None,
                    });
                }
                false => self.bodies.push((start, label.to_owned())),
            }
        }
        (self.has_news, self.has_read) =
            (self.has_news || answer.more, self.has_read || !answer.more);
        if !answer.more {
            self.run();
            self.end_if_done();
        }
        true
    }

    fn end_if_done(&mut self) {
        if self.has_raised {
            // It lets its bodies finish, and makes no more calls.
            self.entry.calls.clear();
        }
        if self.has_raised && self.bodies.is_empty() {
            let error = RaisedError {
                kind: RaisedKind::Permanent,
                ..RaisedError::default()
            };
            self.entry.end = Some(End {
                output: None,
                error: Some(error),
            });
        } else if !self.has_raised && self.branches.iter().all(|branch| branch.ops.is_empty()) {
            self.entry.end = Some(End {
                output: Some(Json::from_value(&json!(self.ended))),
                error: None,
            });
        }
    }
}
