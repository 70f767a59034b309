//! Bounds of identity providers and of their tokens.

use std::time::Duration;

/// Limit: how far the clock of an identity provider may be from the node's, in both directions.
pub const ISSUER_LEEWAY: Duration = Duration::from_secs(60);
/// How often the keys of a provider are fetched.
pub const ISSUER_REFRESH: Duration = Duration::from_secs(3_600);
/// Shortest time between two fetches for tokens with unknown keys, and the pause after a fetch that has failed.
pub const ISSUER_PAUSE: Duration = Duration::from_secs(60);
/// The pause after a fetch that has failed while the node has no keys of the provider.
pub const ISSUER_RETRY: Duration = Duration::from_secs(3);
/// Limit: a request to an identity provider.
pub const ISSUER_TIMEOUT: Duration = Duration::from_secs(10);
/// Limit: a response of an identity provider.
pub const ISSUER_RESPONSE_BYTES: usize = 1 << 20;
/// Redirects that are followed for one document of a provider.
pub const ISSUER_REDIRECTS: usize = 3;
/// Keys of one provider that a node keeps.
pub const ISSUER_KEYS: usize = 100;
/// Verified tokens that a node remembers; any other is verified anew.
pub const VERIFIED_TOKENS: usize = 4_096;
/// Limit: sign-ins that a node completes with one provider at the same time.
pub const SIGN_INS: usize = 32;
/// Largest request that completes a sign-in, in bytes.
pub const SIGN_IN_BYTES: usize = 16 << 10;
/// Characters of a person's name that events show.
pub const SHOWN_NAME_CHARS: usize = 100;
