//! Transactions of a rewound run, which may have left rows under other references.

mod random;

use sha2::{Digest as _, Sha256};

use super::*;
use crate::run::Extent;

fn book(id: &str) -> Value {
    option(local(id, "book"), "transaction", json!(true))
}

fn row(reference: &str, result: Value) -> Value {
    json!({"reference": reference, "created_at": "noon", "result": result.to_string()})
}

fn rewound() -> Flow {
    let mut flow = Flow::new();
    flow.rewind(Extent::Certain);
    flow
}

/// The numbers of lost rows that an answer gives with the start of a call; `null` if the call need not check.
fn counts_in(answer: &Value, id: &str) -> Value {
    let mut record = answer["record"].as_array().into_iter().flatten();
    let terms = record.find(|item| item["id"] == format!(":start.{id}"));
    terms.map_or(Value::Null, |item| item["value"]["lost_rows"].clone())
}

impl Flow {
    /// Starts a call, and returns its [`counts_in`] the answer.
    #[track_caller]
    fn begins(&mut self, call: &Value) -> Value {
        let answer = self.say(json!({"calls": [call]}));
        assert_eq!(answer["start"][0]["id"], call["id"], "{}", self.story());
        counts_in(&answer, call["id"].as_str().unwrap())
    }

    fn step_of(&self, id: &str) -> StepIndex {
        let record = self.bench.run.record(self.bench.index("order"));
        record.unwrap().find(id).unwrap().0
    }

    /// Ends the running attempt of a call with these members of a result.
    fn ends(&mut self, id: &str, mut result: Value) {
        result["id"] = json!(id);
        result["attempt"] = json!(self.bench.run.last_attempt(self.step_of(id)));
        self.say(json!({"results": [result]}));
    }

    /// Reports that a transaction has no row. Returns whether a person is asked.
    fn misses(&mut self, id: &str, table: &str, rows: Value) -> bool {
        let missing = json!({"table": table, "rows": rows});
        self.ends(id, json!({"stopped": true, "missing_row": missing}));
        self.bench.run.was_asked_about(self.step_of(id))
    }

    /// Starts a transaction, which finds no row of its own. Returns whether a person is asked.
    fn asks_at(&mut self, id: &str, rows: Value) -> bool {
        assert!(self.begins(&book(id)).is_object());
        self.misses(id, "t", rows)
    }

    fn rule_on(&mut self, id: &str, data: Value) {
        let step = self.bench.run.name_of(self.step_of(id));
        self.turn([answer(&step, data)]);
    }

    /// The reference that a call of `order` has or will have.
    fn reference_for(&self, id: &str) -> String {
        let hash = Sha256::digest(format!("{}/{id}/0", self.reference("order")));
        format!("{:032x}", u128::from_be_bytes(*hash.first_chunk().unwrap()))
    }
}

#[test]
fn only_a_transaction_that_the_lost_time_can_have_reached_checks_its_table() {
    assert!(Flow::new().say(json!({"calls": [book("a")]}))["record"].is_null());
    for extent in [Extent::Resent, Extent::Possible, Extent::Certain] {
        let mut flow = Flow::new();
        flow.rewind(extent);
        assert_eq!(flow.begins(&book("a")), json!({}));
        assert_eq!(flow.begins(&local("b", "book")), Value::Null);
    }
    let mut flow = Flow::new();
    flow.say(json!({"calls": [{"id": "s", "wait": {"for": "2h"}}]}));
    flow.say(json!({"suspend": true}));
    flow.rewind(Extent::Certain);
    flow.pass(3_600);
    assert_eq!(flow.begins(&book("a")), Value::Null);
}

#[test]
fn a_table_without_lost_rows_is_searched_once_for_each_mark_and_costs_no_attempt() {
    let mut flow = rewound();
    assert!(!flow.asks_at("a", json!([])));
    flow.crash();
    assert_eq!(flow.begins(&book("a")), json!({"t": 0}));
    assert_eq!(flow.bench.run.last_attempt(flow.step_of("a")), Attempt(1));
    flow.ends("a", json!({}));
    flow.rewind(Extent::Certain);
    assert_eq!(flow.begins(&book("b")), json!({}));
}

#[test]
fn the_question_shows_the_lost_rows_and_outlasts_worker_and_node() {
    let mut flow = rewound();
    flow.run_local(book("a"));
    let lost = (1..=7).map(|number| row(&format!("lost{number}"), json!(number)));
    let known = row(&flow.reference_for("a"), json!("known"));
    assert!(flow.asks_at("b", [known].into_iter().chain(lost).collect()));
    flow.kill();
    flow.crash();
    assert!(!flow.makes(book("b")));
    let question = crate::run::view::outcome_question_view(&flow.bench.run, flow.step_of("b"));
    let question = serde_json::to_value(question).unwrap();
    assert_eq!(question["kind"], "outcome");
    let error = question["outcome"]["error"].as_str().unwrap();
    assert!(
        error.contains("repeat it: lost1 at noon, result 1; lost2"),
        "{error}"
    );
    assert!(error.ends_with("result 5; and 2 more"), "{error}");
}

#[test]
fn a_repeat_keeps_its_reference_and_is_not_asked_again_but_the_next_call_is() {
    let mut flow = rewound();
    assert!(flow.asks_at("a", json!([row("lost", json!(7))])));
    (flow.bench.run).watch_bodies(|| Arc::new(Body(true.into())));
    flow.rule_on("a", json!({"outcome": "repeat"}));
    for _ in 0..2 {
        flow.kill();
        assert_eq!(flow.begins(&book("a")), Value::Null);
    }
    assert_eq!(flow.reference("order.book.1"), flow.reference_for("a"));
    flow.ends("a", json!({}));
    assert!(flow.asks_at("b", Value::Null));
    flow.rule_on("b", json!({"outcome": "fail"}));
    assert_eq!(flow.status("order.book.2"), StepStatus::Failed);
    assert!(flow.asks_at("c", Value::Null));
    flow.rule_on("c", json!({"outcome": "assume", "output": 7}));
    flow.say(json!({"end": {}}));
    assert_eq!(flow.bench.run.status(), RunStatus::Completed);
}

#[test]
fn an_assumed_result_accounts_for_one_row_that_has_it_in_the_same_table() {
    let mut flow = rewound();
    let rows = json!([row("x", json!(7)), row("y", json!(7))]);
    flow.begins(&book("other"));
    assert!(flow.misses("other", "u", json!([row("z", json!(7))])));
    for (id, output, left) in [("a", 8, 2), ("b", 7, 1), ("c", 7, 0)] {
        assert!(flow.asks_at(id, rows.clone()));
        flow.rule_on(id, json!({"outcome": "assume", "output": output}));
        assert_eq!(flow.item(id)["output"], output);
        let next = book(&format!("after {id}"));
        assert_eq!(flow.begins(&next), json!({"t": left, "u": 1}));
    }
    flow.rewind(Extent::Certain);
    assert!(!flow.asks_at("d", rows));
}

#[test]
fn a_row_is_not_lost_once_its_call_has_begun() {
    let mut flow = rewound();
    let rows = json!([row(&flow.reference_for("b"), json!(1))]);
    assert!(flow.asks_at("a", rows));
    assert_eq!(flow.begins(&book("b")), json!({"t": 0}));
}

#[test]
fn a_transaction_waits_for_the_search_of_another() {
    let mut flow = rewound();
    flow.begins(&book("a"));
    assert!(!flow.asks_at("b", Value::Null) && !flow.makes(book("b")));
    assert!(flow.misses("a", "t", json!([row("lost", json!(1))])));
    flow.pass(1);
    assert!(flow.asks_at("b", Value::Null));
}

#[test]
fn a_transaction_that_has_only_searched_is_not_undone() {
    let other = json!({"id": "other", "tool": "http", "input": {"url": "http://bank.test"}});
    let plan = json!({"steps": [{"id": "order", "workflow": "order"}, other]});
    for is_stopped_first in [true, false] {
        let mut flow = Flow::of(&plan, Limits::default());
        flow.rewind(Extent::Possible);
        flow.begins(&undoable(book("a")));
        if is_stopped_first {
            flow.report("other", failed(ErrorKind::Permanent));
        }
        assert!(!flow.misses("a", "t", json!([])));
        if !is_stopped_first {
            flow.report("other", failed(ErrorKind::Permanent));
        }
        flow.say(json!({"suspend": true}));
        assert_eq!(
            flow.bench.run.status(),
            RunStatus::Failed,
            "{}",
            flow.story()
        );
        assert!(flow.bench.run.find("order.book.1:undo").is_none());
    }
}

#[test]
fn the_rows_of_undone_calls_their_undos_and_inner_calls_are_not_lost() {
    let (mut flow, mut references) = (Flow::new(), BTreeSet::new());
    for _ in 0..2 {
        flow.run_local(undoable(book("a")));
        flow.say(json!({"calls": [undoable(local("s", "outer"))]}));
        flow.run_local(member(book("b"), "parent", "s"));
        flow.ends("s", json!({}));
        flow.say(json!({"calls": [undoable(json!({"id": "w", "workflow": "child"}))]}));
        flow.say_as("order.child.1", json!({"calls": [book("c")]}));
        flow.say_as("order.child.1", json!({"results": [done("c")], "end": {}}));
        flow.raise();
        while let Some(undo) = flow.started().first().map(|it| (*it).to_owned()) {
            flow.report(&undo, ok(&json!(1)));
        }
        let run = &flow.bench.run;
        assert_eq!(run.status(), RunStatus::Failed, "{}", flow.story());
        let steps = (0..run.steps.len()).map(StepIndex::from_position);
        references.extend(steps.filter_map(|step| run.reference(step)));
        flow.turn([retry(json!({}))]);
    }
    assert!(references.len() >= 17, "{references:?}");
    flow.rewind(Extent::Certain);
    let rows = references.iter().map(|it| row(it, Value::Null));
    assert!(!flow.asks_at("a", rows.collect()), "{}", flow.story());
}
