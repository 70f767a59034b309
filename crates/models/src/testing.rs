//! A fake provider on 127.0.0.1 with all four wires. It has a thread of its own, so tests need no runtime.
//!
//! ```text
//!   let provider = FakeProvider::start(|asked| match asked.turn() {
//!       0 => Scripted::call("calculator", json!({"expression": "17*23"})).reasoning("hm"),
//!       _ => Scripted::pieces(["It is ", "391."]).tokens(100, 20),
//!   });
//!   let config = provider.toml("fast", Wire::Anthropic) + "price = { input = 1, output = 2 }";
//! ```
//!
//! Like a real provider it refuses a history with an unanswered call, with arguments that are not an
//! object, or with a lost or foreign signature. [`FakeProvider::refusals`] lists such requests. It also has
//! the rules of the real model whose name is asked for, and for an invented name those that current models share.

mod history;
mod parse;
mod render;
mod rules;
mod script;
mod server;

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::net::TcpSocket;
use tokio::sync::oneshot;

use crate::{Provider, Wire};
#[doc(hidden)]
pub use rules::Rule;
pub use script::{Asked, Hold, ProviderFault, Scripted};
use server::Server;

/// A running fake provider; it stops when it is dropped.
pub struct FakeProvider {
    address: SocketAddr,
    server: Arc<Server>,
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl FakeProvider {
    /// Starts a provider that answers by this script. The script must not block; see [`Scripted::held`].
    pub fn start(script: impl FnMut(&Asked) -> Scripted + Send + 'static) -> Self {
        let socket = TcpSocket::new_v4().expect("a socket");
        socket
            .bind((Ipv4Addr::LOCALHOST, 0).into())
            .expect("a free port");
        let address = socket.local_addr().expect("an address");
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .expect("a runtime");
        let listener = {
            let _entered = runtime.enter();
            socket
                .listen(crane_core::limits::LISTEN_BACKLOG)
                .expect("a listener")
        };
        let server = Arc::new(Server::new(Box::new(script)));
        let (stop, stopped) = oneshot::channel();
        runtime.spawn(server.clone().accept(listener));
        let thread = std::thread::spawn(move || drop(runtime.block_on(stopped)));
        Self {
            address,
            server,
            running: Some((stop, thread)),
        }
    }

    /// Its URL, with `/v1`.
    pub fn url(&self) -> String {
        format!("http://{}/v1", self.address)
    }

    /// The section `[models.NAME]`; further settings can be appended. [`Asked::model`] is `name` as well.
    pub fn toml(&self, name: &str, wire: Wire) -> String {
        let (wire, url) = (wire.as_str(), self.url());
        format!("\n[models.{name}]\nwire = {wire:?}\nurl = {url:?}\nmodel = {name:?}\n")
    }

    /// The settings with which [`crate::HttpModel::new`] reaches this fake provider, for the model `name`.
    pub fn provider(&self, name: &str, wire: Wire) -> Provider {
        Provider {
            wire,
            url: self.url().parse().expect("a valid URL"),
            model: name.to_owned(),
        }
    }

    /// All requests so far, also refused ones, in the order of their arrival.
    pub fn requests(&self) -> Vec<Arc<Asked>> {
        self.server.log().requests.clone()
    }

    /// The number of requests so far.
    pub fn count(&self) -> usize {
        self.server.log().count
    }

    /// Why requests were refused for their history.
    pub fn refusals(&self) -> Vec<String> {
        self.server.log().refusals.clone()
    }

    /// From now on all its models have this rule as well, and think by default if they speak Anthropic's wire.
    #[doc(hidden)]
    pub fn enforce(&self, rule: &'static Rule) {
        self.server.log().enforced.push(rule);
    }

    /// The name of the rule for each request that has broken one.
    #[doc(hidden)]
    pub fn broken_rules(&self) -> Vec<&'static str> {
        self.server.log().broken_rules.clone()
    }

    /// From now on requests are only counted, which keeps the memory of benchmarks small.
    pub fn stop_recording(&self) {
        self.server.log().only_counts = true;
    }

    /// Blocks until so many requests have arrived; panics after a minute.
    #[track_caller]
    pub fn wait_for(&self, count: usize) {
        drop(self.server.arrived.wait_timeout_while(
            self.server.log(),
            Duration::from_secs(60),
            |log| log.count < count,
        ));
        assert!(
            self.count() >= count,
            "{} of {count} requests",
            self.count()
        );
    }
}

impl Drop for FakeProvider {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            drop(thread.join());
        }
    }
}

impl std::fmt::Debug for FakeProvider {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.url())
    }
}
