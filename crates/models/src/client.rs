//! Sends one request and reads its response. It never repeats a request and follows no redirect, so the key
//! goes to the configured URL only.

use std::error::Error;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use crane_actors::models::{Model, ModelContext, ModelLocation, OnText};
use crane_core::limits;
use crane_core::model::{Completion, ModelFailure, ModelRequest};
use crane_core::tool::ErrorKind;
use futures_util::future::BoxFuture;
use reqwest::header::HeaderValue;
use reqwest::{Client, RequestBuilder, Response};
use serde_json::Value;
use tokio::time::timeout;

use crate::decoder::Decoder;
use crate::differences::{Form, Lessons};
use crate::failure::{self, billed, broken, free};
use crate::provider::{Provider, Wire};

/// How long a request to a model may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// From its start to the end of the answer.
    pub total: Duration,
    /// Without a byte from the provider, also before the first one.
    pub silence: Duration,
}

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            total: limits::MODEL_REQUEST_TIME,
            silence: limits::MODEL_SILENCE,
        }
    }
}

/// A model that is reached over HTTP.
#[derive(Debug)]
pub struct HttpModel {
    provider: Provider,
    timeouts: Timeouts,
    lessons: Mutex<Lessons>,
    /// Made at the first call, since it reads the system's certificates.
    client: OnceLock<Result<Client, String>>,
}

impl HttpModel {
    /// The client of this model; it connects at its first call.
    pub fn new(provider: Provider) -> Self {
        Self {
            provider,
            timeouts: Timeouts::default(),
            lessons: Mutex::default(),
            client: OnceLock::new(),
        }
    }

    /// The same client with these timeouts.
    #[must_use]
    pub fn with_timeouts(self, timeouts: Timeouts) -> Self {
        Self { timeouts, ..self }
    }

    fn learned(&self) -> MutexGuard<'_, Lessons> {
        self.lessons.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn client(&self) -> Result<&Client, ModelFailure> {
        let made = self.client.get_or_init(|| {
            let mut builder = Client::builder()
                .user_agent(concat!("crane/", env!("CARGO_PKG_VERSION")))
                .redirect(reqwest::redirect::Policy::none())
                .retry(reqwest::retry::never())
                .connect_timeout(limits::HTTP_CONNECT_TIMEOUT);
            if self.provider.is_on_this_machine() {
                builder = builder.no_proxy();
                if self.provider.url.scheme() == "http" {
                    builder = builder.tls_certs_only([]);
                }
            }
            builder.build().map_err(|error| cause(&error))
        });
        made.as_ref().map_err(|cause| {
            let advice = "are the system's CA certificates installed?";
            free(
                ErrorKind::Permanent,
                format!("cannot start the HTTP client: {cause}; {advice}"),
            )
        })
    }

    fn request(
        &self,
        body: &Value,
        context: ModelContext<'_>,
    ) -> Result<RequestBuilder, ModelFailure> {
        let wire = self.provider.wire;
        let mut builder = self.client()?.post(self.provider.endpoint()).json(body);
        if wire == Wire::Anthropic {
            builder = builder.header("anthropic-version", "2023-06-01");
        }
        if let Some(key) = context.key {
            let (name, scheme) = match wire {
                Wire::OpenAi | Wire::OpenAiResponses => ("authorization", "Bearer "),
                Wire::Anthropic => ("x-api-key", ""),
                Wire::Gemini => ("x-goog-api-key", ""),
            };
            let invalid = |_| {
                free(
                    ErrorKind::Permanent,
                    "invalid key: it contains control characters",
                )
            };
            let mut value = HeaderValue::try_from(format!("{scheme}{key}")).map_err(invalid)?;
            value.set_sensitive(true);
            builder = builder.header(name, value);
        }
        if let Some(trace) = context.trace {
            builder = builder.header("traceparent", trace.to_string());
        }
        Ok(builder)
    }

    /// Waits for the next bytes of the provider; less long if the outcome `is_known` without them.
    async fn receive<T>(
        &self,
        next: impl Future<Output = reqwest::Result<T>>,
        is_known: bool,
    ) -> Result<T, ModelFailure> {
        let silence = match is_known {
            true => self.timeouts.silence.min(limits::MODEL_TRAILER),
            false => self.timeouts.silence,
        };
        match timeout(silence, next).await {
            Ok(Ok(received)) => Ok(received),
            Ok(Err(error)) if error.is_connect() => {
                let origin = self.provider.url.origin().ascii_serialization();
                Err(free(
                    ErrorKind::Transient,
                    format!("cannot connect to {origin}: {}", cause(&error)),
                ))
            }
            Ok(Err(error)) => Err(broken(format!("the connection broke: {}", cause(&error)))),
            Err(_) => Err(billed(
                ErrorKind::Timeout,
                format!(
                    "the provider has sent nothing for {silence:?}; if the model needs longer, raise its setting silence"
                ),
            )),
        }
    }

    /// The failure of a response that is not a success, and what can be learned from it.
    async fn refusal(
        &self,
        mut response: Response,
        request: &ModelRequest,
        form: &Form,
        context: ModelContext<'_>,
    ) -> ModelFailure {
        let mut body = Vec::new();
        while body.len() < limits::MODEL_ERROR_BYTES
            && let Ok(Some(bytes)) = self.receive(response.chunk(), true).await
        {
            body.extend_from_slice(&bytes);
        }
        let (status, body) = (response.status().as_u16(), String::from_utf8_lossy(&body));
        let failure = failure::of_response(status, response.headers(), &body, context.now);
        if matches!(
            (status, failure.error.kind),
            (400 | 422, ErrorKind::Permanent)
        ) && let Some(lesson) = form.lesson(&self.provider, request, &body)
            && self.learned().learn(lesson)
        {
            let (model, change) = (&self.provider.model, lesson.name());
            tracing::info!(
                model,
                change,
                "provider has refused a request and gets another form of it"
            );
        }
        failure
    }
}

impl Model for HttpModel {
    fn location(&self) -> ModelLocation {
        let mut url = self.provider.url.clone();
        url.set_query(None);
        ModelLocation {
            wire: self.provider.wire.as_str().to_owned(),
            url: url.into(),
            model: self.provider.model.clone(),
        }
    }

    fn timeout(&self) -> Duration {
        self.timeouts.total
    }

    fn lessons(&self) -> u64 {
        self.learned().count
    }

    fn complete<'a>(
        &'a self,
        request: &'a ModelRequest,
        context: ModelContext<'a>,
        on_text: OnText<'a>,
    ) -> BoxFuture<'a, Result<Completion, ModelFailure>> {
        Box::pin(async move {
            let form = self.learned().form(request);
            let sent = self
                .request(&form.body(&self.provider, request), context)?
                .send();
            let mut response = self.receive(sent, false).await?;
            if !response.status().is_success() {
                return Err(self.refusal(response, request, &form, context).await);
            }
            let mut decoder = Decoder::new(&self.provider, on_text);
            while !decoder.draft.is_over {
                let is_whole = decoder.draft.stop.is_some();
                match self.receive(response.chunk(), is_whole).await {
                    Ok(Some(bytes)) => decoder.feed(&bytes)?,
                    Err(failure) if !is_whole => return Err(failure),
                    // A whole answer is paid for, so it counts also if the connection breaks behind it.
                    Ok(None) | Err(_) => return decoder.finish(),
                }
            }
            drop(timeout(limits::MODEL_LINGER, response.chunk()).await);
            decoder.finish()
        })
    }
}

/// The innermost cause, which names what went wrong.
fn cause(mut error: &dyn Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}
