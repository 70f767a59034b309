//! The address of a collector, and one request to it.

use std::error::Error;
use std::net::IpAddr;
use std::time::Duration;

use crane_core::limits;
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue, RETRY_AFTER};
use reqwest::{Client, Url};

const PATH: &str = "/v1/traces";

/// Where spans are sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Collector {
    /// Its URL, with or without `/v1/traces`.
    pub url: Url,
    /// Headers of each request.
    pub headers: HeaderMap,
}

/// Why the collector has not taken a request.
#[derive(Debug)]
pub(crate) struct Undelivered {
    pub(crate) reason: String,
    /// The shortest pause before the request is repeated; `None` if it must not be.
    pub(crate) retry_after: Option<Duration>,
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

    fn endpoint(&self) -> Url {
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

    pub(crate) async fn post(&self, client: &Client, body: Vec<u8>) -> Result<(), Undelivered> {
        let request = client
            .post(self.endpoint())
            .header(CONTENT_TYPE, "application/x-protobuf")
            .body(body);
        let mut response = request.send().await.map_err(|error| Undelivered {
            reason: cause(&error),
            retry_after: Some(Duration::ZERO),
        })?;
        // The connection is used again only if the response was read.
        while let Ok(Some(_)) = response.chunk().await {}
        let status = response.status();
        if status.is_success() {
            return Ok(());
        }
        let seconds = response
            .headers()
            .get(RETRY_AFTER)
            .and_then(|value| value.to_str().ok()?.parse().ok());
        // OTLP allows a repeat after these statuses only.
        let may_pass = matches!(status.as_u16(), 429 | 502..=504);
        Err(Undelivered {
            reason: format!("HTTP {status}"),
            retry_after: may_pass.then(|| Duration::from_secs(seconds.unwrap_or(0))),
        })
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
