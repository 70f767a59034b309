//! Serves one connection: the TLS handshake, HTTP/1.1 or HTTP/2, and its shutdown.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use axum::Router;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use tokio::net::TcpStream;
use tokio_util::either::Either;

use super::activity::{Activity, ClientWatch};
use super::places::Places;
use super::requests::{RequestLimits, Requests};
use super::rewake::rewaking;
use super::stream::Stream;
use super::tls::Tls;

/// Requests that one HTTP/2 connection may have in progress.
const PARALLEL_REQUESTS: u32 = 100;
/// Bytes of the body of each of them that a client may send ahead.
const STREAM_WINDOW: u32 = 1 << 20;
/// Smallest buffer that hyper reads a head into.
const LEAST_BUFFER: usize = 8 << 10;

/// What all connections share.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) router: Router,
    pub(super) http: auto::Builder<TokioExecutor>,
    pub(super) limits: RequestLimits,
    pub(super) tls: Option<Tls>,
    pub(super) places: Arc<Places>,
}

/// The builder for connections, which use HTTP/1.1 or HTTP/2 as the client chooses. The listener cuts off slow clients.
pub(super) fn http(limits: &RequestLimits) -> auto::Builder<TokioExecutor> {
    let mut http = auto::Builder::new(TokioExecutor::new());
    http.http1()
        .header_read_timeout(None)
        // A client may close its side after its request and read the response.
        .half_close(true)
        .max_buf_size(limits.head_bytes.max(LEAST_BUFFER));
    http.http2()
        .max_concurrent_streams(PARALLEL_REQUESTS)
        // A body that waits for memory must not use up the window of the others.
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(PARALLEL_REQUESTS * STREAM_WINDOW)
        .max_header_list_size(u32::try_from(limits.head_bytes).unwrap_or(u32::MAX));
    http
}

/// Answers what comes on `stream` until the client ends or `activity` is closed.
pub(super) async fn serve(
    stream: TcpStream,
    peer: SocketAddr,
    shared: Arc<Shared>,
    activity: Arc<Activity>,
) {
    // An answer is one write; waiting for more to come would only delay it.
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%peer, %error, "the connection is gone");
        return;
    }
    let stream = match &shared.tls {
        None => Either::Left(stream),
        Some(tls) => match tls.acceptor().accept(stream).await {
            Ok(stream) => Either::Right(Box::new(stream)),
            Err(error) => {
                tracing::debug!(%peer, %error, "no TLS handshake");
                return;
            }
        },
    };
    let requests = Requests {
        router: shared.router.clone(),
        limits: shared.limits,
        client: ClientWatch {
            activity: Arc::clone(&activity),
            places: Arc::clone(&shared.places),
        },
    };
    let stream = TokioIo::new(Stream::new(stream, Arc::clone(&activity)));
    let mut connection = pin!(shared.http.serve_connection(stream, requests));
    let served = tokio::select! {
        biased;
        served = rewaking(connection.as_mut()) => served,
        () = activity.closing() => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = served {
        tracing::debug!(%peer, %error, "a connection has failed");
    }
}
