//! Callers from identity providers: a JWT that one of them has signed stands for a static token.
//!
//! ```text
//!   token ──> verified before? ──────────────────────────────────────────────> Verified
//!                  └─ no ──> its provider ──> signature ──> times, audience ──> role, tenant
//!                            (provider.rs)    (keys.rs)     (claims.rs)         (admission.rs)
//! ```
//!
//! Architecture Invariant: a token only chooses among the providers of the configuration. No address and no key
//! that it names is ever used.

mod admission;
mod claims;
mod http;
mod keys;
mod provider;
mod sign_in;
#[cfg(test)]
mod tests;

use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use crane_actors::clock::Clock;
use crane_api_types::ErrorType;
use crane_core::{Timestamp, limits};
use jsonwebtoken::AlgorithmFamily;
use lru::LruCache;
use tokio::runtime::Handle;
use tokio::task::JoinSet;

use crate::api::http::error::ApiError;
use crate::token::hidden::Hidden;
use crate::token::issuer::Issuer;
use crate::token::{Known, TokenHash};
use claims::Claims;
use keys::Key;
use provider::{Provider, Published};

pub(crate) use provider::describe_metrics;

/// The identity providers of a node, and the tokens that it has verified.
#[derive(Debug)]
pub(crate) struct Issuers {
    providers: Vec<Arc<Provider>>,
    clock: Clock,
    verified: Mutex<Cache>,
    /// The background tasks that fetch the keys. Dropping this value stops them.
    tasks: OnceLock<JoinSet<()>>,
}

/// Verified tokens, keyed by the end of their signatures. Hashing a whole token of several kilobytes would cost a tenth
/// of a small request.
type Cache = LruCache<[u8; 32], Arc<Verified>>;

/// A token that a provider has signed and that has a role here.
#[derive(Debug)]
pub(crate) struct Verified {
    pub(crate) known: Known,
    pub(crate) expiry: Expiry,
    token: Hidden,
    key: Arc<Key>,
}

/// When a token expires by the clock of its provider.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Expiry(pub(crate) Timestamp);

impl Expiry {
    /// The moment from which the token is refused.
    pub(crate) fn deadline(self) -> Timestamp {
        self.0.after(limits::ISSUER_LEEWAY)
    }
}

impl Issuers {
    /// Creates the providers. They have no keys until [`Self::start`] is called.
    pub(crate) fn new(entries: &[Issuer], clock: Clock) -> Self {
        let mut providers: Vec<Arc<Provider>> = Vec::new();
        for entry in entries {
            if !providers.iter().any(|known| known.is_at(&entry.url)) {
                providers.push(Arc::new(Provider::new(entry, entries)));
            }
        }
        let most = NonZeroUsize::new(limits::VERIFIED_TOKENS).unwrap_or(NonZeroUsize::MIN);
        Self {
            providers,
            clock,
            verified: Mutex::new(LruCache::sparse(most)),
            tasks: OnceLock::new(),
        }
    }

    /// Begins to fetch keys in the background. Outside of a runtime, that is left to the first request.
    pub(crate) fn start(&self) {
        self.start_with(|provider| async move { provider.http.documents().await });
    }

    fn start_with<F>(&self, fetch: impl Fn(Arc<Provider>) -> F + Clone + Send + 'static)
    where
        F: Future<Output = Result<http::Documents, String>> + Send + 'static,
    {
        if Handle::try_current().is_ok() {
            self.tasks.get_or_init(|| {
                let providers = self.providers.iter().cloned();
                providers
                    .map(|provider| provider.keep_fresh(fetch.clone()))
                    .collect()
            });
        }
    }

    /// The wall-clock time against which expiry is checked.
    pub(crate) fn now(&self) -> Timestamp {
        self.clock.now()
    }

    /// A cheap test of whether a token is worth passing to [`Self::verify`].
    pub(crate) fn may_know(&self, token: &[u8]) -> bool {
        !self.providers.is_empty() && token.contains(&b'.')
    }

    /// The token, if it was verified before and still is valid.
    pub(crate) fn remembered(&self, token: &[u8]) -> Option<Arc<Verified>> {
        let verified = Arc::clone(self.cache().get(token.last_chunk::<32>()?)?);
        // Only somebody who has the end of the signature gets this far, so the timing of the comparison leaks little.
        let is_valid = verified.token.reveal().as_bytes() == token
            && !verified.key.is_withdrawn()
            && self.now() < verified.expiry.deadline();
        is_valid.then_some(verified)
    }

    /// Checks a token in full, which may wait for the keys of its provider.
    ///
    /// # Errors
    /// `unauthorized` for a token that is not valid, `forbidden` for one without a role, and `unavailable` if its
    /// key cannot be fetched.
    pub(crate) async fn verify(&self, token: &[u8]) -> Result<Arc<Verified>, ApiError> {
        // Nothing but the choice of the provider depends on the claims before the signature is checked.
        let claims = Claims::read(token).ok_or_else(|| refuse(crate::token::UNKNOWN))?;
        let header = jsonwebtoken::decode_header(token).ok();
        let header = header.filter(|header| header.alg.family() != AlgorithmFamily::Hmac);
        let header = header.ok_or_else(|| {
            refuse(
                "the token is no JWT with an accepted algorithm; give it without quotes or a prefix, and have it \
                 signed with RS256, another RS or PS algorithm, ES256, ES384 or EdDSA",
            )
        })?;
        if header.crit.is_some() {
            return Err(refuse(
                "the token needs extensions (crit) that this node lacks",
            ));
        }
        let issuer = claims.issuer();
        let provider = self.providers.iter().find(|known| known.is_at(issuer));
        let provider = provider.ok_or_else(|| {
            refuse(format!(
                "the issuer of the token, \"{issuer:.200}\", is the url of no entry of api.issuers"
            ))
        })?;
        self.start();
        let (published, key) = provider.signer(token, &header).await?;
        let verified = Arc::new(self.admit(provider, &published, &claims, token, key)?);
        if let Some(end) = token.last_chunk() {
            self.cache().put(*end, Arc::clone(&verified));
        }
        Ok(verified)
    }

    /// Checks the claims of a token whose signature is right.
    fn admit(
        &self,
        provider: &Provider,
        published: &Published,
        claims: &Claims,
        token: &[u8],
        key: Arc<Key>,
    ) -> Result<Verified, ApiError> {
        let (subject, expiry) = claims
            .check(&published.discovery.issuer, self.now())
            .map_err(refuse)?;
        let known = admission::admit(&provider.entries, claims, subject, TokenHash::of(token))?;
        let token = Hidden::new(String::from_utf8_lossy(token));
        Ok(Verified {
            known,
            expiry,
            token,
            key,
        })
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.verified.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The error for a token that is not valid.
fn refuse(reason: impl Into<String>) -> ApiError {
    ApiError::new(ErrorType::Unauthorized, reason)
}
