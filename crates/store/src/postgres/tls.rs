//! TLS for connections to the database: rustls, and certificates are always verified.

mod certificate;
mod identity;
mod verifier;

use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_core::future::BoxFuture;
use rustls::pki_types::ServerName;
use rustls::pki_types::pem::PemObject;
use rustls::version::{TLS12, TLS13};
use rustls::{CertificateError, ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::Socket;
use tokio_postgres::tls::{ChannelBinding, MakeTlsConnect, TlsConnect, TlsStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::client;

use crate::Error;
use identity::Identity;
use verifier::Verifier;

/// The options of a connection string for TLS.
pub(crate) struct TlsOptions {
    /// Certificates to trust in place of the system's.
    pub(crate) ca: Option<PathBuf>,
    /// Lists of revoked certificates.
    pub(crate) crl: Option<PathBuf>,
    /// The client's certificate.
    pub(crate) cert: Option<PathBuf>,
    /// Its key, unless that is in the same file.
    pub(crate) key: Option<PathBuf>,
    /// Whether a certificate issued by `ca` must name the host. A certificate from a public authority always must,
    /// since anybody can get one.
    pub(crate) checks_name: bool,
    /// Whether the handshake names the host (SNI).
    pub(crate) sends_name: bool,
    pub(crate) allows_tls12: bool,
    pub(crate) allows_tls13: bool,
}

/// Makes the TLS side of a connection.
#[derive(Clone)]
pub(crate) struct Tls(TlsConnector);

impl Tls {
    /// Reads the files that the options name.
    pub(crate) fn new(options: &TlsOptions) -> Result<Self, Error> {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let versions = [
            options.allows_tls13.then_some(&TLS13),
            options.allows_tls12.then_some(&TLS12),
        ];
        let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&Vec::from_iter(versions.into_iter().flatten()))
            .map_err(|error| Error::Unsuitable(format!("TLS cannot be used: {error}").into()))?;
        let builder = match (&options.ca, &options.crl) {
            (Some(ca), _) => {
                let verifier = Verifier::new(ca, options, Arc::clone(&provider))?;
                let builder = builder.dangerous();
                builder.with_custom_certificate_verifier(Arc::new(verifier))
            }
            (None, None) => builder.with_root_certificates(from_system()),
            (None, Some(_)) => {
                let text = "sslcrl needs sslrootcert, the authority that has made the list";
                return Err(Error::Unsuitable(text.into()));
            }
        };
        let mut config = match &options.cert {
            Some(cert) => {
                let key = options.key.as_ref().unwrap_or(cert);
                builder.with_client_cert_resolver(Arc::new(Identity::new(cert, key, provider)?))
            }
            None => builder.with_no_client_auth(),
        };
        config.enable_sni = options.sends_name;
        // Servers require ALPN for direct TLS, where the handshake starts with the first byte.
        config.alpn_protocols = vec![b"postgresql".to_vec()];
        Ok(Self(TlsConnector::from(Arc::new(config))))
    }
}

/// Reads all items of one type from a PEM file. `what` names them in the plural, for errors.
fn read_all<T: PemObject>(what: &str, path: &Path) -> Result<Vec<T>, Error> {
    let pem = std::fs::read(path).and_then(crane_core::text::to_utf8);
    let pem = pem.map_err(|error| unreadable(what, path, error))?;
    let all = T::pem_slice_iter(&pem).collect::<Result<Vec<T>, _>>();
    match all.map_err(|error| unreadable(what, path, error))? {
        all if all.is_empty() => Err(unreadable(what, path, format!("it contains no {what}"))),
        all => Ok(all),
    }
}

fn unreadable(what: &str, path: &Path, detail: impl Display) -> Error {
    Error::Unsuitable(format!("cannot read {what} from {}: {detail}", path.display()).into())
}

/// Adds advice for the operator to a handshake error.
fn with_advice(error: io::Error) -> io::Error {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
    let Some(rustls::Error::InvalidCertificate(cause)) = cause else {
        return error;
    };
    let advice = match cause {
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            "connect by a name that the certificate has, or check only its authority with \
             sslmode=verify-ca and sslrootcert=FILE"
        }
        CertificateError::Expired
        | CertificateError::ExpiredContext { .. }
        | CertificateError::NotValidYet
        | CertificateError::NotValidYetContext { .. }
        | CertificateError::Revoked => "renew the server's certificate, or correct the clock",
        _ => {
            "Crane always verifies the server's certificate, which must be of X.509 version 3: name \
             the certificate of its authority with sslrootcert=FILE"
        }
    };
    io::Error::new(error.kind(), format!("{error}; {advice}"))
}

/// What can be read of the system's certificates; without any of them every handshake fails, with
/// an error that names the reason.
fn from_system() -> RootCertStore {
    let found = rustls_native_certs::load_native_certs();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(found.certs);
    roots
}

impl MakeTlsConnect<Socket> for Tls {
    type Stream = Stream;
    type TlsConnect = Handshake;
    type Error = io::Error;

    fn make_tls_connect(&mut self, host: &str) -> io::Result<Handshake> {
        Ok(Handshake {
            connector: self.0.clone(),
            host: host.to_owned(),
        })
    }
}

/// A handshake that is about to happen. The name is looked at only then: a Unix socket has none,
/// and needs none.
pub(crate) struct Handshake {
    connector: TlsConnector,
    host: String,
}

impl TlsConnect<Socket> for Handshake {
    type Stream = Stream;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Stream>>;

    fn connect(self, socket: Socket) -> Self::Future {
        Box::pin(async move {
            let name = ServerName::try_from(self.host).map_err(io::Error::other)?;
            let stream = self.connector.connect(name, socket).await;
            Ok(Stream(Box::new(stream.map_err(with_advice)?)))
        })
    }
}

/// A connection in TLS.
pub(crate) struct Stream(Box<client::TlsStream<Socket>>);

impl TlsStream for Stream {
    fn channel_binding(&self) -> ChannelBinding {
        let chain = self.0.get_ref().1.peer_certificates();
        let hash = chain.and_then(|chain| certificate::end_point_hash(chain.first()?));
        hash.map_or_else(ChannelBinding::none, ChannelBinding::tls_server_end_point)
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0).poll_read(context, buffer)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0).poll_shutdown(context)
    }
}
