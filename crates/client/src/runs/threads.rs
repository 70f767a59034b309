//! Client methods for threads: list and read them, stop their turns, replace their state, and erase them. A *turn* is
//! one run of a thread. To send a message to a thread, submit a run.

use std::time::Duration;

use crane_api_types::{Run, StopTurns, StoppedTurns, Thread, ThreadPage, TurnPage};
use crane_core::RunId;
use reqwest::Url;
use serde_json::{Value, json};

use crate::{Client, Error};

/// Which threads to list.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ThreadQuery {
    /// Only threads with this name.
    pub name: Option<String>,
    /// Only threads of this tenant.
    pub tenant: Option<String>,
    /// [`ThreadPage::next`] of the page before.
    pub after: Option<String>,
    /// Longest page, from 1 to 100; 100 by default.
    pub limit: Option<usize>,
}

/// One thread of a server.
#[derive(Clone, Copy, Debug)]
pub struct ThreadHandle<'a> {
    client: &'a Client,
    name: &'a str,
    key: &'a str,
    tenant: Option<&'a str>,
}

impl Client {
    /// A page of threads.
    ///
    /// # Errors
    /// When the server refuses or does not respond.
    pub async fn threads(&self, query: &ThreadQuery) -> Result<ThreadPage, Error> {
        let mut url = self.route(&["threads"]);
        add(&mut url, "name", query.name.as_ref());
        add(&mut url, "tenant", query.tenant.as_ref());
        add(&mut url, "after", query.after.as_ref());
        add(&mut url, "limit", query.limit);
        self.get(url).await
    }

    /// The thread with this name and key. It need not have any message, and nothing is sent yet.
    pub fn thread<'a>(
        &'a self,
        name: &'a str,
        key: &'a str,
        tenant: Option<&'a str>,
    ) -> ThreadHandle<'a> {
        ThreadHandle {
            client: self,
            name,
            key,
            tenant,
        }
    }
}

impl ThreadHandle<'_> {
    /// Its state, and its running, waiting and delayed turns.
    ///
    /// # Errors
    /// When the server refuses or does not respond.
    pub async fn get(self) -> Result<Thread, Error> {
        self.client.get(self.route(&[])).await
    }

    /// Its latest `limit` turns with a number below `before`, oldest first.
    ///
    /// # Errors
    /// As [`ThreadHandle::get`].
    pub async fn turns(self, before: Option<u64>, limit: usize) -> Result<TurnPage, Error> {
        let mut url = self.route(&["turns"]);
        add(&mut url, "before", before);
        add(&mut url, "limit", Some(limit));
        self.client.get(url).await
    }

    /// Cancels the thread's running turn; if `turn` is given, only when that is the one running. With `all`, also
    /// cancels the waiting and delayed turns. Returns the ids of their runs. The request is sent once, since a repeat
    /// could cancel later messages.
    ///
    /// # Errors
    /// As [`ThreadHandle::get`].
    pub async fn stop(self, turn: Option<RunId>, all: bool) -> Result<Vec<RunId>, Error> {
        let (client, mut which) = (self.client, StopTurns::default());
        (which.turn, which.all) = (turn, all);
        let request = client.0.http.post(self.route(&["stop"])).json(&which);
        let response: StoppedTurns = client.read(&client.once(request).await?.body)?;
        Ok(response.stopped)
    }

    /// Submits a turn that replaces the thread's state. Returns that run when it has ended, or as it is after `wait`,
    /// which may be from 1 ms to 30 s.
    ///
    /// # Errors
    /// As [`Client::submit`].
    pub async fn set_state(self, state: &Value, wait: Duration) -> Result<Run, Error> {
        let (client, mut url) = (self.client, self.route(&["state"]));
        add(&mut url, "wait", Some(format!("{}ms", wait.as_millis())));
        let request = client.0.http.put(url).json(&json!({ "state": state }));
        client.read(&client.repeat(client.with_key(request, None)?).await?.body)
    }

    /// Starts a run that erases the thread, or only the given `turn`, and returns that run without waiting for it.
    ///
    /// # Errors
    /// As [`ThreadHandle::get`].
    pub async fn erase(self, turn: Option<RunId>) -> Result<Run, Error> {
        let mut url = self.route(&["erase"]);
        add(&mut url, "turn", turn);
        self.client.erase(url).await
    }

    fn route(self, below: &[&str]) -> Url {
        let mut url = self
            .client
            .route(&[&["threads", self.name], below].concat());
        add(&mut url, "key", Some(self.key));
        add(&mut url, "tenant", self.tenant);
        url
    }
}

fn add(url: &mut Url, name: &str, value: Option<impl ToString>) {
    if let Some(value) = value {
        url.query_pairs_mut().append_pair(name, &value.to_string());
    }
}
