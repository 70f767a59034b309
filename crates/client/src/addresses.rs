//! Failover between a client's server addresses. The client keeps using one address, and moves to the next when that
//! fails.
//!
//! Only a request that got no connection is sent again here. After any other failure, the next request goes to the next
//! address, and the caller decides whether to repeat the failed one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use reqwest::header::AUTHORIZATION;
use reqwest::{Request, RequestBuilder, Response, StatusCode, Url};

use super::transport::Transport;
use super::{Client, Error, Inner};

/// An address without a slash at its end.
pub(crate) fn text(server: &Url) -> &str {
    server.as_str().trim_end_matches('/')
}

impl Client {
    /// All addresses, separated by commas.
    pub fn servers(&self) -> String {
        let all: Vec<&str> = self.0.servers.iter().map(text).collect();
        all.join(",")
    }

    /// The address that gets the next request.
    pub(crate) fn address(&self) -> &Url {
        &self.0.servers[self.0.current.load(Ordering::Relaxed)]
    }

    /// A client of this address alone, with the same token and connections.
    pub(crate) fn only(&self, server: Url) -> Self {
        Self(Arc::new(Inner {
            options: self.0.options.clone(),
            transport: self.0.transport.clone(),
            http: self.0.http.clone(),
            headers: self.0.headers.clone(),
            token_file: self.0.token_file.clone(),
            servers: vec![server],
            current: AtomicUsize::new(0),
            notify: self.0.notify,
            reached: AtomicBool::new(false),
        }))
    }

    /// Sends a request once, to the first address that accepts a connection. Returns a response with any status.
    pub(crate) async fn send(&self, request: RequestBuilder) -> Result<Response, Error> {
        let built = request.build();
        let mut request = built.map_err(|error| Error::of(self.server(), &error))?;
        if let Transport::InProcess(routes) = &self.0.transport {
            return self.call(&**routes, request).await;
        }
        let count = self.0.servers.len();
        let first = self.0.current.load(Ordering::Relaxed);
        let mut index = first;
        loop {
            let next = (index + 1) % count;
            let copy = (next != first).then(|| request.try_clone()).flatten();
            match (self.send_at(index, request).await, copy) {
                (Err(Error::Unreachable { .. }), Some(copy)) => (index, request) = (next, copy),
                (Err(Error::Unreachable { reason, .. }), None) => {
                    let server = self.servers();
                    return Err(Error::Unreachable { server, reason });
                }
                (sent, _) => return sent,
            }
        }
    }

    /// Sends a request, whose URL is below the first address, to the address at `index`.
    async fn send_at(&self, index: usize, mut request: Request) -> Result<Response, Error> {
        let servers = &self.0.servers;
        let server = text(&servers[index]);
        if index > 0 {
            let rest = request.url().as_str().strip_prefix(text(&servers[0]));
            let url = format!("{server}{}", rest.unwrap_or_default()).parse::<Url>();
            *request.url_mut() = url.map_err(|error| self.invalid(&error))?;
        }
        if let Some(token) = self.token_from_file() {
            request.headers_mut().insert(AUTHORIZATION, token);
        }
        let sent = self.0.http.execute(request).await;
        if let (Some(file), Ok(response)) = (&self.0.token_file, &sent) {
            file.answered(response.status());
        }
        if !sent.as_ref().is_err_and(reqwest::Error::is_connect) {
            self.0.reached.store(true, Ordering::Relaxed);
        }
        let is_available = sent
            .as_ref()
            .is_ok_and(|response| response.status() != StatusCode::SERVICE_UNAVAILABLE);
        if !is_available {
            let (current, next) = (&self.0.current, (index + 1) % servers.len());
            // Another request may have failed there first.
            let _ = current.compare_exchange(index, next, Ordering::Relaxed, Ordering::Relaxed);
        }
        sent.map_err(|error| Error::of(server, &error))
    }
}
