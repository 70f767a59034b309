//! Random programs through lost workers, crashes, suspensions, pauses, cancels, retries and forks. No effect may happen
//! twice, no function may hang, and one that is deterministic must never be held. No answer of a model may be paid twice,
//! no budget be passed, and no message of a thread be delivered twice.

mod drops;
mod forks;
mod from;
mod publications;

use self::drops::Seen;
use super::client::{Asking, ModelRules};
use super::function::races::Sdk;
use super::function::{Function, GIVEN_UP};
use super::inbox::{looks, open_turn, run_of};
use super::*;
use crate::replay::Options;
use crate::run::{Gathered, Gathering, Hold, InboxMessage};
use crate::workflow::RaisedKind;

/// A generator of numbers (SplitMix64).
pub(super) struct Dice(pub(super) u64);

impl Dice {
    pub(super) fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((mixed ^ (mixed >> 31)) % bound as u64).unwrap()
    }
}

/// The program and its SDK.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rules {
    pub(super) seed: u64,
    /// Whether inputs differ from attempt to attempt.
    pub(super) has_nonces: bool,
    /// Whether inputs depend on how many calls of other branches have ended before.
    pub(super) has_races: bool,
    /// Whether every other attempt runs a second version, whose first branch begins with an approval. It is always rejected.
    pub(super) has_versions: bool,
    /// Whether the run is told what is unreached.
    pub(super) has_guard: bool,
    /// Whether ends are handed over in their recorded order.
    pub(super) keeps_order: bool,
    /// Set if it asks a model before each call, under a tight budget.
    pub(super) models: Option<ModelRules>,
    /// Set if it is a turn of a thread, and has inbox calls.
    pub(super) line: Option<Line>,
    /// Set if its calls race with others and with signals, and the losers are dropped.
    pub(super) drops: Option<Sdk>,
}

/// How the line of a thread offers its messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Line {
    /// Each under the id of its run.
    Sound,
    /// Under a new id at each look, so that the turn cannot tell which it has.
    Forgetful,
}

/// What has gone wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wrong {
    Twice,
    Held,
    PaidTwice,
    Overshoot,
    Unapproved,
    DeliveredTwice,
    SignalLost,
    SignalReadTwice,
    SignalKeptBack,
    BeganUnderDrop,
    NotCleanedUp,
}

pub(super) struct World {
    pub(super) flow: Flow,
    rules: Rules,
    dice: Dice,
    /// How many more faults may happen.
    faults: usize,
    pub(super) functions: BTreeMap<(StepIndex, Attempt), Function>,
    tasks: Vec<StartStep>,
    /// The looks into the line that have no response yet, and how many messages have been sent.
    looks: Vec<Gathering>,
    sent: u8,
    /// The key under which the effect of each label stands.
    effects: BTreeMap<String, String>,
    /// The label of the request with each ticket.
    pub(super) labels: BTreeMap<u64, String>,
    /// The labels of the requests that a model has answered.
    pub(super) paid: BTreeSet<String>,
    seen: Seen,
    /// Whether its retries name a call in `from`.
    redoes: bool,
    pub(super) wrong: Option<Wrong>,
}

fn entry_command(task: (StepIndex, Attempt), entry: WorkflowEntry, room: usize) -> Command {
    let mut command = Command::from(entry_input(task.0, task.1, Entry::default(), room));
    if let Command::Entry(sent) = &mut command {
        sent.entry = entry;
    }
    command
}

impl World {
    fn new(flow: Flow, rules: Rules, faults: usize) -> Self {
        let (functions, effects, dice) = (BTreeMap::new(), BTreeMap::new(), Dice(!rules.seed));
        let mut world = Self {
            flow,
            rules,
            dice,
            faults,
            functions,
            tasks: Vec::new(),
            looks: Vec::new(),
            sent: 0,
            effects,
            labels: BTreeMap::new(),
            paid: BTreeSet::new(),
            seen: Seen::default(),
            redoes: false,
            wrong: None,
        };
        world.flow.is_checked = false;
        world.follow();
        world
    }

    /// Hands out what the last turn has started, and takes away what it has ended.
    fn follow(&mut self) {
        self.check_turn();
        self.follow_requests();
        let (turn, run) = (&self.flow.last, &self.flow.bench.run);
        self.looks.extend(looks(turn).cloned());
        for start in starts(turn) {
            match run.is_code(start.step) {
                true => {
                    _ = self.functions.insert(
                        (start.step, start.attempt),
                        Function::new(start, self.rules, self.paid.clone()),
                    )
                }
                false => self.tasks.push(start.clone()),
            }
        }
        self.tasks
            .retain(|task| run.check_current(task.step, task.attempt).is_ok());
        self.functions
            .retain(|(code, attempt), _| run.over_reason(*code, *attempt).is_none());
        for task in &turn.news {
            self.functions.get_mut(task).unwrap().has_news = true;
        }
        if turn
            .effects
            .iter()
            .any(|effect| matches!(effect, Effect::AbortStep { .. }))
            && run.phase == Phase::Cancelling
        {
            let aborted = run
                .running_calls()
                .map(|(step, state)| Input::StepReported {
                    step,
                    attempt: state.attempt,
                    outcome: Outcome::Aborted,
                    duration_us: 0,
                });
            self.turn(Vec::from_iter(aborted));
        }
    }

    pub(super) fn turn(&mut self, inputs: impl IntoIterator<Item = Input>) -> Option<Answer> {
        self.command(inputs.into_iter().map(Command::from).collect())
    }

    fn command(&mut self, mut commands: Vec<Command>) -> Option<Answer> {
        for command in &mut commands {
            if let Command::Entry(entry) = command
                && self.has_edits()
            {
                entry.code_version = Some(entry.attempt.to_string().into());
            }
        }
        self.flow.try_commands(commands);
        let answer = self.flow.last.answers.pop();
        self.follow();
        answer
    }

    pub(super) fn has_edits(&self) -> bool {
        self.rules.models.is_some_and(|it| it.edits.is_some())
    }

    pub(super) fn has_fault(&mut self, one_in: usize) -> bool {
        let has_fault = self.faults > 0 && self.dice.below(one_in) == 0;
        self.faults -= usize::from(has_fault);
        has_fault
    }

    /// A repeat under the same key has no further effect.
    fn have_effect(&mut self, label: &str, key: &str) {
        if self
            .effects
            .insert(label.to_owned(), key.to_owned())
            .is_some_and(|before| before != key)
        {
            self.wrong.get_or_insert(Wrong::Twice);
        }
    }

    fn work_on_task(&mut self) {
        let task = self.tasks.swap_remove(self.dice.below(self.tasks.len()));
        if let Some(rules) = self.rules.models.filter(|_| task.proxied.is_some()) {
            let outcome = self.provide(&task, rules);
            self.turn([self.flow.bench.report(task.address.as_str(), outcome)]);
            return;
        }
        let label = task.input.to_value()["id"].as_str().unwrap().to_owned();
        match task.tool.as_str() {
            "orders.refund" => _ = self.effects.remove(&label),
            _ => self.have_effect(
                &label,
                &task
                    .address
                    .idempotency_key(self.flow.bench.run.id, None, task.round),
            ),
        }
        self.turn([Input::StepReported {
            step: task.step,
            attempt: task.attempt,
            outcome: ok(&json!(label)),
            duration_us: 1,
        }]);
    }

    /// Responds to a look, however old it is, and sometimes once more later.
    fn work_on_look(&mut self) {
        let look = self.looks.swap_remove(self.dice.below(self.looks.len()));
        if self.has_fault(8) {
            self.looks.push(look.clone());
        }
        self.sent += u8::from(self.dice.below(2) == 0);
        let (now, mut found) = (self.flow.bench.now, Vec::new());
        for number in 1..=self.sent {
            let run = match self.rules.line {
                Some(Line::Forgetful) => RunId::from_time(self.flow.bench.run.seq.0, [number; 10]),
                Some(Line::Sound) | None => run_of(number),
            };
            if !look.delivered.contains(&run) {
                let input = Json::from_value(&json!(number));
                look.add(&mut found, InboxMessage::new(run, input, now));
            }
        }
        let next = look.next_look(&found, now);
        let gathered = next.map_or(Gathered::Messages(found), Gathered::Later);
        self.turn([Input::Gathered(look.step, look.attempt, gathered)]);
    }

    /// Whether the calls that the functions have not given up have a message twice. They have all that count as delivered.
    fn has_message_twice(&self) -> bool {
        let (run, mut got) = (&self.flow.bench.run, Vec::new());
        for step in (0..run.steps.len()).map(StepIndex::from_position) {
            let name = run.recorded_call(step).and_then(|it| it.name.as_deref());
            // An inner workflow that a drop has cut off gives its messages back.
            let is_cut_off = run.outward_steps(step).any(|it| run.is_cut_off(it));
            let is_given_up = name == Some(GIVEN_UP) || is_cut_off;
            let is_read = run.is_inbox(step) && !is_given_up;
            let is_attached = run.find(&run.name_of(step)) == Some(step);
            if let Some(output) = run.output(step).filter(|_| is_read && is_attached) {
                let output = self.flow.bench.store.read(output).to_value();
                got.extend(output.as_array().unwrap().iter().cloned());
            }
        }
        let each = |member: &str| BTreeSet::from_iter(got.iter().map(|it| it[member].to_string()));
        let delivered = run.delivered_messages().into_iter();
        let delivered = BTreeSet::from_iter(delivered.map(|run| json!(run).to_string()));
        assert_eq!(each("run_id"), delivered, "{:?}", self.rules);
        each("input").len() < got.len()
    }

    fn work_on_function(&mut self, task: (StepIndex, Attempt)) {
        if self.send_requests(task) {
            return;
        }
        let errors = [
            (RaisedKind::Transient, "later"),
            (RaisedKind::Permanent, "handled"),
            (RaisedKind::Permanent, "fatal"),
        ];
        // Without the order, a retry could meet the same fatal error for ever.
        let kinds = if self.rules.keeps_order { 3 } else { 2 };
        let error = self.has_fault(8).then(|| errors[self.dice.below(kinds)]);
        let (suspend, is_repeated, room) = (
            self.dice.below(6) == 0,
            self.dice.below(8) == 0,
            self.dice.below(2_000),
        );
        let function = self.functions.get_mut(&task).unwrap();
        let suspend = suspend && function.is_idle() && function.bodies.is_empty();
        if !function.bodies.is_empty() && self.dice.below(2) == 0 {
            let (start, label) = function
                .bodies
                .swap_remove(self.dice.below(function.bodies.len()));
            // A service that has carried a request out does not refuse its repeat. The next key would be a new one.
            let is_repeat = self.effects.get(&label) == Some(&start.key);
            let error = error.filter(|(_, message)| !is_repeat || *message != "fatal");
            function.report(&start, error);
            return if error.is_none() {
                self.have_effect(&label, &start.key)
            };
        }
        if function.is_idle() && !function.has_news && !suspend {
            return;
        }
        // The order matters only in a replay behind several ends, which is when most faults are used up.
        let suspend = suspend && (self.faults > 0 || !self.rules.keeps_order);
        let entry = entry_command(task, function.take_entry(suspend), room);
        let answer = self.send_entry(task, entry, is_repeated);
        if let Some(function) = self.functions.get_mut(&task) {
            assert!(function.take_answer(answer));
        }
    }

    fn disturb(&mut self) {
        let function = self.functions.keys().nth(self.dice.below(2)).copied();
        let end = |outcome| {
            function.map(|(step, attempt)| Input::StepReported {
                step,
                attempt,
                outcome,
                duration_us: 0,
            })
        };
        match self.dice.below(7) {
            0 | 1 => _ = self.turn(end(Outcome::Lost)),
            2 => {
                let lost = function.map(|(step, at)| Command::LostAmongSuspects(step, at));
                self.command(Vec::from_iter(lost));
            }
            3 => _ = self.turn(end(Outcome::Released)),
            4 => {
                assert_eq!(self.flow.bench.replayed(), self.flow.bench.run);
                self.flow.crash();
                self.looks.clear();
                for function in self.functions.values_mut() {
                    function.repeat_requests(|asking| matches!(asking, Asking::Sent(_)));
                }
                self.follow();
            }
            5 => _ = self.turn([Input::Control(Control::Pause)]),
            _ => _ = self.turn([Input::Cancel]),
        }
    }

    /// Does what only a person or time can. Returns whether there was something.
    fn help(&mut self) -> bool {
        let run = &self.flow.bench.run;
        let asking = run
            .open_waits()
            .find(|(step, _)| matches!(run.hold(*step), Some(Hold::Approval | Hold::Raise(..))));
        let signals = self.signal_waits();
        let is_question = |step| run.is_wait(step) && signals.iter().all(|(it, _)| *it != step);
        let question = run.open_waits().find(|(step, _)| is_question(*step));
        let input = if run.is_paused() {
            Input::Control(Control::Resume)
        } else if run.queued_for_thread().is_some() {
            Input::AdmitTurn(run.round, Box::default())
        } else if run.status().is_reopenable() {
            // A person has checked them, and takes their effects back.
            let unknown = Vec::from_iter(run.unknown_outcomes());
            self.effects.retain(|label, _| {
                !unknown
                    .iter()
                    .any(|step| step.as_str().contains(&format!(".{label}.")))
            });
            if self.retries_from_a_call(&unknown) {
                return true;
            }
            let budget = self.rules.models.map(|_| json!({"tokens": 1_500}));
            retry(json!({"repeat": unknown, "budget": budget}))
        } else if let Some((step, _)) = asking {
            answer(&run.name_of(step), json!({"approved": true}))
        } else if let Some((step, _)) = question {
            answer(&run.name_of(step), json!({"approved": false}))
        } else if self.sends_awaited() {
            return true;
        } else if let Some(at) = self.flow.bench.run.wake_at() {
            self.flow.bench.now = at.max(self.flow.bench.now);
            Input::TimerFired
        } else {
            return false;
        };
        self.turn([input]);
        true
    }

    /// Whether the first branch has made a new call with an effect once its approval was asked for.
    fn has_passed_approval(&self) -> bool {
        let calls = self
            .flow
            .bench
            .records
            .iter()
            .filter_map(|record| match &record.event {
                Event::CallAdded(call) => Some(call),
                _ => None,
            });
        let mut later = calls.skip_while(|call| call.target.as_str() != "approval");
        later.any(|call| call.step.starts_with("w0_"))
    }

    /// Goes on until the run has completed or is held.
    fn finish(&mut self) {
        self.go_on();
        publications::check(&self.flow, self.rules);
    }

    fn go_on(&mut self) {
        for _ in 0..2_000 {
            let run = &self.flow.bench.run;
            if let Some(divergence) = run.open_waits().find_map(|(step, _)| run.divergence(step)) {
                // All branches call the same tool, so an unknown outcome of one holds the others.
                let is_for_unknown = divergence.call.is_some()
                    && !divergence.may_keep
                    && !divergence.reason.contains("was skipped");
                // After undos, calls may end in another order than those behind them have seen.
                let has_undone = self
                    .flow
                    .bench
                    .records
                    .iter()
                    .any(|record| record.event == Event::StepUndoing);
                let may_differ = self.rules.has_nonces || self.rules.has_versions;
                let is_needless = !may_differ && !has_undone && !is_for_unknown;
                self.wrong = self.wrong.or(is_needless.then_some(Wrong::Held));
                return;
            } else if run.status() == RunStatus::Completed
                || run.is_replay() && run.status().is_ended()
                // A retry is meant to use the new prompt.
                || self.has_edits() && run.round.0 > 1
                || self.wrong == Some(Wrong::Overshoot)
                || self.wrong.is_some() && self.rules.drops.is_some()
            {
                return;
            }
            let busy = self.functions.iter().filter(|(_, function)| {
                !function.is_idle() || function.has_news || !function.bodies.is_empty()
            });
            let is_quiet = busy.count() == 0 && self.tasks.is_empty() && self.looks.is_empty();
            let function = self
                .functions
                .keys()
                .nth(self.dice.below(self.functions.len() + 1))
                .copied();
            let idle = self
                .functions
                .keys()
                .next_back()
                .filter(|_| is_quiet && run.is_replay());
            if let Some(task) = idle.copied() {
                let entry = self.functions.get_mut(&task).unwrap().take_entry(true);
                self.command(vec![entry_command(task, entry, usize::MAX)]);
            } else if self.has_fault(15) {
                self.disturb();
            } else if self.sends_unasked() {
                continue;
            } else if is_quiet && self.dice.below(2) == 0 || self.dice.below(10) == 0 {
                if is_quiet {
                    self.check_waits();
                }
                assert!(
                    self.help() || !is_quiet,
                    "{:?} hangs:\n{}",
                    self.rules,
                    self.flow.story()
                );
            } else if !self.looks.is_empty() && self.dice.below(3) == 0 {
                self.work_on_look();
            } else if let Some(task) = function {
                self.work_on_function(task);
            } else if !self.tasks.is_empty() {
                self.work_on_task();
            }
        }
        panic!("{:?} goes on and on:\n{}", self.rules, self.flow.story());
    }
}

/// No replay has an effect, whether it runs the same program or another one. The same one pays nothing, and has the result
/// of its source.
fn check_replays(source: &mut World) {
    let mut replay = |rules: Rules, options: &Options| {
        let mut replay = World::new(source.flow.replay(options), rules, 0);
        replay.finish();
        let mut tools = replay.flow.bench.records.iter().filter_map(|record| {
            let (run, (step, _)) = (&replay.flow.bench.run, record.step?);
            let is_call =
                run.definition(step)?.is_call() && !run.is_code(step) && !run.is_proxied(step);
            let is_entered = || run.definition(step).is_some_and(Step::is_pure);
            (matches!(record.event, Event::StepStarted { .. }) && is_call && !is_entered())
                .then_some(step)
        });
        assert_eq!((tools.next(), replay.effects.len()), (None, 0), "{rules:?}");
        assert!(replay.flow.bench.run.status().is_ended(), "{rules:?}");
        replay
    };
    let rules = source.rules;
    let other = Rules {
        seed: rules.seed + 1,
        ..rules
    };
    replay(other, &Options::default());
    replay(other, &super::super::replays::with_next());
    let mut same = replay(rules, &Options::default());
    let (before, after) = (&source.flow.bench, &same.flow.bench);
    // Clean-ups do not count, since no call of the function follows them.
    let mut events = before.records.iter().map(|record| &record.event);
    let has_undone = events.any(|event| *event == Event::StepUndoing)
        && events.any(|event| matches!(event, Event::RunReopened { .. }));
    // A replay has none of the crashes that have ended a function, so it gets to calls that its source has not made.
    let is_poisoned = |event: &Event| matches!(event, Event::StepFailed { error, .. } if error.kind == ErrorKind::Poisoned);
    let has_poisoned = before.records.iter().any(|it| is_poisoned(&it.event));
    let is_beyond = has_poisoned && after.error().contains("the source has no result");
    if !rules.has_nonces && !has_undone && !is_beyond {
        let result = |bench: &Bench| {
            bench
                .run
                .result
                .as_ref()
                .map(|result| bench.store.read(result))
        };
        assert_eq!(
            (result(after), same.paid.len()),
            (result(before), 0),
            "{rules:?}:\n{}\nits replay:\n{}",
            source.flow.story(),
            same.flow.story()
        );
        if rules.drops == Some(Sdk::Dropping) {
            assert_eq!(
                same.flow.bench.outcomes(),
                source.flow.bench.outcomes(),
                "{rules:?}:\n{}\nits replay:\n{}",
                source.flow.story(),
                same.flow.story()
            );
        }
    }
}

/// Runs one program, and forks and replays it if it has completed.
fn run(rules: Rules) -> Option<Wrong> {
    // Half of the runs store nearly all values apart.
    let inline_bytes = if rules.seed.is_multiple_of(2) {
        16
    } else {
        1 << 10
    };
    let limits = Limits {
        inline_bytes,
        parallel_steps: 2,
        ..Limits::default()
    };
    let mut plan = order(json!({}));
    if rules.models.is_some() {
        let action = if rules.seed.is_multiple_of(3) {
            "fail"
        } else {
            "ask"
        };
        plan["budget"] = json!({"tokens": 2_300, "on_exhausted": action});
    }
    let flow = match rules.line {
        Some(_) => open_turn(&plan, limits, None),
        None => Flow::of(&plan, limits),
    };
    let mut world = World::new(flow, rules, 6);
    world.seen.is_source = true;
    world.finish();
    if world.flow.bench.run.result.is_some() && world.has_message_twice() {
        return Some(Wrong::DeliveredTwice);
    } else if world.has_edits() {
        if world.wrong.is_some() {
            eprintln!("{}", world.flow.story());
        }
        return world.wrong;
    } else if rules.has_versions && world.wrong.is_none() {
        return world.has_passed_approval().then_some(Wrong::Unapproved);
    }
    let has_result = world.flow.bench.run.result.is_some();
    if has_result && world.wrong.is_none() && !rules.has_nonces && rules.keeps_order {
        forks::check(&mut world);
    }
    if world.wrong.is_none()
        && world.flow.bench.run.result.is_some()
        && rules.has_guard
        && rules.keeps_order
    {
        check_replays(&mut world);
    }
    if world.wrong.is_some() {
        eprintln!("{}", world.flow.story());
    }
    world.wrong
}

fn rules(seed: u64) -> Rules {
    Rules {
        seed,
        has_nonces: seed.is_multiple_of(5),
        has_races: false,
        has_versions: false,
        has_guard: true,
        keeps_order: true,
        models: None,
        line: None,
        drops: None,
    }
}

#[test]
#[ignore = "slow"]
fn random_programs_end_and_have_no_effect_twice() {
    for rules in (0..30).map(rules) {
        assert_eq!(run(rules), None, "{rules:?}");
    }
}

#[test]
fn without_the_guard_an_effect_happens_twice() {
    let mut all = (0..50).map(|seed| Rules {
        has_nonces: true,
        has_guard: false,
        ..rules(seed)
    });
    assert!(all.any(|rules| run(rules) == Some(Wrong::Twice)));
}

fn in_thread(seed: u64, line: Line) -> Rules {
    Rules {
        has_nonces: false,
        line: Some(line),
        ..rules(seed)
    }
}

#[test]
#[ignore = "slow"]
fn programs_with_inbox_calls_get_no_message_twice() {
    for rules in (0..20).map(|seed| in_thread(seed, Line::Sound)) {
        assert_eq!(run(rules), None, "{rules:?}");
    }
    let mut forgetful = (0..30).map(|seed| in_thread(seed, Line::Forgetful));
    assert!(forgetful.any(|rules| run(rules) == Some(Wrong::DeliveredTwice)));
}

fn with_versions(seed: u64, has_guard: bool) -> Rules {
    Rules {
        has_nonces: false,
        has_versions: true,
        has_guard,
        ..rules(seed)
    }
}

#[test]
fn a_version_without_the_approval_makes_no_call_behind_it() {
    for rules in (0..100).map(|seed| with_versions(seed, true)) {
        assert_eq!(run(rules), None, "{rules:?}");
    }
}

#[test]
fn without_the_guard_a_version_passes_the_approval() {
    assert!((0..100).any(|seed| run(with_versions(seed, false)) == Some(Wrong::Unapproved)));
}

fn with_races(seed: u64) -> Rules {
    Rules {
        has_nonces: false,
        has_races: true,
        ..rules(seed)
    }
}

#[test]
#[ignore = "slow"]
fn a_program_with_races_is_not_held() {
    for rules in (0..30).map(with_races) {
        assert_eq!(run(rules), None, "{rules:?}");
    }
}

#[test]
fn without_the_recorded_order_a_program_with_races_is_held() {
    let mut all = (0..30).map(|seed| Rules {
        keeps_order: false,
        ..with_races(seed)
    });
    assert!(all.any(|rules| run(rules) == Some(Wrong::Held)));
}

fn with_models(seed: u64, has_clock_rule: bool, obeys_limit: bool) -> Rules {
    Rules {
        has_nonces: false,
        models: Some(ModelRules {
            has_clock_rule,
            obeys_limit,
            edits: None,
            has_fallback: false,
        }),
        ..rules(seed)
    }
}

#[test]
#[ignore = "slow"]
fn programs_with_models_pay_no_answer_twice_and_keep_their_budgets() {
    for rules in (0..20).map(|seed| with_models(seed, true, true)) {
        assert_eq!(run(rules), None, "{rules:?}");
    }
}

fn with_edits(seed: u64, by_conversation: bool) -> Rules {
    let mut rules = with_models(seed, true, true);
    rules.models.as_mut().unwrap().edits = Some(by_conversation);
    rules
}

#[test]
#[ignore = "slow"]
fn programs_with_edited_prompts_pay_no_answer_twice() {
    for rules in (0..60).map(|seed| with_edits(seed, true)) {
        assert_eq!(run(rules), None, "{rules:?}");
    }
    let mut by_clock = (0..30).map(|seed| with_edits(seed, false));
    assert!(by_clock.any(|rules| run(rules) == Some(Wrong::PaidTwice)));
}

fn with_fallback(mut rules: Rules) -> Rules {
    rules.models.as_mut().unwrap().has_fallback = true;
    rules
}

#[test]
#[ignore = "slow"]
fn programs_with_a_fallback_pay_no_answer_twice() {
    let plain = (0..10).map(|seed| with_models(seed, true, true));
    for rules in plain
        .chain((0..20).map(|seed| with_edits(seed, true)))
        .map(with_fallback)
    {
        assert_eq!(run(rules), None, "{rules:?}");
    }
}

#[test]
fn without_the_clock_rule_an_answer_is_paid_twice() {
    let mut all = (0..30).map(|seed| with_models(seed, false, true));
    assert!(all.any(|rules| run(rules) == Some(Wrong::PaidTwice)));
}

#[test]
fn without_the_limit_of_the_answer_a_budget_is_passed() {
    let mut all = (0..30).map(|seed| with_models(seed, true, false));
    assert!(all.any(|rules| run(rules) == Some(Wrong::Overshoot)));
}

#[test]
fn a_call_that_a_cancel_has_cut_off_has_no_second_effect_after_the_retry() {
    // A step, and a workflow that has sent a mail.
    assert_eq!(run(rules(445)), None);
    assert_eq!(run(rules(730)), None);
}

#[test]
fn a_replay_gets_the_recorded_answers_of_models_before_a_later_error() {
    assert_eq!(run(with_models(763, true, true)), None);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long: takes minutes"]
    fn many_random_programs() {
        for rules in (30..2_000).map(rules) {
            assert_eq!(run(rules), None, "{rules:?}");
        }
    }

    #[test]
    #[ignore = "long: takes minutes"]
    fn many_programs_with_inbox_calls() {
        for rules in (20..400).map(|seed| in_thread(seed, Line::Sound)) {
            assert_eq!(run(rules), None, "{rules:?}");
        }
    }

    #[test]
    #[ignore = "long: takes minutes"]
    fn many_programs_with_models() {
        for rules in (20..400).map(|seed| with_models(seed, true, true)) {
            assert_eq!(run(rules), None, "{rules:?}");
        }
    }

    #[test]
    #[ignore = "long: takes minutes"]
    fn many_programs_with_a_fallback() {
        let both = |seed| [with_models(seed, true, true), with_edits(seed, true)];
        for rules in (10..200).flat_map(both).map(with_fallback) {
            assert_eq!(run(rules), None, "{rules:?}");
        }
    }
}
