//! The body of the event stream of a *follow link*, a URL with which a browser watches one run without an API token.
//! The stream may end at any time, since the browser reconnects and the next stream begins with the current status.

use std::convert::Infallible;

use axum::body::Body;
use bytes::Bytes;
use crane_core::{Timestamp, limits};
use crane_router::{RouteError, StreamItem, Tail};
use futures_util::StreamExt as _;
use tokio::time::{Instant, sleep_until};

use super::viewer::Viewer;
use crate::api::routes::events::Subscriber;
use crate::api::routes::followed::COMMENT;
use crate::api::state::Api;
use crate::life::{Life, Phase};

/// What each stream begins with: how soon a browser is to connect again.
pub(super) fn opening() -> String {
    format!("retry: {}\n\n", limits::FOLLOW_RETRY.as_millis())
}

struct Stream {
    viewer: Viewer,
    tail: Tail,
    life: Life,
    expires: Instant,
    _subscriber: Subscriber,
}

/// The body of the response: what `viewer` shows of all that `tail` receives, at most until this time.
pub(super) fn body(api: &Api, viewer: Viewer, tail: Tail, until: Timestamp) -> Body {
    let stream = Box::new(Stream {
        viewer,
        tail,
        life: api.life.clone(),
        expires: Instant::now() + until.since(api.node.runtime().now()),
        _subscriber: Subscriber::new(),
    });
    let messages = futures_util::stream::unfold(stream, async |mut stream| {
        let text = Box::pin(stream.next()).await.inspect_err(|error| {
            let (run, detail, cause) = (stream.viewer.run(), &error.message, &error.cause);
            tracing::warn!(run_id = %run, detail, cause, "the stream of a follow link was cut short");
        });
        Some((text.ok()??, stream))
    });
    let all = futures_util::stream::iter([opening()]).chain(messages);
    Body::from_stream(all.map(|text| Ok::<_, Infallible>(Bytes::from(text))))
}

impl Stream {
    /// The next messages; `None` at the end.
    async fn next(&mut self) -> Result<Option<String>, RouteError> {
        let comment = Instant::now() + limits::STREAM_HEARTBEAT;
        let mut messages = String::new();
        if Instant::now() >= self.expires {
            return Ok(None);
        }
        self.viewer.show_status(&mut messages).await?;
        while messages.is_empty() {
            let heard = tokio::select! {
                biased;
                () = sleep_until(self.expires) => return Ok(None),
                () = sleep_until(comment) => return Ok(Some(COMMENT.to_owned())),
                heard = self.tail.next() => heard?,
                () = self.life.reached(Phase::Closing) => return Ok(None),
            };
            match heard {
                StreamItem::Frames(frames) => self.viewer.read(&frames, &mut messages).await?,
                // The tail reads what it has missed from the store.
                StreamItem::Lagged => {}
                StreamItem::Ended => return Ok(None),
            }
        }
        Ok(Some(messages))
    }
}
