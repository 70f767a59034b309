//! Reads a run's event stream from a server, and reconnects after broken connections and restarts of the node.
//!
//! ```text
//!   connect (Last-Event-ID) ──> message ──> event, in order, each once ──> ... ──> terminal event
//!       ^   204: nothing more      │ lost, silent, lagged, ended too early              │ end
//!       └───────── pause ──────────┘                                                    v
//!                                                                                    None
//! ```

use std::pin::Pin;
use std::time::Duration;

use crane_core::{RunId, Seq};
use futures_util::{Stream, StreamExt};
use reqwest::StatusCode;
use reqwest::header::{ACCEPT, CONTENT_TYPE, HeaderValue};
use sse_stream::{Sse, SseByteStream};
use tokio::time::Instant;

use super::outage::Outage;
use super::text::SeenText;
use super::{Client, Error, Event, StepDelta};

/// How long a stream tries to reconnect: long enough for a restart of the node's machine.
const RECONNECT: Duration = Duration::from_secs(300);
/// A connection that lasted this long ends an outage, even if no event arrived. An overloaded server closes a
/// connection sooner.
const STABLE: Duration = Duration::from_secs(15);

/// Reads the events of one run, each once and in order, also over restarts of the server.
#[derive(Debug)]
pub struct Events {
    client: Client,
    run: RunId,
    /// The last event that was returned.
    last: Seq,
    /// Whether that event ended a round of the run, such as its first execution or a retry.
    is_terminal: bool,
    stream: Option<Messages>,
    outage: Outage,
    text: SeenText,
}

/// An open stream.
struct Messages {
    messages: Pin<Box<dyn Stream<Item = Result<Sse, sse_stream::Error>> + Send>>,
    since: Instant,
    /// Whether an event has arrived on it.
    has_events: bool,
    /// What the client's token file held when it was opened.
    token: Option<HeaderValue>,
}

impl std::fmt::Debug for Messages {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Messages").finish_non_exhaustive()
    }
}

impl Client {
    /// The events of a run, from its first on.
    pub fn events(&self, run: RunId) -> Events {
        self.events_after(run, Seq(0))
    }

    /// The events of a run that follow the event `last`.
    pub(crate) fn events_after(&self, run: RunId, last: Seq) -> Events {
        // A node in this process does not come back.
        let patience = match self.is_in_process() {
            true => Duration::ZERO,
            false => RECONNECT,
        };
        Events {
            client: self.clone(),
            run,
            last,
            is_terminal: false,
            stream: None,
            text: SeenText::default(),
            outage: Outage::new(self.0.notify, patience),
        }
    }
}

impl Events {
    /// The client that it uses.
    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    /// The next event; `None` after the terminal event of the run's current round.
    ///
    /// # Errors
    /// When the server refuses, cannot be reached for minutes, or sends what a node never sends.
    pub async fn next(&mut self) -> Result<Option<Event>, Error> {
        self.next_with_text(drop).await
    }

    /// As [`Events::next`]; the text that running steps produce before that event goes to `on_text`, each piece once.
    /// A piece with `from` 0 replaces the text of its step.
    ///
    /// # Errors
    /// As [`Events::next`].
    pub async fn next_with_text(
        &mut self,
        on_text: impl FnMut(StepDelta),
    ) -> Result<Option<Event>, Error> {
        match self.next_json(on_text).await? {
            Some(json) => self.client.read(json.as_bytes()).map(Some),
            None => Ok(None),
        }
    }

    /// The next event as the server sent it.
    pub(crate) async fn next_json(
        &mut self,
        mut on_text: impl FnMut(StepDelta),
    ) -> Result<Option<String>, Error> {
        loop {
            let Some(stream) = &mut self.stream else {
                match self.connect().await {
                    Ok(Some(stream)) => {
                        self.outage.answered();
                        self.stream = Some(stream);
                    }
                    Ok(None) => return Ok(None),
                    Err(error) if !self.client.was_reached() => return Err(error),
                    Err(error) if self.client.awaits_token(&error) => {
                        self.outage.pause(error).await?
                    }
                    Err(error) => self.outage.wait(error).await?,
                }
                continue;
            };
            match stream.messages.next().await {
                Some(Ok(message)) if message.id.is_some() => {
                    self.outage.over();
                    if let Some(json) = self.accept(message)? {
                        self.text.note(&json);
                        return Ok(Some(json));
                    }
                }
                // The server could not keep what this reader was too slow to receive.
                Some(Ok(message)) if message.event.as_deref() == Some("lagged") => {
                    match stream.has_events || self.client.is_in_process() {
                        true => self.stream = None,
                        false => {
                            self.give_up(self.client.ended("this reader was too slow"))
                                .await?
                        }
                    }
                }
                Some(Ok(message)) if message.event.as_deref() == Some(StepDelta::NAME) => {
                    let delta = self
                        .client
                        .read(message.data.unwrap_or_default().as_bytes())?;
                    if let Some(delta) = self.text.fresh(delta) {
                        on_text(delta);
                    }
                }
                Some(Ok(_)) => {}
                Some(Err(error)) => self.give_up(self.client.broken(error)).await?,
                None if self.is_terminal => return Ok(None),
                // A node ends a stream when its token expires, which is no outage.
                None if stream.token != self.client.token_from_file() => {
                    self.outage.over();
                    self.stream = None;
                }
                None => {
                    let ended = self.client.ended("the server ended the stream");
                    self.give_up(ended).await?;
                }
            }
        }
    }

    /// Gives the stream up, and waits until it is time to connect again.
    async fn give_up(&mut self, error: Error) -> Result<(), Error> {
        let stream = self.stream.take();
        if stream.is_some_and(|stream| stream.since.elapsed() > STABLE) {
            self.outage.over();
        }
        self.outage.wait(error).await
    }

    /// A stream that starts after the last event; `None` when the server reports that no more follow.
    async fn connect(&self) -> Result<Option<Messages>, Error> {
        let url = self
            .client
            .route(&["runs", &self.run.to_string(), "events"]);
        let mut request = self
            .client
            .0
            .http
            .get(url)
            .header(ACCEPT, "text/event-stream");
        if self.last > Seq(0) {
            request = request.header("last-event-id", self.last.0);
        }
        let token = self.client.token_from_file();
        let response = self.client.open(request).await?;
        if response.status() == StatusCode::NO_CONTENT {
            return Ok(None);
        }
        let media_type = response.headers().get(CONTENT_TYPE);
        if !media_type
            .is_some_and(|media_type| media_type.as_bytes().starts_with(b"text/event-stream"))
        {
            return Err(self.client.invalid(&"expected an event stream"));
        }
        Ok(Some(Messages {
            messages: Box::pin(SseByteStream::new(response.bytes_stream())),
            since: Instant::now(),
            has_events: false,
            token,
        }))
    }

    /// The event in a message, if it is new.
    fn accept(&mut self, message: Sse) -> Result<Option<String>, Error> {
        let id = message.id.unwrap_or_default();
        let Ok(seq) = id.parse().map(Seq) else {
            return Err(self.client.invalid(&format!("an event has the id {id:?}")));
        };
        if seq <= self.last {
            return Ok(None);
        }
        if seq != self.last.next() {
            let gap = format!("event {seq} follows event {}", self.last);
            return Err(self.client.invalid(&gap));
        }
        self.last = seq;
        let event = message.event.unwrap_or_default();
        self.is_terminal = Event::TERMINAL.contains(&event.as_str());
        if let Some(stream) = &mut self.stream {
            stream.has_events = true;
        }
        Ok(message.data)
    }
}

impl Client {
    /// The error for a stream that broke off.
    fn broken(&self, error: sse_stream::Error) -> Error {
        match error {
            sse_stream::Error::Body(body) => match body.downcast::<reqwest::Error>() {
                Ok(error) => Error::of(self.server(), &error),
                Err(other) => self.invalid(&other),
            },
            other => self.invalid(&other),
        }
    }

    fn ended(&self, reason: &str) -> Error {
        Error::Lost {
            server: self.server().to_owned(),
            reason: reason.to_owned(),
        }
    }
}
