//! Makes one call of a model: waits for a permit, reserves budget, sends the request and settles the cost. Steps, the
//! planner and trial calls all use this. The *grounds* of an answer are its reasoning and sources, which a chat can
//! show. `term` is the node's ownership of the run's shard, and `lenders` are the enclosing steps, which can lend the
//! call their slots under cluster-wide limits.

use std::time::Duration;

use crane_core::breaker::CallOutcome;
use crane_core::event::Labels;
use crane_core::limits;
use crane_core::model::{Completion, Grounded, Grounds, ModelCall, ModelFailure, TokenUsage};
use crane_core::tenant::Priority;
use crane_core::tool::{ErrorKind, ToolError};
use crane_core::trace::TraceContext;
use tokio::time::Instant;

use super::ledger::LabelReservation;
use super::outage;
use super::reasoning::ReasoningWriter;
use super::scripted;
use crate::admission::Request;
use crate::admission::caps::Lender;
use crate::models::files;
use crate::models::services::Services;
use crate::ports::model::{Model, ModelContext, OnText};
use crate::ports::secrets::Credentials;
use crate::ports::tool::Origin;
use crate::support::term::ShardTerm;
use crate::tools::call::{admit, verdict_of};
use crate::tools::entry::{CallPermit, PutOff, Refused, WaitLimit};
use crate::tools::model::ModelEntry;
use crate::tools::waiting::WaitRecorder;

/// On whose behalf a model is called, and how long that may take.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Calling<'a> {
    /// The attempt that makes the call; `None` outside of a step.
    pub(crate) origin: Option<&'a Origin>,
    /// The labels of the run, whose budgets pay for the call.
    pub(crate) labels: &'a Labels,
    /// Whether the budgets of labels apply to this kind of run.
    pub(crate) is_charged: bool,
    pub(crate) priority: Priority,
    pub(crate) lenders: &'a [Lender],
    pub(crate) trace: Option<TraceContext>,
    /// Longest time of the request, up to the timeout of the model.
    pub(crate) timeout: Option<Duration>,
    pub(crate) wait_limit: WaitLimit,
    /// Records a long wait in the run; `None` outside of a step.
    pub(crate) recorder: Option<WaitRecorder<'a>>,
    /// Set if a chat may show the grounds of the answer.
    pub(crate) reasoning: Option<&'a ReasoningWriter>,
}

/// How a call of a model ended.
#[derive(Debug)]
pub(crate) struct ModelCalled {
    pub(crate) result: Result<Completion, ModelFailure>,
    /// The grounds of the answer, if the caller has asked for its reasoning.
    pub(crate) grounds: Option<Grounds>,
    /// Time of the request; zero when it was not sent.
    pub(crate) took: Duration,
    /// Set if the call left the queue before its wait limit, so that the caller should make it again later.
    pub(crate) put_off: Option<PutOff>,
}

/// Waits until the model may be called, sends the request and reports its outcome.
pub(crate) async fn call(
    services: &Services,
    term: Option<&ShardTerm>,
    call: &ModelCall,
    how: Calling<'_>,
    on_text: OnText<'_>,
) -> ModelCalled {
    // Boxed, so that the future of a step that calls a tool does not grow.
    let called = Box::pin(admit_and_send(services, term, call, &how, on_text)).await;
    called.unwrap_or_else(|refused| ModelCalled {
        result: Err(ModelFailure {
            error: refused.error,
            is_billed: false,
        }),
        grounds: None,
        took: Duration::ZERO,
        put_off: refused.put_off,
    })
}

async fn admit_and_send(
    services: &Services,
    term: Option<&ShardTerm>,
    call: &ModelCall,
    how: &Calling<'_>,
    on_text: OnText<'_>,
) -> Result<ModelCalled, Refused> {
    let name = &call.model;
    let entry = services.tools.model(name).ok_or_else(|| {
        ToolError::permanent(format!(
            "unknown model \"{name}\"; add [models.{name}] with wire, url and model to crane.toml on every node. \
             The wire is the provider's kind of API, such as \"openai\" or \"anthropic\""
        ))
    })?;
    let settings = scripted::settings(services, &entry, Some(name), how.origin);
    let credentials = services.secrets.credentials(&settings).await;
    let credentials = credentials.map_err(|error| named(name, &error))?;
    let (mut how, mut took, mut resends) = (*how, Duration::ZERO, 0);
    loop {
        let (permit, mut reservation) =
            admit_and_reserve(services, term, &entry, call, &how, entry.model.timeout()).await?;
        // Load the files only after getting the permit, or every call in the queue would have its files in memory.
        let loaded = match files::load(services, call, how.labels).await {
            Ok(loaded) if loaded.is_none() || term.is_none_or(ShardTerm::may_call) => loaded,
            unused => {
                permit.used(None);
                drop(permit);
                reservation.settle(None).await;
                unused.map_err(outage::refusal)?;
                continue;
            }
        };
        let call = loaded.as_ref().map_or(call, |loaded| &loaded.call);
        reservation.spend();
        let lessons = entry.model.lessons();
        let Sent { result, grounds } =
            send(services, &entry, call, &how, &credentials, on_text).await;
        let last = report(permit, call, &result, false);
        reservation.settle(Some(&result)).await;
        took += last;
        let is_refused = result
            .as_ref()
            .is_err_and(|failure| !failure.is_billed && failure.error.kind == ErrorKind::Permanent);
        if !is_refused || entry.model.lessons() == lessons || resends == limits::MODEL_RESENDS {
            return Ok(ModelCalled {
                result,
                grounds,
                took,
                put_off: None,
            });
        }
        resends += 1;
        how.timeout = how.timeout.map(|timeout| timeout.saturating_sub(last));
    }
}

/// Reports the outcome of a request to the model's gate, and returns the request's duration. A failure that
/// `is_personal` concerns only its caller, so the breaker ignores it.
pub(super) fn report(
    permit: CallPermit,
    call: &ModelCall,
    result: &Result<Completion, ModelFailure>,
    is_personal: bool,
) -> Duration {
    let used = match result {
        Ok(completion) => completion.usage.unwrap_or(call.estimate),
        Err(failure) if failure.is_billed => call.estimate,
        Err(_) => TokenUsage::default(),
    };
    permit.used(Some(used.total()));
    permit.finish(match result {
        Ok(_) => CallOutcome::Success.into(),
        Err(_) if is_personal => CallOutcome::Ignored.into(),
        Err(failure) => verdict_of(&failure.error),
    })
}

/// Waits for a permit, and only then reserves from the budgets of labels: a crash in the queue leaves no reservation.
/// A call that does not fit into them holds no permit and uses up no rate. Its request may take `timeout`.
pub(super) async fn admit_and_reserve(
    services: &Services,
    term: Option<&ShardTerm>,
    entry: &ModelEntry,
    call: &ModelCall,
    how: &Calling<'_>,
    timeout: Duration,
) -> Result<(CallPermit, LabelReservation), Refused> {
    let (ledger, clock, price) = (&services.ledger, &services.clock, entry.price.as_ref());
    let share = services.admission.share(how.labels, how.priority);
    let request = Request {
        tokens: call.estimate.total(),
        ..Request::task(&entry.gate.spec().name, &share).with(how.lenders)
    };
    let gate = (&entry.gate, request);
    let wait_limit = how.wait_limit.with_fallback(call.has_fallback);
    let (begun, no_labels) = (Instant::now(), Labels::new());
    let paying = if how.is_charged {
        how.labels
    } else {
        &no_labels
    };
    loop {
        let left = wait_limit.after(begun.elapsed());
        let acquire = move || async move {
            let room = ledger.wait_for_room(call, price, paying, left).await;
            room.map_err(outage::refusal)?;
            entry.gate.acquire(&services.admission, request, left).await
        };
        let admitted = admit(services, term, gate, how.recorder, acquire).await;
        let mut permit = admitted.inspect_err(|refused| {
            let gate = (&entry.gate, request.endpoint);
            (services.sleeping).add(how.origin, gate, refused, clock.now());
        })?;
        let reserved = ledger
            .reserve(call, price, paying, how.origin, timeout)
            .await;
        // The write may have taken longer than the lease lasts.
        let unused = match reserved {
            Ok(Some(reservation)) if term.is_none_or(ShardTerm::may_call) => {
                permit.restart();
                return Ok((permit, reservation));
            }
            unused => unused,
        };
        permit.used(None);
        drop(permit);
        if let Some(reservation) = unused.map_err(outage::refusal)? {
            reservation.settle(None).await;
        }
    }
}

/// What has come back for one request.
struct Sent {
    result: Result<Completion, ModelFailure>,
    grounds: Option<Grounds>,
}

/// Sends the request, counts it, and hides secrets in all that comes back.
async fn send(
    services: &Services,
    entry: &ModelEntry,
    call: &ModelCall,
    how: &Calling<'_>,
    credentials: &Credentials,
    on_text: OnText<'_>,
) -> Sent {
    let secrets = &services.secrets;
    let context = credentials.context(how.trace, services.clock.now());
    let counted = entry.metrics.begin();
    let mut begun = Some(Instant::now());
    let mut first_token = || {
        if let Some(begun) = begun.take() {
            entry.metrics.first_token.record(begun.elapsed());
        }
    };
    let mut filter = secrets.text_filter();
    let mut on_piece = |piece: &str| {
        first_token();
        let text = filter.push(piece);
        if !text.is_empty() {
            on_text(&text);
        }
    };
    let timeout = how
        .timeout
        .unwrap_or(Duration::MAX)
        .min(entry.model.timeout());
    let answer = ask(&*entry.model, call, context, &mut on_piece, how.reasoning);
    let answered = tokio::time::timeout(timeout, answer)
        .await
        .unwrap_or_else(|_| {
            services
                .metrics
                .timeouts
                .increment(u64::from(how.origin.is_some()));
            let message = format!("no complete answer within {timeout:?}; if the model needs longer, raise the timeout of the step or of the model");
            Err(ModelFailure {
                error: ToolError::new(ErrorKind::Timeout, message),
                is_billed: true,
            })
        });
    let mut grounds = None;
    let mut result = answered.map(|grounded| {
        grounds = grounded.grounds;
        grounded.answer
    });
    match &mut result {
        Ok(completion) => {
            first_token();
            if !filter.rest().is_empty() {
                on_text(filter.rest());
            }
            secrets.mask_reply(&mut completion.reply);
            secrets.mask_grounds(&mut grounds);
            secrets.mask_receipt(&mut completion.receipt);
        }
        Err(failure) => {
            failure.error = named(&call.model, &secrets.mask_error(failure.error.clone()))
        }
    }
    counted.end(&result, entry.price.as_ref());
    Sent { result, grounds }
}

/// Asks for the answer. With a writer for the reasoning, it also streams that, and asks for the grounds.
async fn ask(
    model: &dyn Model,
    call: &ModelCall,
    context: ModelContext<'_>,
    on_text: OnText<'_>,
    reasoning: Option<&ReasoningWriter>,
) -> Result<Grounded<Completion>, ModelFailure> {
    let Some(writer) = reasoning else {
        let answer = model.complete(&call.request, context, on_text).await;
        return answer.map(Grounded::from_released_completion);
    };
    let mut on_reasoning = |piece: &str| writer.push(piece);
    let answer = model.complete_for_chat(&call.request, context, on_text, &mut on_reasoning);
    answer.await
}

/// The error with the name of its model, short enough for an event and for the row of a breaker.
pub(super) fn named(model: &str, error: &ToolError) -> ToolError {
    let message = &error.message[..error.message.floor_char_boundary(limits::ERROR_BYTES / 4)];
    ToolError {
        message: format!("model {model}: {message}").into(),
        ..*error
    }
}

/// Removes the model's name from an error again, so that words in that name are not mistaken for its cause.
pub(crate) fn unnamed(model: &str, error: &ToolError) -> ToolError {
    let message = error.message.strip_prefix(&format!("model {model}: "));
    ToolError {
        message: message.unwrap_or(&error.message).to_owned().into(),
        ..*error
    }
}
