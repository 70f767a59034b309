//! XChaCha20-Poly1305, with which `crane-cluster` seals the datagrams of gossip. The tests are there too.
//!
//! The cipher is generic, and so is compiled in the crate that calls it. Unoptimized, it takes much of a node's time.
//! This crate is optimized in every profile, and `inline(never)` keeps the code here.

use std::fmt;

use chacha20poly1305::XChaCha20Poly1305;
use chacha20poly1305::aead::{Aead, KeyInit, Payload};

/// The length of a nonce, in bytes.
pub const NONCE: usize = 24;

/// The cipher with one key.
pub struct Cipher(XChaCha20Poly1305);

impl Cipher {
    /// The cipher for `key`.
    pub fn new(key: &[u8; 32]) -> Self {
        Self(XChaCha20Poly1305::new(key.into()))
    }

    /// Encrypts `msg`, and authenticates it together with `aad`; `None` if it is too long.
    #[inline(never)]
    pub fn seal(&self, nonce: &[u8; NONCE], msg: &[u8], aad: &[u8]) -> Option<Vec<u8>> {
        self.0.encrypt(nonce.into(), Payload { msg, aad }).ok()
    }

    /// Decrypts `msg`; `None` unless it was sealed with this key, `nonce` and `aad`.
    #[inline(never)]
    pub fn open(&self, nonce: &[u8; NONCE], msg: &[u8], aad: &[u8]) -> Option<Vec<u8>> {
        self.0.decrypt(nonce.into(), Payload { msg, aad }).ok()
    }
}

impl fmt::Debug for Cipher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cipher")
    }
}
