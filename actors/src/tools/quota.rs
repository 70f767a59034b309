//! Limits requests and tokens in any minute, as the providers of models do. A value: no lock, no clock.

use std::collections::VecDeque;
use std::time::Duration;

use crane_core::Timestamp;

const MINUTE: Duration = Duration::from_secs(60);

/// The requests of the last minute.
pub(super) struct Quota {
    requests: u64,
    tokens: u64,
    /// When each leaves the window, and its tokens.
    window: VecDeque<(Timestamp, u64)>,
    /// The number of the first request in the window.
    first: usize,
    used: u128,
    /// When the request that was last refused can be tried again.
    pub(super) full_until: Option<Timestamp>,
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
            used: 0,
            full_until: None,
        }))
    }

    /// When to try again, if a request does not fit now. One above the limit fits into an empty minute.
    pub(super) fn full(&mut self, tokens: u64, now: Timestamp) -> Option<Timestamp> {
        while let Some((_, old)) = self.window.pop_front_if(|(until, _)| *until <= now) {
            self.first += 1;
            self.used -= u128::from(old);
        }
        let fits = (self.window.len() as u64) < self.requests
            && self.used + u128::from(tokens.min(self.tokens)) <= u128::from(self.tokens);
        self.full_until = self
            .window
            .front()
            .filter(|_| !fits)
            .map(|(until, _)| *until);
        self.full_until
    }

    /// Counts a request, and returns its number.
    pub(super) fn take(&mut self, tokens: u64, now: Timestamp) -> usize {
        self.used += u128::from(tokens);
        self.window.push_back((now.after(MINUTE), tokens));
        self.first + self.window.len() - 1
    }

    /// Replaces the estimate of a request with what it has used.
    pub(super) fn correct(&mut self, number: usize, tokens: u64) {
        let place = number.checked_sub(self.first);
        if let Some((_, counted)) = place.and_then(|place| self.window.get_mut(place)) {
            self.used = self.used - u128::from(*counted) + u128::from(tokens);
            *counted = tokens;
        }
    }
}
