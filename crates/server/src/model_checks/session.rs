//! Sends the requests of a model's checks. Each takes the same path as a step's request, and together they stay within
//! the budget that was announced to the user.

use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use crane_actors::Runtime;
use crane_actors::runtime::ModelAsked;
use crane_api_types::{
    ModelCheck, ModelCheckBudget, ModelCheckOutcome, ModelCheckSpending, ModelChecks,
};
use crane_core::limits;
use crane_core::model::{
    Completion, ModelCall, ModelRequest, ModelSpec, Reply, SMALL_TOKEN_BYTES, StopReason,
    TokenUsage, for_wire,
};
use crane_core::money::Usd;
use serde_json::Value;

use super::REQUESTS;
use super::finding::{Finding, Miss, Verdict};
use crate::{model_view, tool_view};

/// The time between two requests. llama.cpp closes its connection just after a stream, which breaks a request that
/// follows at once. A step would try again, but a check has only one attempt.
const PAUSE: Duration = Duration::from_millis(200);

/// An answer that a step could use.
pub(super) struct Answer {
    pub(super) reply: Reply,
    /// In how many pieces its text arrived.
    pub(super) pieces: usize,
}

/// The checks of one model while they run.
pub(super) struct Session<'a> {
    runtime: &'a Runtime,
    model: Arc<str>,
    spec: ModelSpec,
    /// What counts toward the budget: the reported tokens, or an estimate where there are none.
    spent: TokenUsage,
    /// What the provider reported for each answer.
    usages: Vec<Option<TokenUsage>>,
    cost: Option<Usd>,
    /// What was adapted in the requests of the current check.
    adapted: Vec<String>,
    /// The time of those requests.
    took: Duration,
    checks: Vec<ModelCheck>,
}

impl<'a> Session<'a> {
    /// Starts a session for the model `name`. The error is the message about an unknown model.
    pub(super) fn new(runtime: &'a Runtime, name: &str) -> Result<Self, String> {
        let model = runtime.models().into_iter().find(|it| &*it.name == name);
        let model = model.ok_or_else(|| model_view::unknown(runtime, name))?;
        Ok(Self {
            runtime,
            model: model.name,
            spec: model.settings.spec,
            spent: TokenUsage::default(),
            usages: Vec::new(),
            cost: None,
            adapted: Vec::new(),
            took: Duration::ZERO,
            checks: Vec::new(),
        })
    }

    /// What the requests will spend, if a typical model needs the `expected` tokens for them.
    pub(super) fn budget(&self, expected: TokenUsage) -> ModelCheckBudget {
        let most = self.most();
        ModelCheckBudget {
            requests: REQUESTS,
            expected: self.spending(TokenUsage {
                output: expected.output.min(most.output),
                ..expected
            }),
            most: self.spending(most),
        }
    }

    /// The tokens from which the announced maximum is computed.
    fn most(&self) -> TokenUsage {
        let longest = self.max_output();
        let output = longest.saturating_add(limits::MODEL_CHECK_OUTPUT_TOKENS);
        TokenUsage {
            input: limits::MODEL_CHECK_INPUT_TOKENS,
            output: output.min(longest.saturating_mul(REQUESTS)),
            ..TokenUsage::default()
        }
    }

    fn spending(&self, usage: TokenUsage) -> ModelCheckSpending {
        let price = self.runtime.model_price(&self.model);
        ModelCheckSpending {
            tokens: usage.total(),
            cost_usd: price.map(|price| price.at_most(&usage).dollars()),
        }
    }

    /// Whether the checks stay within the announced tokens and dollars if this call uses all that it may.
    fn can_afford(&self, call: &ModelCall) -> bool {
        let after = self.spending(self.spent.plus(call.estimate));
        let most = self.spending(self.most());
        after.tokens <= most.tokens && after.cost_usd <= most.cost_usd
    }

    /// The limit of each answer, in tokens. It is that of a step, since providers refuse some limits.
    pub(super) fn max_output(&self) -> u64 {
        self.spec.max_output.unwrap_or(limits::ANSWER_TOKENS)
    }

    /// What the provider reported for each answer so far.
    pub(super) fn usages(&self) -> &[Option<TokenUsage>] {
        &self.usages
    }

    /// Whether a step would accept this value for this schema.
    pub(super) fn fits(&self, schema: &Value, value: &Value) -> bool {
        self.runtime.fits_schema(schema, value)
    }

    /// Sends a request once. It is repeated only in an adapted form that Crane learned from the provider's refusal.
    pub(super) async fn ask(&mut self, request: &ModelRequest) -> Result<Answer, Box<Finding>> {
        let call = self.call(request);
        if !self.can_afford(&call) {
            return Err(Finding::too_costly());
        }
        // The first check does not wait, so that an open breaker is reported at once. Later ones wait, since the
        // earlier requests use up the model's rate limit.
        let wait = match self.checks.is_empty() {
            true => Duration::ZERO,
            false => limits::MODEL_CHECK_WAIT,
        };
        if !self.usages.is_empty() {
            tokio::time::sleep(PAUSE).await;
        }
        let mut pieces = 0;
        let mut count = |_: &str| pieces += 1;
        let ModelAsked {
            tried,
            is_billed,
            adaptations,
            advice,
        } = self.runtime.ask_model(&call, wait, &mut count).await;
        self.took += tried.took;
        for adaptation in adaptations {
            if !self.adapted.contains(&adaptation) {
                self.adapted.push(adaptation);
            }
        }
        if is_billed {
            self.spent = self.spent.plus(used(&call, tried.result.as_ref().ok()));
        }
        if let Some(Usd(cost)) = tried.cost {
            self.cost = Some(Usd(self.cost.unwrap_or_default().0.saturating_add(cost)));
        }
        let completion = (tried.result).map_err(|error| Finding::unanswered(&error, advice))?;
        self.usages.push(completion.usage);
        let reply = usable(completion, &call.request)?;
        Ok(Answer { reply, pieces })
    }

    fn call(&self, request: &ModelRequest) -> ModelCall {
        let mut request = request.clone();
        request.messages = for_wire(request.messages);
        let input = tokens(request.bytes());
        request.max_output = self.max_output().min(self.spec.room_for_output(input));
        ModelCall {
            model: self.model.clone(),
            estimate: TokenUsage {
                input,
                output: request.max_output,
                ..TokenUsage::default()
            },
            request,
            has_fallback: false,
        }
    }

    /// Ends the current check.
    pub(super) fn conclude(&mut self, name: &str, verdict: Verdict) {
        let (outcome, detail, said, advice) = match verdict.map_err(|finding| *finding) {
            Ok(detail) => (ModelCheckOutcome::Passed, detail, None, None),
            Err(it) => (it.outcome, it.detail, it.said, it.advice),
        };
        self.checks.push(ModelCheck {
            name: name.to_owned(),
            outcome,
            detail,
            adapted: take(&mut self.adapted),
            said,
            advice,
            duration_ms: tool_view::milliseconds(take(&mut self.took)),
        });
    }

    pub(super) fn report(self) -> ModelChecks {
        let has_passed = |check: &ModelCheck| check.outcome == ModelCheckOutcome::Passed;
        let reported = self.usages.into_iter().flatten();
        ModelChecks {
            success: self.checks.iter().all(has_passed),
            checks: self.checks,
            usage: model_view::tokens(reported.fold(TokenUsage::default(), TokenUsage::plus)),
            cost_usd: self.cost.map(Usd::dollars),
        }
    }
}

/// About how many tokens so many bytes have, on the safe side.
fn tokens(bytes: usize) -> u64 {
    (bytes as u64).div_ceil(SMALL_TOKEN_BYTES)
}

/// The tokens of a call for which the provider may charge. One without an answer counts with all that it could use.
fn used(call: &ModelCall, answer: Option<&Completion>) -> TokenUsage {
    let Some(Completion { usage, reply, .. }) = answer else {
        return call.estimate;
    };
    let arguments: usize = reply.calls.iter().map(|call| call.arguments.len()).sum();
    usage.unwrap_or(TokenUsage {
        output: tokens(reply.text.len() + arguments),
        ..call.estimate
    })
}

/// The reply, unless a step would reject it whatever its task.
fn usable(answer: Completion, request: &ModelRequest) -> Result<Reply, Box<Finding>> {
    let mut reply = answer.reply;
    if request.tools.is_empty() && !reply.calls.is_empty() {
        (reply.calls, reply.opaque) = (Vec::new(), None);
    }
    let (has_text, has_calls) = (!reply.text.trim().is_empty(), !reply.calls.is_empty());
    let (miss, detail) = match answer.stop {
        StopReason::Refusal => (Miss::Answer, "the model declined to answer".to_owned()),
        StopReason::Length if has_calls || !has_text || request.schema.is_some() => {
            let limit = request.max_output;
            (
                Miss::Room,
                format!("the answer was cut off at {limit} tokens"),
            )
        }
        StopReason::End if !has_text && !has_calls => {
            (Miss::Answer, "the answer is empty".to_owned())
        }
        StopReason::Length | StopReason::End => return Ok(reply),
    };
    Err(Finding::missed(miss, &detail, &reply.text))
}
