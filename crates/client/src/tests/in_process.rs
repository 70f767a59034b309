//! The client against routes in this process.

use std::sync::{Arc, Mutex};

use crane_core::RunId;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
use hyper::body::Bytes;
use hyper::{Request, Response};

use crate::{BodyStream, Client, Error, NewRun, Routes};

/// Gives every request the same response, and keeps the requests.
struct Fixed {
    status: u16,
    body: &'static str,
    /// Whether the body stays open after that text.
    stays_open: bool,
    requests: Mutex<Vec<Request<Bytes>>>,
}

impl Routes for Fixed {
    fn call(&self, request: Request<Bytes>) -> BoxFuture<'static, Response<BodyStream>> {
        self.requests.lock().unwrap().push(request);
        let rest = stream::pending().take(usize::from(self.stays_open));
        let body = stream::iter([Ok(Bytes::from(self.body))]).chain(rest);
        let head = Response::builder().status(self.status);
        let response = head.header("content-type", "text/event-stream");
        Box::pin(std::future::ready(response.body(body.boxed()).unwrap()))
    }
}

fn client(status: u16, body: &'static str, stays_open: bool) -> (Client, Arc<Fixed>) {
    let routes = Arc::new(Fixed {
        status,
        body,
        stays_open,
        requests: Mutex::default(),
    });
    (Client::in_process(routes.clone()).unwrap(), routes)
}

#[tokio::test]
async fn a_refusal_is_the_message_of_the_node_and_is_not_repeated() {
    let refusal =
        r#"{"error_type":"unavailable","detail":"the disk is full","details":{"free_bytes":7}}"#;
    let (client, routes) = client(503, refusal, false);
    let error = client
        .submit(&NewRun::prompt("1+1"), None)
        .await
        .unwrap_err();
    assert_eq!(error.to_string(), "the disk is full");
    assert_eq!(error.detail("free_bytes"), Some(7));
    let requests = routes.requests.lock().unwrap();
    let [request] = requests.as_slice() else {
        panic!("{requests:?}");
    };
    assert_eq!(request.uri().path(), "/api/v1/runs");
    assert_eq!(request.body(), r#"{"prompt":"1+1"}"#);
    assert_eq!(request.headers()["accept"], "application/json");
    assert!(!request.headers().contains_key("idempotency-key"));
}

const ACCEPTED: &str = "id: 1\nevent: run_accepted\ndata: {\"seq\":1,\"at\":\"2026-01-01T00:00:00Z\",\
    \"type\":\"run_accepted\",\"run_id\":\"0199d3a0-1f2e-7c3b-9a4d-5e6f708192a3\",\"round\":1,\"data\":{}}\n\n";

#[tokio::test]
async fn an_event_arrives_while_its_stream_is_open() {
    let (client, _) = client(200, ACCEPTED, true);
    let mut events = client.events(RunId::from_bytes([7; 16]));
    assert_eq!(events.next().await.unwrap().unwrap().kind, "run_accepted");
}

#[tokio::test]
async fn a_stream_that_ends_early_is_not_opened_again() {
    let (client, routes) = client(200, ACCEPTED, false);
    let mut events = client.events(RunId::from_bytes([7; 16]));
    events.next().await.unwrap();
    assert!(matches!(events.next().await, Err(Error::Lost { .. })));
    assert_eq!(routes.requests.lock().unwrap().len(), 1);
}
