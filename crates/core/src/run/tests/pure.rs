//! Pure steps: their completions do not wait for the disk, and what has effects waits for them.

use super::*;

/// A chain `a`, `b`, `c` in which these steps are pure.
fn chain(pure: &[&str]) -> Value {
    let plan = echoes(&[("a", &[]), ("b", &["a"]), ("c", &["b"])]);
    let changes: Vec<_> = pure
        .iter()
        .map(|id| (*id, json!({ "pure": true })))
        .collect();
    with(plan, &changes)
}

#[test]
fn pure_steps_follow_each_other_without_a_sync() {
    let mut bench = Bench::started(&chain(&["a", "b", "c"]));
    for id in ["a", "b"] {
        let turn = bench.complete(id);
        assert_eq!(names(&turn), ["step_completed", "step_started"]);
        assert!(!turn.eager);
    }
    let end = bench.complete("c");
    assert_eq!(names(&end), ["step_completed", "run_completed"]);
    assert!(end.eager, "somebody will be told of the end");
}

#[test]
fn an_acceptance_waits_for_the_disk_only_before_effects() {
    for (pure, eager) in [(&["a"][..], false), (&[], true)] {
        let mut bench = Bench::empty();
        let turn = bench.start(&chain(pure));
        assert_eq!(
            names(&turn),
            ["run_accepted", "run_started", "step_started"]
        );
        assert_eq!(turn.eager, eager);
    }
    let mut bench = Bench::empty();
    let plan = load(&chain(&["a"]));
    bench.turn([submit_plan(&plan)]);
    bench.run.saved(bench.run.seq);
    assert!(
        bench.turn([Input::Start]).eager,
        "a run that waited for a slot"
    );
}

#[test]
fn a_step_with_effects_waits_for_the_pure_ones_before_it() {
    let mut bench = Bench::started(&chain(&["a"]));
    assert!(bench.complete("a").eager, "b starts from the output of a");
    assert!(bench.complete("b").eager, "b must not run again");
}

#[test]
fn a_further_attempt_with_effects_waits_for_the_disk() {
    let retry = json!({ "retry": { "max_attempts": 2, "initial": "10ms", "jitter": false } });
    let mut bench = Bench::started(&with(echoes(&[("a", &[])]), &[("a", retry)]));
    assert!(!bench.fail("a", ErrorKind::Transient).eager);
    bench.wait(Duration::from_secs(1));
    let again = bench.turn([Input::TimerFired]);
    assert_eq!(names(&again), ["step_started"]);
    assert!(again.eager, "its idempotency key must be known");
}

#[test]
fn a_crash_is_counted_against_the_pure_step_that_caused_it() {
    let mut bench = Bench::started(&chain(&["a", "b", "c"]));
    assert!(!bench.complete("a").eager);
    bench.crash();
    // Now each start is on disk before the step can crash its process.
    assert!(bench.complete("b").eager);
    for _ in 0..3 {
        bench.crash();
    }
    assert_eq!(
        bench.error(),
        "c: lost 3 attempts to crashes; look for their cause in the node's log, and then retry the run"
    );
}

#[test]
fn a_plain_run_allocates_no_state_of_a_feature() {
    let used = |plan: &Value| {
        let mut bench = Bench::started(plan);
        for id in ["a", "b", "c"] {
            bench.complete(id);
        }
        let facts = &bench.run.facts;
        [
            facts.undos.is_used(),
            facts.children.is_used(),
            facts.models.is_used(),
            facts.signals.is_used(),
            facts.approvals.is_used(),
        ]
    };
    assert_eq!(used(&chain(&["b"])), [false; 5]);
    let undone = with(chain(&[]), &[("b", json!({"undo": {"tool": "echo"}}))]);
    assert_eq!(used(&undone), [true, false, false, false, false]);
}
