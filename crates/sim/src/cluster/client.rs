//! A simulated HTTP client that retries until a node answers, and checks every response.
//!
//! Invariants: no valid request gets a 500 or an unexpected refusal, no response shows events that are not yet durable,
//! and no request fails during an orderly restart.

use crane_core::RunId;
use futures_util::future::BoxFuture;
use serde_json::Value;

use super::http::{Broken, Request, Response};
use crate::checks::journal;
use crate::world::{Machine, below, ensure, fail, history, note, now, setup, sleep};

/// The statuses after which a client tries again.
const PASSING: [u16; 4] = [429, 503, 504, 507];

pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) json: Value,
    /// Whether an earlier try may have had an effect.
    pub(crate) is_repeat: bool,
}

impl Answer {
    pub(crate) fn run(&self) -> RunId {
        run_id(&self.json)
    }

    pub(crate) fn is_ok(&self) -> bool {
        self.status < 300
    }
}

impl Request {
    /// Sends the request once to `node`. A status in `PASSING` counts as [`Broken::Reset`], unless the caller expects
    /// it.
    pub(crate) fn at(&self, node: Machine) -> BoxFuture<'_, Result<Answer, Broken>> {
        Box::pin(async move {
            let answer = async { self.judge(node, self.open(node).await?).await }.await;
            answer.inspect_err(|broken| self.note_failure(node, *broken))
        })
    }

    fn note_failure(&self, node: Machine, broken: Broken) {
        note!("{self} at n{node} fails: {broken:?}");
        ensure!(
            !setup().is_orderly || broken == Broken::Refused,
            self,
            "fails during an orderly restart"
        );
    }

    async fn judge(&self, node: Machine, response: Response) -> Result<Answer, Broken> {
        let (status, text) = (response.status, response.text().await?);
        match history::is_verbose() {
            true => note!("{self:#} at n{node}: {status} {text}"),
            false if text.starts_with(r#"{"tasks":[],"#) && text.contains(r#""refused":[]"#) => {}
            false => note!("{self} at n{node}: {status} {text:.200}"),
        }
        if PASSING.contains(&status) && !self.allowed.contains(&status) {
            return Err(Broken::Reset);
        }
        if status >= 300 && !self.allowed.contains(&status) {
            let line = self.to_string();
            let run = line.split('/').find(|part| part.parse::<RunId>().is_ok());
            fail!(run.unwrap_or(&line), "gets {status} {text} for {self:#}");
        }
        let json: Value = serde_json::from_str(&text).unwrap_or_default();
        if status < 300 && json["run_id"].is_string() {
            journal::require_durable(run_id(&json), json["seq"].as_u64().unwrap_or(1));
        }
        Ok(Answer {
            status,
            json,
            is_repeat: false,
        })
    }

    /// Sends the request to random nodes until one answers.
    pub(crate) async fn send(&self) -> Answer {
        let mut is_repeat = false;
        loop {
            match self.at(setup().any_node()).await {
                Ok(answer) => {
                    return Answer {
                        is_repeat,
                        ..answer
                    };
                }
                Err(broken) => is_repeat |= broken != Broken::Refused,
            }
            self.pause().await;
        }
    }

    /// Sends the request to random nodes until a stream begins, or a node refuses it with an expected status.
    pub(crate) async fn stream(&self) -> Response {
        loop {
            let node = setup().any_node();
            match self.open(node).await {
                Ok(response)
                    if response.status < 300 || self.allowed.contains(&response.status) =>
                {
                    note!("{self} at n{node}: {}", response.status);
                    return response;
                }
                Ok(response) => {
                    let _ = self.judge(node, response).await;
                    self.note_failure(node, Broken::Reset);
                }
                Err(broken) => self.note_failure(node, broken),
            }
            self.pause().await;
        }
    }

    async fn pause(&self) {
        ensure!(now() < setup().deadline(), self, "is never answered");
        sleep(50 + below(400)).await;
    }
}

/// The items of a JSON array; empty for any other value.
pub(crate) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

#[track_caller]
pub(crate) fn text(value: &Value) -> &str {
    let place = std::panic::Location::caller();
    value
        .as_str()
        .unwrap_or_else(|| fail!("", "{value} is not a string, in {place}"))
}

pub(crate) fn run_id(object: &Value) -> RunId {
    text(&object["run_id"])
        .parse()
        .expect("it is the id of a run")
}
