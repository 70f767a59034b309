//! Verifies a server against the certificates of `sslrootcert`.
//!
//! rustls checks the chain. Three things are accepted here that the web forbids and libpq allows: any name with
//! `verify-ca`, the common name of a certificate without other names, and a server that uses the trusted certificate
//! itself.

use std::path::Path;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, RootCertStore, SignatureScheme};

use super::{TlsOptions, certificate, read_all, unreadable};
use crate::Error;

/// Trusts the certificates of one file.
#[derive(Debug)]
pub(super) struct Verifier {
    chains: Arc<WebPkiServerVerifier>,
    trusted: Vec<CertificateDer<'static>>,
    checks_name: bool,
}

impl Verifier {
    pub(super) fn new(
        ca: &Path,
        options: &TlsOptions,
        provider: Arc<CryptoProvider>,
    ) -> Result<Self, Error> {
        let trusted: Vec<CertificateDer<'static>> = read_all("certificates", ca)?;
        let mut roots = RootCertStore::empty();
        for certificate in &trusted {
            let added = roots.add(certificate.clone());
            added.map_err(|error| unreadable("certificates", ca, error))?;
        }
        let mut chains = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider);
        let what = "revocation lists";
        if let Some(crl) = &options.crl {
            chains = chains.with_crls(read_all(what, crl)?);
            chains = chains.enforce_revocation_expiration();
        }
        let lists = options.crl.as_deref().unwrap_or(ca);
        Ok(Self {
            chains: chains
                .build()
                .map_err(|error| unreadable(what, lists, error))?,
            trusted,
            checks_name: options.checks_name,
        })
    }
}

fn check_name(der: &CertificateDer<'_>, host: &ServerName<'_>) -> Result<(), rustls::Error> {
    let outcome = verify_server_name(&ParsedCertificate::try_from(der)?, host);
    let has_no_names = matches!(
        &outcome,
        Err(rustls::Error::InvalidCertificate(
            CertificateError::NotValidForNameContext { presented, .. }
        )) if presented.is_empty()
    );
    let host = host.to_str();
    let is_host = |name: &str| match (name.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, parent))) => domain.eq_ignore_ascii_case(parent),
        _ => name.eq_ignore_ascii_case(&host),
    };
    match has_no_names && certificate::common_name(der).is_some_and(is_host) {
        true => Ok(()),
        false => outcome,
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let outcome = self
            .chains
            .verify_server_cert(own, intermediates, host, ocsp, now);
        let Err(rustls::Error::InvalidCertificate(cause)) = &outcome else {
            return outcome;
        };
        match cause {
            // The name is checked after the chain.
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            }
            // `openssl req -x509` marks a certificate as an authority. That is checked after its dates.
            CertificateError::Other(_) if self.trusted.iter().any(|trusted| trusted == own) => {}
            _ => return outcome,
        }
        if self.checks_name {
            check_name(own, host)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.chains.verify_tls12_signature(message, own, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.chains.verify_tls13_signature(message, own, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}
