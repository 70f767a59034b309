//! A map whose list changes between the attempts of its function.

use super::*;
use crate::event::FailedItem;
use crate::ids::Seq;
use crate::run::{CallerWait, Report};
use crate::workflow::Caller;

/// A map with this id, which runs two items at once.
pub(super) fn list(id: &str, numbers: &[u32]) -> Value {
    let call = map_of(numbers.iter().copied(), json!({"parallel": 2}));
    member(call, "id", id)
}

pub(super) fn tolerant(mut call: Value) -> Value {
    call["options"]["map"]["tolerate"] = json!("all");
    call
}

/// A map whose items have the keys `a`, `b` and so on.
pub(super) fn keyed(id: &str, numbers: &[u32]) -> Value {
    let mut call = list(id, numbers);
    call["input"]["keys"] = json!(["a", "b", "c", "d"][..numbers.len()]);
    call
}

/// As [`failing`], for children that have made an at-most-once call.
pub(super) fn paying(bad: &[u64]) -> impl Fn(u64) -> ChildReport {
    move |n| {
        let mut report = failing(bad)(n);
        if let ChildReport::Ended(outcome) = &mut report {
            outcome.end.failures.push(FailedItem::after_effect());
        }
        report
    }
}

impl Batch {
    /// A run whose function has made this call, and goes on.
    pub(super) fn making(call: &Value, limits: Limits) -> Self {
        let mut flow = Flow::of(&order(json!({})), limits);
        flow.rules = DROPPING_RULES;
        let mut batch = Self::on(flow);
        batch.make(call, &[]);
        batch
    }

    pub(super) fn make(&mut self, call: &Value, unreached: &[&str]) {
        self.say(json!({"calls": [call], "unreached": unreached}));
    }

    /// The function starts again, and makes this call.
    fn replay(&mut self, call: &Value, unreached: &[&str]) {
        self.flow.kill();
        self.make(call, unreached);
    }

    /// Lets all children end, and returns the call with this id as its function gets it.
    pub(super) fn outcome(&mut self, id: &str, child: impl Fn(u64) -> ChildReport) -> Value {
        self.finish(child);
        self.flow.item(id)
    }

    pub(super) fn results(&mut self, id: &str) -> Value {
        self.outcome(id, failing(&[]))["output"]["results"].clone()
    }

    /// Why the function is held.
    pub(super) fn hold(&self) -> Option<String> {
        let bench = &self.flow.bench;
        let divergence = bench.run.divergence(bench.index("order:code"))?;
        Some(divergence.reason.to_string())
    }

    pub(super) fn resolve(&mut self, word: &str) {
        self.turn(answer("order:code", json!(word)));
    }

    /// Lets the function return, and checks that the run completes without a warning.
    #[track_caller]
    pub(super) fn complete(&mut self, unreached: &[&str]) {
        self.say(json!({"end": {"output": 1}, "unreached": unreached}));
        while !self.open.is_empty() {
            self.end_next(failing(&[]));
        }
        assert_eq!(self.flow.bench.run.phase, Phase::Completed);
        assert_eq!(self.flow.warned("message"), [""; 0]);
    }
}

#[test]
fn a_longer_shorter_or_reordered_list_keeps_its_items() {
    let lists: [&[u32]; 4] = [&[3, 7, 1, 7], &[7, 1, 9, 7, 3, 7], &[3], &[]];
    for (numbers, new) in lists.into_iter().zip([&[][..], &[9, 7], &[], &[]]) {
        let mut batch = Batch::making(&list("a.1", &[1, 7, 7, 3]), with_payloads());
        batch.results("a.1");
        batch.flow.run_local(once("p.1", "pay"));
        batch.ran.clear();
        batch.replay(&list("b.1", numbers), &["a.1", "p.1"]);
        batch.flow.crash();
        let expected = Vec::from_iter(numbers.iter().map(|n| n * 10));
        assert_eq!(batch.results("b.1"), json!(expected));
        assert_eq!(batch.ran, new);
        assert_eq!(batch.flow.view()["items"]["total"], numbers.len());
        batch.complete(&["a.1"]);
    }
}

#[test]
fn running_items_move_to_the_new_map_and_the_old_one_starts_no_more() {
    let mut batch = Batch::making(&list("a.1", &[1, 2, 3, 4, 5]), Limits::default());
    batch.end_next(failing(&[]));
    batch.replay(&list("b.1", &[4, 3, 1]), &["a.1"]);
    let steps = Vec::from_iter(batch.open.iter().map(|it| it.1.order.step.as_str()));
    let expected = ["order.child.1.1", "order.child.2.1", "order.child.2.0"];
    assert_eq!(steps, expected);
    assert_eq!(batch.results("b.1"), json!([40, 30, 10]));
    assert_eq!((&batch.ran, batch.inputs.len()), (&vec![1, 2, 3, 4], 4));
    assert_eq!(batch.flow.status(MAP), StepStatus::Cancelled);
    batch.complete(&["a.1"]);
}

#[test]
fn a_list_in_an_earlier_order_takes_its_items_back() {
    for ended in 0..=3 {
        let (first, second) = (list("a.1", &[1, 2, 3]), list("b.1", &[3, 2, 1]));
        let mut batch = Batch::making(&first, Limits::default());
        (0..ended).for_each(|_| batch.end_next(failing(&[])));
        batch.replay(&second, &["a.1"]);
        assert_eq!(batch.flow.item("a.1")["again"], true);
        batch.replay(&first, &["b.1"]);
        assert_eq!(batch.results("a.1"), json!([10, 20, 30]));
        assert_eq!((batch.ran.len(), batch.inputs.len()), (3, 3));
        batch.complete(&["b.1"]);
    }
}

#[test]
fn a_list_may_be_empty_in_every_other_replay() {
    let (full, empty) = (list("a.1", &[1, 2]), list("b.1", &[]));
    let mut batch = Batch::making(&full, Limits::default());
    batch.results("a.1");
    for _ in 0..2 {
        batch.replay(&empty, &["a.1"]);
        assert_eq!(batch.results("b.1"), json!([]));
        batch.replay(&full, &["b.1"]);
        assert_eq!(batch.results("a.1"), json!([10, 20]));
        assert_eq!(batch.flow.item("b.1")["again"], true);
    }
    batch.replay(&empty, &["a.1"]);
    assert_eq!(batch.results("b.1"), json!([]));
    assert_eq!(batch.ran, [1, 2]);
    batch.complete(&["a.1"]);
}

#[test]
fn a_replay_keeps_failures_and_a_retry_redoes_them() {
    let mut batch = Batch::making(&list("a.1", &[1, 2, 3]), Limits::default());
    batch.finish(failing(&[2]));
    batch.replay(&list("b.1", &[3, 2, 1]), &["a.1"]);
    assert!(batch.open.is_empty());
    let error = &batch.flow.item("b.1")["error"];
    assert_eq!(error["data"]["errors"][0]["index"], 1);
    batch.say(json!({"end": {"error": {"kind": "permanent"}}, "unreached": ["a.1"]}));
    batch.turn(retry(json!({})));
    batch.ran.clear();
    batch.make(&list("c.1", &[2, 1, 3]), &["a.1", "b.1"]);
    assert_eq!(batch.results("c.1"), json!([20, 10, 30]));
    assert_eq!((batch.ran, batch.inputs.len()), (vec![2], 3));
}

#[test]
fn a_map_after_a_failed_one_redoes_only_the_failures() {
    let mut batch = Batch::making(&list("a.1", &[1, 2, 3]), Limits::default());
    batch.finish(paying(&[2]));
    batch.ran.clear();
    batch.make(&list("a.2", &[1, 2, 3]), &[]);
    assert_eq!(batch.open[0].1.order.attempt, Attempt(2));
    assert_eq!(batch.results("a.2"), json!([10, 20, 30]));
    assert_eq!((&batch.ran, batch.inputs.len()), (&vec![2], 3));
    assert_eq!(batch.flow.item("a.1")["error"]["data"]["count"], 1);
    batch.complete(&[]);
}

#[test]
fn a_map_after_a_dropped_one_waits_for_the_items_that_are_stopping() {
    let mut batch = Batch::making(&list("a.1", &[1, 2, 3]), Limits::default());
    batch.end_next(paying(&[]));
    batch.say(json!({"drop": ["a.1"]}));
    batch.make(&list("a.2", &[1, 2, 3]), &[]);
    let commands = Vec::from_iter(batch.open.iter().map(|it| it.1.order.command));
    assert_eq!(commands, [Wanted::Stop; 2]);
    batch.end_next(failing(&[2]));
    assert_eq!(batch.results("a.2"), json!([10, 20, 30]));
    assert_eq!((&batch.ran, batch.inputs.len()), (&vec![1, 2, 3, 2], 3));
    batch.complete(&[]);
}

#[test]
fn a_map_takes_the_items_of_one_that_completed_before_its_drop_arrived() {
    let mut batch = Batch::making(&list("a.1", &[1, 2]), Limits::default());
    batch.results("a.1");
    batch.say(json!({"drop": ["a.1"]}));
    batch.make(&list("a.2", &[1, 2]), &[]);
    assert_eq!(batch.results("a.2"), json!([10, 20]));
    assert_eq!(batch.ran, [1, 2]);
}

#[test]
fn a_map_after_a_completed_one_takes_nothing() {
    let mut batch = Batch::making(&list("a.1", &[1, 2]), Limits::default());
    batch.results("a.1");
    batch.make(&list("a.2", &[1, 2]), &[]);
    batch.results("a.2");
    assert_eq!(batch.inputs.len(), 4);
    batch.replay(&list("b.1", &[2, 1]), &["a.1", "a.2"]);
    assert!(batch.flow.item("a.2")["output"].is_object());
    batch.make(&list("b.2", &[2, 1]), &["a.1", "a.2"]);
    assert!(batch.open.is_empty());
    batch.make(&list("b.3", &[2, 1]), &["a.1", "a.2"]);
    assert_eq!(batch.open.len(), 2);
}

#[test]
fn a_tentative_map_waits_for_a_branch_that_may_reach_the_old_one() {
    let mut batch = Batch::making(&list("a.1", &[1, 2]), Limits::default());
    batch.results("a.1");
    batch.flow.kill();
    let mut entry = json!({"calls": [list("b.1", &[1])], "unreached": ["a.1"], "tentative": true});
    assert_eq!(batch.flow.say(entry.clone())["status"], "diverges");
    entry["unreached"] = json!([]);
    batch.say(entry);
    assert_eq!(batch.open.len(), 1, "both maps want their own item");
    assert!(batch.flow.item("a.1")["output"].is_object());
}

#[test]
fn a_changed_value_follows_if_changed() {
    let (kept, repeated) = (json!([10, 20, 80, 90]), json!([10, 70, 80, 90]));
    for (word, results) in [("keep", kept), ("repeat", repeated)] {
        for is_asked in [true, false] {
            let mut batch = Batch::making(&keyed("a.1", &[1, 2, 3, 4]), Limits::default());
            batch.end_next(failing(&[]));
            batch.open.reverse();
            batch.finish(failing(&[3]));
            let mut call = keyed("b.1", &[1, 7, 8, 9]);
            if is_asked {
                batch.replay(&call, &["a.1"]);
                let reason = batch.hold().unwrap();
                assert!(reason.contains(r#"key "b" got another"#), "{reason}");
                batch.resolve(word);
                batch.make(&call, &["a.1"]);
            } else {
                call = option(call, "if_changed", json!(word));
                batch.replay(&call, &["a.1"]);
            }
            assert_eq!(batch.results("b.1"), results);
            batch.complete(&["a.1"]);
        }
    }
}

#[test]
fn a_failed_item_that_has_paid_does_not_simply_get_a_new_value() {
    let mut batch = Batch::making(&keyed("a.1", &[1]), Limits::default());
    batch.finish(paying(&[1]));
    batch.make(&keyed("b.1", &[2]), &[]);
    assert!(batch.hold().is_some() && batch.open.is_empty());
}

#[test]
fn a_map_that_has_not_begun_counts_the_items_that_it_has_taken() {
    let mut batch = Batch::making(&list("a.1", &[1, 2]), Limits::default());
    batch.finish(failing(&[2]));
    batch.turn(Input::Control(crate::run::Control::Pause));
    batch.make(&list("b.1", &[1, 2, 3]), &["a.1"]);
    let items = &batch.flow.view()["items"];
    let counts = json!([items["done"], items["failed"], items["pending"]]);
    assert_eq!(counts, json!([1, 1, 1]));
}

#[test]
fn a_renamed_map_or_a_list_without_a_known_item_is_held() {
    let renamed = member(list("b.1", &[1, 2]), "name", "again");
    for (call, is_retried) in [&renamed, &list("b.1", &[8, 9])]
        .into_iter()
        .flat_map(|call| [(call, false), (call, true)])
    {
        let mut batch = Batch::making(&list("a.1", &[1, 2]), Limits::default());
        batch.finish(failing(&[2]));
        if is_retried {
            batch.say(json!({"end": {"error": {"kind": "permanent"}}}));
            batch.turn(retry(json!({})));
        }
        batch.replay(call, &["a.1"]);
        assert!(batch.hold().is_some() && batch.open.is_empty());
        let refused = batch.flow.try_turn([answer("order:code", json!("keep"))]);
        assert!(refused[0].is_err());
    }
}

#[test]
fn a_run_may_return_without_an_empty_map() {
    let mut batch = Batch::making(&list("a", &[]), Limits::default());
    batch.flow.kill();
    batch.complete(&["a"]);
}

#[test]
fn a_changed_list_skips_only_an_approval_that_came_before_it() {
    let approval = json!({"id": "q.1", "wait": {"approval": "Go on?"}});
    for is_before in [false, true] {
        let calls = [list("a.1", &[1]), approval.clone()];
        let mut batch = Batch::making(&calls[usize::from(is_before)], Limits::default());
        batch.make(&calls[usize::from(!is_before)], &[]);
        batch.replay(&list("b.1", &[1, 2]), &["a.1", "q.1"]);
        assert_eq!(batch.hold().is_some(), is_before);
    }
}

impl Batch {
    /// The renewal of its call that the latest order tells an open child.
    fn renewal(&self, child: usize) -> Seq {
        let new = self.open[child].1.new.as_ref().unwrap();
        Caller::unpack(&new.plan).unwrap().renewed
    }

    /// Lets an open child report that it waits for its call to be made on a new version.
    fn await_caller(&mut self, child: usize, renewed: Seq) {
        let (step, order) = self.open[child].clone();
        let index = self.flow.bench.run.ordered_item(step, &order).unwrap();
        let version = Some("v2".into());
        let report = Report::AwaitsCaller(CallerWait { version, renewed }).pack();
        let report = Command::ItemReported(step, index, order.order.seq, report);
        assert_eq!(self.flow.try_commands(vec![report]), [Ok(())]);
        self.take_orders();
    }
}

#[test]
fn a_map_that_takes_a_running_item_renews_its_call() {
    let mut batch = Batch::making(&list("a", &[1]), Limits::default());
    let mut renewals = Vec::new();
    for (id, numbers, earlier) in [("b", [2, 1], "a"), ("c", [1, 2], "b")] {
        batch.replay(&list(id, &numbers), &[earlier]);
        renewals.push(batch.renewal(0));
    }
    assert!(Seq(0) < renewals[0] && renewals[0] < renewals[1]);
    assert_eq!(batch.results("c"), json!([10, 20]));
}

#[test]
fn an_item_that_the_new_list_lacks_does_not_wait_for_a_renewal() {
    let mut batch = Batch::making(&list("a", &[1, 2]), Limits::default());
    batch.replay(&list("b", &[2]), &["a"]);
    batch.await_caller(0, Seq(0));
    assert!(batch.renewal(0) > Seq(0));
}

#[test]
fn a_taken_item_has_the_renewal_of_its_new_map_before_it_has_moved_there() {
    let mut batch = Batch::making(&list("a", &[1, 2]), Limits::default());
    batch.flow.kill();
    batch.say(json!({}));
    batch.flow.bench.limits.parallel_steps = 0;
    batch.make(&list("b", &[2]), &["a"]);
    batch.await_caller(0, Seq(0));
    assert_eq!(batch.open[0].0, batch.open[1].0, "it has not moved");
    let (left, taken) = (batch.renewal(0), batch.renewal(1));
    assert!(Seq(0) < taken && taken < left, "{taken} and {left}");
}
