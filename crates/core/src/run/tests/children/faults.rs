//! Random plans with child runs, under lost, doubled and late messages, crashes and retention.

use proptest::prelude::*;

use super::super::random::{cases::check_cases, outcome, plans::plans};
use super::*;

/// Gives loops and plans child runs, by the bits of `seed`.
fn add_children(list: &mut Value, seed: &mut u64) {
    for step in list
        .get_mut("steps")
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
    {
        *seed = seed.rotate_right(1);
        if !step["for_each"].is_null() {
            step["child_runs"] = json!(1 + *seed % 2);
        } else if !step["plan"].is_null() {
            step["child_runs"] = json!(true);
        }
        add_children(step, seed);
    }
}

impl Family {
    fn act(&mut self, act: u8, number: u8) {
        let pick = |count: usize| usize::from(number) % count.max(1);
        let run = *self.runs.keys().nth(pick(self.runs.len())).unwrap();
        match act {
            0..16 if !self.network.is_empty() => {
                let message = self.network.remove(pick(self.network.len()));
                self.network.extend((act < 3).then(|| message.clone()));
                if act < 13 {
                    self.deliver(message);
                }
            }
            0..22 if !self.calls.is_empty() => self.end_call(pick(self.calls.len()), |_| {
                outcome(number / 2 * (number % 2))
            }),
            22 => self.crash(run),
            23 if number < 128 => self.tell(Input::Cancel),
            23 => self.turn(run, [Input::Cancel]),
            25 if number < 80 => self.tell(Input::Control(Control::Undo)),
            24 if number >= 192 => self.tell(self.retry_with_repeats()),
            24 | 25 => self.tell(Input::Retry(Box::default())),
            26 => self.tell(Input::Control(if number < 100 {
                Control::Pause
            } else {
                Control::Resume
            })),
            27 if run != self.root && self.runs[&run].run.status().is_ended() => {
                // Retention takes longer than any message.
                self.runs.remove(&run);
                self.network.clear();
                self.now = self.now.after(2 * DAY);
            }
            _ => _ = self.fire(),
        }
    }

    /// A retry that names all steps that it can release.
    fn retry_with_repeats(&self) -> Input {
        let run = &self.parent().run;
        let steps = run.releasable(None, &run.starting_over()).into_iter();
        Input::Retry(Box::new(RetryOptions {
            repeat: steps.map(|step| run.name_of(step)).collect(),
            ..RetryOptions::default()
        }))
    }

    /// What is wrong with the children of runs that have ended, and with those that were created.
    fn fault(&self) -> Option<&'static str> {
        let is_unfinished = |run| {
            self.runs
                .get(run)
                .is_some_and(|bench| !bench.run.status().is_ended())
        };
        if self
            .created
            .iter()
            .any(|(parent, _, child)| !is_unfinished(parent) && is_unfinished(child))
        {
            return Some("a child has survived its parent");
        }
        let steps: BTreeSet<_> = self
            .created
            .iter()
            .map(|(parent, step, _)| (parent, step))
            .collect();
        (steps.len() < self.created.len()).then_some("a step has two children")
    }
}

#[test]
#[ignore = "slow"]
fn every_parent_ends_behind_its_only_children() {
    let budgets = prop::option::of(0..30_u64);
    let acts = prop::collection::vec((0..30_u8, any::<u8>()), 0..120);
    let inputs = (plans(), any::<u64>(), budgets, acts);
    check_cases(100, inputs, |(plan, mut seed, budget, acts)| {
        let mut plan = plan.0;
        plan["steps"]
            .as_array_mut()
            .unwrap()
            .push(json!({"id": "child", "plan": "named"}));
        plan["budget"] = json!({"tool_calls": budget});
        add_children(&mut plan, &mut seed);
        let mut family = Family::new(&plan);
        for (act, number) in acts {
            family.act(act, number);
            prop_assert_eq!(family.fault(), None);
        }
        family.tell(Input::Control(Control::Resume));
        family.finish(|_| ok(&json!("done")));
        prop_assert_eq!(family.fault(), None);
        let spent = family
            .parent()
            .run
            .spent(None)
            .unwrap()
            .of(BudgetKind::ToolCalls);
        prop_assert!(
            budget.is_none() || spent <= budget,
            "{spent:?} of {budget:?}"
        );
        prop_assert_eq!(&family.parent().read_back(), &family.parent().run);
        for Bench { run, records, .. } in family.runs.values() {
            prop_assert_eq!(super::super::undos::check_order(run, records), Ok(()));
        }
        Ok(())
    });
}

#[test]
fn finds_a_survivor_if_a_cancel_does_not_create_the_child() {
    let mut family = Family::new(&one_child());
    let late = family.network.remove(0);
    family.tell(Input::Cancel);
    family.network.clear();
    family.tell(Input::ChildReported(
        StepIndex(0),
        family.parent().run.seq,
        ChildReport::Refused("not found".into()),
    ));
    family.deliver(late);
    assert_eq!(family.fault(), Some("a child has survived its parent"));
}

#[test]
fn finds_a_second_child_if_an_order_outlasts_retention() {
    let mut family = Family::new(&one_child());
    let late = family.network[0].clone();
    family.flush();
    family.runs.remove(&family.child("sub").id.clone());
    family.deliver(late);
    assert_eq!(family.fault(), Some("a step has two children"));
}

#[test]
#[should_panic = "the parent waits for ever"]
fn finds_a_parent_that_relies_on_messages_alone() {
    let mut family = Family::new(&one_child());
    family.network.clear();
    family
        .runs
        .values_mut()
        .for_each(|bench| bench.alarm = None);
    family.finish(echo);
}
