//! Random programs whose calls race and whose losers are dropped, with signals at any moment. Each signal is read once or
//! is unused, none is kept from a function that waits for it, nothing begins under a dropped call, and a completed run has
//! cleaned up.

use super::super::function::races::{CLEANED_MARK, NAMES, Sdk};
use super::*;
use crate::run::WaitReason;

/// How many signals a run gets without waiting for them.
const UNASKED: usize = 6;

/// What the senders of signals and the functions have seen.
#[derive(Debug, Default)]
pub(super) struct Seen {
    /// Whether the run is neither a fork nor a replay, so that all of its signals were sent to it.
    pub(super) is_source: bool,
    /// The signal that was sent last.
    sent: u64,
    accepted: BTreeSet<u64>,
    /// The signals that a function has read, although the run may not have heard of it.
    glimpsed: BTreeSet<u64>,
    /// The signals that a function has read before an entry that the run took as blocked, with their waits.
    read: BTreeMap<u64, (String, Arc<str>)>,
    /// The addresses of the dropped calls, with the round in which each was dropped.
    dropped: Vec<(String, u32)>,
}

impl Rules {
    /// Only some programs have clean-ups, so that the forks of the others must not make any call.
    pub(in super::super) fn has_clean_ups(self) -> bool {
        self.drops.is_some() && self.seed % 4 == 1
    }

    /// Whether each attempt reaches all earlier waits, and has the rules for drops.
    fn keeps_promises(self) -> bool {
        self.drops.is_some_and(|sdk| sdk != Sdk::Changing) && !self.has_nonces && !self.has_versions
    }
}

/// How many of these signals have the name at this position.
fn count<'a>(signals: impl IntoIterator<Item = &'a u64>, name: usize) -> usize {
    let has_name = |number: &&u64| **number % 2 == name as u64;
    signals.into_iter().filter(has_name).count()
}

impl World {
    fn send_signal(&mut self, name: usize) {
        let number = (2 * self.seen.accepted.len() + name) as u64;
        let to = SignalTo::Name(NAMES[name].into());
        self.seen.sent = number;
        self.turn([send(to, json!(number), SignalKind::Data)]);
    }

    /// Sometimes sends a signal that nobody may be waiting for. Returns whether it has.
    pub(super) fn sends_unasked(&mut self) -> bool {
        let may_send = self.rules.drops.is_some() && self.seen.is_source;
        let sends = may_send && self.seen.accepted.len() < UNASKED && self.dice.below(8) == 0;
        if sends {
            let name = self.dice.below(2);
            self.send_signal(name);
        }
        sends
    }

    /// The open waits for signals, with the positions of their names.
    pub(super) fn signal_waits(&self) -> Vec<(StepIndex, usize)> {
        let run = &self.flow.bench.run;
        let with_name = |(step, _)| {
            let name = run.recorded_call(step)?.name.as_deref()?;
            Some((step, NAMES.iter().position(|it| *it == name)?))
        };
        run.open_waits().filter_map(with_name).collect()
    }

    /// Sends a signal that a wait needs, unless a timer gets its turn. Returns whether it has.
    pub(super) fn sends_awaited(&mut self) -> bool {
        let waits = self.signal_waits();
        let Bench { run, now, .. } = &self.flow.bench;
        let soon = now.after(Duration::from_secs(3_600));
        let has_timer = run.wake_at().is_some_and(|at| at <= soon);
        let sends = !waits.is_empty() && (!has_timer || self.dice.below(2) == 0);
        if sends {
            let (_, name) = waits[self.dice.below(waits.len())];
            self.send_signal(name);
        }
        sends
    }

    /// Checks, while no function has anything to do, that none waits for a signal that is there.
    pub(super) fn check_waits(&mut self) {
        let run = &self.flow.bench.run;
        let is_kept_back = |(step, name): (StepIndex, usize)| {
            let code = run.code_of(run.parent_of(step).unwrap()).unwrap();
            let state = run.step(code).unwrap();
            let is_blocked = state.status == StepStatus::Running
                || state.wait_reason() == Some(WaitReason::Suspended);
            is_blocked && run.unused_signals().contains_key(NAMES[name])
        };
        if !run.is_paused() && self.signal_waits().into_iter().any(is_kept_back) {
            self.wrong.get_or_insert(Wrong::SignalKeptBack);
        }
    }

    /// Sends the entry of a function, perhaps twice, and notes its reads and drops if the run has taken it.
    pub(super) fn send_entry(
        &mut self,
        task: (StepIndex, Attempt),
        entry: Command,
        is_repeated: bool,
    ) -> Answer {
        let racing = &mut self.functions.get_mut(&task).unwrap().racing;
        let (read, losers) = (racing.read.clone(), std::mem::take(&mut racing.losers));
        let run = &self.flow.bench.run;
        let is_blocked = matches!(&entry, Command::Entry(it) if it.entry.blocked);
        let is_heard = run.phase == Phase::Running && !run.part_of(task.0).is_stopped;
        let (workflow, round) = (run.parent_of(task.0).unwrap(), run.round.0);
        if is_repeated {
            self.command(vec![entry.clone()]);
        }
        let answer = self.command(vec![entry]).unwrap();
        if !self.seen.is_source || !is_heard || !self.rules.keeps_promises() {
            return answer;
        }
        let run = &self.flow.bench.run;
        for (number, id) in read.into_iter().filter(|_| is_blocked) {
            let wait = (run.name_of(workflow), id);
            if *self.seen.read.entry(number).or_insert(wait.clone()) != wait {
                self.wrong.get_or_insert(Wrong::SignalReadTwice);
            }
        }
        let step_of = |id: &Arc<str>| Some(run.record(workflow)?.find(id)?.0);
        let dropped = losers.iter().filter_map(step_of);
        let dropped = dropped.map(|step| (format!("{}.", run.name_of(step)), round));
        self.seen.dropped.extend(dropped);
        answer
    }

    /// Checks the last turn, and the counts of signals behind it.
    pub(super) fn check_turn(&mut self) {
        // The answer to a question has the same event, but for its step.
        let is_signal = |it: &Record| it.step.is_none() && it.event.name() == "signal_received";
        if self.flow.last.records.iter().any(is_signal) {
            self.seen.accepted.insert(self.seen.sent);
        }
        if !self.seen.is_source || !self.rules.keeps_promises() {
            return;
        }
        let (run, seen) = (&self.flow.bench.run, &mut self.seen);
        let read = self.functions.values().flat_map(|it| &it.racing.read);
        seen.glimpsed.extend(read.map(|(number, _)| *number));
        seen.dropped.retain(|(_, round)| *round == run.round.0);
        for record in &self.flow.last.records {
            if let (Event::StepStarted { .. }, Some((step, _))) = (&record.event, record.step)
                && run.recorded_call(step).is_some()
                && let address = format!("{}.", run.name_of(step))
                && seen.dropped.iter().any(|(it, _)| address.starts_with(it))
            {
                self.wrong.get_or_insert(Wrong::BeganUnderDrop);
            }
        }
        for (position, name) in NAMES.into_iter().enumerate() {
            let unused = run.unused_signals().get(name).copied().unwrap_or(0);
            let accepted = count(&seen.accepted, position);
            if count(seen.read.keys(), position) + unused > accepted {
                self.wrong.get_or_insert(Wrong::SignalReadTwice);
            } else if run.status().is_ended() && count(&seen.glimpsed, position) + unused < accepted
            {
                self.wrong.get_or_insert(Wrong::SignalLost);
            }
        }
        let is_left = |label: &String| label.ends_with(CLEANED_MARK);
        if run.status() == RunStatus::Completed && self.effects.keys().any(is_left) {
            self.wrong.get_or_insert(Wrong::NotCleanedUp);
        }
    }
}

/// Most programs are deterministic. Others are turns of a thread, have two versions, or have inputs that never repeat.
fn with_drops(seed: u64, sdk: Sdk) -> Rules {
    let base = match seed % 7 {
        0 => in_thread(seed, Line::Sound),
        1 => with_versions(seed, true),
        2 => rules(seed),
        _ => with_races(seed),
    };
    Rules {
        drops: Some(sdk),
        ..base
    }
}

fn check(seeds: std::ops::Range<u64>, sdk: Sdk) {
    for rules in seeds.map(|seed| with_drops(seed, sdk)) {
        assert_eq!(run(rules), None, "{rules:?}");
    }
}

fn finds(sdk: Sdk, wrong: Wrong) -> bool {
    (0..100).any(|seed| run(with_drops(seed, sdk)) == Some(wrong))
}

#[test]
#[ignore = "slow"]
fn programs_with_drops_lose_no_signal_and_begin_nothing_under_a_drop() {
    check(0..20, Sdk::Dropping);
}

#[test]
#[ignore = "slow"]
fn an_sdk_may_change_its_rules_between_attempts() {
    check(0..10, Sdk::Changing);
}

#[test]
fn a_fork_does_not_read_a_signal_that_was_put_back() {
    check(179..180, Sdk::Dropping);
}

#[test]
fn a_fork_on_another_path_shows_the_values_of_its_own_calls() {
    check(185..186, Sdk::Dropping);
}

#[test]
fn without_drops_a_call_begins_under_a_loser() {
    assert!(finds(Sdk::WithoutDrops, Wrong::BeganUnderDrop));
}

#[test]
fn without_returns_a_signal_is_lost() {
    assert!(finds(Sdk::WithoutReturns, Wrong::SignalLost));
}

#[test]
fn a_function_that_never_blocks_gets_no_signal() {
    assert!(finds(Sdk::NeverBlocked, Wrong::SignalKeptBack));
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long: takes minutes"]
    fn many_programs_with_drops() {
        check(20..1_000, Sdk::Dropping);
        check(10..300, Sdk::Changing);
    }
}
