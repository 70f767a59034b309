//! Retry state for a server that does not respond: the backoff between attempts, and the messages that tell the user
//! about the outage.

use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};
use tokio::time::Instant;

use super::Error;

/// The pauses between attempts; jitter spreads the clients that lost the same server.
const PAUSES: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(100))
    .with_max_delay(Duration::from_secs(2))
    .without_max_times()
    .with_jitter();

/// An outage. It begins with the first failure and ends with the next success.
#[derive(Debug)]
pub(crate) struct Outage {
    notify: fn(&str),
    /// Longest time for which attempts are repeated.
    limit: Duration,
    since: Option<Instant>,
    pauses: ExponentialBackoff,
    /// Set once the user was told of the outage, to whether that message was about a refused token.
    notified: Option<bool>,
}

impl Outage {
    /// No outage so far.
    pub(crate) fn new(notify: fn(&str), limit: Duration) -> Self {
        Self {
            notify,
            limit,
            since: None,
            pauses: PAUSES.build(),
            notified: None,
        }
    }

    /// Waits until the next attempt is due after `error`. Returns the error when a repeat cannot help,
    /// or when the time for repeats is over.
    pub(crate) async fn wait(&mut self, error: Error) -> Result<(), Error> {
        if !error.may_pass() {
            return Err(error);
        }
        self.pause(error).await
    }

    /// Waits until the next attempt is due after any error, such as the refusal of a token that may be renewed. Returns
    /// the error when the time for repeats is over.
    pub(crate) async fn pause(&mut self, error: Error) -> Result<(), Error> {
        let hint = match &error {
            Error::Refused(refusal) => refusal.retry_after,
            _ => None,
        };
        let now = Instant::now();
        let left = self
            .limit
            .saturating_sub(now - *self.since.get_or_insert(now));
        let pause = self.pauses.next().max(hint).unwrap_or_default();
        if pause > left {
            return Err(error);
        }
        // A stream that ends at the expiry of its token looks like a lost connection at first.
        let is_of_token = !error.may_pass();
        if self.notified.replace(is_of_token) != Some(is_of_token) {
            let seconds = self.limit.as_secs();
            (self.notify)(&format!("{error}; trying again for {seconds} s"));
        }
        tokio::time::sleep(pause).await;
        Ok(())
    }

    /// The server responds, but may fail again at once.
    pub(crate) fn answered(&mut self) {
        if self.notified.take().is_some() {
            (self.notify)("the server answers again");
        }
    }

    /// The outage is over.
    pub(crate) fn over(&mut self) {
        self.answered();
        self.since = None;
        self.pauses = PAUSES.build();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lost() -> Error {
        Error::Lost {
            server: "http://x".to_owned(),
            reason: "reset".to_owned(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn pauses_grow_until_the_limit() {
        let mut outage = Outage::new(|_| (), Duration::from_secs(30));
        let start = Instant::now();
        let mut pauses = 0;
        while outage.wait(lost()).await.is_ok() {
            pauses += 1;
        }
        assert!((10..30).contains(&pauses), "{pauses}");
        assert!(start.elapsed() > Duration::from_secs(25));
        outage.over();
        assert!(outage.wait(lost()).await.is_ok(), "a new one begins");
    }

    #[tokio::test]
    async fn returns_errors_that_a_repeat_cannot_mend() {
        let mut outage = Outage::new(|_| (), Duration::from_secs(30));
        let error = Error::Token("it is empty");
        assert_eq!(outage.wait(error.clone()).await, Err(error));
    }
}
