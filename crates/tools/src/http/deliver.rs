//! Posts the messages of subscriptions, with the client and the address rules of the `http` tool.

use crane_actors::notify::courier::{Courier, Post, PostResponse};
use crane_core::limits::REFUSAL_BYTES;
use crane_core::tool::ToolError;
use futures_util::future::{BoxFuture, FutureExt as _};
use reqwest::header::CONTENT_TYPE;
use url::Url;

use super::guard::Refused;
use super::{HttpTool, Shared, cause, response, sources};

impl Courier for HttpTool {
    fn check(&self, url: &str) -> Result<(), String> {
        let checked = self.shared.guard.check(&parse(url)?);
        checked.map_err(|refused| refused.to_string())
    }

    fn post(&self, post: Post) -> BoxFuture<'_, Result<PostResponse, ToolError>> {
        send(&self.shared, post).boxed()
    }
}

fn parse(url: &str) -> Result<Url, String> {
    Url::parse(url)
        .map_err(|error| format!("invalid url: {error}; use one like https://example.com/path"))
}

async fn send(shared: &Shared, post: Post) -> Result<PostResponse, ToolError> {
    let url = parse(&post.url).map_err(ToolError::invalid_input)?;
    let refuse = |refused: &Refused| ToolError::invalid_input(refused.to_string());
    shared.check(&url).await.map_err(|why| refuse(&why))?;
    let origin = url.origin().ascii_serialization();
    let mut request = shared.client(&url)?.post(url);
    for (name, value) in post.headers {
        request = request.header(name, value);
    }
    let request = request.header(CONTENT_TYPE, "application/json");
    let mut response = request.body(post.body).send().await.map_err(|error| {
        match sources(&error).find_map(|source| source.downcast_ref::<Refused>()) {
            Some(refused) => refuse(refused),
            None => ToolError::transient(format!("POST {origin} failed: {}", cause(&error))),
        }
    })?;
    let (status, mut body) = (response.status(), Vec::new());
    while !status.is_success()
        && body.len() < REFUSAL_BYTES
        && let Ok(Some(chunk)) = response.chunk().await
    {
        body.extend(chunk.iter().take(REFUSAL_BYTES));
    }
    Ok(PostResponse {
        status: status.as_u16(),
        retry_after: response::retry_after(response.headers(), post.now),
        text: String::from_utf8_lossy(&body).replace(char::is_control, " "),
    })
}
