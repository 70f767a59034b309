//! A connection that submits one run after another, for load generators.
//!
//! It needs about half the processor time of [`Client`], which matters where the generator shares the
//! machine with the server that it measures: everything but the body is made once, and nothing is
//! pooled, redirected or repeated. Behind `https`, where encryption costs more than that, it is a
//! client like any other.

use std::io;
use std::time::Duration;

use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderMap, HeaderValue};
use hyper::{Method, Request, Uri};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use super::request::BufferedResponse;
use super::{Client, Error, Refusal};

/// The longest time that the API waits for the end of a run.
const WAIT: &str = "wait=60s";
/// The timeout of a request: the API's longest wait, plus the usual time for a response.
const LONGEST: Duration = Duration::from_secs(90);

/// Submits runs, one at a time.
#[derive(Debug)]
pub struct BenchConnection {
    client: Client,
    uri: Uri,
    headers: HeaderMap,
    connection: Option<Connection>,
}

#[derive(Debug)]
struct Connection {
    sender: SendRequest<Full<Bytes>>,
    /// Aborted when the connection is dropped.
    _driver: JoinSet<()>,
}

impl Client {
    /// A connection for submitting runs.
    ///
    /// # Errors
    /// When the server cannot be reached.
    pub async fn bench_connection(&self) -> Result<BenchConnection, Error> {
        if self.0.servers.len() > 1 {
            // Finds an address that responds. The connection stays with it.
            self.alive().await?;
        }
        let client = self.only(self.address().clone());
        let url = client.route(&["runs"]);
        let mut headers = self.0.headers.clone();
        let host = HeaderValue::from_str(url.authority());
        headers.insert(HOST, host.map_err(|error| self.invalid(&error))?);
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        let uri = format!("{}?{WAIT}", url.path()).parse();
        let mut connection = BenchConnection {
            client,
            uri: uri.map_err(|error| self.invalid(&error))?,
            headers,
            connection: None,
        };
        match url.scheme() {
            "https" => self.alive().await?,
            _ => drop(connection.connect().await?),
        }
        Ok(connection)
    }
}

impl BenchConnection {
    /// Submits a run, given as JSON, and returns it as JSON when it has ended. Nothing is repeated.
    ///
    /// # Errors
    /// As [`Client::submit`]; the next run starts on a new connection.
    pub async fn submit(&mut self, run: Bytes) -> Result<Vec<u8>, Error> {
        let sent = tokio::time::timeout(LONGEST, self.exchange(run)).await;
        let sent = sent.unwrap_or_else(|_| {
            Err(Error::TimedOut {
                server: self.client.server().to_owned(),
                after: LONGEST,
            })
        });
        if sent.is_err() {
            self.connection = None;
        }
        let answer = sent?;
        match answer.status.is_success() {
            true => Ok(answer.body),
            false => Err(Error::Refused(Box::new(Refusal::read(&answer)))),
        }
    }

    async fn exchange(&mut self, run: Bytes) -> Result<BufferedResponse, Error> {
        if self.client.address().scheme() == "https" {
            let mut url = self.client.route(&["runs"]);
            url.set_query(Some(WAIT));
            let request = self.client.0.http.post(url).headers(self.headers.clone());
            return self.client.once(request.body(run)).await;
        }
        let mut request = Request::new(Full::new(run));
        *request.method_mut() = Method::POST;
        *request.uri_mut() = self.uri.clone();
        *request.headers_mut() = self.headers.clone();
        if let Some(token) = self.client.token_from_file() {
            request.headers_mut().insert(AUTHORIZATION, token);
        }
        let server = self.client.server().to_owned();
        let lost = |error: hyper::Error| Error::lost(&server, &error);
        let sender = self.connect().await?;
        let response = sender.send_request(request).await;
        let (head, body) = response.map_err(lost)?.into_parts();
        let body = body.collect().await.map_err(lost)?;
        Ok(BufferedResponse {
            status: head.status,
            headers: head.headers,
            body: body.to_bytes().into(),
        })
    }

    /// The connection, made anew if the server has closed it.
    async fn connect(&mut self) -> Result<&mut SendRequest<Full<Bytes>>, Error> {
        let mut kept = self.connection.take();
        if let Some(connection) = &mut kept
            && connection.sender.ready().await.is_err()
        {
            kept = None;
        }
        let connection = match kept {
            Some(connection) => connection,
            None => self.open().await?,
        };
        Ok(&mut self.connection.insert(connection).sender)
    }

    async fn open(&self) -> Result<Connection, Error> {
        let unreachable = |error: io::Error| Error::unreachable(self.client.server(), &error);
        let addresses = self
            .client
            .address()
            .socket_addrs(|| None)
            .map_err(unreachable)?;
        let stream = TcpStream::connect(&*addresses).await.map_err(unreachable)?;
        stream.set_nodelay(true).map_err(unreachable)?;
        let handshake = handshake(TokioIo::new(stream)).await;
        let lost = |error: hyper::Error| Error::lost(self.client.server(), &error);
        let (sender, connection) = handshake.map_err(lost)?;
        let mut driver = JoinSet::new();
        driver.spawn(async move {
            // The pending request gets the same error.
            let _ = connection.await;
        });
        Ok(Connection {
            sender,
            _driver: driver,
        })
    }
}
