//! The public keys of an identity provider, with which the signatures of its JWTs are checked.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use crane_core::limits;
use jsonwebtoken::jwk::{Jwk, KeyOperations, PublicKeyUse};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, Header, Validation};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

/// A key that checks signatures.
#[derive(Debug)]
pub(super) struct Key {
    jwk: Jwk,
    decoding: DecodingKey,
    /// Set when the provider stops publishing the key. That invalidates the cached tokens which were verified with it.
    is_withdrawn: AtomicBool,
}

impl Key {
    /// `None` for a key of an unknown kind, a shared secret, or a key for another purpose.
    fn read(written: &Value) -> Option<Self> {
        let jwk = Jwk::deserialize(&canonical(written)?).ok()?;
        let decoding = DecodingKey::from_jwk(&jwk).ok()?;
        let purpose = jwk.common.public_key_use.as_ref();
        let operations = jwk.common.key_operations.as_ref();
        let is_usable = decoding.family() != AlgorithmFamily::Hmac
            && purpose.is_none_or(|purpose| *purpose == PublicKeyUse::Signature)
            && operations.is_none_or(|allowed| allowed.contains(&KeyOperations::Verify));
        is_usable.then(|| Self {
            jwk,
            decoding,
            is_withdrawn: AtomicBool::new(false),
        })
    }

    /// Whether the provider has stopped publishing it.
    pub(super) fn is_withdrawn(&self) -> bool {
        self.is_withdrawn.load(Ordering::Relaxed)
    }

    fn id(&self) -> Option<&str> {
        self.jwk.common.key_id.as_deref()
    }

    fn has_signed(&self, token: &[u8], algorithm: Algorithm) -> bool {
        let only = self.jwk.common.key_algorithm;
        // The claims are checked separately, against the node's clock.
        let mut signature_only = Validation::new(algorithm);
        signature_only.required_spec_claims.clear();
        signature_only.validate_exp = false;
        signature_only.validate_aud = false;
        algorithm.family() == self.decoding.family()
            && only.is_none_or(|only| only == algorithm.into())
            && jsonwebtoken::decode::<IgnoredAny>(token, &self.decoding, &signature_only).is_ok()
    }
}

/// A key with its numbers as RFC 7518 writes them. Some libraries pad the base64, or put a zero byte before a modulus.
fn canonical(written: &Value) -> Option<Value> {
    let mut key = written.clone();
    // Coordinates have a fixed length.
    for (name, is_shortest) in [("n", true), ("e", true), ("x", false), ("y", false)] {
        if let Some(Value::String(text)) = key.get_mut(name) {
            let bytes = URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()?;
            let zeros = bytes.iter().take_while(|byte| is_shortest && **byte == 0);
            *text = URL_SAFE_NO_PAD.encode(&bytes[zeros.count()..]);
        }
    }
    Some(key)
}

/// The usable keys of a provider.
#[derive(Debug, Default)]
pub(super) struct KeySet(Vec<Arc<Key>>);

impl KeySet {
    /// Builds the next key set from freshly fetched `members`. Keys that are no longer among them are marked as
    /// withdrawn.
    pub(super) fn followed_by(&self, members: &[Value]) -> Self {
        let keys = members.iter().filter_map(Key::read);
        let keys = keys.take(limits::ISSUER_KEYS).map(|key| {
            let kept = self.0.iter().find(|old| old.jwk == key.jwk).cloned();
            kept.unwrap_or_else(|| Arc::new(key))
        });
        let keys: Vec<Arc<Key>> = keys.collect();
        for old in &self.0 {
            if !keys.iter().any(|key| Arc::ptr_eq(key, old)) {
                old.is_withdrawn.store(true, Ordering::Relaxed);
            }
        }
        Self(keys)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether it has the key that a header names.
    pub(super) fn has_key_of(&self, header: &Header) -> bool {
        let named = header.kid.as_deref();
        named.is_some() && self.0.iter().any(|key| key.id() == named)
    }

    /// The key that has signed a token.
    pub(super) fn signer(&self, token: &[u8], header: &Header) -> Option<Arc<Key>> {
        let named = header.kid.as_deref();
        let may_be = |key: &Key| key.id().zip(named).is_none_or(|(own, named)| own == named);
        let mut keys = self.0.iter();
        keys.find(|key| may_be(key) && key.has_signed(token, header.alg))
            .cloned()
    }
}
