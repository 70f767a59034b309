//! `GET /runs/events`: the summaries of runs as they change, on all nodes.
//!
//! ```text
//!   pause ──> which runs have changed? (each node) ──> read them ──> frames ──> pause
//! ```
//!
//! The stream has a cursor and no queue, and it works only as fast as its client reads.

use std::convert::Infallible;
use std::fmt::Write as _;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::http::HeaderMap;
use axum::response::Response;
use bytes::Bytes;
use crane_core::run::OpenWaits;
use crane_core::run::view::Search;
use crane_core::score::Condition;
use crane_core::{NodeName, RunId, limits};
use crane_router::{ChangeCursor, RouteError};
use futures_util::{StreamExt as _, stream};
use tokio::time::Instant;

use super::scores::ScoresOfRuns;
use super::selection::{self, FeedFilters};
use crate::api::access::bound::Scope;
use crate::api::http::error::ApiError;
use crate::api::routes::events::{self, LAST_EVENT_ID, Subscriber};
use crate::api::state::Api;
use crate::life::Phase;

const COMMENT: &str = ": still here\n\n";
const LAGGED: &str = r#"{"detail":"changes were lost; list the runs again"}"#;
/// The id of every event for a bound caller. The real cursor is hidden, since it counts the changes of all tenants.
const NO_CURSOR: &str = "0";
/// A pause is at least so many times as long as the reads before it, which are slow for large runs.
const REST: u32 = 4;

/// Follows all runs: returns the summary of each run that changes from now on.
///
/// The response is an endless stream of server-sent events: `event: run` has a RunSummary as its data. Changes of a run
/// in quick succession become one event. Open the stream, then list the runs, and keep the summary with the higher `seq`.
/// `event: lagged` means that changes were lost, and the runs should be listed again; the stream continues.
///
/// A caller that is bound to a tenant cannot resume: with `Last-Event-ID` its stream begins with `lagged`.
#[utoipa::path(
    get, path = "/runs/events", tag = "runs", operation_id = "follow_runs",
    params(
        FeedFilters,
        ("Last-Event-ID" = Option<String>, Header, description = "Resume after this event, at any node, within a minute"),
    ),
    responses((status = OK, description = "The summaries", body = String, content_type = "text/event-stream")),
)]
pub(super) async fn get_feed(
    State(api): State<Api>,
    scope: Option<Scope>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let (mut filter, mut search) = selection::read(query.as_deref().unwrap_or_default())?;
    if let Some(scope) = &scope {
        scope.narrow(&mut filter, &mut search).await?;
    }
    // These runs do not come from a query of the store, so the search has to check the filter's conditions too.
    let statuses = filter.statuses.iter().map(|status| status.as_str().into());
    search.statuses = statuses.collect();
    search.labels.extend(filter.labels);
    search.asks_outcome = filter.waits.contains(&OpenWaits::OUTCOME);
    (search.lineage, search.plan) = (filter.lineage, filter.plan);
    search.code_version = filter.code_version;
    let last = headers.get(LAST_EVENT_ID);
    let has_gap = scope.is_some() && last.is_some();
    let cursor = match last.filter(|_| scope.is_none()) {
        Some(id) => read_cursor(id.as_bytes()).ok_or_else(|| {
            ApiError::header(LAST_EVENT_ID, "must be the id of an event of this stream")
        })?,
        None => {
            let mut cursor = ChangeCursor::new();
            api.node.router().reports().changes(&mut cursor).await;
            cursor
        }
    };
    let feed = Feed {
        api,
        search: search.to_search(),
        scores: filter.scores,
        scope,
        cursor,
        has_gap,
        pause: Duration::ZERO,
        _subscriber: Subscriber::new(),
    };
    let frames = stream::unfold(feed, |mut feed| async move {
        let life = feed.api.life.clone();
        let frames = tokio::select! {
            frames = feed.next() => frames,
            () = life.reached(Phase::Closing) => return None,
        };
        Some((frames, feed))
    });
    // Some proxies hold the head of a response back until its body begins.
    let body = stream::iter([COMMENT.to_owned()]).chain(frames);
    Ok(events::respond(Body::from_stream(
        body.map(Ok::<_, Infallible>),
    )))
}

fn read_cursor(id: &[u8]) -> Option<ChangeCursor> {
    let read = |pair: &str| {
        let (node, position) = pair.rsplit_once('=')?;
        Some((NodeName::new(node), position.parse().ok()?))
    };
    str::from_utf8(id).ok()?.split(',').map(read).collect()
}

struct Feed {
    api: Api,
    search: Search,
    scores: Vec<Condition>,
    scope: Option<Scope>,
    cursor: ChangeCursor,
    /// Whether changes before the cursor were lost, and the client does not know yet.
    has_gap: bool,
    pause: Duration,
    _subscriber: Subscriber,
}

impl Feed {
    /// The next frames, or a comment if nothing changes for a while.
    async fn next(&mut self) -> String {
        let begun = Instant::now();
        while begun.elapsed() < limits::STREAM_HEARTBEAT {
            tokio::time::sleep(self.pause).await;
            let frames = self.batch().await;
            if !frames.is_empty() {
                return frames;
            }
        }
        COMMENT.to_owned()
    }

    async fn batch(&mut self) -> String {
        let before = self.id();
        let reports = self.api.node.router().reports();
        let (runs, mut has_gap) = reports.changes(&mut self.cursor).await;
        has_gap |= std::mem::take(&mut self.has_gap);
        let (begun, mut summaries) = (Instant::now(), Vec::new());
        has_gap |= self
            .read(Vec::from_iter(runs), &mut summaries)
            .await
            .is_err();
        let mut events = Vec::from_iter(summaries.into_iter().map(|summary| ("run", summary)));
        events.extend(has_gap.then(|| ("lagged", LAGGED.into())));
        self.pause = (begun.elapsed() * REST).clamp(limits::CHANGE_PAUSE, limits::STREAM_HEARTBEAT);
        let (after, mut frames) = (self.id(), String::new());
        for (position, (name, data)) in events.iter().enumerate() {
            // A client that loses the rest of a batch gets all of it again.
            let id = if position + 1 == events.len() {
                &after
            } else {
                &before
            };
            let _ = write!(
                frames,
                "id: {id}\nevent: {name}\ndata: {}\n\n",
                String::from_utf8_lossy(data)
            );
        }
        frames
    }

    /// Adds the summaries of those of the runs that match, up to the first that cannot be read.
    async fn read(
        &self,
        mut runs: Vec<RunId>,
        summaries: &mut Vec<Bytes>,
    ) -> Result<(), RouteError> {
        let scores = ScoresOfRuns::read(&self.api, runs.clone()).await?;
        runs.retain(|run| {
            self.scores.iter().all(|condition| {
                let score = scores.of(*run).and_then(|all| all.get(condition.name()));
                score.is_some_and(|score| condition.admits(score.value))
            })
        });
        let reads = stream::iter(runs).map(|run| async move { (run, self.matching(run).await) });
        let mut reads = reads.buffered(limits::PARALLEL_READS);
        while let Some((run, summary)) = reads.next().await {
            summaries.extend(summary?.map(|summary| scores.add_to(run, summary)));
        }
        Ok(())
    }

    async fn matching(&self, run: RunId) -> Result<Option<Bytes>, RouteError> {
        if let Some(scope) = &self.scope
            && !scope.owns(run).await?
        {
            return Ok(None);
        }
        self.api.node.router().matching(run, &self.search).await
    }

    fn id(&self) -> String {
        if self.scope.is_some() {
            return NO_CURSOR.to_owned();
        }
        Vec::from_iter(
            self.cursor
                .iter()
                .map(|(node, position)| format!("{node}={position}")),
        )
        .join(",")
    }
}
