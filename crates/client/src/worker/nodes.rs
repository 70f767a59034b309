//! Failover for a worker's requests: keeps the list of nodes, and retries a failed request on the next one.
//!
//! A *named* node is one that the user configured; the others were advertised in responses. A *foreign* answer comes
//! from something other than Crane, such as a proxy or a load balancer.

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBuilder};
use crane_api_types::ErrorType;
use crane_core::limits;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesOrdered;
use reqwest::header::CONNECTION;
use reqwest::{RequestBuilder, Url};
use serde::de::DeserializeOwned;

use crate::request::BufferedResponse;
use crate::{Client, Error};

const PAUSES: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(limits::WORKER_PAUSE)
    .with_max_delay(limits::WORKER_PAUSE_MAX)
    .without_max_times()
    .with_jitter();
/// The timeout for probing an advertised address. A firewall may silently drop everything that is sent there.
const PROBE: Duration = Duration::from_secs(1);
/// The body size above which a 413 is taken to be about the request. No common proxy refuses a smaller body.
const LARGE_BYTES: usize = 8 << 10;

/// Decodes a successful response, and fails if it does not look like one of Crane's.
pub(super) type Reader<T> = fn(&Client, &BufferedResponse) -> Result<T, Error>;

/// The servers that the user has named, and the other nodes of their cluster.
pub(super) struct Nodes {
    named: Client,
    /// The nodes in the order in which they are tried. Requests go to the first; a node that fails moves to the end.
    order: Mutex<Vec<Client>>,
    is_away: AtomicBool,
    /// Whether the worker has begun serving. Before that, a foreign answer more likely means a wrong address than an
    /// outage.
    has_served: AtomicBool,
}

impl Nodes {
    pub(super) fn new(named: Client) -> Self {
        let servers = named.0.servers.iter();
        let order = servers.map(|url| named.only(url.clone())).collect();
        Self {
            order: Mutex::new(order),
            named,
            is_away: AtomicBool::new(false),
            has_served: AtomicBool::new(false),
        }
    }

    fn order(&self) -> MutexGuard<'_, Vec<Client>> {
        self.order.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Updates the list with the nodes that a response advertises. Addresses with another scheme are ignored, so that a
    /// token meant for HTTPS is never sent in the clear.
    pub(super) fn learn(&self, urls: &[String]) {
        let named = &self.named.0.servers;
        let urls = urls.iter().filter_map(|url| url.parse::<Url>().ok());
        let urls: Vec<_> = urls
            .filter(|url| named.iter().all(|server| server.scheme() == url.scheme()))
            .collect();
        let mut order = self.order();
        order.retain(|node| named.contains(node.address()) || urls.contains(node.address()));
        for server in urls {
            if order.iter().all(|node| *node.address() != server) {
                order.push(self.named.only(server));
            }
        }
    }

    /// Marks the worker as serving. From now on, a foreign answer counts as an outage, and the request is retried.
    pub(super) fn begin_serving(&self) {
        self.has_served.store(true, Ordering::Relaxed);
    }

    /// Sends a request until a node answers it, or refuses it for good.
    pub(super) async fn send<T: DeserializeOwned>(
        &self,
        request: impl Fn(&Client) -> RequestBuilder,
    ) -> Result<T, Error> {
        self.send_and_read(request, json).await
    }

    /// Sends a request until a node answers it or refuses it for good. `read` decodes the answer, for types that do not
    /// show by themselves that the answer is Crane's. The request goes to each node in turn, since a node that answers
    /// polls may still be cut off from a run.
    pub(super) async fn send_and_read<T>(
        &self,
        request: impl Fn(&Client) -> RequestBuilder,
        read: Reader<T>,
    ) -> Result<T, Error> {
        let (mut node, mut pauses) = (self.current(), PAUSES.build());
        let mut built = request(&node);
        loop {
            let pause = tokio::time::sleep(pauses.next().unwrap_or_default());
            node = match self.try_at(&node, built, read).await {
                ControlFlow::Break(answer) => return answer,
                ControlFlow::Continue(next) => next,
            };
            pause.await;
            // Behind a load balancer, only another connection leads to another node.
            built = request(&node).header(CONNECTION, "close");
        }
    }

    /// Sends a request once. Returns nothing if a repeat may help.
    pub(super) async fn send_once<T: DeserializeOwned>(
        &self,
        request: impl Fn(&Client) -> RequestBuilder,
    ) -> Option<Result<T, Error>> {
        let node = self.current();
        self.try_at(&node, request(&node), json).await.break_value()
    }

    fn current(&self) -> Client {
        self.order()[0].clone()
    }

    fn is_named(&self, node: &Client) -> bool {
        self.named.0.servers.contains(node.address())
    }

    /// Returns the final answer, or the node for the next try.
    async fn try_at<T>(
        &self,
        node: &Client,
        request: RequestBuilder,
        read: Reader<T>,
    ) -> ControlFlow<Result<T, Error>, Client> {
        let (notify, sent_bytes) = (self.named.0.notify, size(&request).unwrap_or_default());
        let answer = node.once(request).await;
        let error = match answer.and_then(|answer| read(node, &answer)) {
            Ok(value) => {
                if self.is_away.swap(false, Ordering::Relaxed) {
                    notify(&format!("connected to {}", node.server()));
                }
                return ControlFlow::Break(Ok(value));
            }
            Err(error) => error,
        };
        let is_outage = self.has_served.load(Ordering::Relaxed) && is_foreign(&error, sent_bytes);
        if !(is_outage || is_retryable(&error, self.is_named(node)) || node.awaits_token(&error)) {
            return ControlFlow::Break(Err(error));
        }
        if !self.is_away.swap(true, Ordering::Relaxed) {
            notify(&format!("warning: {error} (trying again)"));
        }
        let next = self.following(node).await;
        self.pass_over(node, &next);
        ControlFlow::Continue(next)
    }

    /// The node to try after `node`: the next one that is either named or answers a probe.
    async fn following(&self, node: &Client) -> Client {
        let mut turns = self.order().clone();
        let after = place(&turns, node).map_or(0, |place| place + 1);
        turns.rotate_left(after);
        let named = turns.iter().position(|node| self.is_named(node));
        let named = named.unwrap_or_default();
        let mut probes = FuturesOrdered::new();
        for node in &turns[..named] {
            probes.push_back(probe(node.clone()));
        }
        while let Some(probed) = probes.next().await {
            if let Some(node) = probed {
                return node;
            }
        }
        turns.swap_remove(named)
    }

    fn pass_over(&self, node: &Client, next: &Client) {
        let mut order = self.order();
        // Another request may have failed there first.
        if order[0].server() == node.server() {
            let place = place(&order, next).unwrap_or_default();
            order.rotate_left(place);
        }
    }
}

fn place(nodes: &[Client], node: &Client) -> Option<usize> {
    nodes.iter().position(|one| one.server() == node.server())
}

/// Returns the node if it answers.
async fn probe(node: Client) -> Option<Client> {
    let request = node.0.http.get(node.route(&["health", "live"]));
    node.once(request.timeout(PROBE)).await.ok()?;
    Some(node)
}

fn json<T: DeserializeOwned>(node: &Client, answer: &BufferedResponse) -> Result<T, Error> {
    node.read(&answer.body)
}

fn size(request: &RequestBuilder) -> Option<usize> {
    let request = request.try_clone()?.build().ok()?;
    request.body()?.as_bytes().map(<[u8]>::len)
}

/// Whether something other than Crane answered. A 413 for a large request does not count, since it is about the
/// request.
fn is_foreign(error: &Error, sent_bytes: usize) -> bool {
    match error {
        Error::Refused(refusal) if refusal.status.as_u16() == 413 && sent_bytes > LARGE_BYTES => {
            false
        }
        Error::Refused(refusal) => refusal.error_type == ErrorType::Other,
        other => matches!(other, Error::Invalid { .. } | Error::Untrusted { .. }),
    }
}

/// Whether a retry may help. An advertised node may require another token or certificate, so its refusal of those is
/// not final.
fn is_retryable(error: &Error, is_named: bool) -> bool {
    match error {
        Error::Refused(refusal) => match refusal.status.as_u16() {
            408 | 429 | 500.. => true,
            401 | 403 => !is_named,
            _ => false,
        },
        other => other.may_pass() || !is_named,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Options;

    #[test]
    fn takes_turns_among_nodes_of_the_same_scheme() {
        let named = Client::new(Options::new("http://a")).unwrap();
        let nodes = Nodes::new(named.clone());
        nodes.learn(&["http://a", "https://b", "http://c"].map(str::to_owned));
        let next = nodes.order()[1].clone();
        nodes.pass_over(&named, &next);
        nodes.pass_over(&named, &named);
        assert_eq!(nodes.order()[0].server(), "http://c");
        nodes.learn(&[]);
        assert_eq!(nodes.order()[0].server(), "http://a");
    }

    #[tokio::test]
    async fn keeps_all_named_addresses() {
        let named = Client::new(Options::new("http://a,http://b")).unwrap();
        let nodes = Nodes::new(named.clone());
        nodes.learn(&[]);
        assert_eq!(nodes.following(&named).await.servers(), "http://b");
    }
}
