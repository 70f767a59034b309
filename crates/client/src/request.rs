//! Builds and sends the client's HTTP requests. Those that are safe to repeat are retried while the server does not
//! respond.

use std::fmt::Display;
use std::sync::atomic::Ordering;
use std::time::Duration;

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use reqwest::header::HeaderMap;
use reqwest::{RequestBuilder, Response, StatusCode, Url};
use serde::de::DeserializeOwned;

use super::outage::Outage;
use super::{Client, Error, Refusal};

/// A response is given up when no byte of it arrives for so long. Event streams send a comment every
/// 15 s.
pub(crate) const SILENCE: Duration = Duration::from_secs(45);
/// The characters that are escaped in a path segment before `Url` escapes the rest. `Url` would drop tabs and line
/// breaks, so that the path would name something else.
const IN_SEGMENT: &AsciiSet = &CONTROLS.add(b'%').add(b'/').add(b'\\');
/// How long a request is repeated.
const REPEAT: Duration = Duration::from_secs(30);

/// A whole response.
#[derive(Debug)]
pub(crate) struct BufferedResponse {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Vec<u8>,
}

impl Client {
    /// A route of the API. The segments may come from users.
    pub(crate) fn route(&self, segments: &[&str]) -> Url {
        self.url(&[&["api", "v1"], segments].concat())
    }

    /// A path below the first address. `send` moves it to the address that is in use.
    pub(crate) fn url(&self, segments: &[&str]) -> Url {
        let mut url = self.0.servers[0].clone();
        let mut path = url.path().trim_end_matches('/').to_owned();
        for segment in segments {
            path.push('/');
            match *segment {
                // Dots alone would lead to another route. Escaped twice, they name nothing.
                "." | ".." => path.push_str(&segment.replace('.', "%252E")),
                other => path.extend(utf8_percent_encode(other, IN_SEGMENT)),
            }
        }
        url.set_path(&path);
        url
    }

    /// Sends any request once, and returns status, headers and body of any response. `path` is below `/api/v1`,
    /// escaped and with its query; `key` is an idempotency key.
    ///
    /// # Errors
    /// When the server does not respond.
    pub async fn relay(
        &self,
        method: reqwest::Method,
        path: &str,
        key: Option<&str>,
        body: Option<&serde_json::Value>,
    ) -> Result<(StatusCode, HeaderMap, Vec<u8>), Error> {
        let mut request = self
            .0
            .http
            .request(method, format!("{}{path}", self.route(&[])));
        if let Some(key) = key {
            request = request.header("idempotency-key", key);
        }
        if let Some(body) = body {
            request = request.json(body);
        }
        let response = self.collect(self.send(request).await?).await?;
        Ok((response.status, response.headers, response.body))
    }

    /// The request with this idempotency key; without one, with a new key wherever its response could be lost.
    pub(crate) fn with_key(
        &self,
        request: RequestBuilder,
        key: Option<&str>,
    ) -> Result<RequestBuilder, Error> {
        Ok(match key {
            Some(key) => request.header("idempotency-key", key),
            None if self.is_in_process() => request,
            None => request.header("idempotency-key", super::runs::new_key()?),
        })
    }

    /// Reads something.
    pub(crate) async fn get<T: DeserializeOwned>(&self, url: Url) -> Result<T, Error> {
        let answer = self.repeat(self.0.http.get(url)).await?;
        self.read(&answer.body)
    }

    /// Sends a request until there is a response, or until it has been repeated for too long. A repeat
    /// of the request must have no further effect.
    pub(crate) async fn repeat(&self, request: RequestBuilder) -> Result<BufferedResponse, Error> {
        let next = request.try_clone();
        match (self.once(request).await, next) {
            (Err(error), Some(next)) => self.repeat_after(error, next).await,
            (sent, _) => sent,
        }
    }

    /// Repeats a request that has already failed once with `error`, until there is a response or the time for repeats
    /// is over.
    async fn repeat_after(
        &self,
        mut error: Error,
        request: RequestBuilder,
    ) -> Result<BufferedResponse, Error> {
        let mut outage = Outage::new(self.0.notify, REPEAT);
        while self.was_reached()
            && let Some(next) = request.try_clone()
        {
            outage.wait(error).await?;
            match self.once(next).await {
                Ok(answer) => {
                    outage.over();
                    return Ok(answer);
                }
                Err(another) => error = another,
            }
        }
        Err(error)
    }

    /// Sends a request once.
    pub(crate) async fn once(&self, request: RequestBuilder) -> Result<BufferedResponse, Error> {
        let response = self.open(request).await?;
        self.collect(response).await
    }

    /// Sends a request once, and returns its response before the body has arrived.
    pub(crate) async fn open(&self, request: RequestBuilder) -> Result<Response, Error> {
        let response = self.send(request).await?;
        if response.status().is_success() {
            return Ok(response);
        }
        let answer = self.collect(response).await?;
        Err(Error::Refused(Box::new(Refusal {
            is_in_process: self.is_in_process(),
            ..Refusal::read(&answer)
        })))
    }

    /// The whole of a response.
    pub(crate) async fn collect(&self, response: Response) -> Result<BufferedResponse, Error> {
        let (status, headers) = (response.status(), response.headers().clone());
        let body = response.bytes().await;
        Ok(BufferedResponse {
            status,
            headers,
            body: body
                .map_err(|error| Error::of(self.server(), &error))?
                .into(),
        })
    }

    /// Whether there has ever been a connection.
    pub(crate) fn was_reached(&self) -> bool {
        self.0.reached.load(Ordering::Relaxed)
    }

    /// The value in a body of JSON.
    pub(crate) fn read<T: DeserializeOwned>(&self, body: &[u8]) -> Result<T, Error> {
        serde_json::from_slice(body).map_err(|error| self.invalid(&error))
    }

    /// The error for a response that a node never sends.
    pub(crate) fn invalid(&self, reason: &dyn Display) -> Error {
        Error::Invalid {
            server: self.server().to_owned(),
            reason: reason.to_string(),
        }
    }
}
