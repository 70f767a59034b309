//! A sliding-window limit on requests and tokens per minute, like the limits of model providers. It is a plain value,
//! without a lock or a clock.

use std::collections::VecDeque;
use std::time::Duration;

use crane_core::Timestamp;

use super::throttle::{UsedQuota, round_up};

const MINUTE: Duration = Duration::from_secs(60);

/// The requests of the last minute.
pub(super) struct Quota {
    requests: u64,
    tokens: u64,
    /// When each leaves the window, and its tokens; `None` if it was not sent after all.
    window: VecDeque<(Timestamp, Option<u64>)>,
    /// The number of the first request in the window.
    first: usize,
    used_requests: u64,
    used_tokens: u128,
    /// When the request that was last refused can be tried again.
    pub(super) full_until: Option<Timestamp>,
    /// Until when the quota counts as used up by requests from before a restart.
    closed_until: Option<Timestamp>,
    /// When all requests before the latest refusal are a minute old.
    used_until: Option<Timestamp>,
    /// Whether the quota is saved, so that it survives a restart.
    pub(super) is_stored: bool,
}

impl Quota {
    /// `None` without limits.
    pub(super) fn new(requests: Option<u64>, tokens: Option<u64>) -> Option<Box<Self>> {
        requests.or(tokens)?;
        Some(Box::new(Self {
            requests: requests.unwrap_or(u64::MAX),
            tokens: tokens.unwrap_or(u64::MAX),
            window: VecDeque::new(),
            first: 0,
            used_requests: 0,
            used_tokens: 0,
            full_until: None,
            closed_until: None,
            used_until: None,
            is_stored: true,
        }))
    }

    /// Returns when to try again if a request does not fit now. A request with more tokens than the limit fits only
    /// into an empty window.
    pub(super) fn full(&mut self, tokens: u64, now: Timestamp) -> Option<Timestamp> {
        while let Some((_, old)) = self.window.pop_front_if(|(until, _)| *until <= now) {
            self.first += 1;
            self.recount(old, None);
        }
        let fits = self.used_requests < self.requests
            && self.used_tokens + u128::from(tokens.min(self.tokens)) <= u128::from(self.tokens);
        if let Some((newest, _)) = self.window.back().filter(|_| !fits) {
            self.used_until = Some(*newest);
        }
        self.full_until = self
            .window
            .front()
            .filter(|_| !fits)
            .map(|(until, _)| *until)
            .or(self.closed_until.filter(|until| *until > now));
        self.full_until
    }

    /// What to store if a request was refused.
    pub(super) fn used_up(&self) -> Option<UsedQuota> {
        let until = self.used_until.filter(|_| self.is_stored)?;
        Some(UsedQuota {
            until: round_up(until),
            limits: (self.requests, self.tokens),
        })
    }

    /// Refuses all requests until the stored time, unless the limits have changed.
    pub(super) fn restore(&mut self, used: UsedQuota, now: Timestamp) {
        if self.is_stored && used.limits == (self.requests, self.tokens) {
            // The clock may have been set back.
            self.closed_until = Some(used.until.min(now.after(MINUTE)));
            self.used_until = self.closed_until;
        }
    }

    /// Follows a clock that was set back.
    pub(super) fn set_back(&mut self, by: Duration) {
        let others = [&mut self.closed_until, &mut self.used_until]
            .into_iter()
            .flatten();
        for until in self.window.iter_mut().map(|(until, _)| until).chain(others) {
            *until = until.before(by);
        }
    }

    /// Counts a request, and returns its number.
    pub(super) fn take(&mut self, tokens: u64, now: Timestamp) -> usize {
        self.recount(None, Some(tokens));
        self.window.push_back((now.after(MINUTE), Some(tokens)));
        self.first + self.window.len() - 1
    }

    /// Replaces the estimate of a request with what it has used; `None` if it was not sent.
    pub(super) fn correct(&mut self, number: usize, tokens: Option<u64>) {
        let place = number.checked_sub(self.first);
        if let Some((_, counted)) = place.and_then(|place| self.window.get_mut(place)) {
            let old = std::mem::replace(counted, tokens);
            self.recount(old, tokens);
        }
    }

    /// Replaces one request with another in the sums.
    fn recount(&mut self, old: Option<u64>, new: Option<u64>) {
        self.used_requests += u64::from(new.is_some());
        self.used_requests -= u64::from(old.is_some());
        self.used_tokens += u128::from(new.unwrap_or(0));
        self.used_tokens -= u128::from(old.unwrap_or(0));
    }
}
