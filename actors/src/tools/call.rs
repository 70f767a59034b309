//! Makes one call of a tool that this node calls itself, for a step's attempt or for a dry run. It checks the input,
//! waits for a permit from the tool's *gate* (circuit breaker, concurrency and rate limits), calls the tool, and
//! reports the outcome to the gate.

use std::sync::Arc;
use std::time::Duration;

use crane_core::breaker::CallOutcome;
use crane_core::tenant::Share;
use crane_core::tool::{ErrorKind, ToolError};
use crane_core::trace::TraceContext;
use crane_core::{Json, limits};
use futures_util::future::poll_immediate;
use serde_json::Value;
use tokio::time::Instant;

use super::entry::{CallPermit, PutOff, Refused, ToolEntry, WaitLimit};
use crate::admission::Request;
use crate::admission::caps::Lender;
use crate::admission::gate::Verdict;
use crate::observe::metrics::{CallEnd, Refusal};
use crate::ports::secrets::GivenSecret;
use crate::ports::tool::{CallContext, Downloaded, Downloader, Followers, Origin, Outcome};
use crate::support::term::ShardTerm;
use crate::tools::large_input::LargeInput;
use crate::tools::services::Services;
use crate::tools::waiting::WaitRecorder;

/// What a call is made with.
pub(crate) struct Call<'a> {
    pub(crate) input: Value,
    /// Where `input`, `secrets` and `links` come from if the input is large.
    pub(crate) large: Option<&'a LargeInput>,
    /// The secrets in the input.
    pub(crate) secrets: Vec<GivenSecret>,
    /// The links in the input, to find them in every encoding.
    pub(crate) links: Vec<GivenSecret>,
    /// The attempt that makes it; `None` for a dry run.
    pub(crate) origin: Option<Origin>,
    pub(crate) trace: Option<TraceContext>,
    /// Where the progress of the call goes.
    pub(crate) followers: Followers,
    /// Longest time inside the tool; `None` means what the tool declares.
    pub(crate) timeout: Option<Duration>,
    /// The tenant and priority under which the call is queued.
    pub(crate) share: &'a Share,
    pub(crate) lenders: &'a [Lender],
    pub(crate) wait_limit: WaitLimit,
    /// Records a long wait in the run; `None` for a dry run.
    pub(crate) recorder: Option<WaitRecorder<'a>>,
}

/// How a call ended.
#[derive(Debug)]
pub(crate) struct Called {
    pub(crate) result: Result<Outcome, ToolError>,
    /// A large output, in place of the one in `result`. A dry run has none.
    pub(crate) text: Option<Json>,
    /// Time inside the tool; zero when it was not called.
    pub(crate) took: Duration,
    /// Whether the tool was actually called.
    pub(crate) reached: bool,
    /// Set if the call left the queue before its wait limit, so that the caller should try again later.
    pub(crate) put_off: Option<PutOff>,
}

impl Called {
    pub(crate) fn refused(error: ToolError) -> Self {
        Self {
            result: Err(error),
            text: None,
            took: Duration::ZERO,
            reached: false,
            put_off: None,
        }
    }
}

/// Counts a call when it ends, also when it is dropped.
struct Counted<'a> {
    entry: &'a ToolEntry,
    end: Option<CallEnd>,
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        let end = self.end.unwrap_or(if std::thread::panicking() {
            CallEnd::Failure
        } else {
            CallEnd::Cancelled
        });
        self.entry.metrics.called(end);
    }
}

/// Checks the input, waits for a permit, calls the tool and reports the outcome. If an endpoint asks for a pause, that
/// is not a failure: the call is repeated after the pause, as long as its wait limit allows. `term` is this node's
/// ownership of the run's shard.
pub(crate) async fn call(
    services: &Services,
    term: Option<&ShardTerm>,
    entry: &Arc<ToolEntry>,
    mut call: Call<'_>,
) -> Called {
    if let Some(large) = call.large
        && let Err(refused) = Box::pin(read_input(services, term, large, &mut call)).await
    {
        return *refused;
    }
    if !entry.schema().accepts(&call.input) {
        return refuse_input(services, entry, &call.input);
    }
    let endpoint = entry.endpoint(&call.input, &services.clock);
    let (gated, admission) = (entry.gated(), &services.admission);
    let request = Request {
        endpoint: &endpoint,
        ..Request::task(&entry.spec().name, call.share).with(call.lenders)
    };
    let begun = Instant::now();
    loop {
        let may_call = term.is_none_or(ShardTerm::may_call);
        let at_once = may_call.then(|| gated.try_admit(admission, request).ok());
        let admitted = match at_once.flatten() {
            Some(permit) => Ok(permit),
            // Boxed, since few calls wait, and a future is moved as a whole.
            None => {
                // Free the large input's memory while waiting, since the calls that hold the permits may need it.
                if let Some(large) = call.large {
                    call.input = Value::Null;
                    large.hold.set(0);
                }
                let (gate, wait_limit) = ((gated, request), call.wait_limit.after(begun.elapsed()));
                let acquire = || gated.acquire(admission, request, wait_limit);
                Box::pin(admit(services, term, gate, call.recorder, acquire)).await
            }
        };
        let mut permit = match admitted {
            Ok(permit) => permit,
            Err(refusal) => {
                let (origin, gate) = (call.origin.as_ref(), (gated, &endpoint));
                let now = services.clock.now();
                services.sleeping.add(origin, gate, &refusal, now);
                let mut called = Called::refused(refusal.error);
                called.put_off = refusal.put_off;
                return called;
            }
        };
        if let Some(large) = call.large.filter(|_| call.input.is_null()) {
            if let Err(refused) = Box::pin(read_input(services, term, large, &mut call)).await {
                return *refused;
            }
            if !term.is_none_or(ShardTerm::may_call) {
                continue;
            }
            permit.restart();
        }
        // Only a tool with endpoints may be called more than once, and a large input is read again for that.
        let input = match endpoint.is_some() && call.large.is_none() {
            true => call.input.clone(),
            false => std::mem::take(&mut call.input),
        };
        let called = once(services, term, entry, permit, input, &call).await;
        match &called.result {
            Err(error) if error.kind == ErrorKind::RateLimited && endpoint.is_some() => {
                if !call.wait_limit.allows(begun.elapsed(), pause(error)) {
                    return match call.origin {
                        Some(_) => Called::refused(entry.paused(admission, &endpoint)),
                        None => called,
                    };
                }
                // The call has had its turn, so it goes to the back of the queue. At the front it could starve all
                // others.
                call.wait_limit = call.wait_limit.queued_since(None);
            }
            Ok(_) | Err(_) => return called,
        }
    }
}

/// The outcome of a call whose input does not fit the tool's schema.
fn refuse_input(services: &Services, entry: &ToolEntry, input: &Value) -> Called {
    entry.metrics.refused(Refusal::InvalidInput);
    let error = ToolError::invalid_input(entry.schema().explain(input));
    Called::refused(services.secrets.mask_error(error))
}

/// Loads a large input into the call, once the memory budget has room for it.
async fn read_input(
    services: &Services,
    term: Option<&ShardTerm>,
    large: &LargeInput,
    call: &mut Call<'_>,
) -> Result<(), Box<Called>> {
    let (filled, links) = tokio::select! {
        biased;
        parsed = large.parse(services) => parsed.map_err(Called::refused)?,
        Refused { error, put_off, .. } = closing(term) => return Err(Box::new(Called { put_off, ..Called::refused(error) })),
    };
    (call.input, call.secrets, call.links) = (filled.value, filled.secrets, links);
    Ok(())
}

/// Resolves when the shard begins to close, to end a call's wait. If the call were cut off later instead, nobody could
/// tell that it had no effect.
async fn closing(term: Option<&ShardTerm>) -> Refused {
    match term {
        Some(term) => term.closing().await,
        None => std::future::pending().await,
    }
    let message = "the tool was not called before the node stopped or handed the run over";
    Refused::withdrawn(ToolError::new(ErrorKind::Unavailable, message))
}

/// Calls the tool with the permit.
async fn once(
    services: &Services,
    term: Option<&ShardTerm>,
    entry: &ToolEntry,
    permit: CallPermit,
    input: Value,
    call: &Call<'_>,
) -> Called {
    let context = CallContext {
        origin: call.origin.clone(),
        tenant: call.share.tenant.clone(),
        store: services.store.clone(),
        fence: term.filter(|term| term.is_leased()).map(ShardTerm::fence),
        now: services.clock.now(),
        trace: call.trace,
        followers: call.followers.clone(),
        secrets: call.secrets.clone(),
    };
    let mut counted = Counted { entry, end: None };
    let timeout = call.timeout.unwrap_or(entry.spec().timeout);
    let (result, text) = match entry.tool().downloader() {
        Some(tool) => Box::pin(download(services, tool, (input, context), timeout, call)).await,
        None => {
            let mut future = entry.tool().call(input, context);
            let begun = Instant::now();
            // A call that ends at once costs no timer.
            let result = match poll_immediate(&mut future).await {
                Some(result) => Some(result),
                None => {
                    let left = timeout.saturating_sub(begun.elapsed());
                    tokio::time::timeout(left, future).await.ok()
                }
            };
            (result, None)
        }
    };
    let result = match result {
        Some(result) => hide_links(services.secrets.mask_outcome(result), &call.links),
        None => {
            if call.origin.is_some() {
                services.metrics.timeouts.increment(1);
            }
            Err(ToolError::new(
                ErrorKind::Timeout,
                format!("no answer within {timeout:?}"),
            ))
        }
    };
    if let Ok(Outcome::Done { usage, .. }) = &result {
        entry.metrics.used(usage);
    }
    let took = permit.finish(verdict(&result));
    counted.end = Some(match &result {
        Ok(_) => CallEnd::Success,
        Err(_) => CallEnd::Failure,
    });
    drop(counted);
    Called {
        result,
        text,
        took,
        reached: true,
        put_off: None,
    }
}

/// Calls a tool that may wait for memory. Returns its result unless the time is over, and [`Called::text`].
async fn download(
    services: &Services,
    tool: &dyn Downloader,
    (input, context): (Value, CallContext),
    timeout: Duration,
    call: &Call<'_>,
) -> (Option<Result<Outcome, ToolError>>, Option<Json>) {
    let hold = call
        .large
        .map_or_else(|| services.memory.hold(), |large| large.hold.clone());
    match hold
        .timeout(timeout, tool.download(input, context, hold.clone()))
        .await
    {
        Some(Ok(Downloaded::Text(output, usage))) if call.origin.is_some() => {
            let text = services.secrets.mask_json(output, &call.links);
            services.memory.count(&text);
            let output = Value::Null;
            (Some(Ok(Outcome::Done { output, usage })), Some(text))
        }
        other => (other.map(|result| result.map(Outcome::from)), None),
    }
}

/// Masks encoded copies of the call's links in its output. Plain copies were already replaced by their placeholders.
fn hide_links(
    result: Result<Outcome, ToolError>,
    links: &[GivenSecret],
) -> Result<Outcome, ToolError> {
    match result {
        Ok(Outcome::Done { output, usage }) => {
            let links = links.iter();
            let output = links.fold(output, |output, link| link.hide_in(output));
            Ok(Outcome::Done { output, usage })
        }
        Ok(Outcome::Later) | Err(_) => result,
    }
}

/// Waits until the tool may be called: for a permit of `acquire`, and for the lease. The call of a step stops waiting
/// when its shard closes.
pub(crate) async fn admit<F: Future<Output = Result<CallPermit, Refused>>>(
    services: &Services,
    term: Option<&ShardTerm>,
    gate: (&Arc<ToolEntry>, Request<'_>),
    recorder: Option<WaitRecorder<'_>>,
    acquire: impl Fn() -> F,
) -> Result<CallPermit, Refused> {
    let term_of_step = term.filter(|_| recorder.is_some());
    tokio::select! {
        biased;
        refused = closing(term_of_step) => Err(refused),
        admitted = leased_permit(services, term, gate, recorder, acquire) => admitted,
    }
}

/// Waits until the node has a permit and its lease at the same time.
async fn leased_permit<F: Future<Output = Result<CallPermit, Refused>>>(
    services: &Services,
    term: Option<&ShardTerm>,
    (entry, request): (&Arc<ToolEntry>, Request<'_>),
    recorder: Option<WaitRecorder<'_>>,
    acquire: impl Fn() -> F,
) -> Result<CallPermit, Refused> {
    loop {
        let permit = match recorder {
            Some(recorder) => {
                let gate = (entry.as_ref(), request);
                recorder
                    .record(acquire(), gate, &services.admission)
                    .await?
            }
            None => acquire().await?,
        };
        match term {
            // Check the lease last, since it may have expired during the wait for a permit.
            Some(term) if !term.may_call() => {
                // Other calls can use the permit while this one waits for the lease.
                drop(permit);
                term.wait_for_lease().await;
                if term.is_over() {
                    // The step actor that makes this call is about to be killed.
                    std::future::pending::<()>().await;
                }
            }
            Some(_) | None => return Ok(permit),
        }
    }
}

/// What a result means for the endpoint: one that rejects an input is healthy, and so is one that asks
/// for a pause.
fn verdict(result: &Result<Outcome, ToolError>) -> Verdict {
    result
        .as_ref()
        .map_or_else(verdict_of, |_| CallOutcome::Success.into())
}

/// What a failed call means for the health of its endpoint.
pub(crate) fn verdict_of(error: &ToolError) -> Verdict {
    match error.kind {
        ErrorKind::OutcomeUnknown if error.is_invalid_output() => CallOutcome::Ignored.into(),
        ErrorKind::InvalidInput
        | ErrorKind::Permanent
        | ErrorKind::Expression
        | ErrorKind::Limit
        | ErrorKind::Rejected
        | ErrorKind::ContextFull
        | ErrorKind::InvalidAnswer
        | ErrorKind::Budget
        | ErrorKind::Interrupted => CallOutcome::Ignored.into(),
        ErrorKind::RateLimited => Verdict {
            outcome: CallOutcome::Ignored,
            pause: Some(pause(error)),
            error: Some(error.message.clone()),
        },
        ErrorKind::Transient
        | ErrorKind::Timeout
        | ErrorKind::Disconnected
        | ErrorKind::Unavailable
        | ErrorKind::Panic
        | ErrorKind::Poisoned
        | ErrorKind::OutOfMoney
        | ErrorKind::OutcomeUnknown => Verdict {
            outcome: CallOutcome::Failure {
                retry_after: error.retry_after,
            },
            pause: None,
            error: Some(error.message.clone()),
        },
    }
}

/// The pause that an endpoint asks for, raised to a minimum so that a pause of zero causes no busy loop.
fn pause(error: &ToolError) -> Duration {
    let asked = error.retry_after.unwrap_or_default();
    asked.max(limits::SHORTEST_PAUSE)
}
