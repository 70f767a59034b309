//! Guards one tool: queues calls that have to wait, by endpoint and the oldest first; keeps the
//! breakers' state durable and visible; wakes up when time alone changes something.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use crane_core::breaker::{Reason, Transition};
use crane_core::{Timestamp, limits};
use crane_store::Write;
use ractor::{Actor, ActorProcessingErr, ActorRef};

use super::entry::{ToolEntry, ToolMsg, Waiter};
use super::gate::Wait;
use super::gates::{Change, Endpoint, is_cut_off};
use super::rows;
use crate::activity::{AuditKind, AuditNote};
use crate::lease::is_loss;
use crate::mailbox::{Mail, Mailbox};
use crate::metrics::ActorKind;
use crate::services::{ActorGuard, Services};

/// The actor that guards one tool.
#[derive(Debug)]
pub(crate) struct ToolActor;

/// What a tool actor is given.
#[derive(Debug)]
pub(crate) struct ToolArgs {
    pub(crate) services: Arc<Services>,
    pub(crate) entry: Arc<ToolEntry>,
}

/// Calls that wait for one endpoint.
#[derive(Debug, Default)]
struct Queue {
    /// By their time, and then by the number of their arrival.
    waiters: BTreeMap<(Timestamp, u64), Waiter>,
    arrivals: u64,
    /// Whether one of them may be impatient.
    has_impatient: bool,
    /// When the first of them can be tried again, if time alone decides that.
    until: Option<Timestamp>,
}

/// Its queues.
#[derive(Debug)]
pub(crate) struct ToolState {
    services: ActorGuard,
    entry: Arc<ToolEntry>,
    queues: HashMap<Endpoint, Queue>,
    /// When time alone changes a breaker.
    next_change: Option<Timestamp>,
    /// The timer that is set, so that there is never more than one.
    alarm: Option<(Timestamp, tokio::task::AbortHandle)>,
}

impl ToolState {
    fn wait(&mut self, waiter: Waiter) {
        let endpoint = waiter.endpoint.clone();
        let queue = self.queues.entry(endpoint.clone()).or_default();
        if queue.waiters.len() >= limits::TOOL_QUEUE {
            queue.waiters.retain(|_, waiter| !waiter.answer.is_closed());
        }
        queue.arrivals += 1;
        queue.has_impatient |= !waiter.is_patient;
        queue.waiters.insert((waiter.since, queue.arrivals), waiter);
        self.grant(&endpoint);
    }

    /// Hands out what can be handed out for an endpoint, the oldest call first.
    fn grant(&mut self, endpoint: &Endpoint) {
        let Some(queue) = self.queues.get_mut(endpoint) else {
            return;
        };
        let (entry, clock) = (&self.entry, &self.services.clock);
        while let Some((place, waiter)) = queue.waiters.pop_first() {
            if waiter.answer.is_closed() {
                continue;
            }
            match entry.admit_tokens(endpoint, waiter.tokens, clock, true) {
                // A waiter that has gone meanwhile drops the permit, which gives it back.
                Ok(permit) => drop(waiter.answer.send(Ok(permit))),
                Err(wait) => {
                    queue.waiters.insert(place, waiter);
                    queue.until = wait.until;
                    if is_cut_off(wait.cause) && queue.has_impatient {
                        refuse_impatient(queue, entry, wait, &self.services);
                    }
                    break;
                }
            }
        }
        if queue.waiters.is_empty() {
            self.queues.remove(endpoint);
        }
    }

    fn grant_all(&mut self) {
        let endpoints: Vec<Endpoint> = self.queues.keys().cloned().collect();
        for endpoint in &endpoints {
            self.grant(endpoint);
        }
    }

    /// Sets the one timer to when time alone changes something.
    fn set_alarm(&mut self, myself: &ActorRef<Mail<ToolMsg>>) {
        let waits = self.queues.values().filter_map(|queue| queue.until);
        let next = waits.chain(self.next_change).min();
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

    /// Shows the state of the breakers, and makes breakers and throttles durable that have changed.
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
                // The next owner of the shard stores its own.
                if let Err(error) = result
                    && !is_loss(&error)
                {
                    tracing::warn!(tool = %name, %error, "breaker state was not stored");
                }
            }),
        );
    }
}

/// Answers the calls that do not wait for a breaker or a pause.
fn refuse_impatient(queue: &mut Queue, entry: &ToolEntry, wait: Wait, services: &Services) {
    queue.has_impatient = false;
    for (_, waiter) in queue.waiters.extract_if(.., |_, waiter| !waiter.is_patient) {
        let error = entry.unavailable(&waiter.endpoint, wait, &services.clock);
        drop(waiter.answer.send(Err(error)));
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
            queues: HashMap::new(),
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
            ToolMsg::Freed(endpoint) => state.grant(&endpoint),
            ToolMsg::Look => {
                if let Some((_, alarm)) = state.alarm.take() {
                    alarm.abort();
                }
                state.publish();
                state.grant_all();
            }
            ToolMsg::Wait(waiter) => state.wait(waiter),
        }
        if state.entry.gates.has_new_throttle() {
            state.publish();
        }
        state.set_alarm(&myself);
        Ok(())
    }
}
