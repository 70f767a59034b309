//! The settings of an OpenTelemetry collector, and the HTTP request that sends it one batch of spans.

use std::error::Error;
use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use crane_core::limits;
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use reqwest::{Client, Url};

use crate::response::Outcome;

const PATH: &str = "/v1/traces";
const SHORTEST_KEY: usize = 6;

/// Where spans are sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Collector {
    /// Its URL, with or without `/v1/traces`.
    pub url: Url,
    /// Headers of each request.
    pub headers: HeaderMap,
}

impl Collector {
    /// Reads the URL of a collector.
    ///
    /// # Errors
    /// What is wrong, without the URL: it may contain a key.
    pub fn parse_url(text: &str) -> Result<Url, String> {
        let url = Url::parse(text)
            .ok()
            .filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or(
            "must be the URL of a collector for OTLP over HTTP, such as \"http://127.0.0.1:4318\"",
        )?;
        if !url.username().is_empty() || url.password().is_some() || url.query().is_some() {
            return Err(
                "must not contain a user, a password or a query; put keys into telemetry.headers"
                    .to_owned(),
            );
        }
        Ok(url)
    }

    /// Reads `NAME=VALUE`. `Debug` does not print the value.
    pub fn parse_header(text: &str) -> Option<(HeaderName, HeaderValue)> {
        let (name, value) = text.split_once('=')?;
        let mut value: HeaderValue = value.trim().parse().ok()?;
        value.set_sensitive(true);
        Some((name.trim().parse().ok()?, value))
    }

    pub(crate) fn endpoint(&self) -> Url {
        let mut url = self.url.clone();
        let base = self.url.path().trim_end_matches('/').trim_end_matches(PATH);
        url.set_path(&format!("{base}{PATH}"));
        url
    }

    pub(crate) fn client(&self) -> Result<Client, String> {
        let mut builder = Client::builder()
            .user_agent(concat!("crane/", env!("CARGO_PKG_VERSION")))
            .default_headers(self.headers.clone())
            .redirect(reqwest::redirect::Policy::none())
            .timeout(limits::COLLECTOR_TIMEOUT);
        let host = self
            .url
            .host_str()
            .unwrap_or_default()
            .trim_matches(['[', ']']);
        if host == "localhost"
            || host
                .parse()
                .is_ok_and(|address: IpAddr| address.is_loopback())
        {
            builder = builder.no_proxy();
        }
        if self.url.scheme() == "http" {
            // The system may have no certificates.
            builder = builder.tls_certs_only([]);
        }
        builder.build().map_err(|error| cause(&error))
    }

    pub(crate) async fn post(&self, client: &Client, endpoint: &Url, body: Vec<u8>) -> Outcome {
        let request = client
            .post(endpoint.clone())
            .header(CONTENT_TYPE, "application/x-protobuf")
            .body(body);
        let mut response = match request.send().await {
            Ok(response) => response,
            Err(error) => {
                return Outcome::Failed {
                    reason: cause(&error),
                    retry_after: Some(Duration::ZERO),
                };
            }
        };
        let mut body = Vec::new();
        while body.len() < limits::COLLECTOR_RESPONSE_BYTES
            && let Ok(Some(chunk)) = response.chunk().await
        {
            body.extend_from_slice(&chunk);
        }
        #[allow(
            clippy::disallowed_methods,
            reason = "only for a collector that sends no Date"
        )]
        let now = SystemTime::now();
        Outcome::of(response.status(), response.headers(), &body, now)
    }

    /// The beginning of a collector's message, without the keys that it may repeat.
    pub(crate) fn for_log(&self, message: &str) -> String {
        let values = self
            .headers
            .values()
            .filter_map(|value| value.to_str().ok());
        // The last word, as in `Bearer KEY`. A short one would mask ordinary words.
        let keys = values.filter_map(|value| value.split_whitespace().next_back());
        let keys = keys.filter(|key| key.len() >= SHORTEST_KEY);
        let masked = keys.fold(message.to_owned(), |text, key| text.replace(key, "***"));
        masked
            .chars()
            .take(limits::COLLECTOR_MESSAGE_CHARS)
            .collect()
    }
}

fn cause(error: &dyn Error) -> String {
    error.source().map_or_else(|| error.to_string(), cause)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appends_the_path_once_and_hides_headers() {
        for given in [
            "https://c/otel",
            "https://c/otel/",
            "https://c/otel/v1/traces",
        ] {
            let collector = Collector {
                url: Collector::parse_url(given).unwrap(),
                headers: Collector::parse_header("x-key=s3cret==")
                    .into_iter()
                    .collect(),
            };
            assert_eq!(collector.endpoint().as_str(), "https://c/otel/v1/traces");
            assert_eq!(collector.headers["x-key"], "s3cret==");
            assert!(!format!("{collector:?}").contains("s3cret"));
        }
    }
}
