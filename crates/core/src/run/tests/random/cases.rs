//! Runs the cases of a random test, and reports a failure in a few lines.

use std::fmt::Debug;

use proptest::prelude::*;
use proptest::test_runner::{TestCaseResult, TestError, TestRunner, contextualize_config};

/// Most characters of a failure's message. One that compares two runs has many thousands.
const MESSAGE_CHARS: usize = 1_500;

/// Tests `cases` random inputs, or as many as `PROPTEST_CASES` sets. A failure ends with the smallest input on one
/// line and then the message, so that the end of a log has both; `proptest!` prints a line for each number.
#[track_caller]
pub(crate) fn check_cases<T: Debug>(
    cases: u32,
    inputs: impl Strategy<Value = T>,
    test: impl Fn(T) -> TestCaseResult,
) {
    let config = contextualize_config(ProptestConfig {
        cases,
        failure_persistence: None,
        max_shrink_time: 30_000,
        max_shrink_iters: 100_000,
        ..ProptestConfig::default()
    });
    match TestRunner::new(config).run(&inputs, test) {
        Ok(()) => {}
        Err(TestError::Abort(why)) => panic!("aborted: {why}"),
        Err(TestError::Fail(why, input)) => {
            let why = why.message();
            panic!("minimal failing input: {input:?}\nfailure: {why:.MESSAGE_CHARS$}")
        }
    }
}

#[test]
#[should_panic = "minimal failing input: [(7, 0)]\nfailure: too large"]
fn prints_the_input_on_one_line_before_the_message() {
    let pairs = prop::collection::vec((0..100_u8, 0..100_u8), 1);
    check_cases(200, pairs, |pairs| {
        prop_assert!(pairs[0].0 < 7, "too large");
        Ok(())
    });
}
