//! Forks of runs with agents.

use super::*;

/// An agent that has had a failed call and an approved one.
pub(super) fn solved(plan: &Value) -> Bench {
    let mut bench = Bench::started(plan);
    bench.reply("a.1", "", &[FIND, MAIL]);
    bench.complete("a.1.1");
    bench.fail("a.1.2", ErrorKind::Permanent);
    bench.reply("a.2", "", &[REFUND]);
    bench.turn([decision(
        "a.2.1",
        json!({"approved": true, "input": {"id": 2}}),
    )]);
    bench.complete("a.2.1");
    bench.reply("a.3", "done", &[]);
    bench
}

#[test]
fn a_kept_agent_costs_nothing_and_has_its_conversation() {
    let plan = agent(json!({}));
    let mut source = solved(&plan);
    let (fork, _) = source.fork(&plan, &[]).0.fork(&plan, &[]);
    assert_eq!(
        (fork.run.status(), &fork.run.result),
        (RunStatus::Completed, &source.run.result)
    );
    for kind in [BudgetKind::Usd, BudgetKind::Tokens, BudgetKind::ToolCalls] {
        assert!(source.used(kind) > 0 && fork.used(kind) == 0);
    }
    let conversation =
        |bench: &Bench| json!(bench.replayed().conversation(StepIndex(0), true).unwrap());
    assert_eq!(conversation(&fork), conversation(&source));
}

#[test]
fn continues_an_agent_from_a_turn_or_a_call() {
    let plan = agent(json!({}));
    let mut source = solved(&plan);
    let (_, turn) = source.fork(&plan, &["a.3"]);
    assert_eq!((addresses(&turn), results(&turn).len()), (vec!["a.3"], 3));
    let (mut fork, turn) = source.fork(&plan, &["a.1.2"]);
    assert_eq!(addresses(&turn), ["a.1.2"]);
    assert_eq!(addresses(&fork.complete("a.1.2")), ["a.2"]);
}

#[test]
fn another_prompt_asks_the_model_and_keeps_equal_calls() {
    let (mut fork, turn) = solved(&agent(json!({}))).fork(&agent(json!({"prompt": "other"})), &[]);
    assert_eq!(addresses(&turn), ["a.1"]);
    assert_eq!(
        addresses(&fork.reply("a.1", "", &[MAIL, FIND, REFUND])),
        ["a.1.1"]
    );
    fork.assert_steps(&[
        ("a.1.2", StepStatus::Completed),
        ("a.1.3", StepStatus::Waiting),
    ]);
}

#[test]
fn follows_its_own_source_when_items_have_the_same_index() {
    let plan = |items: &[&str]| json!({"steps": [{"id": "page", "for_each": items, "steps": agent(json!({"prompt": "${item}"}))["steps"]}]});
    let both = load(&plan(&["x", "y"]));
    // The first source ends in its second turn, or has forgotten that.
    for (from, called) in [(&[][..], &[][..]), (&["page.0.a.2"], &["page.0.a.2"])] {
        let [(x, of_x), (y, of_y)] = [("x", from), ("y", &[])].map(|(item, from)| {
            let mut source = Bench::started(&plan(&[item]));
            source.reply("page.0.a.1", "", &[FIND]);
            source.end_call("page.0.a.1.1", ok(&json!(item)));
            source.reply("page.0.a.2", item, &[]);
            (source.inheritance(&both, from, None), source)
        });
        let submission = Submission {
            accepted: accepted(None, Some(&both)),
            inheritance: Some(Box::new(x.join(y))),
            plan: Some(both.clone()),
        };
        let mut fork = Bench::empty();
        let turn = fork.turn([Input::Submit(Box::new(submission)), Input::Start]);
        assert_eq!(addresses(&turn), called);
        let output = |bench: &Bench, step: &str| bench.run.output(bench.index(step)).cloned();
        assert_eq!(output(&fork, "page.0.a.1.1"), output(&of_x, "page.0.a.1.1"));
        assert_eq!(output(&fork, "page.1.a.1.1"), output(&of_y, "page.0.a.1.1"));
        assert_eq!(output(&fork, "page.1.a.2"), output(&of_y, "page.0.a.2"));
    }
}
