//! The DNS resolver of the `http` tool, which returns only the addresses that the tool is allowed to call.

use std::net::SocketAddr;
use std::sync::Arc;

use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use url::{Host, Url};

use super::guard::{Guard, Refused};
use super::proxy::Route;

/// The system's resolver, filtered by the guard.
#[derive(Debug)]
pub(super) struct Resolver {
    guard: Arc<Guard>,
    route: Route,
}

impl Resolver {
    pub(super) fn new(guard: Arc<Guard>, route: Route) -> Self {
        Self { guard, route }
    }
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let guard = (!self.route.is_proxy(name.as_str())).then(|| self.guard.clone());
        Box::pin(async move {
            // Port 0 stands for the port of the URL.
            let found = tokio::net::lookup_host((name.as_str(), 0)).await?;
            let mut addresses: Vec<SocketAddr> = found.collect();
            if let Some(guard) = guard {
                addresses = guard.select(name.as_str(), addresses)?;
            }
            let addresses: Addrs = Box::new(addresses.into_iter());
            Ok(addresses)
        })
    }
}

/// Checks the host of a URL that a proxy is going to resolve. A name that only the proxy can resolve
/// is left to the proxy.
pub(super) async fn check(guard: &Guard, url: &Url) -> Result<(), Refused> {
    let Some(Host::Domain(name)) = url.host() else {
        return Ok(());
    };
    match tokio::net::lookup_host((name, 0)).await {
        Ok(found) => guard.select(name, found.collect()).map(drop),
        Err(_) => Ok(()),
    }
}
