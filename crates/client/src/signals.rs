//! Client methods that send signals, approvals and answers to waiting runs.

use crane_api_types::DecisionComment;
use crane_core::{Attempt, RunId, Timestamp};
use serde::Serialize;
use serde_json::{Value, json};

use super::{Client, Error, RunSummary};

/// The waiting step that receives a decision or an answer. A string converts to an `Asker` without `since`.
#[derive(Clone, Copy, Debug)]
pub struct Asker<'a> {
    /// Its address.
    pub step: &'a str,
    /// The `since` of its wait. Without it, a repeated request may answer the step's next question.
    pub since: Option<Timestamp>,
}

impl<'a> From<&'a str> for Asker<'a> {
    fn from(step: &'a str) -> Self {
        Self { step, since: None }
    }
}

/// What a person decides about a workflow that is held, because it may repeat an effect or skip a recorded call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resolution {
    /// The function gets the result of the recorded call.
    Keep,
    /// The new call is made as well.
    Repeat,
    /// The workflow fails.
    Fail,
}

impl Resolution {
    /// All of them.
    pub const ALL: [Self; 3] = [Self::Keep, Self::Repeat, Self::Fail];

    /// The word that the API takes.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Keep => "keep",
            Self::Repeat => "repeat",
            Self::Fail => "fail",
        }
    }
}

/// What a person found out about a call in doubt, that is, a call whose outcome is unknown.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "outcome", content = "output", rename_all = "snake_case")]
#[non_exhaustive]
pub enum OutcomeAnswer {
    /// The call took effect, and completes with this output.
    Assume(Value),
    /// The call had no effect, and is made again.
    Repeat,
    /// The call had no effect, and fails.
    Fail,
}

impl Client {
    /// Sends a signal to a run; it is durable when this returns. `name` is the name of the signal, or the id of
    /// a step that asks a person. With the same key again it counts once; without a key the client makes a new
    /// one, so that the request can be repeated.
    ///
    /// # Errors
    /// As [`Client::run`]; `not_found` for an unknown name, `conflict` when the run has ended or the step was
    /// answered, `validation_error` when the data is not what the step asks for.
    pub async fn signal(
        &self,
        run: RunId,
        name: &str,
        data: &Value,
        key: Option<&str>,
    ) -> Result<RunSummary, Error> {
        let url = if matches!(name, "" | "." | "..") {
            // No path can have these names.
            let mut url = self.route(&["runs", &run.to_string(), "signals"]);
            url.query_pairs_mut().append_pair("name", name);
            url
        } else {
            self.route(&["runs", &run.to_string(), "signals", name])
        };
        let request = self.with_key(self.0.http.post(url).json(data), key)?;
        let answer = self.repeat(request).await?;
        self.read(&answer.body)
    }

    /// Approves what the step with this address asks for.
    ///
    /// # Errors
    /// As [`Client::signal`]; `conflict` when somebody has decided otherwise.
    pub async fn approve(
        &self,
        run: RunId,
        step: impl Into<Asker<'_>>,
        comment: Option<&str>,
    ) -> Result<RunSummary, Error> {
        self.decide(run, step.into(), "approve", comment).await
    }

    /// Approves an agent's call with other arguments, or adds `input` to a budget that is used up.
    ///
    /// # Errors
    /// As [`Client::approve`]; `validation_error` when the step does not accept this input.
    pub async fn approve_with(
        &self,
        run: RunId,
        step: impl Into<Asker<'_>>,
        input: &Value,
        comment: Option<&str>,
    ) -> Result<RunSummary, Error> {
        self.send_to(
            run,
            step.into(),
            "approve",
            &json!({ "comment": comment, "input": input }),
        )
        .await
    }

    /// Rejects what the step with this address asks for, so that it fails.
    ///
    /// # Errors
    /// As [`Client::approve`].
    pub async fn reject(
        &self,
        run: RunId,
        step: impl Into<Asker<'_>>,
        comment: Option<&str>,
    ) -> Result<RunSummary, Error> {
        self.decide(run, step.into(), "reject", comment).await
    }

    async fn decide(
        &self,
        run: RunId,
        step: Asker<'_>,
        verb: &str,
        comment: Option<&str>,
    ) -> Result<RunSummary, Error> {
        let comment = comment.map(str::to_owned);
        self.send_to(
            run,
            step,
            verb,
            &DecisionComment {
                comment,
                input: None,
            },
        )
        .await
    }

    /// Answers the question of the step with this address.
    ///
    /// # Errors
    /// As [`Client::signal`]; `conflict` when somebody has given another answer.
    pub async fn answer(
        &self,
        run: RunId,
        step: impl Into<Asker<'_>>,
        answer: &Value,
    ) -> Result<RunSummary, Error> {
        self.send_to(run, step.into(), "answer", answer).await
    }

    /// Decides about a workflow that is held. `step` is its function, such as `order:code`.
    ///
    /// # Errors
    /// As [`Client::answer`]; `forbidden` without the role `operate`.
    pub async fn resolve(
        &self,
        run: RunId,
        step: impl Into<Asker<'_>>,
        resolution: Resolution,
    ) -> Result<RunSummary, Error> {
        self.send_to(run, step.into(), "answer", &resolution.as_str())
            .await
    }

    /// Settles one attempt of a call in doubt.
    ///
    /// # Errors
    /// As [`Client::resolve`]; `conflict` if another attempt is in doubt by now.
    pub async fn settle(
        &self,
        run: RunId,
        step: &str,
        attempt: Attempt,
        answer: &OutcomeAnswer,
        comment: Option<&str>,
    ) -> Result<RunSummary, Error> {
        let mut body = json!(answer);
        (body["attempt"], body["comment"]) = (json!(attempt), json!(comment));
        self.send_to(run, step.into(), "answer", &body).await
    }

    /// Posts `body` to the route `verb` of a step. The request may be repeated, since a repeat has no further effect.
    async fn send_to(
        &self,
        run: RunId,
        step: Asker<'_>,
        verb: &str,
        body: &impl Serialize,
    ) -> Result<RunSummary, Error> {
        let mut url = self.route(&["runs", &run.to_string(), "steps", step.step, verb]);
        if let Some(since) = step.since {
            url.query_pairs_mut()
                .append_pair("since", &since.to_string());
        }
        let answer = self.repeat(self.0.http.post(url).json(body)).await?;
        self.read(&answer.body)
    }
}
