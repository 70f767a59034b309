//! Forwards a request of the model proxy to the provider, and reads the response piece by piece as the caller asks for
//! more.
//!
//! If the provider refuses something that Crane can correct, the request is sent again, up to `MODEL_RESENDS` times.
//! Crane either leaves out earlier reasoning that the provider no longer accepts (*stale* reasoning), or learns how the
//! provider deviates from its format (a *lesson*). The `form` applies the learned lessons to the members that Crane
//! adds.

use std::collections::VecDeque;

use crane_actors::models::ModelContext;
use crane_actors::proxy::{Fragment, Headers, ParsedRequest, Piece, ProxyResponse};
use crane_core::model::{Completion, ModelFailure};
use crane_core::tool::ErrorKind;
use crane_core::{Timestamp, limits};
use futures_util::future::BoxFuture;
use reqwest::Response;
use serde_json::Value;
use tokio::time::timeout;

use super::{Awaited, HttpModel};
use crate::failure::{self, Words, check_size, free};
use crate::provider::Wire;
use crate::proxy::answer::Answer;
use crate::proxy::edits::{Edits, lacks_usage};
use crate::proxy::route::{RESPONSE_HEADERS, Route, passes};
use crate::stale::StaleReasoning;

/// A response with the status of a success.
struct Success<'a> {
    model: &'a HttpModel,
    response: Response,
    answer: Answer,
    awaited: Awaited,
    ready: VecDeque<Piece>,
    received: usize,
    has_ended: bool,
}

/// Any other response, read to its end.
struct Refusal {
    response: Response,
    /// `None` once it was passed on.
    body: Option<Vec<u8>>,
    failure: ModelFailure,
}

impl HttpModel {
    pub(super) async fn relay<'a>(
        &'a self,
        parsed: &'a ParsedRequest,
        max_output: Option<u64>,
        context: ModelContext<'a>,
    ) -> Result<Box<dyn ProxyResponse + 'a>, ModelFailure> {
        let (request, body) = (&parsed.request, &parsed.json);
        let route = Route::required(&request.path).and_then(|route| {
            let wire = self.provider.wire;
            let is_served = route.api.wire().family() == wire.family();
            let problem = || format!("the wire {} does not serve this route", wire.as_str());
            is_served.then_some(route).ok_or_else(problem)
        });
        let route = route.map_err(|problem| free(ErrorKind::Permanent, problem))?;
        let mut passed = request.headers.clone();
        passed.retain(|(name, _)| passes(name) || self.forward_headers.contains(name));
        passed.push(("content-type".to_owned(), "application/json".to_owned()));
        let edits = Edits::new(&route, body, &self.provider, max_output);
        let is_stream = parsed.is_stream();
        let awaited = if is_stream {
            Awaited::Stream
        } else {
            Awaited::Document
        };
        let mut resends = 0;
        loop {
            let form = self.learned().general_form();
            let post = self.post(route.url(&self.provider, &request.query), &passed, context)?;
            let (added, refusals) = (form.changed(&edits.added), self.stale.refusals());
            let write = || self.write(route.api.wire(), parsed, &edits, &added);
            let response = self.receive(post.body(write()).send(), awaited).await?;
            if response.status().is_success() {
                let mut answer = Answer::new(&route);
                answer.hides_usage = lacks_usage(&route, body);
                return Ok(Box::new(Success {
                    model: self,
                    response,
                    answer,
                    awaited,
                    ready: VecDeque::new(),
                    received: 0,
                    has_ended: false,
                }));
            }
            let refusal = self.read_refusal(response, context.now).await;
            // The caller cannot fix what Crane added or replayed, so such a refusal must not reach the caller's record.
            let said = String::from_utf8_lossy(refusal.body.as_deref().unwrap_or_default());
            let is_invalid = matches!(refusal.response.status().as_u16(), 400 | 422);
            if !is_invalid || resends == limits::MODEL_RESENDS {
                return Ok(Box::new(refusal));
            }
            let sent = || serde_json::from_slice(&write()).unwrap_or_default();
            // A concurrent request may have been refused for the same stale reasoning first. Then nothing is left to
            // learn, but this request must still be sent again.
            let is_known = || {
                self.stale.refusals() != refusals && StaleReasoning::is_cause_of(&Words::of(&said))
            };
            if !self.learn_stale(route.api.wire(), &said, sent) && !is_known() {
                match form.lesson_about(route.api.wire(), &edits.added, &said) {
                    Some(lesson) => self.learn(lesson),
                    None => return Ok(Box::new(refusal)),
                }
            }
            resends += 1;
        }
    }

    /// The bytes of a request, with its edits and without the reasoning that the provider has refused.
    fn write(&self, wire: Wire, parsed: &ParsedRequest, edits: &Edits, added: &Value) -> Vec<u8> {
        let (body, earlier) = (&parsed.json, &parsed.earlier_messages);
        let bytes = edits.write(body, earlier, added);
        if self
            .stale
            .concerns(wire, body, earlier.first().map(|json| &**json))
            && let Ok(mut whole) = serde_json::from_slice::<Value>(&bytes)
        {
            self.stale.leave_out(wire, &mut whole);
            return whole.to_string().into_bytes();
        }
        bytes
    }

    async fn read_refusal(&self, mut response: Response, now: Timestamp) -> Refusal {
        let body = self.error_body(&mut response).await;
        let (status, text) = (response.status().as_u16(), String::from_utf8_lossy(&body));
        Refusal {
            failure: failure::of_response(status, response.headers(), &text, now),
            response,
            body: Some(body),
        }
    }
}

impl Success<'_> {
    /// Waits for more of the body.
    async fn receive(&mut self) -> Result<(), ModelFailure> {
        let (is_whole, next) = (self.answer.is_whole(), self.response.chunk());
        let received = match self.answer.is_over() {
            true => {
                Ok((timeout(limits::MODEL_LINGER, next).await.ok()).and_then(|next| next.ok()?))
            }
            false => {
                self.model
                    .receive(next, self.awaited.unless_whole(is_whole))
                    .await
            }
        };
        match received {
            Ok(Some(bytes)) => {
                self.received += bytes.len();
                check_size(self.received, limits::MODEL_RESPONSE_BYTES, "bytes")?;
                self.ready.extend(self.answer.push(&bytes));
            }
            Ok(None) => {
                let rest = self.answer.rest();
                // Many clients would take half an answer for a whole one, and act on what no record has.
                self.answer.incomplete().map_or(Ok(()), Err)?;
                self.ready.extend(rest);
                self.has_ended = true;
            }
            // A complete answer is paid for, so it counts even if the connection breaks afterward.
            Err(_) if is_whole => {
                let rest = self.answer.rest();
                // Half an event would make the client fail at each replay.
                self.ready
                    .extend(rest.filter(|rest| rest.bytes.trim_ascii() == b"]"));
                self.has_ended = true;
            }
            Err(failure) => return Err(failure),
        }
        Ok(())
    }
}

impl ProxyResponse for Success<'_> {
    fn status(&self) -> u16 {
        self.response.status().as_u16()
    }

    fn headers(&self) -> Headers {
        passing(&self.response)
    }

    fn next(&mut self) -> BoxFuture<'_, Result<Option<Piece>, ModelFailure>> {
        Box::pin(async {
            while self.ready.is_empty() && !self.has_ended {
                self.receive().await?;
            }
            Ok(self.ready.pop_front())
        })
    }

    fn fragments(&self, piece: &Piece) -> Vec<Fragment> {
        self.answer.fragments(piece)
    }

    fn new_reasoning(&mut self) -> &str {
        self.answer.grounds.get_or_insert_default().news()
    }

    fn finish(self: Box<Self>) -> Result<Completion, ModelFailure> {
        // Reasoning and sources are left out, since a chat reads them from the stored response.
        self.answer.finish()
    }
}

impl ProxyResponse for Refusal {
    fn status(&self) -> u16 {
        self.response.status().as_u16()
    }

    fn headers(&self) -> Headers {
        passing(&self.response)
    }

    fn next(&mut self) -> BoxFuture<'_, Result<Option<Piece>, ModelFailure>> {
        Box::pin(async {
            Ok(self.body.take().map(|body| Piece {
                bytes: body.into(),
                is_last: true,
                ..Piece::default()
            }))
        })
    }

    fn finish(self: Box<Self>) -> Result<Completion, ModelFailure> {
        Err(self.failure)
    }
}

fn passing(response: &Response) -> Headers {
    let headers = RESPONSE_HEADERS.into_iter().filter_map(|name| {
        let value = response.headers().get(name)?.to_str().ok()?;
        Some((name.to_owned(), value.to_owned()))
    });
    headers.collect()
}
