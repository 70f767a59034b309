//! Replays of random plans that have gone through random faults: none makes a call, and an unchanged one ends as its
//! completed source did.

use super::*;
use crate::replay::Options;
use crate::run::tests::replays::with_next;

/// The plan with a tool that has effects in place of `echo`.
fn with_effects(plan: &Value) -> Value {
    serde_json::from_str(&plan.to_string().replace("\"echo\"", "\"http\"")).unwrap()
}

fn source(plan: &Value, acts: &[Vec<Act>], inline_bytes: usize) -> Bench {
    let limits = Limits {
        inline_bytes,
        parallel_steps: 3,
        ..Limits::default()
    };
    let mut world = World::new(plan, limits);
    world.turn(vec![Input::Start]);
    acts.iter().for_each(|batch| world.act(batch));
    world.finish();
    world.bench
}

/// Whether the clock has jumped past the timeout of a group in which no call and no wait was open. A replay has no clock,
/// and gets to a timeout only by waiting for one of those.
fn has_timed_out_between_calls(source: &Bench) -> bool {
    let is_group = |record: &Record| {
        (record.step).is_some_and(|(step, _)| !source.run.facts.graph.inside(step).is_empty())
    };
    source.records.iter().enumerate().any(|(position, end)| {
        let earlier = source.records[..position].iter().rev();
        let mut stopped =
            earlier.take_while(|record| matches!(record.event, Event::StepCancelled { .. }));
        matches!(&end.event, Event::StepFailed { error, .. } if error.message.starts_with("not done within"))
            && is_group(end)
            && stopped.all(is_group)
    })
}

#[test]
#[ignore = "slow"]
fn no_replay_makes_a_call_and_an_unchanged_one_has_the_same_result() {
    let inline_bytes = prop_oneof![Just(16usize << 10), 4usize..12];
    check_cases(
        100,
        (plans(), plans(), acts(), inline_bytes),
        |(plan, other, acts, inline_bytes)| {
            let (plan, other) = (with_effects(&plan.0), with_effects(&other.0));
            let mut source = source(&plan, &acts, inline_bytes);
            source.silent_replay(&other, &Options::default());
            source.silent_replay(&other, &with_next());
            let mut replay = source.silent_replay(&plan, &Options::default());
            if source.run.phase == Phase::Completed && !has_timed_out_between_calls(&source) {
                prop_assert_eq!(
                    replay.case_record().result,
                    source.case_record().result,
                    "{}",
                    replay.error()
                );
                prop_assert_eq!(replay.outcomes(), source.outcomes());
            }
            Ok(())
        },
    );
}

#[test]
#[should_panic = "the fork has made a call"]
fn a_plain_fork_of_the_same_runs_makes_calls() {
    check_cases(300, (plans(), plans()), |(plan, other)| {
        let mut source = source(&with_effects(&plan.0), &[], usize::MAX);
        let (_, turn) = source.fork(&with_effects(&other.0), &[]);
        prop_assert_eq!(starts(&turn).count(), 0, "the fork has made a call");
        Ok(())
    });
}
