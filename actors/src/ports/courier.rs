//! The trait that sends the notifications of subscriptions (*deliveries*) to their URLs. The `http` tool implements it,
//! so that tool's rules apply to them.

use std::time::Duration;

use crane_core::Timestamp;
use crane_core::tool::ToolError;
use futures_util::future::BoxFuture;

/// A signed message for a URL.
#[derive(Clone, PartialEq, Eq)]
pub struct Post {
    /// Where it goes.
    pub url: String,
    /// Its headers, beside those of any JSON request.
    pub headers: Vec<(&'static str, String)>,
    /// JSON text, to be sent byte for byte.
    pub body: String,
    /// When it is sent.
    pub now: Timestamp,
}

impl std::fmt::Debug for Post {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Post").finish_non_exhaustive()
    }
}

/// The response of a receiver.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PostResponse {
    /// Its HTTP status.
    pub status: u16,
    /// The pause that it asks for.
    pub retry_after: Option<Duration>,
    /// The beginning of its body, unless the status is a success.
    pub text: String,
}

/// Sends the messages of subscriptions.
pub trait Courier: Send + Sync {
    /// Whether this URL may be called, as far as that is known without a connection.
    ///
    /// # Errors
    /// Why not.
    fn check(&self, url: &str) -> Result<(), String>;

    /// Sends one request, and follows no redirect. An error does not quote the URL's path or query, which may be secret.
    fn post(&self, post: Post) -> BoxFuture<'_, Result<PostResponse, ToolError>>;
}
