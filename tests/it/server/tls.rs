//! TLS from certificate files.

use std::io::Write;
use std::net::TcpStream;
use std::sync::Arc;

use http_body_util::BodyExt;
use hyper::Request;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use rcgen::{CertifiedKey, generate_simple_self_signed};
use rustix::process::Signal;
use rustls::pki_types::CertificateDer;
use rustls::version::{TLS12, TLS13};
use rustls::{
    ClientConfig, ClientConnection, RootCertStore, StreamOwned, SupportedProtocolVersion,
};
use serde_json::json;
use tokio_rustls::TlsConnector;

use super::{Answer, Serving, eventually};
use crate::program::Home;

/// Writes a new certificate and its key to where the configuration of the test looks for them.
fn new_certificate(home: &Home) -> CertificateDer<'static> {
    let CertifiedKey { cert, signing_key } =
        generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    home.file("cert.pem", cert.pem());
    home.file("key.pem", signing_key.serialize_pem());
    cert.der().clone()
}

fn start(home: &Home) -> Serving {
    home.file(
        "crane.toml",
        "[api]\ntls_cert = \"cert.pem\"\ntls_key = \"key.pem\"\nheader_timeout = \"4s\"\n",
    );
    Serving::start(home, "")
}

/// The configuration of a client that trusts this certificate.
fn trusting(
    trusted: &CertificateDer<'static>,
    versions: &[&'static SupportedProtocolVersion],
) -> ClientConfig {
    let mut roots = RootCertStore::empty();
    roots.add(trusted.clone()).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(versions)
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth()
}

/// Asks for life through TLS; an error is that of the handshake.
fn ask(
    node: &Serving,
    trusted: &CertificateDer<'static>,
    versions: &[&'static SupportedProtocolVersion],
) -> std::io::Result<Answer> {
    send(node, trusted, versions).map(Answer::read)
}

fn send(
    node: &Serving,
    trusted: &CertificateDer<'static>,
    versions: &[&'static SupportedProtocolVersion],
) -> std::io::Result<StreamOwned<ClientConnection, TcpStream>> {
    let config = trusting(trusted, versions);
    let name = "localhost".try_into().unwrap();
    let connection = ClientConnection::new(Arc::new(config), name).unwrap();
    let mut stream: StreamOwned<ClientConnection, TcpStream> =
        StreamOwned::new(connection, node.connect());
    let request =
        "GET /api/v1/health/live HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";
    stream.write_all(request.as_bytes())?;
    Ok(stream)
}

#[test]
fn commands_on_its_data_directory_need_no_certificate() {
    let home = Home::new();
    new_certificate(&home);
    let node = start(&home);
    let listed = home.crane("runs list");
    assert_eq!(listed.code, Some(0), "{listed:?} {}", node.said());
}

#[test]
#[ignore = "slow"]
fn speaks_tls_1_2_and_1_3_only_when_it_has_certificates() {
    let home = Home::new();
    let certificate = new_certificate(&home);
    let node = start(&home);
    assert!(
        node.greeting[0].contains("serves https://"),
        "{:?}",
        node.greeting
    );
    for version in [&TLS12, &TLS13] {
        let answer = ask(&node, &certificate, &[version]).unwrap();
        assert_eq!(
            (answer.status, answer.body.as_str()),
            (200, "{\"alive\":true}")
        );
    }
    let other = Home::new();
    let stranger = new_certificate(&other);
    assert!(
        ask(&node, &stranger, &[&TLS13]).is_err(),
        "the client can tell them apart"
    );

    // TLS 1.1: a hello with that version alone. A refusal is an alert (21) or the end.
    let hello = b"\x16\x03\x01\x00\x31\x01\x00\x00\x2d\x03\x02aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa\
                  \x00\x00\x06\x00\x2f\x00\x35\x00\x0a";
    let mut old = node.connect();
    old.write_all(hello).unwrap();
    let mut answer = Vec::new();
    let _ = std::io::Read::read_to_end(&mut old, &mut answer);
    assert!(answer.is_empty() || answer[0] == 21, "{answer:?}");

    // Plain HTTP, and a client that sends nothing, are cut.
    let mut plain = node.connect();
    plain
        .write_all(b"GET / HTTP/1.1\r\nhost: localhost\r\n\r\n")
        .unwrap();
    assert!(super::closes_within(&plain, super::PATIENCE));
    assert!(super::closes_within(&node.connect(), super::PATIENCE));
}

#[test]
fn after_sighup_new_connections_get_the_new_certificate() {
    let home = Home::new();
    let first = new_certificate(&home);
    let node = start(&home);
    assert!(ask(&node, &first, &[&TLS13]).is_ok());
    home.file("key.pem", "nothing");
    node.signal(Signal::HUP);
    node.wait_for("holds no private key");
    assert!(
        ask(&node, &first, &[&TLS13]).is_ok(),
        "what was there stays"
    );
    let second = new_certificate(&home);
    node.signal(Signal::HUP);
    eventually("the new certificate", || {
        ask(&node, &second, &[&TLS13]).is_ok()
    });
    assert!(ask(&node, &first, &[&TLS13]).is_err());
}

#[test]
fn certificates_that_cannot_be_used_are_refused_at_the_start() {
    let home = Home::new();
    new_certificate(&home);
    let key = std::fs::read_to_string(home.path("key.pem")).unwrap();
    new_certificate(&home);
    home.file("key.pem", key);
    home.file(
        "crane.toml",
        "[api]\ntls_cert = \"cert.pem\"\ntls_key = \"key.pem\"\n",
    );
    for line in ["serve", "config check"] {
        let ended = home.crane(line);
        assert_eq!(ended.code, Some(2), "{ended:?}");
        assert!(
            ended
                .stderr
                .contains("crane.toml:3: api.tls_key: \"key.pem\" does not fit"),
            "{ended:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "slow"]
async fn one_http_2_connection_follows_many_runs() {
    let home = Home::new();
    let certificate = new_certificate(&home);
    let mut node = start(&home);
    let mut config = trusting(&certificate, &[&TLS13]);
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    let stream = tokio::net::TcpStream::connect(node.address).await.unwrap();
    let stream = TlsConnector::from(Arc::new(config))
        .connect("localhost".try_into().unwrap(), stream)
        .await
        .unwrap();
    assert_eq!(stream.get_ref().1.alpn_protocol(), Some(&b"h2"[..]));
    let (mut client, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream))
        .await
        .unwrap();
    let connection = tokio::spawn(connection);
    let mut ask = async |method: &str, path: &str, body: String| {
        let request = Request::builder()
            .method(method)
            .uri(format!("https://localhost/api/v1{path}"))
            .header("content-type", "application/json");
        let response = client.send_request(request.body(body).unwrap()).await;
        response.unwrap()
    };
    let step = json!({"id": "a", "tool": "sleep", "input": {"milliseconds": 4_500}});
    let plan = json!({"plan": {"steps": [step]}}).to_string();
    let mut streams = Vec::new();
    for _ in 0..10 {
        let run = ask("POST", "/runs", plan.clone()).await;
        let place = run.headers()["location"].to_str().unwrap();
        let events = format!("{}/events", place.strip_prefix("/api/v1").unwrap());
        streams.push(ask("GET", &events, String::new()).await);
    }
    // More than header_timeout later, too: who waits for the node is not slow.
    for stream in streams {
        let events = stream.into_body().collect().await.unwrap().to_bytes();
        assert!(String::from_utf8_lossy(&events).contains("event: run_completed"));
    }
    assert_eq!(
        ask("GET", "/health/live", String::new()).await.status(),
        200
    );
    node.signal(Signal::TERM);
    // How it ends is up to the library; that it ends is what the node does.
    let _ = connection.await.unwrap();
    assert_eq!(node.end(), Some(0));
}
