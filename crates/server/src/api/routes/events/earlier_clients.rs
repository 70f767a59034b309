//! Keeps a run readable for the command line and the Rust client of earlier releases after its clean-ups were repeated.
//!
//! These clients fold a run's events, and refuse a `run_reopened` of a completed run that has no parent. But they pass
//! over events of types that they do not know. So they get every event from there on as `repeated_TYPE`, and see the run
//! as it first completed, with the same result. The frames of a stream keep their names, by which a client knows the end.

use std::borrow::Cow;

use axum::http::{HeaderMap, header};
use bytes::Bytes;
use crane_actors::Runtime;
use crane_core::{Round, RunId};
use crane_router::RouteError;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::api::state::Api;

/// How the `User-Agent` of these clients begins.
const AGENT: &[u8] = b"crane/";
/// What precedes the event in its frame.
const DATA: &str = "data: ";

/// Rewrites the events of one run, in their order, for one such client.
#[derive(Debug)]
pub(super) struct EarlierClient {
    runtime: Runtime,
    run: RunId,
    /// The last round that is known to need no rewriting.
    readable: Round,
    /// Whether all rounds after that one only repeat clean-ups.
    repeats: bool,
}

/// The part of an event that decides whether it is rewritten.
#[derive(Deserialize)]
struct InRound {
    round: Round,
}

impl EarlierClient {
    /// Returns `None` if the request comes from any other client.
    pub(super) fn of(api: &Api, run: RunId, headers: &HeaderMap) -> Option<Self> {
        let agent = headers.get(header::USER_AGENT)?;
        agent.as_bytes().starts_with(AGENT).then(|| Self {
            runtime: api.node.runtime().clone(),
            run,
            readable: Round(1),
            repeats: false,
        })
    }

    /// Rewrites whole frames of a stream.
    pub(super) async fn frames(&mut self, frames: &[u8]) -> Result<Bytes, RouteError> {
        let mut written = String::with_capacity(frames.len());
        for line in String::from_utf8_lossy(frames).split_inclusive('\n') {
            match line.strip_prefix(DATA) {
                Some(event) => written.extend([DATA, &*self.event(event).await?]),
                None => written.push_str(line),
            }
        }
        Ok(written.into())
    }

    /// Rewrites elements of an array, which commas separate.
    pub(super) async fn elements(&mut self, elements: Bytes) -> Result<Bytes, RouteError> {
        let array = [&b"["[..], &elements[..], &b"]"[..]].concat();
        let Ok(events) = serde_json::from_slice::<Vec<&RawValue>>(&array) else {
            return Ok(elements);
        };
        let mut written = Vec::with_capacity(events.len());
        for event in events {
            written.push(self.event(event.get()).await?);
        }
        Ok(written.join(",").into())
    }

    async fn event<'a>(&mut self, event: &'a str) -> Result<Cow<'a, str>, RouteError> {
        // The pieces of a step's text have no round.
        let Ok(InRound { round }) = serde_json::from_str(event) else {
            return Ok(event.into());
        };
        if round > self.readable && !self.repeats {
            self.look_at(round).await?;
        }
        Ok(match round > self.readable {
            // Only `seq` and `at` precede the type.
            true => (event.replacen(r#""type":""#, r#""type":"repeated_"#, 1)).into(),
            false => event.into(),
        })
    }

    /// Finds out whether a round that has begun only repeats clean-ups.
    async fn look_at(&mut self, round: Round) -> Result<(), RouteError> {
        let run = Box::pin(self.runtime.load(self.run)).await?;
        let completed_in = (run.filter(|run| run.parent().is_none()))
            .and_then(|run| run.round_before_repeated_clean_ups());
        (self.readable, self.repeats) = (completed_in.unwrap_or(round), completed_in.is_some());
        Ok(())
    }
}
