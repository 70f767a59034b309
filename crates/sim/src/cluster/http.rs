//! Simulates one HTTP request to one node. The request goes straight to the node's routes, without hyper.

use std::fmt::{self, Display};

use axum::body::Bytes;
use futures_util::StreamExt;
use serde_json::Value;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tower::ServiceExt;

use super::nodes;
use crate::world::conditions::Condition;
use crate::world::network::travel;
use crate::world::scheduler::absorb;
use crate::world::{Machine, Millis, OUTSIDE, one_in, setup, sleep, timeout};

/// How long a stream may send nothing, not even a heartbeat.
const SILENCE: Millis = 40_000;

#[derive(Clone)]
pub(crate) struct Request {
    method: &'static str,
    /// The path, relative to `/api/v1/` unless it begins with a slash.
    path: String,
    headers: Vec<(&'static str, String)>,
    body: String,
    patience: Millis,
    /// The error statuses that the caller expects.
    pub(super) allowed: &'static [u16],
}

/// Why a request has no response, or only a part of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Broken {
    /// The request did not reach the node.
    Refused,
    Reset,
    TimedOut,
}

/// A response whose body is still arriving. Dropping it closes the connection, which ends the handler.
pub(crate) struct Response {
    pub(crate) status: u16,
    node: Machine,
    /// The pieces of the body. `None` marks its orderly end.
    pieces: mpsc::Receiver<Option<Bytes>>,
    unread: String,
    _handler: JoinSet<Option<()>>,
}

impl Request {
    pub(crate) fn new(method: &'static str, path: impl Display, body: impl Display) -> Self {
        Self {
            method,
            path: path.to_string(),
            headers: Vec::new(),
            body: body.to_string(),
            patience: 5_000,
            allowed: &[],
        }
    }

    pub(crate) fn get(path: impl Display) -> Self {
        Self::new("GET", path, "")
    }

    pub(crate) fn post(path: impl Display, body: impl Display) -> Self {
        Self::new("POST", path, body)
    }

    pub(crate) fn put(path: impl Display, body: impl Display) -> Self {
        Self::new("PUT", path, body)
    }

    pub(crate) fn header(mut self, name: &'static str, value: impl Display) -> Self {
        self.headers.push((name, value.to_string()));
        self
    }

    pub(crate) fn key(self, key: impl Display) -> Self {
        self.header("idempotency-key", key)
    }

    /// Sets how long the caller waits for the head of a response.
    pub(crate) fn patience(self, patience: Millis) -> Self {
        Self { patience, ..self }
    }

    pub(crate) fn allow(self, allowed: &'static [u16]) -> Self {
        Self { allowed, ..self }
    }

    /// Sends the request, and waits for the head of its response.
    pub(crate) async fn open(&self, node: Machine) -> Result<Response, Broken> {
        let patience = if setup().is_orderly {
            70_000
        } else {
            self.patience
        };
        let proxy_fails = async {
            while !Condition::ProxyDown.holds() {
                sleep(500).await;
            }
        };
        tokio::select! {
            biased;
            () = proxy_fails => Err(Broken::Reset),
            opened = timeout(patience, self.exchange(node)) => opened.ok_or(Broken::TimedOut)?,
        }
    }

    fn to_http(&self) -> axum::http::Request<String> {
        let prefix = if self.path.starts_with('/') {
            ""
        } else {
            "/api/v1/"
        };
        let mut request = axum::http::Request::builder()
            .method(self.method)
            .uri(format!("{prefix}{}", self.path))
            .header("host", "localhost")
            .header("content-type", "application/json");
        for (name, value) in &self.headers {
            request = request.header(*name, value);
        }
        request
            .body(self.body.clone())
            .expect("the request is valid")
    }

    async fn exchange(&self, node: Machine) -> Result<Response, Broken> {
        travel(OUTSIDE, node).await;
        let server = nodes::server(node).ok_or(Broken::Refused)?;
        let (routes, request, connection) = (
            server.routes.clone(),
            self.to_http(),
            server.connections.subscribe(),
        );
        let ((head, status), (body, pieces)) = (oneshot::channel(), mpsc::channel(16));
        let handle = async move {
            let _connection = connection;
            let Ok(response) = routes.oneshot(request).await;
            head.send(response.status().as_u16()).ok()?;
            let mut stream = response.into_body().into_data_stream();
            while let Some(piece) = stream.next().await {
                body.send(Some(piece.ok()?)).await.ok()?;
            }
            body.send(None).await.ok()
        };
        let mut handler = JoinSet::new();
        handler.spawn_on(handle, &server.process.tasks);
        let status = status.await;
        travel(node, OUTSIDE).await;
        Ok(Response {
            status: status.map_err(|_| Broken::Reset)?,
            node,
            pieces,
            unread: String::new(),
            _handler: handler,
        })
    }
}

impl Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.method, self.path)?;
        if f.alternate() {
            write!(f, " {}", self.body)?;
        }
        Ok(())
    }
}

/// One event of a stream.
pub(crate) struct ServerEvent {
    pub(crate) id: Option<u64>,
    pub(crate) name: String,
    /// The event's data as JSON, or as a string if it is not JSON.
    pub(crate) data: Value,
}

impl Response {
    /// Reads the next piece of the body; returns false at the end.
    async fn read(&mut self) -> Result<bool, Broken> {
        let piece = timeout(SILENCE, self.pieces.recv())
            .await
            .ok_or(Broken::TimedOut)?;
        let Some(piece) = piece.ok_or(Broken::Reset)? else {
            return Ok(false);
        };
        let is_cut = Condition::ProxyDown.holds() || Condition::Cut(self.node, OUTSIDE).holds();
        if is_cut || Condition::LostResponses.holds() && one_in(6) {
            return Err(Broken::Reset);
        }
        absorb(&piece);
        self.unread += &String::from_utf8_lossy(&piece);
        Ok(true)
    }

    pub(crate) async fn text(mut self) -> Result<String, Broken> {
        while self.read().await? {}
        Ok(self.unread)
    }

    /// The next event with data; `None` if the stream has ended or broken.
    pub(crate) async fn event(&mut self) -> Option<ServerEvent> {
        loop {
            let Some(end) = self.unread.find("\n\n") else {
                self.read().await.ok()?.then_some(())?;
                continue;
            };
            let block = String::from_iter(self.unread.drain(..end + 2));
            let field = |name: &str| {
                block
                    .lines()
                    .find_map(|line| Some(line.strip_prefix(name)?.trim_start()))
            };
            if let Some(data) = field("data:") {
                return Some(ServerEvent {
                    id: field("id:").and_then(|id| id.parse().ok()),
                    name: field("event:").unwrap_or_default().to_owned(),
                    data: serde_json::from_str(data).unwrap_or_else(|_| data.into()),
                });
            }
        }
    }
}
