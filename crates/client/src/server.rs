//! Builds a client from its options: parses the server's addresses, and sets up the token and the certificates to
//! trust.

mod token_file;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use reqwest::header::{ACCEPT, AUTHORIZATION, HeaderMap, HeaderValue, USER_AGENT};
use reqwest::{Url, redirect};
use rustls::ClientConfig;

use super::transport::Transport;
use super::{Client, Error, Inner, Options, error, tls};
pub(crate) use token_file::TokenFile;

/// The timeout for establishing a connection, including name resolution and TLS.
const CONNECT: Duration = Duration::from_secs(10);
/// The name that the client sends with each request. Earlier releases sent `crane/`, by which a node knows that they
/// cannot fold repeated clean-ups.
const AGENT: &str = concat!("crane-client/", env!("CARGO_PKG_VERSION"));

impl Client {
    /// A client that takes its token from a file in which another program renews it, and not from `options`.
    ///
    /// The file is read for each request. While it is missing or empty, the last token is used. Once the server has
    /// accepted a token of the file, event streams and workers wait for the next one when that expires.
    ///
    /// # Errors
    /// As [`Client::new`], or when the file holds no token now.
    pub fn with_token_file(mut options: Options, path: impl Into<PathBuf>) -> Result<Self, Error> {
        let file = Arc::new(TokenFile::open(path.into())?);
        options.token = None;
        Self::build(
            options,
            super::request::SILENCE,
            Transport::Http,
            Some(file),
        )
    }

    /// A client that gives a response up when no byte of it arrives for `silence`.
    pub(crate) fn with_silence(options: Options, silence: Duration) -> Result<Self, Error> {
        Self::build(options, silence, Transport::Http, None)
    }

    /// A client like this one, for a request whose response may take as long as `silence`.
    pub(crate) fn patient(&self, silence: Duration) -> Result<Self, Error> {
        let (options, transport) = (self.0.options.clone(), self.0.transport.clone());
        Self::build(options, silence, transport, self.0.token_file.clone())
    }

    /// A client with any transport.
    pub(crate) fn build(
        options: Options,
        silence: Duration,
        transport: Transport,
        token_file: Option<Arc<TokenFile>>,
    ) -> Result<Self, Error> {
        let Options {
            server,
            token,
            ca_cert,
            notify,
        } = options.clone();
        let servers = addresses(&server)?;
        let mut headers = HeaderMap::new();
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
        if let Some(token) = &token {
            headers.insert(AUTHORIZATION, bearer(token)?);
        }
        let mut http = reqwest::Client::builder()
            .default_headers(headers.clone())
            .redirect(redirect::Policy::none())
            .no_proxy()
            .connect_timeout(CONNECT)
            .read_timeout(silence);
        http = match &ca_cert {
            Some(file) => http.tls_backend_preconfigured(trusting(file)?),
            None if servers.iter().any(|server| server.scheme() == "https") => http,
            // Reading the system's certificates takes longer than most requests.
            None => http.tls_certs_only([]),
        };
        let failed = |error: reqwest::Error| {
            let reason = error::root(&error);
            Error::Certificates(format!("{reason}; install ca-certificates, or name a file"))
        };
        Ok(Self(Arc::new(Inner {
            options,
            transport,
            http: http.build().map_err(failed)?,
            headers,
            token_file,
            servers,
            current: AtomicUsize::new(0),
            notify,
            reached: AtomicBool::new(false),
        })))
    }
}

/// The addresses in `text`, which commas separate. There is at least one.
fn addresses(text: &str) -> Result<Vec<Url>, Error> {
    // A comma may be part of a password, whose pieces must not appear in an error.
    if let Some((before, rest)) = text.rsplit_once('@')
        && before.contains(',')
    {
        return Err(Error::Address {
            text: rest.to_owned(),
            reason: "it must not contain a user or password".to_owned(),
        });
    }
    let all: Vec<Url> = text.split(',').map(address).collect::<Result<_, _>>()?;
    // A forgotten https:// would send the token in the clear when a node fails.
    if all.iter().any(|url| url.scheme() != all[0].scheme()) {
        return Err(Error::Address {
            text: text.to_owned(),
            reason: "either all addresses or none must start with https://".to_owned(),
        });
    }
    Ok(all)
}

/// The address in `text`, without the path of the API if that was included.
fn address(text: &str) -> Result<Url, Error> {
    let wrong = |reason: String| Error::Address {
        // What is before an '@' may be a password.
        text: text.rsplit('@').next().unwrap_or_default().to_owned(),
        reason,
    };
    let trimmed = text.trim();
    let whole = match trimmed.contains("://") {
        true => trimmed.to_owned(),
        false => format!("http://{trimmed}"),
    };
    let mut url: Url = whole.parse().map_err(|error| wrong(format!("{error}")))?;
    if !matches!(url.scheme(), "http" | "https") {
        return Err(wrong("it must start with http:// or https://".to_owned()));
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err(wrong("it must not contain a user or password".to_owned()));
    }
    if url.query().is_some() || url.fragment().is_some() {
        return Err(wrong(
            "it must not contain a query or a fragment".to_owned(),
        ));
    }
    if url.port() == Some(0) {
        return Err(wrong("invalid port number".to_owned()));
    }
    let path = url.path().trim_end_matches('/');
    let path = path.strip_suffix(crane_api_types::BASE).unwrap_or(path);
    let path = path.to_owned();
    url.set_path(&path);
    Ok(url)
}

/// The header with a token; surrounding blanks do not count.
fn bearer(token: &str) -> Result<HeaderValue, Error> {
    let token = token.trim();
    if token.is_empty() {
        return Err(Error::Token("it is empty"));
    }
    if !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(Error::Token("it must be visible ASCII without blanks"));
    }
    let mut value = HeaderValue::try_from(format!("Bearer {token}"))
        .map_err(|_| Error::Token("it does not fit into a header"))?;
    value.set_sensitive(true);
    Ok(value)
}

fn trusting(file: &Path) -> Result<ClientConfig, Error> {
    let wrong = |reason: String| Error::Certificates(format!("{}: {reason}", file.display()));
    tls::trusting(file).map_err(wrong)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_addresses_with_their_defaults() {
        for (text, expected) in [
            ("http://127.0.0.1:8080/", "http://127.0.0.1:8080/"),
            ("localhost:8080", "http://localhost:8080/"),
            (
                "https://example.com/crane/api/v1/",
                "https://example.com/crane",
            ),
            ("http://[::1]:8080", "http://[::1]:8080/"),
        ] {
            assert_eq!(address(text).unwrap().as_str(), expected);
        }
    }

    #[test]
    fn refuses_invalid_addresses_without_repeating_a_password() {
        for text in [
            "",
            "http://",
            "ftp://x",
            "http://x?y",
            "http://x#y",
            "http://x:99999",
            "http://x:0",
            "http://a b",
            "http://me:secret@x",
            "http://me:secret,1@x",
            "http://x,",
        ] {
            let error = addresses(text).unwrap_err().to_string();
            assert!(!error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn checks_a_token_and_never_shows_it() {
        let value = bearer(" s3cret\n").unwrap();
        assert_eq!(value.to_str().unwrap(), "Bearer s3cret");
        assert!(!format!("{value:?}").contains("s3cret"));
        for wrong in ["", "  ", "a b", "a\u{7f}", "ä"] {
            let error = bearer(wrong).unwrap_err().to_string();
            assert!(wrong.trim().is_empty() || !error.contains(wrong), "{error}");
        }
    }

    #[test]
    fn names_a_file_without_certificates() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("ca.pem");
        std::fs::write(&file, "nothing").unwrap();
        for path in [file, directory.path().join("none.pem")] {
            let error = trusting(&path).unwrap_err().to_string();
            assert!(error.contains(&path.display().to_string()), "{error}");
        }
    }
}
