//! The retry policy for routing one request to the owner of its run. It decides what to do after each failed try, and
//! reads no clock.
//!
//! ```text
//!   a try ──> Redirected ── up to three in a row ──> at once
//!         ├─> NotHere, Unreachable, Busy ──────────> after a pause, while the budget lasts
//!         ├─> Unknown ── may be repeated? ─────────> after a pause, while the budget lasts
//!         └─> NotUnderstood ───────────────────────> give up
//! ```

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use crane_core::{RunId, limits};

/// Shortest pause, in milliseconds.
const SHORTEST: u64 = 10;
/// The upper bound of the first pause, in milliseconds. It doubles with each pause.
const FIRST: u64 = 25;
/// Longest pause.
const LONGEST: u64 = 200;

/// How long and how often a request is tried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RetryBudget {
    /// The total time of all pauses.
    pub(crate) pauses: Duration,
    /// The total time of the request; no try begins later.
    pub(crate) all: Duration,
    /// The timeout of one call, in addition to any time that the request waits on purpose.
    pub(crate) call: Duration,
    /// Whether the request counts against the limit on requests that wait at the same time.
    pub(crate) counted: bool,
    /// Whether to give up without a pause if the request certainly had no effect, because the caller has an
    /// alternative.
    pub(crate) fickle: bool,
}

impl RetryBudget {
    /// The retry budget of a request that may take the time `allowed` in all.
    pub(crate) fn of_request(allowed: Duration) -> Self {
        let most = allowed.mul_f64(0.8);
        Self {
            pauses: limits::MOVING_WAIT.min(most),
            all: (2 * limits::MOVING_WAIT + limits::CALL_WAIT).min(most),
            call: limits::CALL_WAIT.min(most),
            counted: true,
            fickle: false,
        }
    }

    /// The retry budget of a poll. A poll is sent again and again, so its budget need not be long.
    pub(crate) fn of_poll() -> Self {
        Self {
            pauses: Duration::from_secs(2),
            all: limits::POLL_WAIT,
            call: limits::CALL_WAIT,
            counted: false,
            fickle: false,
        }
    }
}

/// Why an attempt got no response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The answer named an owner that was not known.
    Redirected,
    /// No node is known to own the run; nothing was done.
    NotHere,
    /// Its owner cannot be reached; nothing was done.
    Unreachable,
    /// Its owner has too much to do; nothing was done.
    Busy(Duration),
    /// It may have been done or not.
    Unknown,
    /// Its owner does not understand, and never will.
    NotUnderstood(String),
}

/// Why a request got no response at all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Undelivered {
    /// No node owned the run for too long, or its owner could not be reached.
    Unowned,
    /// Its owner has too much to do.
    Busy,
    /// Too many requests wait already.
    Crowded,
    /// It may have been done or not.
    Unknown,
    /// The node is of another version.
    OtherVersion(String),
}

/// What to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// Try again at once.
    Again,
    /// Try again after a pause, or as soon as the run's owner changes.
    Pause(Duration),
    /// Stop trying, for this reason.
    GiveUp(Undelivered),
}

/// The tries of one request so far, and when to stop.
#[derive(Debug)]
pub(crate) struct Attempts {
    budget: RetryBudget,
    may_be_repeated: bool,
    seed: u64,
    redirects: u8,
    pauses: u32,
    paused: Duration,
    unknown: bool,
}

impl Attempts {
    /// Starts counting tries. `salt` gives requests for the same run different jitter.
    pub(crate) fn new(run: RunId, salt: u64, budget: RetryBudget, may_be_repeated: bool) -> Self {
        let mut hasher = DefaultHasher::new();
        (run.to_bytes(), salt).hash(&mut hasher);
        Self {
            budget,
            may_be_repeated,
            seed: hasher.finish(),
            redirects: 0,
            pauses: 0,
            paused: Duration::ZERO,
            unknown: false,
        }
    }

    /// How many redirects in a row the request has followed.
    pub(crate) fn hops(&self) -> u8 {
        self.redirects
    }

    /// Whether some try may have been carried out without an answer.
    pub(crate) fn was_unknown(&self) -> bool {
        self.unknown
    }

    /// How long the next call may take, `elapsed` after the start.
    pub(crate) fn call(&self, elapsed: Duration, wait: Duration) -> Duration {
        let left = self.budget.all.saturating_sub(elapsed);
        wait + self
            .budget
            .call
            .min(left)
            .max(Duration::from_millis(SHORTEST))
    }

    /// Adds to the time spent in pauses.
    pub(crate) fn paused(&mut self, time: Duration) {
        self.paused += time;
    }

    /// What to do after a try that ended `elapsed` after the start.
    pub(crate) fn after(&mut self, failure: Failure, elapsed: Duration) -> Next {
        let mut length = self.jitter();
        let mut why = Undelivered::Unowned;
        match failure {
            Failure::Redirected if self.redirects < limits::REDIRECTS => {
                self.redirects += 1;
                return Next::Again;
            }
            Failure::Redirected | Failure::NotHere | Failure::Unreachable => {}
            Failure::Busy(retry_after) => {
                length = length.max(retry_after);
                why = Undelivered::Busy;
            }
            Failure::Unknown if self.may_be_repeated => self.unknown = true,
            Failure::Unknown => return Next::GiveUp(Undelivered::Unknown),
            Failure::NotUnderstood(text) => return Next::GiveUp(Undelivered::OtherVersion(text)),
        }
        let patient = self.paused + length <= self.budget.pauses
            && elapsed + length <= self.budget.all
            && (self.unknown || !self.budget.fickle);
        if patient {
            self.redirects = 0;
            self.pauses += 1;
            return Next::Pause(length);
        }
        Next::GiveUp(self.end(why))
    }

    /// The final reason for giving up: `why`, or `Unknown` if an earlier try may have been carried out.
    fn end(&self, why: Undelivered) -> Undelivered {
        match self.unknown {
            true => Undelivered::Unknown,
            false => why,
        }
    }

    /// A pseudorandom pause of at least 10 ms. Its upper bound grows from 25 to 50, 100 and then 200 ms.
    fn jitter(&self) -> Duration {
        let most = (FIRST << self.pauses.min(3)).min(LONGEST);
        let mut hasher = DefaultHasher::new();
        (self.seed, self.pauses).hash(&mut hasher);
        let above = hasher.finish() % (most - SHORTEST + 1);
        Duration::from_millis(SHORTEST + above)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attempts(may_be_repeated: bool) -> Attempts {
        let budget = RetryBudget::of_request(Duration::from_secs(60));
        Attempts::new(RunId::from_bytes([7; 16]), 0, budget, may_be_repeated)
    }

    #[test]
    fn three_times_in_a_row_a_request_is_sent_on_without_a_pause() {
        let mut attempts = attempts(true);
        for _ in 0..2 {
            for _ in 0..limits::REDIRECTS {
                assert_eq!(
                    attempts.after(Failure::Redirected, Duration::ZERO),
                    Next::Again
                );
            }
            assert_eq!(attempts.hops(), limits::REDIRECTS);
            let next = attempts.after(Failure::Redirected, Duration::ZERO);
            assert!(matches!(next, Next::Pause(_)), "{next:?}");
            assert_eq!(attempts.hops(), 0);
        }
    }

    #[test]
    fn pauses_are_jittered_and_bounded() {
        let mut attempts = attempts(true);
        let mut lengths = Vec::new();
        let end = loop {
            match attempts.after(Failure::NotHere, attempts.paused) {
                Next::Pause(length) => {
                    attempts.paused(length);
                    lengths.push(length);
                }
                end => break end,
            }
        };
        assert_eq!(end, Next::GiveUp(Undelivered::Unowned));
        let all: Duration = lengths.iter().sum();
        assert!(all > Duration::from_millis(9_800) && all <= limits::MOVING_WAIT);
        let range = Duration::from_millis(10)..=Duration::from_millis(200);
        assert!(lengths.iter().all(|length| range.contains(length)));
        assert!(lengths[0] <= Duration::from_millis(25));
        lengths.dedup();
        assert!(lengths.len() > 10, "they are all the same");
    }

    #[test]
    fn repeats_an_unknown_outcome_only_where_that_is_harmless() {
        let once = attempts(false).after(Failure::Unknown, Duration::ZERO);
        assert_eq!(once, Next::GiveUp(Undelivered::Unknown));
        let mut often = attempts(true);
        let next = often.after(Failure::Unknown, Duration::ZERO);
        assert!(matches!(next, Next::Pause(_)), "{next:?}");
        assert!(often.was_unknown());
        // Later tries that certainly did nothing do not make the first one known.
        let late = often.after(Failure::Unreachable, Duration::from_secs(100));
        assert_eq!(late, Next::GiveUp(Undelivered::Unknown));
    }

    #[test]
    fn a_busy_owner_is_left_alone_for_as_long_as_it_says() {
        let mut attempts = attempts(true);
        let second = Duration::from_secs(1);
        let next = attempts.after(Failure::Busy(second), Duration::ZERO);
        assert_eq!(next, Next::Pause(second));
        attempts.paused(limits::MOVING_WAIT);
        let next = attempts.after(Failure::Busy(second), Duration::ZERO);
        assert_eq!(next, Next::GiveUp(Undelivered::Busy));
    }

    #[test]
    fn patience_stays_below_what_a_request_may_take() {
        let short = RetryBudget::of_request(Duration::from_secs(1));
        assert!(short.all < Duration::from_secs(1));
        assert!(short.pauses <= short.all && short.call <= short.all);
        let long = RetryBudget::of_request(Duration::from_secs(3_600));
        assert_eq!(long.pauses, limits::MOVING_WAIT);
    }
}
