//! Keeps [suspects](crane_core::quarantine::suspects) apart: tasks whose last attempt was lost with its worker.
//!
//! The suspects of a tool and a worker group wait in a line, outside of the fair queue, so that no claim has to pass
//! over them. Only the first is in the fair queue, for the sessions that run no suspect, and so are those whose
//! patience has run out, for any session.
//!
//! A session runs the tasks of all nodes. So nodes that have suspects report them to each other, and a first suspect
//! also gives way to the first of another line, here or elsewhere, that ranks before it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crane_core::quarantine::suspects::{Line, Role, Suspicion};
use crane_core::{NodeName, Run, Timestamp, ToolName, limits};
use tokio::sync::watch;

use super::TaskQueues;
use super::session::Session;
use super::task::Task;
use crate::tasks::messages::SessionId;
use crate::tasks::suspects::{NextSuspect, SuspectReport};
use crate::tasks::token::TaskId;

/// The tool and the worker group of a line.
type LineId = (ToolName, Option<Arc<str>>);

/// Whether a task is a suspect, and what follows from that.
#[derive(Debug, Default)]
pub(crate) struct Standing {
    suspicion: Option<Suspicion>,
    turn: Turn,
    /// Its place in the fair queue, if that is ahead of the time at which its attempt started.
    queued_at: Option<Timestamp>,
    /// Whether it is a function that only waits for work outside of its worker.
    only_waits: bool,
    /// Whether its worker was lost, and that does not count against it.
    pub(crate) is_excused: bool,
}

/// How far a suspect without a worker has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Turn {
    #[default]
    NotInLine,
    Behind,
    First,
    /// It may run beside other suspects.
    Free,
}

impl Standing {
    pub(crate) fn new(suspicion: Option<Suspicion>) -> Self {
        Self {
            suspicion,
            ..Self::default()
        }
    }

    pub(super) fn is_suspect(&self) -> bool {
        self.suspicion.is_some()
    }

    /// Whether no worker may take the task yet.
    pub(super) fn is_held_back(&self) -> bool {
        self.is_suspect() && matches!(self.turn, Turn::NotInLine | Turn::Behind)
    }

    fn role(&self) -> Role {
        match (self.suspicion, self.only_waits) {
            (None, _) => Role::Clear,
            (Some(_), false) => Role::Running,
            (Some(_), true) => Role::Waiting,
        }
    }
}

impl Task {
    /// Its key in the fair queue.
    pub(super) fn place(&self) -> (Timestamp, TaskId) {
        (self.standing.queued_at.unwrap_or(self.since), self.id)
    }

    pub(super) fn is_in_line(&self) -> bool {
        self.holder.is_none() && matches!(self.standing.turn, Turn::Behind | Turn::First)
    }

    fn line(&self) -> LineId {
        (self.tool.clone(), self.group.clone())
    }

    fn as_next(&self, taken_at: Timestamp) -> NextSuspect {
        NextSuspect {
            tool: self.tool.clone(),
            group: self.group.clone(),
            taken_at,
            run: self.id.run,
        }
    }
}

#[derive(Debug, Default)]
struct KeptLine {
    line: Line<TaskId>,
    /// The task whose turn is [`Turn::First`].
    first: Option<(TaskId, NextSuspect)>,
}

/// The suspects that a node knows of.
#[derive(Debug, Default)]
pub(super) struct Suspects {
    lines: BTreeMap<LineId, KeptLine>,
    /// This node's running suspects, by session.
    running: BTreeMap<SessionId, BTreeSet<TaskId>>,
    /// For each line, the first of the suspects whose workers seem to be dead. Such a suspect has probably just killed
    /// its worker, so the next worker is kept free for it.
    returning: Vec<NextSuspect>,
    /// The last report of each other node, and when it arrived.
    elsewhere: BTreeMap<NodeName, (SuspectReport, Timestamp)>,
    report: watch::Sender<SuspectReport>,
}

impl Suspects {
    /// Notes a task that has come into the queues.
    pub(super) fn add(&mut self, task: &Task) {
        if task.standing.role() == Role::Running
            && let Some(session) = task.session()
        {
            let running = self.running.entry(session.clone()).or_default();
            running.insert(task.id);
        }
    }

    /// Notes a task that has left the queues.
    pub(super) fn subtract(&mut self, task: &Task) {
        if task.standing.role() == Role::Running
            && let Some(session) = task.session()
            && let Some(running) = self.running.get_mut(session)
            && running.remove(&task.id)
            && running.is_empty()
        {
            self.running.remove(session);
        }
    }

    /// Whether a session may take a task that is in the fair queue.
    pub(super) fn admit(&self, task: &Task, (id, session): (&SessionId, &Session)) -> bool {
        let first = (task.standing.suspicion).filter(|_| task.standing.turn == Turn::First);
        first.is_none_or(|suspicion| {
            let rank = (Reverse(suspicion.taken_at), task.id.run);
            let reported = self.elsewhere.values().flat_map(|(it, _)| &it.next);
            let mut ahead = self.next().chain(reported).filter(|it| it.rank() < rank);
            self.running_on(id) == 0 && !ahead.any(|it| session.serves(&it.tool, it.group.as_ref()))
        })
    }

    fn next(&self) -> impl Iterator<Item = &NextSuspect> {
        let firsts = self.lines.values().filter_map(|it| it.first.as_ref());
        firsts.map(|(_, next)| next).chain(&self.returning)
    }

    /// How many suspects of all nodes a session is running.
    fn running_on(&self, session: &SessionId) -> usize {
        let reports = self.elsewhere.values();
        let reported = reports.filter_map(|(report, _)| report.running.get(session));
        self.running.get(session).map_or(0, BTreeSet::len) + reported.sum::<usize>()
    }

    /// How many suspects of a tool wait outside of the fair queue.
    pub(super) fn held_back(&self, tool: &ToolName) -> usize {
        let lines = self.lines.iter().filter(|((of, _), _)| of == tool);
        lines.map(|(_, kept)| kept.line.behind_first()).sum()
    }

    fn is_idle(&self) -> bool {
        self.lines.is_empty()
            && self.running.is_empty()
            && self.elsewhere.is_empty()
            && self.report.borrow().is_empty()
    }
}

impl TaskQueues {
    /// Puts a suspect that waits into its line, or takes note that a worker has taken it.
    pub(super) fn line_up(&mut self, id: TaskId) {
        let Some(task) = self.tasks.get_mut(&id) else {
            return;
        };
        let (line, standing) = (task.line(), &task.standing);
        let new = (standing.suspicion).filter(|_| standing.turn == Turn::NotInLine);
        if task.holder.is_some() {
            task.standing.turn = Turn::NotInLine;
        } else if let Some(suspicion) = new {
            // A step must not miss its `start_within` because it was kept apart.
            let most = task
                .settings
                .start_within
                .map_or(Duration::MAX, |it| it / 2);
            let kept = self.suspects.lines.entry(line.clone()).or_default();
            kept.line
                .push(id, suspicion, suspicion.patience().min(most));
            task.standing.turn = Turn::Behind;
        }
        self.offer_first(&line);
    }

    /// Puts the first suspect of a line into the fair queue, in place of the one that was first before. Tasks that no
    /// longer wait leave the line here.
    fn offer_first(&mut self, line: &LineId) {
        let Some(kept) = self.suspects.lines.get_mut(line) else {
            return;
        };
        let in_line = |id| self.tasks.get(&id).filter(|task| task.is_in_line());
        while kept.line.first().is_some_and(|id| in_line(id).is_none()) {
            kept.line.pop();
        }
        let first = kept.line.first().and_then(in_line);
        let first = first.and_then(|it| Some((it.id, it.as_next(it.standing.suspicion?.taken_at))));
        let first_id = first.as_ref().map(|(id, _)| *id);
        let before = std::mem::replace(&mut kept.first, first).map(|(id, _)| id);
        if let Some(id) = before.filter(|_| before != first_id) {
            self.set_turn(id, Turn::Behind);
        }
        match first_id {
            Some(id) => self.set_turn(id, Turn::First),
            None => _ = self.suspects.lines.remove(line),
        }
    }

    /// Changes the turn of a task that is still in line. It has waited for its place in the fair queue once already, and
    /// would use up its patience behind a backlog, so it goes to the front.
    fn set_turn(&mut self, id: TaskId, turn: Turn) {
        let changes = |task: &&Task| task.is_in_line() && task.standing.turn != turn;
        if let Some(task) = self.task(id).filter(changes) {
            let queue = self.queues.get(&task.tool);
            let front = queue.and_then(|queue| queue.oldest(&self.waiting));
            let front = front.map(|front| Timestamp(front.0 - 1).min(task.since));
            self.change(id, |task| {
                (task.standing.turn, task.standing.queued_at) = (turn, front);
            });
        }
    }

    /// Notes after an entry whether a function is still a suspect, and whether it only waits.
    pub(super) fn follow_suspect(&mut self, id: TaskId, run: &Run) {
        if self.held_role(id) != Role::Clear {
            self.change(id, |task| {
                task.standing.suspicion = run.suspicion(id.step);
                task.standing.only_waits = task.standing.is_suspect() && run.only_waits(id.step);
            });
            self.wake_for_next_suspect(id);
        }
    }

    /// Notes that a function has news, and so goes on.
    pub(super) fn resume_suspect(&mut self, id: TaskId) {
        if self.held_role(id) == Role::Waiting {
            self.change(id, |task| task.standing.only_waits = false);
        }
    }

    fn held_role(&self, id: TaskId) -> Role {
        let task = self.task(id).filter(|task| task.holder.is_some());
        task.map_or(Role::Clear, |task| task.standing.role())
    }

    /// Wakes the poll of a task's session, which may take another suspect once this task no longer runs as one.
    pub(super) fn wake_for_next_suspect(&self, id: TaskId) {
        if !self.suspects.lines.is_empty()
            && let Some(session) = self.task(id).and_then(Task::session)
            && let Some(session) = self.sessions.get(session)
        {
            session.changed.notify_waiters();
        }
    }

    /// Decides whether the loss of a task's worker counts against the task.
    pub(super) fn judge_loss(&mut self, id: TaskId) {
        let Some(task) = self.tasks.get_mut(&id) else {
            return;
        };
        let session = task.session().and_then(|id| self.sessions.get(id));
        if let Some((session, holder)) = session.zip(task.holder.as_ref()) {
            let (role, alive_at) = (
                task.standing.role(),
                session.seen_at.max(holder.lease.taken_at),
            );
            // The reports of other nodes do not cross a partition.
            let is_uncertain = role != Role::Clear && self.cut_off_at >= alive_at;
            task.standing.is_excused = is_uncertain || !session.company.blames(role, alive_at);
        }
    }

    /// Moves the lines on by the time since the last sweep, and notes which suspects run where.
    pub(super) fn sweep_suspects(&mut self, passed: Duration, now: Timestamp) {
        if self.suspects.is_idle() {
            return;
        }
        let is_fresh = |at: Timestamp| now.since(at).max(at.since(now)) < limits::SUSPECT_MEMORY;
        self.suspects.elsewhere.retain(|_, (_, at)| is_fresh(*at));
        for line in Vec::from_iter(self.suspects.lines.keys().cloned()) {
            let is_served =
                (self.serving(&line.0, now)).any(|it| it.serves(&line.0, line.1.as_ref()));
            let kept = self.suspects.lines.get_mut(&line).filter(|_| is_served);
            for id in kept.map(|it| it.line.advance(passed)).unwrap_or_default() {
                self.set_turn(id, Turn::Free);
            }
            self.offer_first(&line);
        }
        let suspects = &self.suspects;
        let reported = suspects.elsewhere.values();
        let reported = reported.flat_map(|(report, _)| report.running.keys());
        for id in suspects.running.keys().chain(reported) {
            if let Some(session) = self.sessions.get_mut(id) {
                session.company.note(suspects.running_on(id), now);
            }
        }
        self.suspects.returning = self.returning_suspects(now);
        let running = self.suspects.running.iter();
        let report = SuspectReport {
            running: running.map(|(id, it)| (id.clone(), it.len())).collect(),
            next: self.suspects.next().cloned().collect(),
        };
        if *self.suspects.report.borrow() != report {
            self.suspects.report.send_replace(report);
        }
    }

    fn returning_suspects(&self, now: Timestamp) -> Vec<NextSuspect> {
        // A session that is known only from the journal has had no time to poll this node.
        let is_dead = |it: &Session| it.frontend.is_some() && !it.is_alive(now);
        let running = self.suspects.running.iter();
        let lost = running.filter(|(id, _)| self.sessions.get(*id).is_some_and(is_dead));
        let tasks = lost
            .flat_map(|(_, ids)| ids)
            .filter_map(|id| self.task(*id));
        let mut firsts = BTreeMap::<LineId, NextSuspect>::new();
        for (task, holder) in tasks.filter_map(|task| Some((task, task.holder.as_ref()?))) {
            let next = task.as_next(holder.lease.taken_at);
            if (firsts.get(&task.line())).is_none_or(|first| next.rank() < first.rank()) {
                firsts.insert(task.line(), next);
            }
        }
        firsts.into_values().collect()
    }

    /// This node's report, which changes as its suspects do.
    pub(crate) fn suspect_report(&self) -> watch::Receiver<SuspectReport> {
        self.suspects.report.subscribe()
    }

    /// Takes the report of another node.
    pub(crate) fn note_suspects(&mut self, from: NodeName, report: SuspectReport, now: Timestamp) {
        self.suspects.elsewhere.insert(from, (report, now));
    }
}
