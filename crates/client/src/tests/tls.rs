//! TLS: which certificates the client trusts, and the errors for the others.

use std::path::PathBuf;
use std::sync::Arc;

use rcgen::{
    BasicConstraints, Certificate, CertificateParams, CertifiedKey, IsCa, KeyPair,
    generate_simple_self_signed,
};
use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

use super::options;
use super::server::answer;
use crate::{Client, Error, Options};

/// A TLS server that answers everything with an empty list.
struct Secure {
    port: u16,
    ca_cert: PathBuf,
    _directory: TempDir,
    _tasks: JoinSet<()>,
}

async fn secure() -> Secure {
    let CertifiedKey { cert, signing_key } =
        generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    serving(&cert, &signing_key).await
}

/// As `openssl req -x509` makes it: a certificate that is marked as an authority.
async fn secure_by_an_authority() -> Secure {
    let key = KeyPair::generate().unwrap();
    let mut parameters = CertificateParams::new(["localhost".to_owned()]).unwrap();
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let cert = parameters.self_signed(&key).unwrap();
    serving(&cert, &key).await
}

async fn serving(cert: &Certificate, key: &KeyPair) -> Secure {
    let directory = tempfile::tempdir().unwrap();
    let ca_cert = directory.path().join("ca.pem");
    std::fs::write(&ca_cert, cert.pem()).unwrap();
    let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![cert.der().clone()], key)
        .unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let mut tasks = JoinSet::new();
    tasks.spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            if let Ok(mut stream) = acceptor.accept(stream).await {
                let _ = stream.read(&mut [0; 4_096]).await;
                let _ = stream.write_all(answer(200, "[]").as_bytes()).await;
                let _ = stream.shutdown().await;
            }
        }
    });
    Secure {
        port,
        ca_cert,
        _directory: directory,
        _tasks: tasks,
    }
}

fn trusting(address: &str, secure: &Secure) -> Client {
    Client::new(Options {
        ca_cert: Some(secure.ca_cert.clone()),
        ..options(address)
    })
    .unwrap()
}

#[tokio::test]
async fn trusts_a_server_by_its_authority_and_its_name() {
    let secure = secure().await;
    let port = secure.port;
    let good = trusting(&format!("https://localhost:{port}"), &secure);
    assert!(good.tools().await.unwrap().is_empty());
    let other_name = trusting(&format!("https://127.0.0.1:{port}"), &secure);
    let error = other_name.tools().await.unwrap_err();
    assert!(matches!(error, Error::Untrusted { .. }), "{error:?}");
}

#[tokio::test]
async fn a_server_of_another_authority_is_not_trusted() {
    let (one, other) = (secure().await, secure().await);
    let client = trusting(&format!("https://localhost:{}", one.port), &other);
    let error = client.tools().await.unwrap_err();
    assert!(matches!(error, Error::Untrusted { .. }), "{error:?}");
}

#[tokio::test]
async fn trusts_the_certificate_of_an_openssl_command_by_its_name() {
    let secure = secure_by_an_authority().await;
    let named = trusting(&format!("https://localhost:{}", secure.port), &secure);
    assert!(named.tools().await.unwrap().is_empty());
    let other_name = trusting(&format!("https://127.0.0.1:{}", secure.port), &secure);
    let error = other_name.tools().await.unwrap_err();
    assert!(matches!(error, Error::Untrusted { .. }), "{error:?}");
}

#[tokio::test]
async fn reports_http_and_https_that_were_mixed_up() {
    let secure = secure().await;
    let plain = Client::new(options(&format!("http://localhost:{}", secure.port))).unwrap();
    let error = plain.tools().await.unwrap_err();
    assert!(error.to_string().contains("https"), "{error}");

    // The response of a web server to a TLS handshake that it cannot parse.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let mut tasks = JoinSet::new();
    tasks.spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let _ = stream.read(&mut [0; 4_096]).await;
        let _ = stream.write_all(answer(400, "").as_bytes()).await;
    });
    let client = trusting(&format!("https://localhost:{port}"), &secure);
    let error = client.tools().await.unwrap_err();
    assert!(error.to_string().contains("is it http://"), "{error}");
}
