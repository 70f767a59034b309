//! A tool of this node, and the way to the permit for one call.
//!
//! ```text
//!   call ── admit ──> a permit is free ──────────────> CallPermit ──> tool ──> report to the gate
//!             │ no                                      (given back on drop, however its owner ends)
//!             └──> the ToolActor queues it by endpoint, and grants later
//! ```
//!
//! An entry outlives the [`super::actor::ToolActor`] that guards it, so a crash of that actor loses
//! neither the window of a breaker nor a permit.

mod permit;
mod refused;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use crane_core::breaker::Mode;
use crane_core::event::WaitKind;
use crane_core::model::LLM;
use crane_core::tool::{BREAKER, ErrorKind, ToolError, ToolSpec, UNAVAILABLE};
use crane_core::{Timestamp, limits};
use serde_json::Value;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::gate::{Cause, Wait};
use super::gates::{Endpoint, Gates, is_cut_off};
use super::schema::Schema;
pub(crate) use super::wait_limit::WaitLimit;
use crate::clock::Clock;
use crate::mailbox::Mailbox;
use crate::metrics::{Refusal, ToolMetrics};
use crate::models::entry::GATE_PREFIX;
use crate::tool::Tool;
pub(crate) use permit::CallPermit;
pub(crate) use refused::{PutOff, Refused};

/// A tool with all that belongs to it: its declaration, its schema, and what decides when it may be
/// called.
pub(crate) struct ToolEntry {
    spec: Arc<ToolSpec>,
    schema: Schema,
    tool: Arc<dyn Tool>,
    pub(crate) metrics: ToolMetrics,
    pub(crate) gates: Gates,
    /// The group whose gates its calls pass in place of its own.
    pub(super) group: Option<Arc<ToolEntry>>,
    actor: RwLock<Option<Mailbox<ToolMsg>>>,
    /// Set once the node does not have this tool any more.
    retired: AtomicBool,
    /// Whether the last attempt of a step has neither waited nor taken long.
    is_quick: AtomicBool,
}

/// A message to a tool actor.
#[derive(Debug)]
pub(crate) enum ToolMsg {
    /// A permit for this endpoint came back.
    Freed(Endpoint),
    /// Something has changed that may concern all endpoints: a breaker, the time, an order.
    Look,
    /// A call waits for a permit.
    Wait(Waiter),
}

/// A call that waits for a permit.
#[derive(Debug)]
pub(crate) struct Waiter {
    pub(super) endpoint: Endpoint,
    /// What it counts against the quota of a model.
    pub(super) tokens: u64,
    /// Whether it also waits for an open breaker or a pause.
    pub(super) is_patient: bool,
    /// Decides its place in the queue.
    pub(super) since: Timestamp,
    pub(super) answer: oneshot::Sender<Result<CallPermit, ToolError>>,
}

impl ToolEntry {
    pub(super) fn new(spec: ToolSpec, schema: Schema, tool: Arc<dyn Tool>) -> Self {
        let name = spec.name.clone();
        Self::labeled(spec, schema, tool, name.as_str())
    }

    /// An entry whose metrics have this label.
    pub(crate) fn labeled(
        spec: ToolSpec,
        schema: Schema,
        tool: Arc<dyn Tool>,
        label: &str,
    ) -> Self {
        let spec = Arc::new(spec);
        Self {
            metrics: ToolMetrics::new(label, spec.concurrency),
            gates: Gates::new(spec.clone()),
            group: None,
            actor: RwLock::new(None),
            retired: AtomicBool::new(false),
            is_quick: AtomicBool::new(false),
            spec,
            schema,
            tool,
        }
    }

    pub(crate) fn spec(&self) -> &Arc<ToolSpec> {
        &self.spec
    }

    pub(crate) fn schema(&self) -> &Schema {
        &self.schema
    }

    pub(crate) fn tool(&self) -> &dyn Tool {
        self.tool.as_ref()
    }

    /// Whether the last attempt of a step has neither waited nor taken long.
    pub(crate) fn is_quick(&self) -> bool {
        self.is_quick.load(Ordering::Relaxed)
    }

    /// Notes whether an attempt was like that.
    pub(crate) fn note_pace(&self, is_quick: bool) {
        // A write takes the cache line from all other cores.
        if self.is_quick() != is_quick {
            self.is_quick.store(is_quick, Ordering::Relaxed);
        }
    }

    /// The entry with the gates for calls of this tool.
    pub(crate) fn gated(self: &Arc<Self>) -> &Arc<Self> {
        self.group.as_ref().unwrap_or(self)
    }

    /// Names the actor that guards this entry from now on.
    pub(super) fn attach(&self, actor: Mailbox<ToolMsg>) {
        *self.actor.write().unwrap_or_else(PoisonError::into_inner) = Some(actor);
    }

    /// The node does not have this tool any more: calls in progress end, calls that wait fail.
    pub(super) fn retire(&self) {
        self.retired.store(true, Ordering::Release);
    }

    /// Which gate a call with this input has to pass.
    pub(super) fn endpoint(&self, input: &Value, clock: &Clock) -> Endpoint {
        let endpoint = self.tool.endpoint(input)?;
        let (endpoint, forgot) = self.gates.of(endpoint.into(), clock.now());
        if forgot {
            self.send(ToolMsg::Look);
        }
        endpoint
    }

    /// Waits for a permit; fails when the call has waited for longer than it may.
    pub(crate) async fn acquire(
        self: &Arc<Self>,
        endpoint: &Endpoint,
        tokens: u64,
        wait_limit: WaitLimit,
        clock: &Clock,
    ) -> Result<CallPermit, Refused> {
        match self.admit_tokens(endpoint, tokens, clock, false) {
            Ok(permit) => return Ok(permit),
            Err(wait) if !wait_limit.waits_for(wait.cause) => {
                return Err(self.unavailable(endpoint, wait, clock).into());
            }
            Err(_) => {}
        }
        let _place = self.queue(endpoint, clock)?;
        let is_patient = wait_limit.waits_for(Cause::Breaker);
        let since = wait_limit.since.unwrap_or_else(|| clock.now());
        tokio::select! {
            granted = self.granted(endpoint, tokens, is_patient, since) => granted,
            refused = self.overdue(endpoint, wait_limit, clock) => Err(refused),
        }
    }

    /// The tool actor's answer to a call that waits.
    async fn granted(
        &self,
        endpoint: &Endpoint,
        tokens: u64,
        is_patient: bool,
        since: Timestamp,
    ) -> Result<CallPermit, Refused> {
        loop {
            let (answer, granted) = oneshot::channel();
            self.send(ToolMsg::Wait(Waiter {
                endpoint: endpoint.clone(),
                tokens,
                is_patient,
                since,
                answer,
            }));
            match granted.await {
                Ok(answer) => return answer.map_err(Refused::from),
                // The step comes back at once and calls the tool that has taken its place, if any.
                Err(_) if self.retired.load(Ordering::Acquire) => {
                    let message = format!("the tool {} was replaced or removed", self.spec.name);
                    let error = ToolError::new(ErrorKind::Unavailable, message);
                    return Err(Refused::withdrawn(error));
                }
                // The tool actor died and its queue with it; the next one queues the call again.
                Err(_) => tokio::time::sleep(limits::LAZY_DELAY).await,
            }
        }
    }

    /// Ends when a call has waited for longer than it may, or when it is clear that the endpoint is cut
    /// off for a while: a run that sleeps meanwhile leaves its slot to others.
    async fn overdue(&self, endpoint: &Endpoint, wait_limit: WaitLimit, clock: &Clock) -> Refused {
        if wait_limit.limit.is_zero() {
            return std::future::pending().await;
        }
        let end = Instant::now() + wait_limit.limit;
        loop {
            let left = end.saturating_duration_since(Instant::now());
            let look = limits::PASSIVATE_AFTER;
            tokio::time::sleep(if left.is_zero() { look } else { look.min(left) }).await;
            let now = clock.now();
            let wait = self.gates.obstacle(endpoint, now);
            if Instant::now() >= end && wait_limit.ends_with(wait.cause) {
                return self.unavailable(endpoint, wait, clock).into();
            }
            if !is_cut_off(wait.cause) {
                continue;
            }
            let left = end.saturating_duration_since(Instant::now());
            // Nobody knows when an operator gives a breaker free.
            let sleep = wait
                .until
                .map_or(limits::REFUSED_PAUSE, |until| until.since(now));
            if sleep > limits::PASSIVATE_AFTER && sleep < left {
                let error = self.unavailable(endpoint, wait, clock);
                return Refused::for_now(error, sleep);
            }
        }
    }

    /// Decides about one call. A `queued` one has waited for its turn; others may not overtake it.
    pub(crate) fn admit(
        self: &Arc<Self>,
        endpoint: &Endpoint,
        clock: &Clock,
        queued: bool,
    ) -> Result<CallPermit, Wait> {
        self.admit_tokens(endpoint, 0, clock, queued)
    }

    /// The same for a call of a model with so many tokens.
    pub(super) fn admit_tokens(
        self: &Arc<Self>,
        endpoint: &Endpoint,
        tokens: u64,
        clock: &Clock,
        queued: bool,
    ) -> Result<CallPermit, Wait> {
        let (admitted, changed) = self.gates.admit(endpoint, tokens, queued, clock.now());
        if changed {
            self.send(ToolMsg::Look);
        }
        admitted.map(|admitted| CallPermit {
            entry: self.clone(),
            endpoint: endpoint.clone(),
            clock: clock.clone(),
            admitted: Some(admitted),
            started: Instant::now(),
        })
    }

    /// What a call to this endpoint waits for, as readers see it.
    pub(crate) fn waits_for(&self, endpoint: &Endpoint, now: Timestamp) -> WaitKind {
        match self.gates.obstacle(endpoint, now).cause {
            Cause::Busy => WaitKind::AllBusy,
            Cause::Rate | Cause::Pause => WaitKind::Rate,
            Cause::Breaker => WaitKind::Breaker,
        }
    }

    /// The error of a call whose endpoint asks for a longer pause than it may wait.
    pub(super) fn paused(&self, endpoint: &Endpoint, clock: &Clock) -> ToolError {
        let wait = self.gates.obstacle(endpoint, clock.now());
        self.unavailable(endpoint, wait, clock)
    }

    /// The error of a call that does not wait any longer.
    pub(super) fn unavailable(&self, endpoint: &Endpoint, wait: Wait, clock: &Clock) -> ToolError {
        self.metrics.refused(match wait.cause {
            Cause::Breaker => Refusal::BreakerOpen,
            Cause::Busy | Cause::Rate | Cause::Pause => Refusal::WaitedTooLong,
        });
        let now = clock.now();
        let view = self.gates.view(endpoint, now);
        let tool = &self.spec.name;
        let name = match endpoint {
            Some(endpoint) => format!("{tool} for {endpoint}"),
            None => tool.to_string(),
        };
        let tool = if tool.as_str().starts_with(GATE_PREFIX) {
            LLM
        } else {
            tool.as_str()
        };
        let retry_after = wait.until.map(|until| until.since(now));
        let again = retry_after.map_or_else(String::new, |wait| {
            format!(", try again in {:.1} s", wait.as_secs_f64())
        });
        let reason = match wait.cause {
            Cause::Breaker if view.breaker.mode == Mode::Auto => {
                format!("{BREAKER}{name} is open{again}")
            }
            // No time lets calls through again.
            Cause::Breaker => format!(
                "{BREAKER}{name} is forced open by an operator; `crane tools reset {tool}` \
                 gives it back to its own rules"
            ),
            // The error is stored, and read long after now.
            Cause::Pause => {
                let until = wait.until.unwrap_or(now);
                format!("{name} has asked for a pause until {until}")
            }
            Cause::Rate => format!("{name} is at its rate limit"),
            Cause::Busy => format!("{name} is busy with {} calls", view.running),
        };
        let last = match view.last_error {
            Some(error) if is_cut_off(wait.cause) => format!("; last error: {}", error.message),
            _ => String::new(),
        };
        ToolError {
            retry_after,
            ..ToolError::new(
                ErrorKind::Unavailable,
                format!("{UNAVAILABLE}{reason}{last}"),
            )
        }
    }

    fn queue(self: &Arc<Self>, endpoint: &Endpoint, clock: &Clock) -> Result<Place, Refused> {
        if !self.gates.enqueue(endpoint, clock.now()) {
            self.metrics.refused(Refusal::QueueFull);
            let (queue, tool) = (limits::TOOL_QUEUE, &self.spec.name);
            let message = format!("{queue} calls of {tool} are waiting already");
            let error = ToolError::new(ErrorKind::Unavailable, message);
            return Err(Refused::for_now(error, limits::REFUSED_PAUSE));
        }
        Ok(Place {
            entry: self.clone(),
            endpoint: endpoint.clone(),
            clock: clock.clone(),
        })
    }

    /// Sends something to the tool actor. One that is being restarted looks at the gates first.
    pub(crate) fn send(&self, message: ToolMsg) {
        let actor = self.actor.read().unwrap_or_else(PoisonError::into_inner);
        if let Some(actor) = actor.as_ref() {
            actor.send(message);
        }
    }
}

impl std::fmt::Debug for ToolEntry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ToolEntry")
            .field("tool", &self.spec.name)
            .finish_non_exhaustive()
    }
}

/// A place in the queue of an endpoint; given back when dropped.
struct Place {
    entry: Arc<ToolEntry>,
    endpoint: Endpoint,
    clock: Clock,
}

impl Drop for Place {
    fn drop(&mut self) {
        self.entry.gates.dequeue(&self.endpoint, self.clock.now());
    }
}
