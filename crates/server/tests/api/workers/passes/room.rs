//! How many streams a pass, a thread, the links of a run and a tenant may have. The listener's part needs sockets, and is
//! in tests/e2e/identity.

use crane_core::limits::{PASS_STREAMS, THREAD_STREAMS};

use super::super::super::customers::{Customers, for_acme, request_of, with_tenants};
use super::*;

/// The responses to so many requests, unread. Each must be a stream.
async fn open(
    bench: &Bench,
    count: usize,
    request: impl Fn() -> Request<Body>,
) -> Vec<Response<Body>> {
    let mut streams = Vec::new();
    for _ in 0..count {
        let response = bench.send(request()).await;
        assert_eq!(response.status(), 200);
        assert!(!response.headers().contains_key("content-length"));
        streams.push(response);
    }
    streams
}

fn updates(pass: &str) -> Request<Body> {
    with_pass(pass, "GET", "/chat/updates", None)
}

/// A node on which each owner may have three streams.
async fn small_shop() -> Shop {
    let mut config = with_tenants();
    config.api.max_connections = 16;
    Shop::of_chat(config).await
}

#[track_caller]
fn is_full(answer: &Answer, subject: &str) {
    answer.refused(429, "too_many_requests");
    assert_eq!(answer.header("retry-after"), "1");
    assert!(answer.text.contains(subject), "{answer:?}");
}

#[tokio::test(start_paused = true)]
async fn a_pass_and_its_thread_have_limits_and_a_stream_that_ends_makes_room() {
    let shop = Shop::of_chat(Config::default()).await;
    let pass = shop.pass(json!({})).await;
    let mut streams = open(&shop, PASS_STREAMS, || updates(&pass)).await;
    let (said, reload) = (message("a", "Hi", None), json!({ "messages": [] }));
    for (method, path, body) in [
        ("GET", "/chat/updates", None),
        ("GET", "/chat/ai-sdk/any/stream", None),
        ("POST", "/chat/ai-sdk", Some(&said)),
        ("POST", "/chat/ag-ui", Some(&reload)),
    ] {
        let refused = shop.call(with_pass(&pass, method, path, body)).await;
        is_full(&refused, "this pass has");
        assert_eq!(refused.header("access-control-allow-origin"), "*");
    }
    assert_eq!(shop.holdings().await, (0, 0));
    assert_eq!(shop.fetch(&pass, "/chat/messages").await.status, 200);

    streams.pop();
    for _ in 0..3 {
        let ended = shop
            .call(with_pass(&pass, "POST", "/chat/ag-ui", Some(&reload)))
            .await;
        assert_eq!(ended.status, 200, "{ended:?}");
    }
    let answer = || with_pass(&pass, "POST", "/chat/ai-sdk", Some(&said));
    streams.extend(open(&shop, 1, answer).await);
    is_full(&shop.call(updates(&pass)).await, "this pass has");

    let (second, third) = (shop.pass(json!({})).await, shop.pass(json!({})).await);
    streams.extend(open(&shop, THREAD_STREAMS - PASS_STREAMS, || updates(&second)).await);
    is_full(&shop.call(updates(&third)).await, "this chat has");
    let other = shop.pass(json!({ "input": { "chat": "other" } })).await;
    open(&shop, 1, || updates(&other)).await;
}

#[tokio::test(start_paused = true)]
async fn a_follow_link_without_room_tells_its_browser_to_come_back() {
    let shop = small_shop().await;
    let run = shop.submit(&sleeper()).await;
    let link = shop
        .post(&format!("/runs/{run}/follow"), &json!({}))
        .await
        .json();
    let path = link["url"]
        .as_str()
        .unwrap()
        .trim_start_matches("https://crane.example");
    let follow = || Request::get(path).body(Body::empty()).unwrap();
    let mut streams = open(&shop, 3, follow).await;
    let put_off = shop.call(follow()).await;
    assert_eq!(put_off.status, 200);
    let expected = "retry: 1000\n\n: the links of this run have 3 open streams";
    assert!(put_off.text.starts_with(expected), "{put_off:?}");
    streams.pop();
    open(&shop, 1, follow).await;
}

#[tokio::test(start_paused = true)]
async fn a_tenant_gets_no_more_streams_from_new_passes_and_can_still_cancel() {
    let shop = small_shop().await;
    let customers = Customers::of(&shop);
    let (bench, nothing) = (&customers.0, json!({}));
    let run = shop.submit(&for_acme(&sleeper()["plan"])).await;
    let events = format!("/runs/{run}/events");
    let pass = customers
        .ask("POST", "/passes", &order(json!({})))
        .await
        .json();
    let pass = pass["token"].as_str().unwrap();
    let _streams = [
        open(bench, 1, || request_of("acme", "GET", &events, &nothing)).await,
        open(bench, 1, || {
            request_of("acme", "GET", "/runs/events", &nothing)
        })
        .await,
        open(bench, 1, || updates(pass)).await,
    ];
    is_full(&bench.call(updates(pass)).await, "this tenant has");
    let start = order(json!({}));
    for (method, path, body) in [
        ("GET", events.as_str(), &nothing),
        ("GET", &format!("/runs/{run}?wait=1s"), &nothing),
        ("POST", "/runs?wait=1s", &start),
    ] {
        is_full(&customers.ask(method, path, body).await, "this tenant has");
    }
    open(bench, 1, || {
        request_of("rival", "GET", "/runs/events", &nothing)
    })
    .await;
    let cancelled = customers
        .ask("DELETE", &format!("/runs/{run}"), &nothing)
        .await;
    assert_eq!(cancelled.status, 202, "{cancelled:?}");
}
