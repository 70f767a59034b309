//! Caches the discovery document and the keys of one identity provider, and refreshes them.
//!
//! One background task makes all fetches. A request only asks for (*orders*) a fetch and waits for it. Requests may
//! cause only one fetch a minute, and this way a client that disconnects cannot cancel it.

use std::sync::Arc;
use std::time::Duration;

use crane_api_types::ErrorType;
use crane_core::limits;
use jsonwebtoken::Header;
use metrics::{counter, describe_counter};
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, timeout};

use super::http::{Discovery, Documents, Http};
use super::keys::{Key, KeySet};
use super::{Issuer, refuse};
use crate::api::http::error::ApiError;

const FETCHES: &str = "crane_issuer_fetches_total";

/// Describes the metrics; once is enough.
pub(crate) fn describe_metrics() {
    describe_counter!(
        FETCHES,
        "Fetches of an identity provider's keys; the outcome is `ok` or `failed`. Labels: issuer, outcome."
    );
}

/// An identity provider.
#[derive(Debug)]
pub(super) struct Provider {
    /// The name of the provider's first entry in `api.issuers`.
    name: String,
    url: String,
    /// The entries of `api.issuers` with its URL.
    pub(super) entries: Vec<Issuer>,
    pub(super) http: Http,
    /// A permit for each sign-in that may be under way.
    pub(super) sign_ins: Semaphore,
    state: watch::Sender<State>,
}

/// What a provider has published.
#[derive(Debug)]
pub(super) struct Published {
    pub(super) discovery: Discovery,
    keys: KeySet,
}

#[derive(Clone, Debug, Default)]
struct State {
    /// The result of the last successful fetch. A failed fetch leaves it unchanged.
    published: Option<Arc<Published>>,
    /// Why the last fetch has failed.
    failure: Option<Arc<str>>,
    /// Whether a fetch is ordered or under way.
    is_fetching: bool,
    /// When a request last asked for a fetch.
    ordered: Option<Instant>,
}

impl State {
    fn has_keys(&self) -> bool {
        let published = self.published.as_ref();
        published.is_some_and(|published| !published.keys.is_empty())
    }

    /// The time until the next periodic fetch.
    fn pause(&self) -> Duration {
        match (self.has_keys(), &self.failure) {
            (false, _) => limits::ISSUER_RETRY,
            (true, Some(_)) => limits::ISSUER_PAUSE,
            (true, None) => limits::ISSUER_REFRESH,
        }
    }

    fn signer(&self, token: &[u8], header: &Header) -> Option<Signer> {
        let published = self.published.as_ref()?;
        let key = published.keys.signer(token, header)?;
        Some((Arc::clone(published), key))
    }
}

/// A key, and the published documents that contain it.
type Signer = (Arc<Published>, Arc<Key>);

impl Provider {
    /// The provider of `first` and of those among `entries` that have the same URL.
    pub(super) fn new(first: &Issuer, entries: &[Issuer]) -> Self {
        let own = entries.iter().filter(|entry| entry.url == first.url);
        Self {
            name: first.name.clone(),
            url: first.url.clone(),
            entries: own.cloned().collect(),
            http: Http::new(&first.url),
            sign_ins: Semaphore::new(limits::SIGN_INS),
            state: watch::Sender::new(State {
                is_fetching: true,
                ..State::default()
            }),
        }
    }

    /// Whether `url` is the provider's URL, with or without a trailing slash.
    pub(super) fn is_at(&self, url: &str) -> bool {
        self.url == url.trim_end_matches('/')
    }

    /// The provider's published documents. Waits until the first attempt to fetch them is over.
    pub(super) async fn published(&self) -> Result<Arc<Published>, ApiError> {
        let is_tried = |state: &State| state.published.is_some() || state.failure.is_some();
        let state = self.when(is_tried).await;
        state
            .published
            .clone()
            .ok_or_else(|| self.unavailable(&state))
    }

    /// The key that has signed a token. If none has, the keys are fetched anew, at most once a minute. A refusal
    /// without a fetch has `retry_after`.
    pub(super) async fn signer(&self, token: &[u8], header: &Header) -> Result<Signer, ApiError> {
        let before = self.state.borrow().clone();
        if let Some(found) = before.signer(token, header) {
            return Ok(found);
        }
        self.state.send_if_modified(|state| {
            let is_early = |at: Instant| at.elapsed() < limits::ISSUER_PAUSE;
            let orders =
                state.has_keys() && !state.is_fetching && !state.ordered.is_some_and(is_early);
            if orders {
                (state.is_fetching, state.ordered) = (true, Some(Instant::now()));
            }
            orders
        });
        let after = self.when(|state| !state.is_fetching).await;
        let [old, new] = [&before, &after].map(|state| state.published.as_ref().map(Arc::as_ptr));
        if old != new
            && let Some(found) = after.signer(token, header)
        {
            return Ok(found);
        }
        let published = after.published.as_ref();
        let is_named = published.is_some_and(|published| published.keys.has_key_of(header));
        let mut error = match after.failure {
            _ if is_named => refuse("the signature of the token is wrong"),
            Some(_) => self.unavailable(&after),
            None => refuse(format!(
                "no key of the issuer {} has signed the token; a new key works within a minute",
                self.name
            )),
        };
        if old == new {
            error.retry_after = Some(limits::ISSUER_RETRY.as_secs());
        }
        Err(error)
    }

    async fn when(&self, holds: impl FnMut(&State) -> bool) -> State {
        let mut state = self.state.subscribe();
        // The sender is a part of `self`, so the wait cannot fail.
        let state = state.wait_for(holds).await;
        state.map(|state| state.clone()).unwrap_or_default()
    }

    fn unavailable(&self, state: &State) -> ApiError {
        let name = &self.name;
        let detail = format!(
            "cannot fetch the keys of the issuer {name}; try again, or look into the node's log"
        );
        let mut error = ApiError::new(ErrorType::Unavailable, detail);
        error.retry_after = Some(limits::ISSUER_RETRY.as_secs());
        error.cause = state.failure.as_deref().map(str::to_owned);
        error
    }

    /// Fetches the keys now, and whenever that is due or ordered. It never returns.
    pub(super) async fn keep_fresh<F>(self: Arc<Self>, fetch: impl Fn(Arc<Self>) -> F)
    where
        F: Future<Output = Result<Documents, String>>,
    {
        self.count("ok", 0);
        self.count("failed", 0);
        let mut warned: Option<Instant> = None;
        loop {
            let fetched = fetch(Arc::clone(&self)).await;
            self.state.send_modify(|state| take(state, fetched));
            let (failure, pause) = {
                let state = self.state.borrow();
                (state.failure.clone(), state.pause())
            };
            self.count(if failure.is_some() { "failed" } else { "ok" }, 1);
            let (issuer, url) = (self.name.as_str(), self.url.as_str());
            match failure.as_deref() {
                Some(_) if warned.is_some_and(|at| at.elapsed() < limits::ISSUER_PAUSE) => {}
                Some(cause) => {
                    warned = Some(Instant::now());
                    tracing::warn!(
                        issuer,
                        url,
                        cause,
                        "cannot fetch the keys of an issuer; check its url, and that this node reaches it"
                    );
                }
                None if warned.take().is_some() => {
                    tracing::info!(issuer, url, "the keys of an issuer were fetched again");
                }
                None => {}
            }
            let _ = timeout(pause, self.when(|state| state.is_fetching)).await;
            self.state.send_modify(|state| state.is_fetching = true);
        }
    }

    fn count(&self, outcome: &'static str, more: u64) {
        counter!(FETCHES, "issuer" => self.name.clone(), "outcome" => outcome).increment(more);
    }
}

/// Records the result of a fetch.
fn take(state: &mut State, fetched: Result<Documents, String>) {
    state.is_fetching = false;
    state.failure = match fetched {
        Ok(Documents { discovery, keys }) => {
            let keys = match &state.published {
                Some(before) => before.keys.followed_by(&keys),
                None => KeySet::default().followed_by(&keys),
            };
            let problem = "the provider publishes no key for signatures with RSA, ECDSA or EdDSA";
            let failure = keys.is_empty().then(|| problem.into());
            state.published = Some(Arc::new(Published { discovery, keys }));
            failure
        }
        Err(problem) => Some(problem.into()),
    };
}
