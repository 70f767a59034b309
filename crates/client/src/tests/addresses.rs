//! A client with several addresses: when it moves to the next one, and what it sends there.

use serde_json::json;

use super::options;
use super::server::{Act, Server, answer};
use crate::{Client, Error};

/// Nothing listens there.
const DEAD: &str = "http://127.0.0.1:1";

fn client(addresses: &[&str]) -> Client {
    Client::new(options(&addresses.join(", "))).unwrap()
}

#[tokio::test]
async fn sends_any_request_to_the_next_address_when_refused() {
    let server = Server::start([Act::Say(answer(200, "{}"))]).await;
    let proxy = format!("{}/crane", server.address);
    let client = client(&[DEAD, &proxy]);
    client.remove_member("n1").await.unwrap();
    assert!(server.requests()[0].starts_with("delete /crane/api/v1/cluster/members/n1 "));
    assert_eq!(client.server(), proxy);
}

#[test]
fn a_name_stays_one_whole_segment() {
    let route = client(&[DEAD]).route(&["a\n", "\t..", "b/c\\d", "%41?#", "..", "ü "]);
    let path = "/api/v1/a%0A/%09../b%2Fc%5Cd/%2541%3F%23/%252E%252E/%C3%BC%20";
    assert_eq!(route.path(), path);
}

#[tokio::test]
async fn repeats_at_the_next_address_and_stays_there() {
    let lost = Server::start([Act::SayAndClose(String::new())]).await;
    let unready = Server::start([Act::Say(answer(503, ""))]).await;
    let ready = Server::start(vec![Act::Say(answer(200, "[]")); 2]).await;
    let client = client(&[&lost.address, &unready.address, &ready.address]);
    client.workers().await.unwrap();
    client.workers().await.unwrap();
    let counts = [&lost, &unready, &ready].map(|server| server.requests().len());
    assert_eq!(counts, [1, 1, 2]);
}

#[tokio::test]
async fn never_sends_an_unsafe_request_to_a_second_node() {
    for act in [Act::SayAndClose(String::new()), Act::Say(answer(503, ""))] {
        let first = Server::start([act]).await;
        let second = Server::start([]).await;
        let client = client(&[&first.address, &second.address]);
        assert!(client.try_tool("echo", &json!({})).await.is_err());
        let drained = client.drain(None).await;
        assert!(matches!(drained, Err(Error::Address { .. })));
        assert_eq!((first.requests().len(), second.connections()), (1, 0));
    }
}

#[tokio::test]
async fn names_all_addresses_when_none_is_reached() {
    let error = client(&[DEAD, DEAD]).workers().await.unwrap_err();
    let expected = format!("cannot reach {DEAD},{DEAD}: connection refused");
    assert!(error.to_string().starts_with(&expected), "{error}");
}

#[test]
fn refuses_addresses_when_only_some_have_tls() {
    let error = Client::new(options("https://a:8443,b:8443")).unwrap_err();
    assert!(error.to_string().contains("https://"), "{error}");
}
