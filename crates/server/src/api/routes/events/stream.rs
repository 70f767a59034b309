//! The body of a run's server-sent event stream: the events as they arrive, the progress of steps, and periodic
//! keep-alive comments.

use std::convert::Infallible;

use axum::body::Body;
use bytes::Bytes;
use crane_actors::follow::{ProgressReader, StepProgress};
use crane_core::{RunId, limits};
use crane_router::{StreamItem, Tail};
use metrics::{Gauge, gauge};
use serde_json::json;
use tokio::time::{Instant, Interval, MissedTickBehavior};

use super::earlier_clients::EarlierClient;
use crate::api::http::measure::SUBSCRIBERS;
use crate::api::state::Api;
use crate::life::{Life, Phase};

/// Sent from time to time, so that no proxy closes an idle stream.
const COMMENT: &[u8] = b": still here\n\n";
/// Sent to a reader that was too slow. It has no id, so the reader keeps the id of its last event.
const LAGGED: &[u8] =
    b"event: lagged\ndata: {\"detail\":\"too slow; continue with Last-Event-ID\"}\n\n";

/// Counts one reader in the gauge of subscribers until it is dropped.
#[derive(Debug)]
pub(in crate::api) struct Subscriber(Gauge);

impl Subscriber {
    pub(in crate::api) fn new() -> Self {
        let gauge = gauge!(SUBSCRIBERS);
        gauge.increment(1);
        Self(gauge)
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        self.0.decrement(1);
    }
}

/// What a stream needs.
#[derive(Debug)]
struct Stream {
    run: RunId,
    tail: Tail,
    earlier: Option<EarlierClient>,
    /// What steps report while they run, if they run on this node.
    progress: ProgressReader,
    life: Life,
    comments: Interval,
    _subscriber: Subscriber,
}

/// The body of the answer: everything that `tail` receives.
pub(super) fn body(api: &Api, run: RunId, tail: Tail, earlier: Option<EarlierClient>) -> Body {
    let every = limits::STREAM_HEARTBEAT;
    let mut comments = tokio::time::interval_at(Instant::now() + every, every);
    // A reader that stalls for a minute should not then get four comments at once.
    comments.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let stream = Stream {
        run,
        tail,
        earlier,
        progress: api.node.runtime().progress(run),
        life: api.life.clone(),
        comments,
        _subscriber: Subscriber::new(),
    };
    Body::from_stream(futures_util::stream::unfold(Some(stream), async |stream| {
        let mut stream = stream?;
        let (bytes, more) = stream.next().await?;
        Some((Ok::<_, Infallible>(bytes), more.then_some(stream)))
    }))
}

/// The frame of a step's progress. Like all that is not stored, it has no id.
fn frame(progress: &StepProgress) -> Bytes {
    let StepProgress {
        step,
        attempt,
        data,
    } = progress;
    let data = json!({ "step": step, "attempt": attempt, "data": data });
    format!("event: step_progress\ndata: {data}\n\n").into()
}

impl Stream {
    /// The next bytes, and whether more may follow.
    async fn next(&mut self) -> Option<(Bytes, bool)> {
        let heard = tokio::select! {
            biased;
            heard = self.tail.next() => heard,
            progress = self.progress.next() => return Some((frame(&progress), true)),
            () = self.life.reached(Phase::Closing) => return None,
            _ = self.comments.tick() => return Some((Bytes::from_static(COMMENT), true)),
        };
        let heard = match (heard, &mut self.earlier) {
            (Ok(StreamItem::Frames(frames)), Some(earlier)) => {
                earlier.frames(&frames).await.map(StreamItem::Frames)
            }
            (heard, _) => heard,
        };
        match heard {
            Ok(StreamItem::Frames(bytes)) => Some((bytes, true)),
            Ok(StreamItem::Lagged) => Some((Bytes::from_static(LAGGED), false)),
            Ok(StreamItem::Ended) => None,
            // The reader reconnects, and the status of that response reports the error.
            Err(error) => {
                let (detail, cause) = (error.message, error.cause);
                tracing::warn!(run_id = %self.run, detail, cause, "a stream of events was cut short");
                None
            }
        }
    }
}
