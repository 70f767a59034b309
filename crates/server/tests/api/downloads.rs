//! Large responses to the `http` tool within the node's memory.

use std::io::Write as _;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::*;

const MIB: usize = 1 << 20;

/// A node with so much memory and so many calls at once that may call this machine, and a listener with its URL.
async fn node(memory_bytes: usize, parallel: usize) -> (Bench, TcpListener, String) {
    let mut config = Config::default();
    config.limits.memory_bytes = memory_bytes;
    config.tools.http.allow_private = true;
    config.tools.http.parallel = parallel;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    (Bench::with(config).await, listener, url)
}

/// Takes a request, and begins a response in JSON with this header.
async fn respond(listener: &TcpListener, header: &str) -> TcpStream {
    let (mut stream, _) = listener.accept().await.unwrap();
    let mut request = Vec::new();
    while !request.ends_with(b"\r\n\r\n") {
        request.push(stream.read_u8().await.unwrap());
    }
    let head = format!(
        "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-type: application/json\r\n{header}\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    stream
}

/// A run that fetches a list, with one attempt, and reads its length and last item.
fn fetch(url: &str) -> Value {
    json!({ "plan": { "steps": [
        { "id": "get", "tool": "http", "input": { "url": url }, "retry": { "max_attempts": 1 } },
        { "id": "count", "tool": "echo", "input": {
            "n": "${steps.get.output.json | length}", "last": "${steps.get.output.json[-1]}",
        } },
    ] } })
}

/// A list of 600 KB, and the result of [`fetch`] for it.
fn list() -> (Vec<u8>, Value) {
    let item = format!("\"{}\", ", "x".repeat(1_000));
    let text = format!("[{}123456789012345678901234567890]", item.repeat(600));
    (
        text.into(),
        json!({ "n": 601, "last": "123456789012345678901234567890" }),
    )
}

async fn until(holds: impl Fn() -> bool) {
    let looking = async {
        while !holds() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), looking)
        .await
        .unwrap();
}

async fn event(bench: &Bench, run: &str, name: &str) {
    let events = bench
        .api
        .node
        .runtime()
        .follow(run.parse().unwrap(), crane_core::Seq(0))
        .await;
    let mut events = events.unwrap().unwrap();
    let found = async { while events.next().await.unwrap().unwrap().event.name() != name {} };
    tokio::time::timeout(Duration::from_secs(60), found)
        .await
        .unwrap();
}

fn waiters(bench: &Bench) -> usize {
    bench.api.node.runtime().memory().in_use().waiters
}

/// How many of five bodies of 24 MiB the node takes from their server, when none of them ends.
async fn bodies_in_memory(memory_bytes: usize) -> usize {
    let (bench, listener, url) = node(memory_bytes, 5).await;
    let (taken, mut server) = (Arc::new(AtomicUsize::new(0)), JoinSet::new());
    let body = bytes::Bytes::from(vec![b' '; 24 * MIB]);
    for _ in 0..5 {
        bench.submit(&fetch(&url)).await;
        let mut stream = respond(&listener, &format!("content-length: {}", body.len() + 1)).await;
        let (taken, body) = (taken.clone(), body.clone());
        server.spawn(async move {
            stream.write_all(&body).await.unwrap();
            taken.fetch_add(1, Ordering::SeqCst);
            stream
        });
    }
    until(|| taken.load(Ordering::SeqCst) + waiters(&bench) >= 5).await;
    taken.load(Ordering::SeqCst)
}

#[tokio::test]
async fn takes_only_the_bodies_that_it_has_room_for() {
    assert_eq!(bodies_in_memory(200 * MIB).await, 2);
    assert_eq!(bodies_in_memory(1_000 * MIB).await, 5);
}

#[tokio::test]
#[ignore = "slow"]
async fn values_larger_than_the_memory_get_through() {
    let (bench, listener, url) = node(MIB / 2, 5).await;
    let (plain, wanted) = list();
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(&plain).unwrap();
    let (gzip, length) = (
        gzip.finish().unwrap(),
        format!("content-length: {}", plain.len()),
    );
    let ways = [
        (&*length, &plain),
        ("x-length: unknown", &plain),
        ("content-encoding: gzip", &gzip),
    ];
    let serve = ways.map(async |(header, body)| {
        respond(&listener, header)
            .await
            .write_all(body)
            .await
            .unwrap()
    });
    let message = fetch(&url);
    let (runs, _) = tokio::join!(
        join_all(ways.map(|_| bench.ended(&message))),
        join_all(serve)
    );
    for run in runs {
        assert_eq!(run["result"], wanted, "{}", run["error"]);
    }
}

#[tokio::test]
async fn a_call_holds_no_memory_while_it_waits_for_a_permit() {
    let (bench, listener, url) = node(4 * MIB, 1).await;
    let (body, wanted) = list();
    let first = bench.submit(&fetch(&url)).await;
    let mut stream = respond(&listener, "x-length: unknown").await;
    let input = json!({ "url": url, "method": "POST", "body": "x".repeat(600_000) });
    let second = bench.submit(&one("http", &input)).await;
    event(&bench, &second, "step_waiting").await;
    stream.write_all(&body).await.unwrap();
    drop(stream);
    let second = tokio::time::timeout(
        Duration::from_secs(60),
        respond(&listener, "content-length: 2"),
    );
    let (mut stream, mut sent) = (second.await.unwrap(), vec![0; 600_000]);
    stream.read_exact(&mut sent).await.unwrap();
    stream.write_all(b"{}").await.unwrap();
    assert!(sent.iter().all(|byte| *byte == b'x'));
    event(&bench, &first, "run_completed").await;
    assert_eq!(
        bench.get(&format!("/runs/{first}")).await.json()["result"],
        wanted
    );
}

#[tokio::test]
async fn asks_again_if_the_server_hangs_up_during_the_wait() {
    let (bench, listener, url) = node(64 * MIB, 1).await;
    let full = bench.api.node.runtime().memory().hold();
    full.cover(64 * MIB).await;
    let (body, wanted) = list();
    let header = format!("content-length: {}", body.len());
    let serve = async {
        respond(&listener, &header)
            .await
            .write_all(&body[..body.len() - 1])
            .await
            .unwrap();
        until(|| waiters(&bench) == 1).await;
        drop(full);
        respond(&listener, &header)
            .await
            .write_all(&body)
            .await
            .unwrap();
    };
    let message = fetch(&url);
    let (run, served) = tokio::join!(
        bench.ended(&message),
        tokio::time::timeout(Duration::from_secs(60), serve)
    );
    assert_eq!(run["result"], wanted, "{}", run["error"]);
    served.unwrap();
}
