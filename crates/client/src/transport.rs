//! How a request reaches a node: over HTTP, or as a call of the routes of a node in this process.
//!
//! In this process no response is lost and no node restarts. So nothing is repeated there, and a request needs no
//! idempotency key to be safe.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, TryStreamExt as _};
use http_body_util::BodyExt as _;
use hyper::body::Bytes;
use reqwest::{Body, Request, Response};

use super::{Client, Error, Options};

/// The address of a node in this process. The domain is reserved, and nothing connects to it.
const IN_PROCESS: &str = "http://in-process.invalid";

/// The body of a response or of an upload, piece by piece.
pub type BodyStream = BoxStream<'static, std::io::Result<Bytes>>;

/// The routes of a node in this process.
pub trait Routes: Send + Sync {
    /// Handles a request, whose path begins with `/api/v1`. It returns before the body of the response is complete.
    fn call(
        &self,
        request: hyper::Request<Bytes>,
    ) -> BoxFuture<'static, hyper::Response<BodyStream>>;

    /// Handles an upload, which is a request whose body comes piece by piece. The default implementation responds with
    /// the status 501.
    fn call_streaming(
        &self,
        _request: hyper::Request<BodyStream>,
    ) -> BoxFuture<'static, hyper::Response<BodyStream>> {
        let mut response = hyper::Response::new(futures_util::stream::empty().boxed());
        *response.status_mut() = hyper::StatusCode::NOT_IMPLEMENTED;
        Box::pin(std::future::ready(response))
    }
}

/// How a client's requests reach the node.
#[derive(Clone)]
pub(crate) enum Transport {
    Http,
    InProcess(Arc<dyn Routes>),
}

impl Client {
    /// A client of a node in this process. It opens no socket.
    ///
    /// # Errors
    /// As [`Client::new`].
    pub fn in_process(routes: Arc<dyn Routes>) -> Result<Self, Error> {
        let (options, transport) = (Options::new(IN_PROCESS), Transport::InProcess(routes));
        Self::build(options, super::request::SILENCE, transport, None)
    }

    /// Whether the node is in this process.
    pub fn is_in_process(&self) -> bool {
        matches!(self.0.transport, Transport::InProcess(_))
    }

    /// Passes a request to the routes, and returns a response with any status.
    pub(crate) async fn call(
        &self,
        routes: &dyn Routes,
        request: Request,
    ) -> Result<Response, Error> {
        let request = hyper::Request::try_from(request).map_err(|error| self.invalid(&error))?;
        let (mut head, body): (_, Body) = request.into_parts();
        for (name, value) in &self.0.headers {
            head.headers.entry(name).or_insert_with(|| value.clone());
        }
        let response = match body.as_bytes().map(Bytes::copy_from_slice) {
            Some(whole) => routes.call(hyper::Request::from_parts(head, whole)),
            None => {
                let pieces = body.into_data_stream().map_err(std::io::Error::other);
                routes.call_streaming(hyper::Request::from_parts(head, pieces.boxed()))
            }
        };
        Ok(response.await.map(Body::wrap_stream).into())
    }
}
