//! The client's certificate and key. They are read for each connection, so renewing them needs no restart.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use rustls::client::ResolvesClientCert;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use rustls::sign::CertifiedKey;
use rustls::{InconsistentKeys, SignatureScheme};

use super::{read_all, unreadable};
use crate::Error;
use crate::postgres::lock;

/// The files of `sslcert` and `sslkey`.
#[derive(Debug)]
pub(super) struct Identity {
    cert: PathBuf,
    key: PathBuf,
    provider: Arc<CryptoProvider>,
    /// The last pair that was read successfully, which is used while the files are being replaced.
    last: Mutex<Arc<CertifiedKey>>,
}

impl Identity {
    pub(super) fn new(
        cert: &Path,
        key: &Path,
        provider: Arc<CryptoProvider>,
    ) -> Result<Self, Error> {
        Ok(Self {
            last: Mutex::new(read(cert, key, &provider)?),
            cert: cert.to_owned(),
            key: key.to_owned(),
            provider,
        })
    }
}

fn read(cert: &Path, key: &Path, provider: &CryptoProvider) -> Result<Arc<CertifiedKey>, Error> {
    let chain = read_all("certificates", cert)?;
    let unusable = |detail: &str| unreadable("the key of sslcert", key, detail);
    let bytes = std::fs::read(key).map_err(|error| unusable(&error.to_string()))?;
    let der = PrivateKeyDer::from_pem_slice(&bytes).ok();
    let der = der.or_else(|| PrivateKeyDer::try_from(bytes).ok());
    let signer = der.and_then(|der| provider.key_provider.load_private_key(der).ok());
    let signer = signer.ok_or_else(|| {
        unusable(
            "sslkey must be a private key without a password, of RSA (2048 bits or more), ECDSA or \
             Ed25519; `openssl pkey -in FILE` removes a password",
        )
    })?;
    let identity = CertifiedKey::new(chain, signer);
    // Other errors are about certificates of version 1, which rustls cannot parse and servers accept.
    match identity.keys_match() {
        Err(rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) => {
            Err(unusable("it is the key of another certificate"))
        }
        _ => Ok(Arc::new(identity)),
    }
}

impl ResolvesClientCert for Identity {
    fn resolve(&self, _issuers: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        match read(&self.cert, &self.key, &self.provider) {
            Ok(identity) => *lock(&self.last) = identity,
            Err(error) => {
                tracing::warn!(%error, "using the client certificate that was read before")
            }
        }
        Some(Arc::clone(&lock(&self.last)))
    }

    fn has_certs(&self) -> bool {
        true
    }
}
