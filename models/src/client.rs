//! Sends one request and reads its response. It never repeats a request and follows no redirect, so the key
//! goes to the configured URL only.

use std::error::Error;
use std::sync::OnceLock;

use crane_actors::models::{Model, ModelContext, ModelLocation, OnText};
use crane_core::limits;
use crane_core::model::{Completion, ModelFailure, ModelRequest};
use crane_core::tool::ErrorKind;
use futures_util::future::BoxFuture;
use reqwest::header::HeaderValue;
use reqwest::{Client, RequestBuilder, Response};
use tokio::time::timeout;

use crate::decoder::Decoder;
use crate::failure::{self, billed, broken, free};
use crate::provider::{Provider, Wire};

/// A model that is reached over HTTP.
#[derive(Debug)]
pub struct HttpModel {
    provider: Provider,
    /// Made at the first call, since it reads the system's certificates.
    client: OnceLock<Result<Client, String>>,
}

impl HttpModel {
    /// The client of this model; it connects at its first call.
    pub fn new(provider: Provider) -> Self {
        Self {
            provider,
            client: OnceLock::new(),
        }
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
        request: &ModelRequest,
        context: ModelContext<'_>,
    ) -> Result<RequestBuilder, ModelFailure> {
        let wire = self.provider.wire;
        let body = (wire.format().body)(&self.provider, request);
        let mut builder = self.client()?.post(self.provider.endpoint()).json(&body);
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

    /// Waits for the next bytes of the provider.
    async fn receive<T>(
        &self,
        next: impl Future<Output = reqwest::Result<T>>,
    ) -> Result<T, ModelFailure> {
        let silence = limits::MODEL_SILENCE;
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
                format!("the provider has sent nothing for {silence:?}"),
            )),
        }
    }

    async fn refusal(&self, mut response: Response, context: ModelContext<'_>) -> ModelFailure {
        let mut body = Vec::new();
        while body.len() < limits::MODEL_ERROR_BYTES
            && let Ok(Some(bytes)) = self.receive(response.chunk()).await
        {
            body.extend_from_slice(&bytes);
        }
        failure::of_response(
            response.status().as_u16(),
            response.headers(),
            &String::from_utf8_lossy(&body),
            context.now,
        )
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

    fn complete<'a>(
        &'a self,
        request: &'a ModelRequest,
        context: ModelContext<'a>,
        on_text: OnText<'a>,
    ) -> BoxFuture<'a, Result<Completion, ModelFailure>> {
        Box::pin(async move {
            let mut response = self.receive(self.request(request, context)?.send()).await?;
            if !response.status().is_success() {
                return Err(self.refusal(response, context).await);
            }
            let mut decoder = Decoder::new(&self.provider, on_text);
            while !decoder.draft.is_over {
                match self.receive(response.chunk()).await {
                    Ok(Some(bytes)) => decoder.feed(&bytes)?,
                    Err(failure) if decoder.draft.stop.is_none() => return Err(failure),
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
