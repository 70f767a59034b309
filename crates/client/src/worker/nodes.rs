//! The nodes that a worker may ask, and the repeats of its requests.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use backon::{BackoffBuilder as _, ExponentialBuilder};
use crane_core::limits;
use reqwest::{RequestBuilder, Url};
use serde::de::DeserializeOwned;

use crate::{Client, Error};

const PAUSES: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(limits::WORKER_PAUSE)
    .with_max_delay(limits::WORKER_PAUSE_MAX)
    .without_max_times()
    .with_jitter();

/// The servers that the user has named, and the other nodes of their cluster.
pub(super) struct Nodes {
    named: Client,
    /// The first one is asked; one that fails goes to the end.
    order: Mutex<Vec<Client>>,
    is_away: AtomicBool,
}

impl Nodes {
    pub(super) fn new(named: Client) -> Self {
        let servers = named.0.servers.iter();
        let order = servers.map(|url| named.only(url.clone())).collect();
        Self {
            order: Mutex::new(order),
            named,
            is_away: AtomicBool::new(false),
        }
    }

    fn order(&self) -> MutexGuard<'_, Vec<Client>> {
        self.order.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes the nodes that a response names. A token that was sent encrypted is never sent otherwise.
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

    /// Sends a request until a node answers it, or refuses it for good.
    pub(super) async fn send<T: DeserializeOwned>(
        &self,
        request: impl Fn(&Client) -> RequestBuilder,
    ) -> Result<T, Error> {
        let (mut pauses, notify) = (PAUSES.build(), self.named.0.notify);
        loop {
            let node = self.order()[0].clone();
            let error = match node.once(request(&node)).await {
                Ok(answer) => {
                    if self.is_away.swap(false, Ordering::Relaxed) {
                        notify(&format!("connected to {}", node.server()));
                    }
                    return node.read(&answer.body);
                }
                Err(error) => error,
            };
            let is_named = self.named.0.servers.contains(node.address());
            if !is_retryable(&error, is_named) && !node.awaits_token(&error) {
                return Err(error);
            }
            if !self.is_away.swap(true, Ordering::Relaxed) {
                notify(&format!("warning: {error} (trying again)"));
            }
            self.pass_over(&node);
            tokio::time::sleep(pauses.next().unwrap_or_default()).await;
        }
    }

    fn pass_over(&self, node: &Client) {
        let mut order = self.order();
        // Another request may have failed there first.
        if order[0].server() == node.server() {
            order.rotate_left(1);
        }
    }
}

/// Whether a repeat may help. Other nodes than the named ones may have other tokens and certificates.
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
        nodes.pass_over(&named);
        nodes.pass_over(&named);
        assert_eq!(nodes.order()[0].server(), "http://c");
        nodes.learn(&[]);
        assert_eq!(nodes.order()[0].server(), "http://a");
    }

    #[test]
    fn keeps_all_named_addresses() {
        let named = Client::new(Options::new("http://a,http://b")).unwrap();
        let nodes = Nodes::new(named.clone());
        nodes.learn(&[]);
        nodes.pass_over(&named);
        assert_eq!(nodes.order()[0].servers(), "http://b");
    }
}
