//! The web console in a real browser, against a real node.
//!
//! No test races a run: steps wait for a signal, or for a server that the test controls.

#![allow(
    clippy::unwrap_used,
    reason = "helpers of a test may panic like the test"
)]

mod access;
mod acting;
mod forks;
mod live;
mod pages;
mod surprises;
mod workflows;

use serde_json::{Value, json};

use crate::program::Home;
use crate::program::browser::Browser;
use crate::program::serving::Serving;

/// A node, and a browser for its console.
struct Console {
    browser: Browser,
    node: Serving,
    home: Home,
}

impl std::ops::Deref for Console {
    type Target = Browser;

    fn deref(&self) -> &Browser {
        &self.browser
    }
}

impl Console {
    fn start(settings: &str) -> Self {
        let home = Home::new();
        home.file("crane.toml", settings);
        Self {
            browser: Browser::start(&home),
            node: Serving::start(&home),
            home,
        }
    }

    /// Opens an address such as `/runs?status=failed`.
    fn visit(&self, place: &str) {
        self.open(&format!("http://{}/#{place}", self.node.address));
    }

    /// Starts a run, and returns its path in the console and in the API.
    fn submit(&self, name: &str, steps: &Value) -> String {
        let id = self
            .node
            .submit(&json!({"plan": {"name": name, "steps": steps}}));
        format!("/runs/{id}")
    }

    /// Submits the open dialog, and waits until it has closed.
    #[track_caller]
    fn confirm(&self) {
        self.click("dialog [type=submit]", "");
        self.until("!document.querySelector('dialog')");
    }

    #[track_caller]
    fn assert_no_errors(&self) {
        assert_eq!(self.errors(), [""; 0]);
    }
}

/// The steps of a run that waits for an approval.
fn approval(text: &str) -> Value {
    json!([{"id": "ok", "wait": {"approval": text}}])
}
