//! Values that are stored apart. Unless a test chooses otherwise, the bench keeps none in memory after a turn, so
//! that every use of one has to load it.

use super::growth::result;
use super::*;
use crate::payload::{Fragment, Payload, PayloadHash, fragments};
use crate::run::view::ValueBudget;
use crate::run::{Signal, SignalKind, SignalTo};

/// The payloads of a bench.
#[derive(Default)]
pub(super) struct Store {
    payloads: BTreeMap<PayloadHash, Json>,
    /// How often the run has asked for payloads.
    pub(super) loads: usize,
    /// Whether the run keeps in memory what it has room for.
    pub(super) is_caching: bool,
}

impl Store {
    pub(super) fn read(&self, value: &Json) -> Json {
        let text = |fragment| match fragment {
            Fragment::Text(text) => text,
            Fragment::Stored(payload) => self.payloads[&payload.hash].as_str(),
        };
        let text: String = fragments(value).into_iter().map(text).collect();
        assert_eq!(text.len(), value.size());
        Json::from_trusted(text)
    }

    pub(super) fn load(&mut self, references: &[Json]) -> Input {
        self.loads += 1;
        let load = |reference: &Json| Payload {
            hash: reference.reference().unwrap().hash,
            value: self.read(reference),
        };
        Input::Loaded(references.iter().map(load).collect())
    }
}

impl Bench {
    /// A turn and those that bring it payloads, as one.
    pub(super) fn turn_with_loads(
        &mut self,
        inputs: Vec<Command>,
    ) -> (Turn, Vec<Result<(), Rejected>>) {
        self.run.use_catalog(agents::SHOP.clone());
        let unnamed = inputs.iter().map(|command| (None, command.clone()));
        let (mut turn, mut answers) = self.run.take_turn(unnamed, self.now, &self.limits);
        for Payload { hash, value } in self.run.new_payloads(&turn.records) {
            self.store.payloads.insert(hash, value);
        }
        let is_load = |effect: &mut Effect| matches!(effect, Effect::Load(_));
        let load = turn.effects.extract_if(.., is_load).next();
        if let Some(Effect::Load(references)) = load {
            let asked = inputs.into_iter().zip(&mut answers);
            let (mut again, open): (Vec<_>, Vec<_>) = asked
                .filter(|(_, answer)| **answer == Err(Rejected::NotLoaded))
                .unzip();
            assert!(again.iter().all(|input| self.run.may_read_payload(input)));
            again.insert(0, self.store.load(&references).into());
            let (next, later) = self.turn_with_loads(again);
            for (answer, later) in open.into_iter().zip(&later[1..]) {
                *answer = later.clone();
            }
            turn.records.extend(next.records);
            turn.effects.extend(next.effects);
            turn.answers.extend(next.answers);
            turn.news.extend(next.news);
            turn.proxied.extend(next.proxied);
            turn.eager |= next.eager;
        }
        if !self.store.is_caching {
            self.run.live.payloads.clear();
        }
        (turn, answers)
    }

    /// The journal with each reference replaced by its value.
    pub(super) fn records_with_values(&self) -> Vec<Record> {
        let mut records = self.records.clone();
        for value in records
            .iter_mut()
            .filter_map(|record| record.event.value_mut())
        {
            *value = self.store.read(value);
        }
        records
    }

    /// Runs a plan to its end; each call returns its input.
    fn echo_all(&mut self, plan: &Value) {
        let turn = self.start(plan);
        self.finish_with(&turn, |start| Outcome::Completed(start.input.clone()));
    }
}

fn large(letter: &str) -> String {
    letter.repeat(20_000)
}

#[test]
fn stores_equal_values_once() {
    let mut bench = Bench::empty();
    bench.echo_all(&json!({"steps": [
        {"id": "a", "tool": "echo", "input": {"text": "${'x' * 20000}"}},
        {"id": "b", "tool": "echo", "input": {"text": "${steps.a.output.text}"}},
    ]}));
    assert_eq!(result(&bench), json!({"text": large("x")}));
    assert_eq!(bench.store.payloads.len(), 1);
    assert_eq!(bench.run.payload_bytes(), 20_011);
    assert!(bench.run.bytes() < 2_000);
}

#[test]
fn loads_nothing_that_no_expression_reads() {
    let mut bench = Bench::started(&echoes(&[("a", &[]), ("b", &["a"])]));
    bench.turn([bench.report("a", ok(&json!(large("x"))))]);
    bench.crash();
    bench.complete("b");
    assert_eq!(bench.run.status(), RunStatus::Completed);
    assert_eq!(bench.store.loads, 0);
}

#[test]
fn loads_all_payloads_of_an_input_together() {
    let all = json!({"all": ["${steps.a.output}", "${steps.b.output}", "${steps.c.output | default(0)}"]});
    let plan = echoes(&[
        ("a", &[]),
        ("b", &[]),
        ("c", &[]),
        ("d", &[]),
        ("join", &["d"]),
    ]);
    let mut bench = Bench::started(&with(plan, &[("join", json!({"input": all}))]));
    for id in ["a", "b", "c"] {
        bench.turn([bench.report(id, ok(&json!(large(id))))]);
    }
    let turn = bench.complete("d");
    let input = starts(&turn).next().unwrap().input.to_value();
    assert_eq!(input, json!({"all": [large("a"), large("b"), large("c")]}));
    assert_eq!(bench.store.loads, 1);
}

#[test]
fn decides_a_poll_only_with_the_payload_in_its_condition() {
    let poll = json!({"until": "output == steps.a.output[0] | default('none')"});
    let mut bench = Bench::started(&with(echoes(&[("a", &[]), ("b", &["a"])]), &[("b", poll)]));
    bench.turn([bench.report("a", ok(&json!(large("x"))))]);
    let turn = bench.turn([bench.report("b", ok(&json!("x")))]);
    assert_eq!(names(&turn), ["step_completed", "run_completed"]);
}

#[test]
fn joins_the_outputs_of_nested_loops_in_order() {
    let mut bench = Bench::empty();
    bench.echo_all(
        &json!({"input": {"rows": [[large("a"), "b"], [], [large("c")]]}, "steps": [
            {"id": "row", "for_each": "${input.rows}", "steps": [
                {"id": "cell", "for_each": "${item}", "tool": "echo", "input": {"v": "${item}"}},
            ]},
        ]}),
    );
    let rows = json!([[{"v": large("a")}, {"v": "b"}], [], [{"v": large("c")}]]);
    assert_eq!(result(&bench), rows);
}

#[test]
fn keeps_the_list_of_a_loop_in_memory_and_drops_the_rest() {
    let mut bench = Bench::empty();
    bench.store.is_caching = true;
    let items: Vec<String> = (0..40).map(|n| format!("{n:1000}")).collect();
    let turn = bench.start(&json!({"output": 0, "steps": [
        {"id": "each", "for_each": items, "max_parallel": 1, "tool": "http", "input": {"v": "${item}"}},
    ]}));
    bench.finish_with(&turn, |start| ok(&json!(start.input.as_str().repeat(100))));
    assert_eq!(bench.store.loads, 0);
    let in_memory = bench.run.new_payloads(&bench.records).len();
    assert!((2..15).contains(&in_memory), "{in_memory} of 41");
}

#[test]
fn fails_the_run_when_its_payloads_pass_their_limit() {
    let mut bench = Bench::limited(Limits {
        run_payload_bytes: 30_000,
        ..Limits::default()
    });
    bench.start(&echoes(&[("a", &[]), ("same", &[]), ("other", &[])]));
    for (id, letter) in [("a", "x"), ("same", "x"), ("other", "y")] {
        bench.turn([bench.report(id, ok(&json!(large(letter))))]);
    }
    assert!(
        bench
            .error()
            .starts_with("other: the payloads of the run would take 40004 bytes")
    );
    assert!(bench.error().contains("limits.run_payload_bytes"));
}

#[test]
fn refuses_to_load_more_than_fits_into_memory() {
    let mut bench = Bench::empty();
    let turn = bench.start(&json!({"steps": [
        {"id": "each", "for_each": "${range(70)}", "tool": "echo"},
        {"id": "all", "tool": "echo", "input": {"n": "${steps.each.output | length}"}},
    ]}));
    let output = ok(&json!("x".repeat(4 << 20)));
    bench.finish_with(&turn, |_| output.clone());
    assert!(
        bench
            .error()
            .starts_with("all: input: the expressions read"),
        "{}",
        bench.error()
    );
    assert_eq!(bench.store.loads, 0);
}

#[test]
fn treats_an_imitated_reference_as_an_ordinary_value() {
    let imitated = Payload::of(Json::from_value(&json!(large("x"))))
        .reference()
        .to_value();
    let read: Json = serde_json::from_str(&imitated.to_string()).unwrap();
    assert!(read.reference().is_none());
    let mut bench = Bench::empty();
    bench.echo_all(&json!({"steps": [{"id": "a", "tool": "echo", "input": imitated}]}));
    assert_eq!(result(&bench), imitated);
}

#[test]
fn takes_a_large_early_approval_once() {
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "a", "tool": "echo"},
        {"id": "ok", "depends_on": ["a"], "wait": {"approval": "Pay?"}},
    ]}));
    let approve = |letter| {
        Input::Signal(Box::new(Signal {
            to: SignalTo::Name("ok".into()),
            data: Signal::decision(true, Some(&large(letter))),
            by: None,
            key: None,
            kind: SignalKind::Any,
            sender: Default::default(),
        }))
    };
    bench.turn([approve("x")]);
    let (turn, answers) = bench.try_turn([approve("x"), approve("y")]);
    assert!(turn.records.is_empty());
    assert!(matches!(
        answers[..],
        [Ok(()), Err(Rejected::Answered { .. })]
    ));
    bench.complete("a");
    assert_eq!(result(&bench)["comment"], large("x"));
}

#[test]
fn a_full_response_admits_only_small_values() {
    let of_size = |bytes: usize| Json::from_trusted("1".repeat(bytes));
    let mut budget = ValueBudget::default();
    assert!(!budget.admits(&of_size((1 << 20) + 1)));
    assert!((0..32).all(|_| budget.admits(&of_size(1 << 20))));
    assert!(!budget.admits(&of_size(1025)));
    assert!(budget.admits(&of_size(1024)));
}
