//! Holds the gates of one tool behind one short lock: one for the tool itself, and one for each endpoint that its calls
//! reach. A *gate* admits calls by its circuit breaker, concurrency limit and rate limit. Its *throttle* is the pause
//! and the used-up quota, which are saved across restarts.
//!
//! An *endpoint* is a service outside this node, such as scheme, host and port of a URL. Each has a
//! gate of its own, so that one that is down or slow stops no call to another. Their number is bounded:
//! the gate that was idle for the longest time makes room for a new one.

mod holdups;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crane_core::breaker::{Mode, Permit, Snapshot, State};
use crane_core::tool::ToolSpec;
use crane_core::{Timestamp, limits};

use super::calls::Calls;
use super::gate::{EndpointView, Gate, LastError, Verdict};
use super::rate::Rate;
pub(crate) use super::request::Endpoint;
use super::request::{Blocked, Request};
use super::throttle::Throttle;
use crate::admission::caps::{CapBlocked, CapPermit};
pub(crate) use holdups::{Holdup, Holdups};

/// The gates of one tool.
pub(crate) struct Gates(Mutex<Inner>);

struct Inner {
    spec: Arc<ToolSpec>,
    /// The tool's own gate, for calls without an endpoint. It also remembers the breaker mode that an operator forced
    /// on all gates.
    own: Gate,
    endpoints: HashMap<Arc<str>, Gate>,
    calls: Calls,
    waiting: usize,
    /// Endpoints whose gates were forgotten and that may have a stored row.
    forgotten: Vec<Arc<str>>,
}

/// A call that may start.
#[derive(Debug)]
pub(crate) struct Admitted {
    permit: Permit,
    /// The call's index in the tool's `Calls`.
    place: usize,
    /// The call's sequence number in the gate's quota, if there is one, by which its token count is corrected later.
    number: Option<usize>,
}

/// A breaker or a throttle that has changed since it was looked at last.
#[derive(Debug)]
pub(crate) struct Change {
    pub(crate) endpoint: Endpoint,
    pub(crate) breaker: Snapshot,
    pub(crate) last_error: Option<LastError>,
    pub(crate) throttle: Throttle,
    /// How many of the breaker's transitions were reported before.
    pub(crate) known: u64,
}

/// Statistics of the calls at all gates of a tool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Load {
    pub(crate) running: usize,
    pub(crate) waiting: usize,
    /// How long the oldest call in progress has been running.
    pub(crate) oldest: Duration,
}

/// Which waiting calls may start after a call has returned its permit, and whether the gate's state changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Freed {
    /// The breaker or the throttle has changed.
    pub(crate) changed: bool,
    /// A call to the same endpoint may start.
    pub(crate) same: bool,
    /// A call to any endpoint may start: the tool was at its limit.
    pub(crate) any: bool,
}

impl Gates {
    pub(crate) fn new(spec: Arc<ToolSpec>) -> Self {
        Self(Mutex::new(Inner {
            own: Gate::new(&spec, spec.name.as_str()),
            spec,
            endpoints: HashMap::new(),
            calls: Calls::default(),
            waiting: 0,
            forgotten: Vec::new(),
        }))
    }

    /// Chooses the gate for calls to this endpoint: its own, or the tool's if the maximum number of gates is in use.
    /// Also returns whether an idle gate was evicted to make room.
    pub(crate) fn of(&self, endpoint: Arc<str>, now: Timestamp) -> (Endpoint, bool) {
        let mut inner = self.lock();
        if inner.endpoints.contains_key(&endpoint) || inner.endpoints.len() < limits::TOOL_ENDPOINTS
        {
            return (Some(endpoint), false);
        }
        let has_room = inner.make_room(now);
        (has_room.then_some(endpoint), has_room)
    }

    /// Decides whether one call may start, and also returns whether the breaker has changed. A call is `queued` if it
    /// has waited in the queue, and other calls may not overtake those. `caps` takes the permits of the cluster-wide
    /// limits.
    pub(crate) fn admit(
        &self,
        Request {
            endpoint, tokens, ..
        }: Request<'_>,
        queued: bool,
        now: Timestamp,
        caps: impl FnOnce() -> Result<Option<CapPermit>, CapBlocked>,
    ) -> (Result<(Admitted, Option<CapPermit>), Blocked>, bool) {
        let mut inner = self.lock();
        let is_full = inner.calls.count() >= limits::TOOL_CALLS && endpoint.is_some();
        let gate = inner.gate(endpoint, now);
        let before = gate.breaker.state();
        let admitted = if is_full || (gate.waiting > 0 && !queued) {
            // A call that must not wait for the breaker has to know that it is open.
            Err(gate.obstacle(now))
        } else {
            gate.admit(tokens, now, caps)
        };
        let changed = before != gate.breaker.state();
        let admitted = admitted.map(|passed| {
            let admitted = Admitted {
                permit: passed.permit,
                place: inner.calls.begin(now),
                number: passed.number,
            };
            (admitted, passed.caps)
        });
        (admitted, changed)
    }

    /// Limits the requests and tokens that the tool's own gate admits in any minute.
    pub(crate) fn limit_per_minute(&self, requests: Option<u64>, tokens: Option<u64>) {
        self.lock().own.rate = Rate::per_minute(requests, tokens);
    }

    /// Neither stores nor restores the quota from now on.
    pub(crate) fn keep_quota_in_memory(&self) {
        if let Some(quota) = self.lock().own.rate.quota_mut() {
            quota.is_stored = false;
        }
    }

    /// Counts the tokens that a call has used, in place of those that it was admitted with; `None` if it was not made.
    pub(crate) fn used(&self, admitted: &Admitted, tokens: Option<u64>) {
        if let Some(number) = admitted.number
            && let Some(quota) = self.lock().own.rate.quota_mut()
        {
            quota.correct(number, tokens);
        }
    }

    /// Takes a permit back.
    pub(crate) fn report(
        &self,
        endpoint: &Endpoint,
        admitted: Admitted,
        verdict: Verdict,
        took: Duration,
        now: Timestamp,
    ) -> Freed {
        let Admitted { permit, place, .. } = admitted;
        let mut inner = self.lock();
        let any = inner.calls.count() >= limits::TOOL_CALLS && inner.waiting > 0;
        inner.calls.end(place);
        let gate = inner.gate(endpoint, now);
        let changed = gate.report(permit, verdict, took, now);
        Freed {
            changed,
            same: gate.waiting > 0,
            any,
        }
    }

    /// Counts a call that begins to wait.
    pub(crate) fn enqueue(&self, endpoint: &Endpoint, now: Timestamp) {
        let mut inner = self.lock();
        inner.waiting += 1;
        inner.gate(endpoint, now).enqueue(now);
    }

    /// A call has stopped waiting.
    pub(crate) fn dequeue(&self, endpoint: &Endpoint, now: Timestamp) {
        let mut inner = self.lock();
        inner.waiting -= 1;
        inner.gate(endpoint, now).waiting -= 1;
    }

    /// Why a call to this endpoint would have to wait.
    pub(crate) fn obstacle(&self, endpoint: &Endpoint, now: Timestamp) -> Blocked {
        self.lock().gate(endpoint, now).obstacle(now)
    }

    /// Forces the breakers of all endpoints open or closed, or returns them to automatic mode.
    pub(crate) fn force(&self, mode: Mode, now: Timestamp) {
        for (_, gate) in self.lock().gates() {
            gate.force(mode, now);
        }
    }

    /// Passes on that another node's breaker for this endpoint is open until `until`; see
    /// [`crane_core::breaker::Breaker::advise`]. Returns whether the state of this node's breaker changed.
    pub(crate) fn advise(&self, endpoint: &Endpoint, until: Timestamp, now: Timestamp) -> bool {
        let mut inner = self.lock();
        let is_known = endpoint
            .as_ref()
            .is_none_or(|endpoint| inner.endpoints.contains_key(endpoint));
        // An endpoint that this node has not called needs no gate yet.
        is_known && inner.gate(endpoint, now).breaker.advise(until, now)
    }

    /// An endpoint as it is now.
    pub(crate) fn view(&self, endpoint: &Endpoint, now: Timestamp) -> EndpointView {
        self.lock().gate(endpoint, now).view(now)
    }

    /// The tool's own gate and those of all endpoints, by name.
    pub(crate) fn views(&self, now: Timestamp) -> Vec<(Endpoint, EndpointView)> {
        let mut inner = self.lock();
        let mut views: Vec<_> = inner
            .gates()
            .map(|(endpoint, gate)| (endpoint, gate.view(now)))
            .collect();
        views.sort_by(|one, other| one.0.cmp(&other.0));
        views
    }

    /// Whether the throttle of the tool's own gate has to be stored. No other gate has a quota.
    pub(crate) fn has_new_throttle(&self) -> bool {
        self.lock().own.has_new_throttle()
    }

    /// The breakers and throttles that have changed since this was called last.
    pub(crate) fn take_changes(&self, now: Timestamp) -> Vec<Change> {
        let mut inner = self.lock();
        let changes = inner.gates().filter_map(|(endpoint, gate)| {
            let known = gate.take_change(now)?;
            let view = gate.view(now);
            Some(Change {
                endpoint,
                breaker: view.breaker,
                last_error: view.last_error,
                throttle: view.throttle,
                known,
            })
        });
        changes.collect()
    }

    /// The next time at which a breaker changes its state on its own, and the worst state of any breaker.
    pub(crate) fn outlook(&self) -> (Option<Timestamp>, State) {
        let mut inner = self.lock();
        let mut next = None;
        let mut worst = State::Closed;
        for (_, gate) in inner.gates() {
            let change = gate.breaker.next_change();
            next = next.into_iter().chain(change).min();
            worst = worst.max(gate.breaker.state());
        }
        (next, worst)
    }

    pub(crate) fn load(&self, now: Timestamp) -> Load {
        let inner = self.lock();
        let oldest = inner.calls.oldest();
        Load {
            running: inner.calls.count(),
            waiting: inner.waiting,
            oldest: oldest.map_or(Duration::ZERO, |begun| now.since(begun)),
        }
    }

    /// Replaces the messages of the last errors, unless they are newer than `until`.
    pub(crate) fn replace_errors(&self, until: Timestamp, message: &str) {
        for (_, gate) in self.lock().gates() {
            gate.replace_error(until, message);
        }
    }

    /// Puts back a breaker and a throttle that were stored.
    pub(crate) fn restore(
        &self,
        endpoint: &Endpoint,
        breaker: &Snapshot,
        last_error: Option<LastError>,
        throttle: Throttle,
        now: Timestamp,
    ) {
        let mut inner = self.lock();
        let spec = inner.spec.clone();
        let gate = inner.gate(endpoint, now);
        gate.restore(&spec, breaker, last_error, throttle, now);
    }

    /// Takes over what is left of the rate of the tool that this one replaces.
    pub(crate) fn inherit_rate(&self, old: &Self, now: Timestamp) {
        let tokens = old.lock().own.rate.left(now);
        if let Some(tokens) = tokens {
            self.lock().own.rate.set_left(tokens, now);
        }
    }

    /// Endpoints whose gates were forgotten since the last call.
    pub(crate) fn take_forgotten(&self) -> Vec<Arc<str>> {
        std::mem::take(&mut self.lock().forgotten)
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Inner {
    /// The gate of an endpoint, which is made at its first use.
    fn gate(&mut self, endpoint: &Endpoint, now: Timestamp) -> &mut Gate {
        let Some(endpoint) = endpoint else {
            return &mut self.own;
        };
        let mode = self.own.breaker.mode();
        let spec = &self.spec;
        self.endpoints.entry(endpoint.clone()).or_insert_with(|| {
            let mut gate = Gate::new(spec, endpoint);
            if mode != Mode::Auto {
                gate.breaker.force(mode, now);
            }
            gate
        })
    }

    fn gates(&mut self) -> impl Iterator<Item = (Endpoint, &mut Gate)> {
        let endpoints = self.endpoints.iter_mut();
        let endpoints = endpoints.map(|(endpoint, gate)| (Some(endpoint.clone()), gate));
        std::iter::once((None, &mut self.own)).chain(endpoints)
    }

    /// Forgets the gate that was idle for the longest time. Returns whether there was one.
    fn make_room(&mut self, now: Timestamp) -> bool {
        let idle = self.endpoints.iter().filter(|(_, gate)| gate.is_idle(now));
        let oldest = idle.min_by_key(|(_, gate)| gate.used_at());
        let Some(endpoint) = oldest.map(|(endpoint, _)| endpoint.clone()) else {
            return false;
        };
        self.endpoints.remove(&endpoint);
        self.forgotten.push(endpoint);
        true
    }
}
