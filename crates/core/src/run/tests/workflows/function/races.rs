//! What a function of the random test does about races and signals: it drops the losers, gives unread signals back, and
//! says when it is blocked.

use super::*;
use crate::workflow::DROPPING_RULES;

/// The names of signals. The data of a signal is a number, whose remainder is the position of its name.
pub(in super::super) const NAMES: [&str; 2] = ["a", "b"];
/// The end of the label of a step with a clean-up.
pub(in super::super) const CLEANED_MARK: char = 'c';

/// Which SDK runs a program whose calls race.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) enum Sdk {
    /// One with the rules for drops.
    Dropping,
    /// Some attempts have those rules, and others the earlier ones.
    Changing,
    /// One that sends `cancel` in place of `drop`.
    WithoutDrops,
    /// One that says nothing about a wait that has ended.
    WithoutReturns,
    /// One that never says that its function is blocked.
    NeverBlocked,
}

/// What an attempt of a function knows about its races and signals.
#[derive(Debug, Default)]
pub(in super::super) struct Racing {
    /// Its SDK, unless that has the earlier rules.
    sdk: Option<Sdk>,
    /// Whether the last answer had `more`.
    is_behind: bool,
    /// Whether a signal has arrived since the last entry with `blocked`.
    has_signal: bool,
    /// Whether the last entry had `blocked`, and no signal has arrived since.
    is_known_blocked: bool,
    /// The signals that it has read, with the ids of their waits.
    pub(in super::super) read: Vec<(u64, Arc<str>)>,
    /// The calls that have lost a race since the last entry.
    pub(in super::super) losers: Vec<Arc<str>>,
}

fn dice_of(rules: Rules, label: &str) -> Dice {
    Dice(!rules.seed ^ xxhash_rust::xxh3::xxh3_64(label.as_bytes()))
}

impl Racing {
    pub(super) fn new(rules: Rules, start: &StartStep) -> Self {
        let mut dice = dice_of(rules, &format!("{} {}", start.address, start.attempt));
        let sdk = rules.drops;
        Self {
            sdk: sdk.filter(|sdk| *sdk != Sdk::Changing || dice.below(2) == 0),
            ..Self::default()
        }
    }
}

impl Op {
    /// Changes an operation of a program with drops: it may get another kind, and a rival.
    pub(super) fn with_race(mut self, rules: Rules) -> Self {
        let is_inbox = rules.line.is_some() && INBOX.contains(&self.kind);
        if rules.drops.is_none() || is_inbox || self.kind == ASK {
            return self;
        }
        let mut dice = dice_of(rules, &self.label);
        match dice.below(8) {
            0 | 1 => self.kind = SIGNAL,
            2 => self.kind = INTERRUPTIBLE,
            3 if rules.has_clean_ups() => {
                self.kind = CLEANED;
                self.label.push(CLEANED_MARK);
            }
            _ => {}
        }
        let rivals = [SIGNAL, SIGNAL, TIMER, PLAIN, INTERRUPTIBLE];
        self.rival = rivals.get(dice.below(rivals.len() + 2)).copied();
        self
    }

    /// The operation that this one races with.
    pub(super) fn rival(&self) -> Option<Self> {
        Some(Self {
            label: format!("{}r", self.label),
            kind: self.rival?,
            rival: None,
        })
    }
}

impl Branch {
    /// The call that it awaits, and the rival of that.
    pub(super) fn calls(&self) -> impl Iterator<Item = &Call> {
        self.awaits.iter().chain(&self.rival)
    }
}

fn is_signal(call: &Call) -> bool {
    call.name.as_deref().is_some_and(|it| NAMES.contains(&it))
}

impl Function {
    /// The call of a kind that only programs with drops have, without its id and input.
    pub(super) fn racing_call(&self, op: &Op) -> Value {
        let step = local("", &op.label);
        match op.kind {
            SIGNAL => {
                let name = NAMES[dice_of(self.rules, &format!("{}.", op.label)).below(2)];
                json!({"wait": {"signal": name}, "name": name})
            }
            TIMER => json!({"wait": {"for": "1m"}}),
            _ if self.racing.sdk.is_none() => step,
            INTERRUPTIBLE => option(step, "interruptible", json!(true)),
            _ => {
                let release = json!({"tool": "orders.refund", "input": {"id": op.label}});
                option(step, "clean_up", release)
            }
        }
    }

    /// Whether the end of this call may be handed over. A function that has raised reads no signal.
    pub(super) fn may_read(&self, call: &Call) -> bool {
        !self.has_raised || !is_signal(call)
    }

    /// Sends a wait again if its signal was put back, in place of reading it. Returns whether it has.
    pub(super) fn waits_again(&mut self, call: &Call) -> bool {
        let mark = self.record.get(format!(":returned.{}", call.id).as_str());
        let returned = mark.and_then(|mark| mark.value.as_ref()?.to_value().as_u64());
        let item = self.record.get_mut(&call.id).unwrap();
        let is_returned = self.racing.sdk.is_some() && item.seq.map(|seq| seq.0) == returned;
        if is_returned {
            item.seq = None;
            self.entry.calls.push(call.clone());
        }
        is_returned
    }

    /// Hands the winner of a race to its branch, and drops the loser. Returns what the function learns from that.
    pub(super) fn end_race(&mut self, position: usize, winner: &Call) -> String {
        let branch = &mut self.branches[position];
        let is_rival = branch.rival.as_ref().is_some_and(|it| it.id == winner.id);
        let calls = [branch.awaits.take(), branch.rival.take()];
        if let Some(loser) = calls.into_iter().flatten().find(|it| it.id != winner.id) {
            self.drop_call(loser.id);
        }
        let mut learned = String::from(if is_rival { "r" } else { "" });
        // In a replay of another program, a wait may have any outcome.
        let output = self.record[&winner.id].output.as_ref();
        let number = output.and_then(|output| output.to_value().as_u64());
        if let Some(number) = number.filter(|_| is_signal(winner)) {
            self.racing.read.push((number, winner.id.clone()));
            learned += &format!("={number}");
        }
        learned
    }

    fn drop_call(&mut self, id: Arc<str>) {
        self.entry.calls.retain(|call| call.id != id);
        self.racing.losers.push(id.clone());
        match self.racing.sdk {
            None | Some(Sdk::WithoutReturns) if self.has_ended(&id) => {}
            None | Some(Sdk::WithoutDrops) => self.entry.cancel.push(id),
            Some(_) => self.entry.drop.push(id),
        }
    }

    pub(in super::super) fn has_ended(&self, id: &str) -> bool {
        self.record.get(id).is_some_and(|item| item.seq.is_some())
    }

    /// Ends the scope of a branch, which gives up the signals that it waits for.
    pub(super) fn close(&mut self, position: usize) {
        let branch = &mut self.branches[position];
        let calls = [branch.awaits.take(), branch.rival.take()];
        branch.ops.clear();
        branch.body_of = None;
        for call in calls.into_iter().flatten() {
            self.entry.calls.retain(|it| it.id != call.id);
            if is_signal(&call) && self.racing.sdk.is_some() {
                self.entry.cancel.push(call.id);
            }
        }
    }

    /// Notes what an answer says about signals, before it is in the record.
    pub(super) fn note_signals(&mut self, answer: &Answer) {
        let is_wait = |item: &Item| item.name.as_deref().is_some_and(|it| NAMES.contains(&it));
        if (answer.record.iter()).any(|item| item.seq.is_some() && is_wait(item)) {
            (self.racing.has_signal, self.racing.is_known_blocked) = (true, false);
        }
        self.racing.is_behind = answer.more;
    }

    /// Cancels the bodies that make calls, if the run has ended their own calls.
    pub(super) fn close_ended_bodies(&mut self) {
        for position in 0..self.branches.len() {
            let start = self.branches[position].body_of.as_ref();
            if start.is_some_and(|start| self.has_ended(&start.id)) {
                self.close(position);
            }
        }
    }

    /// Whether the run has yet to hear that the function is blocked.
    pub(super) fn owes_entry(&self) -> bool {
        let mut calls = self.branches.iter().flat_map(Branch::calls);
        self.racing.sdk.is_some_and(|sdk| sdk != Sdk::NeverBlocked)
            && !self.racing.is_known_blocked
            && (self.racing.has_signal || calls.any(is_signal))
    }

    /// Adds `rules` and `blocked` to an entry. Some calls are sent before the function has blocked.
    pub(super) fn add_rules(&mut self, entry: &mut WorkflowEntry) {
        if self.racing.sdk.is_none() {
            return;
        }
        let is_busy = !entry.calls.is_empty() && (entry.n + self.rules.seed).is_multiple_of(3);
        self.racing.is_known_blocked = false;
        entry.rules = DROPPING_RULES;
        entry.blocked = self.has_read && !self.racing.is_behind && !is_busy && self.owes_entry();
        self.racing.is_known_blocked = entry.blocked;
        self.racing.has_signal &= !entry.blocked;
    }
}
