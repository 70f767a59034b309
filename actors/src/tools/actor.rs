//! The actor of one tool. It grants permits to the calls in the tool's queue, stores and reports changes of its circuit
//! breakers, and sets a timer for changes that depend only on time. The `entry` is the tool in the node's registry, and
//! its `gates` hold the breaker and limits of each endpoint. A tenant is *parked*, and skipped in the queue, while a
//! cluster-wide limit blocks it.

use std::sync::Arc;

use crane_core::Timestamp;
use crane_core::breaker::{Reason, Transition};
use crane_core::tenant::Tenant;
use crane_store::Write;
use ractor::{Actor, ActorProcessingErr, ActorRef};

use super::entry::{ToolEntry, ToolMsg};
use super::rows;
use crate::admission::gates::Change;
use crate::observe::activity::{AuditKind, AuditNote};
use crate::observe::mailbox::{Mail, Mailbox};
use crate::observe::metrics::ActorKind;
use crate::support::lease::is_loss;
use crate::tools::services::{ActorGuard, Services};

/// The actor that guards one tool.
#[derive(Debug)]
pub(crate) struct ToolActor;

/// What a tool actor is given.
#[derive(Debug)]
pub(crate) struct ToolArgs {
    pub(crate) services: Arc<Services>,
    pub(crate) entry: Arc<ToolEntry>,
}

/// The state of a tool actor.
#[derive(Debug)]
pub(crate) struct ToolState {
    services: ActorGuard,
    entry: Arc<ToolEntry>,
    /// When a breaker next changes its state just because time has passed.
    next_change: Option<Timestamp>,
    /// The timer that is set, so that there is never more than one.
    alarm: Option<(Timestamp, tokio::task::AbortHandle)>,
}

impl ToolState {
    fn unpark(&self, tenant: &Tenant) {
        let endpoints = self.entry.queue().unpark(tenant);
        for endpoint in &endpoints {
            self.entry.grant(&self.services.admission, endpoint);
        }
    }

    fn grant_all(&self) {
        let endpoints = self.entry.queue().endpoints(&self.services.admission);
        for endpoint in &endpoints {
            self.entry.grant(&self.services.admission, endpoint);
        }
    }

    /// Sets the timer to the next time at which a breaker changes or a queued call can be tried again.
    fn set_alarm(&mut self, myself: &ActorRef<Mail<ToolMsg>>) {
        let next_try = self.entry.queue().next_try();
        let next = next_try.into_iter().chain(self.next_change).min();
        let set = self.alarm.as_ref().map(|(at, _)| *at);
        if next == set {
            return;
        }
        if let Some((_, alarm)) = self.alarm.take() {
            alarm.abort();
        }
        if let Some(at) = next {
            let delay = at.since(self.services.clock.now());
            let timer = myself.send_after(delay, || Mail::uncounted(ToolMsg::Look));
            self.alarm = Some((at, timer.abort_handle()));
        }
    }

    /// Reports breaker changes to the metrics, the audit log and the log, and stores the breakers and throttles (pauses
    /// and used-up quotas) that changed.
    fn publish(&mut self) {
        let now = self.services.clock.now();
        let tool = self.entry.spec().name.as_str();
        let fence = self.services.terms.fence(rows::shard(tool));
        for change in self.entry.gates.take_changes(now) {
            for transition in &change.breaker.transitions {
                if transition.number >= change.known {
                    self.entry.metrics.transition(transition.to);
                    self.services
                        .activity
                        .audit
                        .record(audit_note(tool, &change, transition));
                }
            }
            log(tool, &change);
            if let Some(fence) = fence {
                let Change {
                    endpoint,
                    breaker,
                    last_error,
                    throttle,
                    ..
                } = change;
                let write = rows::write(fence, tool, &endpoint, breaker, last_error, throttle);
                self.store(write);
            }
        }
        for endpoint in self.entry.gates.take_forgotten() {
            if let Some(fence) = fence {
                self.store(rows::remove(fence, tool, &Some(endpoint)));
            }
        }
        let (next_change, worst) = self.entry.gates.outlook();
        self.next_change = next_change;
        self.entry.metrics.show_state(worst);
    }

    fn store(&self, write: Write) {
        let name = self.entry.spec().name.clone();
        self.services.store.submit(
            write,
            Box::new(move |result| {
                // Losing the shard is no error here, since its next owner stores its own breaker state.
                if let Err(error) = result
                    && !is_loss(&error)
                {
                    tracing::warn!(tool = %name, %error, "breaker state was not stored");
                }
            }),
        );
    }
}

fn audit_note(tool: &str, change: &Change, transition: &Transition) -> AuditNote {
    let to = transition.to.as_str();
    let subject = format!("tool {}", rows::key(tool, &change.endpoint));
    let detail = format!("the breaker is {to}: {}", transition.reason);
    AuditNote::new(AuditKind::Breaker, to, &subject, &detail)
}

fn log(tool: &str, change: &Change) {
    let is_new = change.breaker.changes != change.known;
    let Some(last) = change.breaker.transitions.last().filter(|_| is_new) else {
        return;
    };
    // A reset of a breaker that is closed and not forced changes neither its state nor its mode.
    let previous = change.breaker.transitions.iter().rev().nth(1);
    let was_forced = previous.is_some_and(|previous| previous.reason == Reason::Forced);
    if last.reason == Reason::Reset && last.from == last.to && !was_forced {
        return;
    }
    tracing::warn!(
        tool,
        endpoint = change.endpoint.as_deref(),
        from = last.from.as_str(),
        to = last.to.as_str(),
        reason = %last.reason,
        last_error = change.last_error.as_ref().map(|error| error.message.as_ref()),
        "breaker changed"
    );
}

impl Actor for ToolActor {
    type Msg = Mail<ToolMsg>;
    type State = ToolState;
    type Arguments = ToolArgs;

    async fn pre_start(
        &self,
        myself: ActorRef<Mail<ToolMsg>>,
        args: ToolArgs,
    ) -> Result<ToolState, ActorProcessingErr> {
        let depth = &args.services.metrics.kind(ActorKind::Tool).depth;
        args.entry.attach(Mailbox::new(myself, depth));
        Ok(ToolState {
            services: ActorGuard::new(args.services, ActorKind::Tool),
            entry: args.entry,
            next_change: None,
            alarm: None,
        })
    }

    async fn post_start(
        &self,
        myself: ActorRef<Mail<ToolMsg>>,
        state: &mut ToolState,
    ) -> Result<(), ActorProcessingErr> {
        state.publish();
        // Messages to the previous instance of this actor may have been lost.
        state.entry.queue().unpark_all();
        state.grant_all();
        state.set_alarm(&myself);
        Ok(())
    }

    async fn handle(
        &self,
        myself: ActorRef<Mail<ToolMsg>>,
        mail: Mail<ToolMsg>,
        state: &mut ToolState,
    ) -> Result<(), ActorProcessingErr> {
        let _timer = state.services.metrics.kind(ActorKind::Tool).time();
        match mail.message {
            ToolMsg::Grant(endpoint) => state.entry.grant(&state.services.admission, &endpoint),
            ToolMsg::Look => {
                if let Some((_, alarm)) = state.alarm.take() {
                    alarm.abort();
                }
                state.publish();
                state.grant_all();
            }
            ToolMsg::Unpark(tenant) => state.unpark(&tenant),
        }
        if state.entry.gates.has_new_throttle() {
            state.publish();
        }
        state.set_alarm(&myself);
        Ok(())
    }
}
