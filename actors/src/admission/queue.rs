//! The fair queue of the calls that wait for one tool or model on this node, because a gate (a local limit) or a cap (a
//! cluster-wide limit) refused them. A *line* has the calls to one endpoint, with a *lane* for each tool. A tenant that
//! a cap blocks is *parked*: the queue skips it until it is woken.

use std::collections::{BTreeMap, HashMap};

use crane_core::fair::{FairQueue, Turn, has_room};
use crane_core::tenant::{Share, Tenant};
use crane_core::{Timestamp, ToolName, limits};

use super::Admission;
use super::load::Loads;
use super::request::{Blocked, Endpoint, Request};

/// A subqueue for one endpoint and tool. The tools of a group share a gate but not their caps, so each needs its own
/// lane.
type Lane = (Endpoint, ToolName);

/// The sort key of a call: when it began to wait, and its arrival number.
type Key = (Timestamp, u64);

/// Finds a waiting call in its queue.
pub(crate) type Ticket = Turn<Lane, Key>;

/// Calls that wait, each with an `A` through which it is answered.
#[derive(Debug)]
pub(crate) struct CallQueue<A> {
    calls: FairQueue<Lane, Key, (u64, A)>,
    /// The endpoints for which calls wait.
    lines: HashMap<Endpoint, Line>,
    /// The lanes in which each tenant is parked because of a cap.
    parked: HashMap<Tenant, Vec<Lane>>,
    arrivals: u64,
}

/// What is known about the calls that wait for one endpoint.
#[derive(Debug, Default)]
struct Line {
    lanes: Vec<Lane>,
    len: usize,
    /// The calls that are refused, and do not wait, when a breaker or a pause blocks the endpoint.
    impatient: BTreeMap<Key, Ticket>,
    /// When the next call to this endpoint can be tried again, if that depends only on time.
    until: Option<Timestamp>,
}

/// Counts one call in progress for a tenant, until it is passed to [`CallQueue::release`].
#[derive(Debug)]
pub(crate) struct InUse(Lane, Tenant);

/// A call that has left the queue.
#[derive(Debug)]
pub(crate) struct Decided<A, P> {
    pub(crate) answer: A,
    pub(crate) result: Result<(P, Option<InUse>), Blocked>,
}

impl<A> Default for CallQueue<A> {
    fn default() -> Self {
        Self {
            calls: FairQueue::default(),
            lines: HashMap::new(),
            parked: HashMap::new(),
            arrivals: 0,
        }
    }
}

fn lane_of(request: Request<'_>) -> Lane {
    (request.endpoint.clone(), request.tool.clone())
}

impl<A> CallQueue<A> {
    /// Whether a call of this tenant may join the queue.
    pub(crate) fn has_room(&self, admission: &Admission, tenant: &Tenant) -> bool {
        let own = admission.has_tenants().then(|| self.calls.waiting(tenant));
        has_room(limits::TOOL_QUEUE, self.calls.len(), own.unwrap_or(0))
    }

    /// Adds a call that has been waiting `since` then. One that `is_patient` also waits for a breaker or a pause.
    pub(crate) fn push(
        &mut self,
        admission: &Admission,
        request: Request<'_>,
        (since, is_patient): (Timestamp, bool),
        answer: A,
    ) -> Ticket {
        self.arrivals += 1;
        let ticket = Ticket {
            lane: lane_of(request),
            share: request.share.clone(),
            key: (since, self.arrivals),
        };
        let (weight, waiter) = (
            admission.weight(&request.share.tenant),
            (request.tokens, answer),
        );
        (self.calls).push(&ticket.lane, &ticket.share, weight, ticket.key, waiter);
        let line = self.lines.entry(request.endpoint.clone()).or_default();
        line.len += 1;
        if !line.lanes.contains(&ticket.lane) {
            line.lanes.push(ticket.lane.clone());
        }
        if !is_patient {
            line.impatient.insert(ticket.key, ticket.clone());
        }
        ticket
    }

    /// Takes a call out, if it is still there.
    pub(crate) fn remove(&mut self, ticket: &Ticket) -> Option<A> {
        let (_, answer) = self
            .calls
            .remove(&ticket.lane, &ticket.share, &ticket.key)?;
        if let Some(line) = self.lines.get_mut(&ticket.lane.0) {
            line.len -= 1;
            line.impatient.remove(&ticket.key);
            if line.len == 0 {
                self.lines.remove(&ticket.lane.0);
            }
        }
        Some(answer)
    }

    /// Drops all calls without an answer.
    pub(crate) fn clear(&mut self) {
        *self = Self {
            arrivals: self.arrivals,
            ..Self::default()
        };
    }

    /// Whether a new call would overtake nobody, since all that wait for its endpoint are held up by other caps.
    pub(crate) fn is_open_to(&self, request: Request<'_>) -> bool {
        let tenant = &request.share.tenant;
        self.calls.waiting_in(&lane_of(request), tenant) == 0
            && self.next(request.endpoint).is_none()
    }

    /// Lets `admit` decide about the calls to an endpoint, in their order, until its gate refuses one.
    pub(crate) fn grant<P>(
        &mut self,
        admission: &Admission,
        endpoint: &Endpoint,
        mut admit: impl FnMut(Request<'_>) -> Result<P, Blocked>,
    ) -> Vec<Decided<A, P>> {
        let (mut decided, mut until) = (Vec::new(), None);
        while let Some(ticket) = self.next(endpoint) {
            let Ticket { lane, share, key } = &ticket;
            let waiter = self.calls.get(lane, share, key);
            let request = Request {
                tool: &lane.1,
                endpoint,
                share,
                tokens: waiter.map_or(0, |(tokens, _)| *tokens),
                lenders: &[],
            };
            match admit(request) {
                Ok(permit) => {
                    let answer = self.remove(&ticket);
                    let weight = admission.weight(&share.tenant);
                    self.calls.charge(lane, share, weight, request.tokens);
                    let in_use = admission.has_tenants().then(|| self.hold(request));
                    let result = Ok((permit, in_use));
                    decided.extend(answer.map(|answer| Decided { answer, result }));
                }
                Err(blocked) if blocked.cap.is_some() => self.park(lane, share),
                Err(blocked) => {
                    until = blocked.until;
                    self.calls.set_scarce(lane, blocked.scarce());
                    if blocked.cause.is_cut_off() {
                        self.refuse_impatient(endpoint, &blocked, &mut decided);
                    }
                    break;
                }
            }
        }
        if let Some(line) = self.lines.get_mut(endpoint) {
            line.until = until;
        }
        decided
    }

    /// Counts a call in progress for its tenant.
    pub(crate) fn hold(&mut self, request: Request<'_>) -> InUse {
        let in_use = InUse(lane_of(request), request.share.tenant.clone());
        self.calls.hold(&in_use.0, &in_use.1);
        in_use
    }

    pub(crate) fn release(&mut self, InUse(lane, tenant): &InUse) {
        self.calls.release(lane, tenant);
    }

    /// Lets a parked tenant compete again. Returns the endpoints at which it was waiting for a cap.
    pub(crate) fn unpark(&mut self, tenant: &Tenant) -> Vec<Endpoint> {
        let lanes = self.parked.remove(tenant).unwrap_or_default();
        for lane in &lanes {
            self.calls.unpark(lane, tenant);
        }
        lanes.into_iter().map(|(endpoint, _)| endpoint).collect()
    }

    /// Gives all parked tenants their turns in the queue again.
    pub(crate) fn unpark_all(&mut self) {
        for (tenant, lanes) in self.parked.drain() {
            for lane in &lanes {
                self.calls.unpark(lane, &tenant);
            }
        }
    }

    /// The endpoints for which calls wait. They share their tool's limit, so an endpoint comes first if its next call
    /// belongs to a tenant with few calls in progress.
    pub(crate) fn endpoints(&self, admission: &Admission) -> Vec<Endpoint> {
        let mut endpoints: Vec<_> = self.lines.keys().cloned().collect();
        endpoints.sort_by_cached_key(|endpoint| {
            let Ticket { share, key, .. } = self.next(endpoint)?;
            let weight = admission.weight(&share.tenant).max(1) as usize;
            Some((self.calls.in_use(&share.tenant) / weight, key))
        });
        endpoints
    }

    /// The earliest time at which a waiting call should be tried again.
    pub(crate) fn next_try(&self) -> Option<Timestamp> {
        self.lines.values().filter_map(|line| line.until).min()
    }

    pub(crate) fn add_load(&self, loads: &mut Loads) {
        for load in self.calls.all_loads() {
            loads.add_calls(&load);
        }
    }

    fn next(&self, endpoint: &Endpoint) -> Option<Ticket> {
        let lanes = &self.lines.get(endpoint)?.lanes;
        self.calls.next_in(lanes, |_, _, _| true)
    }

    fn park(&mut self, lane: &Lane, Share { tenant, .. }: &Share) {
        self.calls.park(lane, tenant);
        let lanes = self.parked.entry(tenant.clone()).or_default();
        if !lanes.contains(lane) {
            lanes.push(lane.clone());
        }
    }

    fn refuse_impatient<P>(
        &mut self,
        endpoint: &Endpoint,
        blocked: &Blocked,
        decided: &mut Vec<Decided<A, P>>,
    ) {
        let line = self.lines.get_mut(endpoint);
        let impatient = line.map(|line| std::mem::take(&mut line.impatient));
        for ticket in impatient.unwrap_or_default().values() {
            decided.extend(self.remove(ticket).map(|answer| Decided {
                answer,
                result: Err(blocked.clone()),
            }));
        }
    }
}
