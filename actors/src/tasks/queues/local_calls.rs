//! Applies *caps* (cluster-wide limits) to *local calls*: steps that a workflow's function executes in its own worker,
//! and that therefore have no task. A call that a cap refuses is recorded but not started, as in a paused run. When its
//! turn comes, the function is notified (gets *news*), finds the call in the `ready` list of its next answer, and sends
//! it again.
//!
//! ```text
//!   sent ── refused ──> waiting ── turn ──> granted ── not sent in time ──> due
//!     └── admitted ──> started <── sent ───────┘
//! ```
//!
//! A nested call can also borrow the slot (a *place*) of the step or function that waits for it, which is its *lender*.
//! It takes that slot or a free one, whichever comes first.

mod borrowers;

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

use crane_core::fair::FairQueue;
use crane_core::tenant::Tenant;
use crane_core::workflow::{Answer, AnswerStatus, ReceivedEntry};
use crane_core::{Run, StepIndex, StepStatus, Timestamp, ToolName, limits};

use super::TaskQueues;
use super::task::Task;
use crate::admission::caps::{CapBlocked, CapWaker, InnerCall, Lender, Place};
use crate::admission::{Admission, Request};
use crate::tasks::token::TaskId;
use borrowers::Borrowers;

/// The state of a local call with respect to its caps.
#[derive(Debug)]
enum State {
    /// The call is waiting in the queue.
    Waiting {
        since: Timestamp,
        _noted: Option<Arc<InnerCall>>,
    },
    /// The call got its permit at this time, and its function has to send it again.
    Granted(Option<Arc<Place>>, Timestamp),
    /// Its function has to send it again, and it has no permit.
    Due,
    /// The call was passed on to its run. Until the run has answered, it is not known to have started.
    Admitted(Option<Arc<Place>>),
    Running(Option<Arc<Place>>),
}

impl State {
    /// Refunds the rate limit for a call that was not made.
    fn discard(self) {
        if let Self::Granted(Some(permit), _) | Self::Admitted(Some(permit)) = self {
            permit.permit.used(None);
        }
    }
}

/// The local calls of one function that caps count or hold back, by their ids.
#[derive(Debug, Default)]
pub(crate) struct LocalCalls {
    calls: HashMap<Arc<str>, State>,
    /// The ids of the calls that do not wait, so that an answer need not look at the waiting ones.
    active: BTreeSet<Arc<str>>,
    borrowers: Borrowers,
    /// The slots of calls whose code is still running although their results were reported.
    overdue: Vec<(Arc<str>, Arc<Place>)>,
}

impl LocalCalls {
    fn set(&mut self, call: &Arc<str>, state: State) {
        if !matches!(state, State::Waiting { .. }) {
            self.active.insert(call.clone());
        }
        self.calls.insert(call.clone(), state);
    }

    fn take(&mut self, call: &str) -> Option<State> {
        self.active.remove(call);
        self.calls.remove(call)
    }

    /// Keeps one overdue slot for each time that an entry lists its call, and frees the others.
    fn keep_overdue(&mut self, named: &[Arc<str>]) {
        let mut named = Vec::from_iter(named);
        self.overdue.retain(|(call, _)| {
            let position = named.iter().position(|one| *one == call);
            position.map(|at| named.swap_remove(at)).is_some()
        });
    }

    /// The slots of calls whose code may outlive the task: the overdue calls, and also the running ones if the task
    /// `is_stopped`.
    pub(super) fn outliving(&self, is_stopped: bool) -> Vec<Arc<Place>> {
        let running = self.calls.values().filter_map(|state| match state {
            State::Running(place) if is_stopped => place.as_ref(),
            _ => None,
        });
        let overdue = self.overdue.iter().map(|(_, place)| place);
        overdue.chain(running).cloned().collect()
    }

    /// Whether the function has reached a call that it still has to send again, now or later.
    fn has_unstarted(&self, unreached: &[Arc<str>]) -> bool {
        let unreached = BTreeSet::from_iter(unreached);
        let mut calls = self.calls.iter();
        calls.any(|(call, state)| !matches!(state, State::Running(_)) && !unreached.contains(call))
    }

    /// Hands the permits of running calls over to the run's next owner.
    pub(super) fn hand_over(self) {
        for state in self.calls.into_values() {
            if let State::Running(Some(permit)) | State::Admitted(Some(permit)) = state {
                permit.permit.hand_over();
            }
        }
    }
}

/// The local calls that wait, of all functions. Those that have ended meanwhile are dropped at their turn.
pub(super) struct LocalQueue {
    /// The lanes are the names of the steps.
    waiting: FairQueue<ToolName, (Timestamp, TaskId, Arc<str>), ()>,
    /// The grants that may not have been used, the oldest first.
    grants: VecDeque<(Timestamp, TaskId, Arc<str>)>,
    /// The functions that may have calls waiting to borrow a slot.
    borrowing: BTreeSet<TaskId>,
    waker: CapWaker,
}

impl LocalQueue {
    pub(super) fn new(waker: CapWaker) -> Self {
        Self {
            waiting: FairQueue::default(),
            grants: VecDeque::new(),
            borrowing: BTreeSet::new(),
            waker,
        }
    }
}

impl LocalQueue {
    /// Admits a call that its function has sent, or lets it wait; `None` if no cap applies to it.
    fn admit(
        &mut self,
        admission: &Admission,
        request: Request<'_>,
        key: (Timestamp, TaskId, Arc<str>),
    ) -> Option<State> {
        let (name, share, since) = (request.tool, request.share, key.0);
        if (self.waiting.waiting_in(name, &share.tenant) == 0 || admission.can_borrow(request))
            && let Ok(place) = take_place(admission, request, &self.waker)
        {
            return place.map(|place| State::Admitted(Some(place)));
        }
        let weight = admission.weight(&share.tenant);
        self.waiting.push(name, share, weight, key, ());
        self.waiting.park(name, &share.tenant);
        Some(State::Waiting {
            since,
            _noted: admission.note_wait(request),
        })
    }
}

fn take_place(
    admission: &Admission,
    request: Request<'_>,
    waker: &CapWaker,
) -> Result<Option<Arc<Place>>, CapBlocked> {
    let permit = admission.take_caps(request, waker)?;
    Ok(permit.map(|permit| admission.place(request, permit)))
}

/// The steps that wait for a call which the function `code` makes inside of `caller`, and so can lend it their places.
/// The call may not be recorded yet.
fn lenders(run: &Run, code: StepIndex, caller: Option<&Arc<str>>) -> Vec<Lender> {
    let inner = caller
        .and_then(|id| run.running_local(code, id))
        .unwrap_or(code);
    let steps = std::iter::once(inner).chain(run.awaited_by(inner));
    steps.map(|step| (run.id, step)).collect()
}

impl std::fmt::Debug for LocalQueue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} local calls", self.waiting.len())
    }
}

impl TaskQueues {
    /// Gives back the permits of the calls that an entry ends, and withholds those that may not start yet.
    pub(crate) fn admit_local(
        &mut self,
        id: TaskId,
        input: &mut ReceivedEntry,
        run: &Run,
        now: Timestamp,
    ) {
        let has_caps = self.admission.has_caps();
        let task = self.tasks.get_mut(&id);
        let Some(task) = task.filter(|task| has_caps || !task.function.local.calls.is_empty())
        else {
            return;
        };
        let (entry, local, share) = (&mut input.entry, &mut task.function.local, &task.share);
        for result in &entry.results {
            let running = run.running_local(id.step, &result.id);
            if running
                .and_then(|step| run.step(step))
                .is_some_and(|state| state.attempt == result.attempt)
                && let Some(State::Running(Some(place))) = local.take(&result.id)
                && entry.overdue.contains(&result.id)
            {
                local.overdue.push((result.id.clone(), place));
            }
        }
        if entry.n >= task.function.last_entry {
            local.keep_overdue(&entry.overdue);
        }
        for call in entry.drop.iter().chain(&entry.cancel) {
            if run.running_local(id.step, call).is_none()
                && let Some(state) = local.take(call)
            {
                state.discard();
            }
        }
        let steps = entry.calls.iter();
        let steps = steps.filter_map(|call| Some((&call.id, call.step.as_ref()?, &call.parent)));
        for (call, name, parent) in steps {
            let state = match local.take(call) {
                Some(State::Granted(permit, _)) => State::Admitted(permit),
                // The entry is a repeat: the call started before the cap was created.
                None if run.running_local(id.step, call).is_some() => continue,
                None | Some(State::Due) => {
                    let (name, queue) = (ToolName::new(&**name), &mut self.local);
                    let lenders = lenders(run, id.step, parent.as_ref());
                    let request = Request::task(&name, share).with(&lenders);
                    let Some(state) =
                        queue.admit(&self.admission, request, (now, id, call.clone()))
                    else {
                        continue;
                    };
                    if matches!(state, State::Waiting { .. })
                        && self.admission.line(request).is_some()
                    {
                        local.borrowers.add(lenders, name, call);
                        queue.borrowing.insert(id);
                    }
                    state
                }
                Some(state) => state,
            };
            if matches!(state, State::Waiting { .. }) {
                input.withheld.insert(call.clone());
            }
            local.set(call, state);
        }
        // A function with a withheld call must not be suspended, since no event in the journal would wake it.
        entry.suspend = entry.suspend && !local.has_unstarted(&entry.unreached);
    }

    /// Updates the calls' states after the run has processed an entry, and adds the calls whose turn has come to the
    /// answer.
    pub(crate) fn answer_local(&mut self, id: TaskId, answer: &mut Answer, run: &Run) {
        let task = self.tasks.get_mut(&id);
        let Some(task) = task.filter(|task| !task.function.local.calls.is_empty()) else {
            return;
        };
        let local = &mut task.function.local;
        answer.ready.retain(|call| !local.calls.contains_key(call));
        for call in std::mem::take(&mut local.active) {
            let running = run.running_local(id.step, &call);
            match local.calls.remove(&call) {
                Some(State::Admitted(permit) | State::Running(permit)) if running.is_some() => {
                    if let Some((step, place)) = running.zip(permit.as_ref()) {
                        self.admission.caps.lend((id.run, step), place);
                    }
                    local.set(&call, State::Running(permit));
                }
                Some(state @ (State::Granted(..) | State::Due)) => {
                    let is_ready = run.ready_local(id.step, &call).is_some();
                    if is_ready && answer.status == AnswerStatus::Ok {
                        answer.ready.push(call.clone());
                    }
                    match is_ready {
                        true => local.set(&call, state),
                        false => state.discard(),
                    }
                }
                Some(state) => state.discard(),
                None => {}
            }
        }
        // The calls that ended may have freed borrowed slots.
        let mut lent = self.lend_places(id);
        lent.retain(|call| {
            answer.status == AnswerStatus::Ok && run.ready_local(id.step, call).is_some()
        });
        answer.ready.extend(lent);
    }

    /// Grants permits to the waiting calls of a tenant, until the caps refuse again.
    pub(super) fn grant_local(&mut self, tenant: &Tenant) {
        self.lend_all_places();
        let (queue, now) = (&mut self.local, self.admission.clock.now());
        for name in Vec::from_iter(queue.waiting.lanes().cloned()) {
            if queue.waiting.waiting_in(&name, tenant) > 0 {
                queue.waiting.unpark(&name, tenant);
            }
        }
        let mut granted = BTreeSet::new();
        while let Some(turn) = queue.waiting.next() {
            let (since, id, call) = &turn.key;
            let local = self.tasks.get_mut(id).map(|task| &mut task.function.local);
            let waits =
                |state: &State| matches!(state, State::Waiting { since: at, .. } if at == since);
            if let Some(local) = local.filter(|local| local.calls.get(call).is_some_and(waits)) {
                let request = Request::task(&turn.lane, &turn.share);
                let Ok(permit) = take_place(&self.admission, request, &queue.waker) else {
                    queue.waiting.park(&turn.lane, &turn.share.tenant);
                    continue;
                };
                local.set(call, State::Granted(permit, now));
                queue.grants.push_back((now, *id, call.clone()));
                granted.insert(*id);
            }
            queue.waiting.remove(&turn.lane, &turn.share, &turn.key);
            let weight = self.admission.weight(&turn.share.tenant);
            queue.waiting.charge(&turn.lane, &turn.share, weight, 1);
        }
        for id in granted {
            self.set_news(id, true);
        }
    }

    /// Takes back the permits that functions have not used in time, and lends the places that others have left.
    pub(super) fn sweep_local(&mut self, now: Timestamp) {
        while let Some((at, id, call)) = self.local.grants.front()
            && now.since(*at) >= limits::LOCAL_GRANT
        {
            let state = self.tasks.get_mut(id);
            let state = state.and_then(|task| task.function.local.calls.get_mut(call));
            if let Some(state) = state
                && matches!(*state, State::Granted(_, since) if since == *at)
            {
                std::mem::replace(state, State::Due).discard();
            }
            self.local.grants.pop_front();
        }
        if !self.admission.caps.lenders().is_empty() {
            self.lend_all_places();
        }
    }

    /// Counts the running local calls of a function that was found in the journal. An earlier owner of its run may
    /// have withheld those that are ready.
    pub(crate) fn adopt_local(&self, task: &mut Task, run: &Run) {
        for step in run.unended_locals(task.id.step) {
            let Some((call, state)) = run.recorded_call(step).zip(run.step(step)) else {
                continue;
            };
            if state.status != StepStatus::Running {
                task.function.local.set(&call.id, State::Due);
                continue;
            }
            let lenders = self.admission.lenders_of(run, step);
            let request = Request::task(&call.target, &task.share).with(&lenders);
            if let Some(permit) = self.admission.adopt_caps(request) {
                let place = self.admission.place(request, permit);
                self.admission.caps.lend((run.id, step), &place);
                task.function
                    .local
                    .set(&call.id, State::Running(Some(place)));
            }
        }
    }

    /// Shows which local calls of a function wait for which cap.
    pub(super) fn show_local(&self, task: &Task, run: &mut Run) {
        for (call, state) in &task.function.local.calls {
            if let State::Waiting { since, .. } = state
                && let Some(step) = run.ready_local(task.id.step, call)
                && let Some(name) = run.recorded_call(step).map(|call| &call.target)
                && let Some(blocked) = self
                    .admission
                    .cap_in_the_way(Request::task(name, &task.share))
            {
                run.show_withheld(step, blocked.kind(), *since);
                blocked.show(run, step);
            }
        }
    }
}

impl TaskQueues {
    /// Lends the spare slots of a function's steps to its waiting calls, and returns the calls that got one.
    fn lend_places(&mut self, id: TaskId) -> Vec<Arc<str>> {
        let (queue, mut granted) = (&mut self.local, Vec::new());
        let Some(task) = self.tasks.get_mut(&id) else {
            queue.borrowing.remove(&id);
            return granted;
        };
        let mut borrowers = std::mem::take(&mut task.function.local.borrowers);
        let (admission, now) = (&self.admission, self.admission.clock.now());
        borrowers.offer(|name, lenders, call| {
            if matches!(
                task.function.local.calls.get(call),
                Some(State::Waiting { .. })
            ) {
                let request = Request::task(name, &task.share).with(lenders);
                let place = (admission.can_borrow(request))
                    .then(|| take_place(admission, request, &queue.waker));
                let Some(Ok(place)) = place else {
                    return false;
                };
                task.function.local.set(call, State::Granted(place, now));
                queue.grants.push_back((now, id, call.clone()));
                granted.push(call.clone());
            }
            true
        });
        if borrowers.is_empty() {
            queue.borrowing.remove(&id);
        }
        task.function.local.borrowers = borrowers;
        granted
    }

    /// Lends the spare slots of all functions' steps, and notifies each function whose calls got one.
    fn lend_all_places(&mut self) {
        for id in self.local.borrowing.clone() {
            if !self.lend_places(id).is_empty() {
                self.set_news(id, true);
            }
        }
    }
}
