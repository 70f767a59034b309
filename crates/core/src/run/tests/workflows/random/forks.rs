//! The fork of a random program that has completed. It makes no call, unless its source has released something.

use super::super::function::races::CLEANED_MARK;
use super::*;
use crate::plan::Delivery;

/// The labels of the steps of a run that have completed, and that `is_meant` selects.
fn completed(run: &Run, is_meant: impl Fn(StepIndex) -> bool) -> BTreeSet<&str> {
    let steps = (0..run.steps.len()).map(StepIndex::from_position);
    let steps = steps.filter(|step| run.is_local(*step) && run.output(*step).is_some());
    let calls = steps.filter(|step| is_meant(*step));
    BTreeSet::from_iter(calls.filter_map(|step| Some(run.recorded_call(step)?.target.as_str())))
}

pub(super) fn check(source: &mut World) {
    let mut fork = World::new(source.flow.fork(&order(json!({})), &[]), source.rules, 0);
    fork.finish();
    let stories = || {
        let (source, fork, rules) = (source.flow.story(), fork.flow.story(), source.rules);
        format!("{rules:?}:\n{source}\nits fork:\n{fork}")
    };
    let (before, after) = (&source.flow.bench.run, &fork.flow.bench.run);
    let released = completed(before, |step| before.has_clean_up(step));
    if released.is_empty() {
        let calls = fork.effects.len() + fork.paid.len();
        assert_eq!((&after.result, calls), (&before.result, 0), "{}", stories());
        return;
    }
    // The fork acquires anew. That ends behind the kept calls, and all inputs of these programs show the order of the
    // ends. So the fork goes on like one of changed code: it completes, or is held before it repeats an effect.
    let kept = completed(after, |step| after.is_kept(step));
    assert!(kept.is_disjoint(&released), "{}", stories());
    let is_once = |step| before.delivery(step) == Delivery::AtMostOnce;
    let once = completed(before, is_once);
    let mut effects = fork.effects.keys().map(String::as_str);
    assert_eq!(effects.find(|it| once.contains(it)), None, "{}", stories());
    assert_ne!(fork.wrong, Some(Wrong::Twice), "{}", stories());
    if after.status() == RunStatus::Completed {
        let acquired = completed(after, |step| after.has_clean_up(step));
        let is_left =
            |label: &&str| label.ends_with(CLEANED_MARK) && fork.effects.contains_key(*label);
        assert!(!acquired.iter().any(is_left), "{}", stories());
    }
}
