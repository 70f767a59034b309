//! A run actor's state for the model proxy: the requests that its run has not answered yet, and the responses of calls
//! in progress. The run machine sees only a digest of each request, and refers to the full one by a number, its
//! *ticket*.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use crane_core::proxy::ProxyAnswer;
use crane_core::run::{Effect, StartStep};
use crane_core::tool::ErrorKind;
use crane_core::{Attempt, Event, Record, StepIndex};
use tokio::sync::oneshot;

use super::live::LiveResponse;
use super::messages::RefusalKind;
use super::order::Arrival;
use super::prefixes::PrefixHold;
use crate::ports::wires::{ParsedRequest, Wires};
use crate::support::memory::Charge;

/// A request while it is in memory.
#[derive(Debug)]
pub(crate) struct HeldRequest {
    pub(crate) parsed: ParsedRequest,
    /// The timeout of the request, derived from its model and its client.
    pub(crate) timeout: Duration,
    pub(crate) wires: Arc<dyn Wires>,
    pub(crate) prefixes: Option<Arc<PrefixHold>>,
    pub(crate) _charge: Option<Charge>,
}

/// A request whose sender waits for the run.
#[derive(Debug)]
pub(crate) struct Asking {
    pub(crate) ticket: u64,
    pub(crate) request: Arc<HeldRequest>,
    pub(crate) arrival: Arrival,
    pub(crate) sender: oneshot::Sender<Decided>,
}

/// The run's answer, with the response of the call if that is running; `None` if the run is not at this node.
pub(crate) type Decided = Option<(ProxyAnswer, Option<LiveResponse>)>;

impl Asking {
    /// Answers that nothing was done, since the run is not here.
    pub(crate) fn send_elsewhere(self) {
        drop(self.sender.send(None));
    }
}

/// What a step actor needs to forward a request.
#[derive(Debug)]
pub(crate) struct ProxyWork {
    pub(crate) request: Arc<HeldRequest>,
    /// The limit on the answer's length, which is written into the forwarded request.
    pub(crate) limit: Option<u64>,
    pub(crate) response: LiveResponse,
}

/// The requests and calls of one run. Dropping it cuts all of them off.
#[derive(Debug, Default)]
pub(crate) struct ProxyCalls {
    asking: HashMap<u64, Asking>,
    /// The requests that arrive in the run's current turn, by their tickets.
    arriving: HashMap<u64, Arrival>,
    running: HashMap<(StepIndex, Attempt), RunningCall>,
    prefixes: Option<Arc<PrefixHold>>,
}

#[derive(Debug)]
struct RunningCall {
    response: LiveResponse,
    /// The request to forward, until a step actor takes it.
    work: Option<Box<ProxyWork>>,
}

impl Drop for RunningCall {
    fn drop(&mut self) {
        self.response.cut(RefusalKind::Unavailable);
    }
}

impl ProxyCalls {
    /// Keeps a request that the run is about to get.
    pub(crate) fn keep(&mut self, asking: Asking) {
        if asking.request.prefixes.is_some() {
            self.prefixes.clone_from(&asking.request.prefixes);
        }
        self.arriving.insert(asking.ticket, asking.arrival.clone());
        self.asking.insert(asking.ticket, asking);
    }

    /// Processes the result of a turn: pairs the calls that it started with their requests, and returns its answers
    /// with the channels of their clients.
    pub(crate) fn decided(
        &mut self,
        effects: &[Effect],
        answers: Vec<(u64, ProxyAnswer)>,
    ) -> Vec<(oneshot::Sender<Decided>, Decided)> {
        for effect in effects {
            if let Effect::StartStep(start) = effect {
                self.start(start);
            }
        }
        // A request with an unknown key will be sent again. All others now have their position in the run, even if they
        // have to wait.
        for (ticket, answer) in &answers {
            if *answer == ProxyAnswer::UnknownKey {
                self.arriving.remove(ticket);
            }
        }
        for (_, arrival) in self.arriving.drain() {
            arrival.note_placed();
        }
        let replies = answers.into_iter().filter_map(|(ticket, answer)| {
            let sender = self.asking.remove(&ticket)?.sender;
            let call = match &answer {
                ProxyAnswer::Running(call) => self.running.get(&(call.step, call.attempt)),
                ProxyAnswer::Recorded { .. }
                | ProxyAnswer::Allowed
                | ProxyAnswer::UnknownKey
                | ProxyAnswer::Refused(_) => None,
            };
            let response = call.map(|call| call.response.clone());
            Some((sender, Some((answer, response))))
        });
        replies.collect()
    }

    fn start(&mut self, start: &StartStep) {
        let Some(forwarding) = start.proxied else {
            return;
        };
        let response = LiveResponse::default();
        let work = self.asking.get(&forwarding.ticket).map(|asking| {
            Box::new(ProxyWork {
                request: asking.request.clone(),
                limit: forwarding.limit,
                response: response.clone(),
            })
        });
        let call = RunningCall { response, work };
        self.running.insert((start.step, start.attempt), call);
    }

    /// Takes what the step actor of an attempt needs.
    pub(crate) fn work(&mut self, id: (StepIndex, Attempt)) -> Option<Box<ProxyWork>> {
        self.running.get_mut(&id)?.work.take()
    }

    /// Whether readers wait for one of these events.
    pub(crate) fn awaits(&self, records: &[Record]) -> bool {
        let mut ended = records.iter().filter(|record| ends_attempt(&record.event));
        ended.any(|record| record.step.is_some_and(|id| self.running.contains_key(&id)))
    }

    /// Follows durable events: the readers of a call that has ended get its end.
    pub(crate) fn follow(&mut self, records: &[Record]) {
        for record in records.iter().filter(|record| ends_attempt(&record.event)) {
            let Some(call) = record.step.and_then(|id| self.running.remove(&id)) else {
                continue;
            };
            match &record.event {
                Event::StepFailed { error, .. } if error.kind == ErrorKind::Budget => {
                    call.response.cut(RefusalKind::Budget)
                }
                Event::StepCancelled { .. } => call.response.cut(RefusalKind::Ended),
                _ => call.response.release(RefusalKind::Unavailable),
            }
        }
    }
}

fn ends_attempt(event: &Event) -> bool {
    crate::tasks::queues::task::AttemptEnd::of(event).is_some()
}
