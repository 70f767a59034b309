//! Tells whether the *body* of a call, its code in a worker, goes on although its attempt has ended. A call in doubt is
//! not repeated meanwhile, and an undo waits. The sweeper wakes a run whose undo waits when the body is over, so that the
//! run needs no actor until then.

use std::collections::HashMap;
use std::sync::Arc;

use crane_core::event::TaskLease;
use crane_core::run::StepState;
use crane_core::tool::ErrorKind;
use crane_core::{Run, RunId, StepIndex, StepStatus, Timestamp, limits};

use super::{TaskQueues, TaskUpdate};
use crate::tasks::messages::SessionId;
use crate::tasks::token::TaskId;

/// What the queues must know of a call to find its bodies.
#[derive(Debug)]
pub(crate) struct Body {
    run: RunId,
    /// The step of the task in which it runs: the call itself, or the function of a local call.
    step: StepIndex,
    /// The id of a local call.
    local: Option<Arc<str>>,
    /// When the earliest attempt in question began.
    began_at: Timestamp,
    /// Since when this node has owned the run.
    owned_since: Timestamp,
    is_rewound: bool,
    /// Whether the run has cut the task off. The queues learn of that only once it is durable.
    is_cut_off: bool,
    /// The lease for which an undo waits, if this node has not heard from its worker.
    lease: Option<Arc<TaskLease>>,
}

impl Body {
    pub(crate) fn of(run: &Run, call: StepIndex, owned_since: Timestamp) -> Self {
        let local = run
            .recorded_call(call)
            .filter(|_| run.executor(call).is_inline());
        let function = local.and_then(|_| run.code_of(run.added_by(call)?));
        let step = function.unwrap_or(call);
        let began_at = run.step(call).map(|state| {
            let first = state.started_at.filter(|_| run.is_undoing());
            first.unwrap_or(state.attempted_at)
        });
        let ended_task = run.step(step).filter(|_| run.is_undoing());
        Self {
            run: run.id,
            step,
            local: local.map(|call| call.id.clone()),
            began_at: began_at.unwrap_or(owned_since),
            owned_since,
            is_rewound: run.rewound().is_some(),
            is_cut_off: ended_task.is_some_and(was_ended_by_node),
            lease: ended_task.and_then(|state| state.lease.clone()),
        }
    }

    fn is_in(&self, task: TaskId) -> bool {
        task.run == self.run && task.step == self.step && !task.attempt.is_look_up()
    }

    /// Whether this listing of a task of its run may be one of its attempts. Any task from before a rewind may be.
    fn may_be(&self, listing: &Listing<'_>) -> bool {
        match listing.is_outdated {
            true => self.is_rewound && !listing.task.attempt.is_look_up(),
            false => self.is_in(listing.task),
        }
    }
}

/// Whether the step of a task has ended without a result or an error from its worker.
fn was_ended_by_node(state: &StepState) -> bool {
    let is_reported = |kind| matches!(kind, ErrorKind::Permanent | ErrorKind::Transient);
    state.status == StepStatus::Cancelled
        || (state.error.as_ref()).is_some_and(|error| !is_reported(error.kind))
}

/// A body for which an undo waits.
#[derive(Debug)]
pub(super) struct AwaitedBody {
    body: Body,
    since: Timestamp,
    /// When the run stops waiting by itself.
    until: Timestamp,
    /// When its worker is next asked what it holds.
    ask_at: Timestamp,
}

/// A task that a living worker lists, although its attempt has ended.
struct Listing<'a> {
    task: TaskId,
    session: &'a SessionId,
    /// Whether it is from before a rewind, so that its step means nothing.
    is_outdated: bool,
}

impl TaskQueues {
    /// Whether an ended attempt of this call may still be running. That is so if a worker lists it, or if workers have
    /// had no chance to do so since this node's last outage or since it took over the run.
    pub(crate) fn may_go_on(&self, body: &Body, now: Timestamp) -> bool {
        let mut listings = self.listings(now).filter(|it| it.task.run == body.run);
        self.is_held(body) || self.is_unheard(body, now) || listings.any(|it| body.may_be(&it))
    }

    /// Has the sweeper wake the body's run when the body is over, unless that takes `until` or longer.
    pub(crate) fn await_body(&mut self, body: Body, until: Timestamp, now: Timestamp) {
        let awaited = AwaitedBody {
            body,
            since: now,
            until,
            ask_at: now.after(limits::TASK_SWEEP),
        };
        self.awaited_bodies.insert(awaited.body.run, awaited);
    }

    /// Wakes the runs whose awaited bodies are over, and asks the workers of the others for news.
    pub(super) fn sweep_bodies(&mut self, now: Timestamp) {
        if self.awaited_bodies.is_empty() {
            return;
        }
        let mut all = std::mem::take(&mut self.awaited_bodies);
        let mut listings: HashMap<RunId, Vec<Listing<'_>>> = HashMap::new();
        for listing in self.listings(now) {
            listings.entry(listing.task.run).or_default().push(listing);
        }
        let (mut over, mut to_ask) = (Vec::new(), Vec::new());
        all.retain(|run, awaited| {
            let body = &awaited.body;
            let holder = (listings.get(run).into_iter().flatten()).find(|it| body.may_be(it));
            if let Some(holder) = holder.filter(|_| awaited.ask_at <= now) {
                to_ask.push(holder.session.clone());
                awaited.ask_at = now.after(now.since(awaited.since).min(limits::BODY_CHECK));
            }
            let goes_on = holder.is_some() || self.is_held(body) || self.is_unheard(body, now);
            over.extend((!goes_on).then_some(TaskUpdate::Wake(*run)));
            goes_on && now < awaited.until
        });
        self.awaited_bodies = all;
        self.updates.append(&mut over);
        // A worker need not say that a body has ended. Ending its poll makes it send another, which lists what it holds.
        for id in to_ask {
            if let Some(session) = self.sessions.get_mut(&id) {
                session.last_poll.open_until = None;
                session.notice();
            }
        }
    }

    fn listings(&self, now: Timestamp) -> impl Iterator<Item = Listing<'_>> {
        let sessions = self.sessions.iter();
        let living = sessions.filter(move |(id, session)| !self.is_gone(id, session.lease, now));
        living.flat_map(move |(id, session)| {
            let stopped = session.stops.keys().filter_map(|token| TaskId::of(token));
            let ended = (stopped.chain(session.tasks.lingering.iter().copied()))
                .filter(move |task| self.task(*task).is_none())
                .map(|task| (task, false));
            let outdated = session.tasks.outdated.iter().map(|task| (*task, true));
            ended
                .chain(outdated)
                .map(move |(task, is_outdated)| Listing {
                    task,
                    session: id,
                    is_outdated,
                })
        })
    }

    /// Whether the body runs in a task that is still in the queues.
    fn is_held(&self, body: &Body) -> bool {
        let mut tasks = self.tasks_of(body.run).filter(|task| body.is_in(task.id));
        tasks.any(|task| {
            let is_overdue = |call: &Arc<str>| task.function.overdue.contains(call);
            body.is_cut_off && task.holder.is_some() || body.local.as_ref().is_some_and(is_overdue)
        })
    }

    /// Whether the body may be older than what this node knows, and its worker has had no chance to list it.
    fn is_unheard(&self, body: &Body, now: Timestamp) -> bool {
        let has_stood_still = now.since(self.swept_at) > limits::NODE_PAUSE;
        let awake_since = if has_stood_still {
            now
        } else {
            self.awake_since.max(body.owned_since)
        };
        let is_silent = |lease: &&Arc<TaskLease>| {
            let session = lease.session.as_ref().and_then(|id| self.sessions.get(id));
            lease.session.is_some() && session.is_none_or(|it| it.seen_at < awake_since)
        };
        let patience = (body.lease.as_ref().filter(is_silent))
            .map_or(limits::SHORTEST_LEASE, |lease| lease.length);
        (body.is_rewound || body.began_at < awake_since) && now.since(awake_since) < patience
    }
}
