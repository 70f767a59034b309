//! Streams on loopback.

use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;

use super::*;

const SECRET: &str = "the secret of these tests";

fn node(cluster: &str, secret: &str, tls: Option<Tls>) -> Arc<Streams> {
    let secrets = Secrets::new(vec![secret.into()]).unwrap();
    Streams::bind(([127, 0, 0, 1], 0).into(), cluster, &secrets, tls).unwrap()
}

/// Certificates of a new authority.
fn tls() -> Option<Tls> {
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let name = rcgen::DnType::CommonName;
    authority.distinguished_name.push(name, "authority");
    let (authority_key, key) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
    let root = authority.self_signed(&authority_key).unwrap();
    let own = CertificateParams::new(vec!["crane".to_owned()]).unwrap();
    let own = own.signed_by(&key, &Issuer::new(authority, authority_key));
    let directory = tempfile::tempdir().unwrap();
    let file = |name: &str, pem: String| {
        let path = directory.path().join(name);
        std::fs::write(&path, pem).unwrap();
        path
    };
    let (own, key) = (
        file("own", own.unwrap().pem()),
        file("key", key.serialize_pem()),
    );
    Some(Tls::read(&own, &key, &file("root", root.pem()), "crane").unwrap())
}

/// Connects the two, and sends a byte each way.
async fn exchange(from: &Streams, to: &Streams) {
    let address = to.address().to_string();
    let dialing = async { from.connect(&address).await.unwrap() };
    let (mut dialed, mut accepted) = tokio::join!(dialing, to.accept());
    for _ in 0..2 {
        dialed.write_u8(7).await.unwrap();
        dialed.flush().await.unwrap();
        assert_eq!(accepted.read_u8().await.unwrap(), 7);
        std::mem::swap(&mut dialed, &mut accepted);
    }
}

/// Runs `work` while `node` listens; no connection may reach its store.
async fn while_listening<T>(node: &Streams, work: impl Future<Output = T>) -> T {
    tokio::select! {
        _ = node.accept() => panic!("a connection reached the store"),
        done = work => done,
    }
}

async fn refusal(from: &Streams, to: &Streams) -> io::Error {
    let dialed = while_listening(to, from.connect(&to.address().to_string())).await;
    dialed.err().expect("the connection is refused")
}

#[tokio::test]
async fn connects_nodes_with_and_without_tls() {
    for tls in [None, tls()] {
        exchange(&node("c", SECRET, tls.clone()), &node("c", SECRET, tls)).await;
    }
}

#[tokio::test]
async fn explains_a_wrong_secret_or_cluster_id() {
    let ours = node("c", SECRET, None);
    for other in [
        node("c", "another secret, as long", None),
        node("d", SECRET, None),
    ] {
        let error = refusal(&other, &ours).await;
        assert_eq!(error.kind(), ErrorKind::PermissionDenied);
        assert!(
            error.to_string().contains("the same secret and cluster.id"),
            "{error}"
        );
    }
}

#[tokio::test]
async fn explains_tls_settings_that_differ() {
    for (from, to) in [(None, tls()), (tls(), None), (tls(), tls())] {
        let error = refusal(&node("c", SECRET, from), &node("c", SECRET, to)).await;
        assert!(error.to_string().contains("TLS settings"), "{error}");
    }
}

#[tokio::test]
async fn passes_other_connections_to_the_gateway_while_it_runs() {
    let ours = node("c", SECRET, None);
    let papers = Papers {
        keys: Secrets::new(vec![SECRET.into()]).unwrap().session_keys("c"),
        tls: None,
    };
    let dial = async || {
        let stream = TcpStream::connect(ours.address()).await.unwrap();
        socket::introduce(stream, &papers).await.map(drop)
    };
    while_listening(&ours, async {
        for _ in 0..2 {
            assert_ne!(dial().await.unwrap_err().kind(), ErrorKind::TimedOut);
            let mut passed = ours.attach_gateway();
            let welcome = async {
                let stream = TcpStream::from_std(passed.recv().await.unwrap()).unwrap();
                socket::welcome(stream, &papers).await.unwrap()
            };
            tokio::join!(dial(), welcome).0.unwrap();
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn closes_the_oldest_silent_connection_at_the_limit() {
    // The paused clock stands still while a blocking task runs.
    let (_running, ended) = std::sync::mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || ended.recv_timeout(Duration::from_secs(60)));
    let ours = node("c", SECRET, tls());
    let started = tokio::time::Instant::now();
    let mut silent = Vec::new();
    while_listening(&ours, async {
        for _ in 0..=limits::HANDSHAKES {
            let mut stream = TcpStream::connect(ours.address()).await.unwrap();
            stream.write_u8(MARK).await.unwrap();
            silent.push(stream);
        }
        assert!(silent[0].read_u8().await.is_err());
    })
    .await;
    exchange(&ours, &ours).await;
    // The time limit of a TLS handshake.
    assert!(started.elapsed() < Duration::from_secs(5));
}

#[tokio::test]
async fn loses_no_connection_when_accept_is_canceled() {
    let ours = node("c", SECRET, None);
    let accepting = async {
        while ours.accept().now_or_never().is_none() {
            tokio::task::yield_now().await;
        }
    };
    let (dialed, ()) = tokio::join!(ours.connect(&ours.address().to_string()), accepting);
    assert!(dialed.is_ok());
}

#[test]
fn listens_on_another_runtime_when_the_first_has_ended() {
    let ours = node("c", SECRET, None);
    for _ in 0..2 {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_all().build().unwrap();
        runtime.block_on(exchange(&ours, &ours));
    }
}

#[tokio::test]
async fn resolves_a_name_to_one_address_for_each_node() {
    let ours = node("c", SECRET, None);
    assert_eq!(ours.resolve("localhost:7").await.unwrap(), ["127.0.0.1:7"]);
    assert_eq!(ours.resolve("[::1]:7").await.unwrap(), ["[::1]:7"]);
}
