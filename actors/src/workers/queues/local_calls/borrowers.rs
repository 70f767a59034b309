//! The local calls that wait inside of a step, and may [borrow its place](crate::caps::Place).

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};

use crane_core::{Run, StepIndex, ToolName, limits};

use super::{LocalCalls, State, TaskQueues};
use crate::admission::Request;
use crate::caps::Place;
use crate::workers::token::TaskId;

/// The borrowers of one function, by the id of their caller and their name. Only the first of each line is ever tried.
#[derive(Debug, Default)]
pub(super) struct Borrowers(BTreeMap<(Arc<str>, ToolName), Line>);

#[derive(Debug, Default)]
struct Line {
    lenders: Vec<Weak<Place>>,
    /// Those that do not wait any more are dropped at their turn.
    calls: VecDeque<Arc<str>>,
}

impl Borrowers {
    pub(super) fn add(
        &mut self,
        caller: &Arc<str>,
        name: ToolName,
        lenders: &[Arc<Place>],
        call: &Arc<str>,
    ) {
        let line = self.0.entry((caller.clone(), name)).or_default();
        line.lenders = lenders.iter().map(Arc::downgrade).collect();
        line.calls.push_back(call.clone());
    }
}

impl LocalCalls {
    /// The places of a caller and of the steps around it, from the inside out.
    pub(super) fn lenders(
        &self,
        run: &Run,
        code: StepIndex,
        caller: Option<&Arc<str>>,
    ) -> Vec<Arc<Place>> {
        let callers = std::iter::successors(caller.cloned(), |id| {
            let step = run.running_local(code, id)?;
            run.recorded_call(step)?.parent.clone()
        });
        let place = |id: Arc<str>| match self.calls.get(&id)? {
            State::Admitted(place) | State::Running(place) => place.clone(),
            State::Waiting(_) | State::Granted(..) | State::Due => None,
        };
        let callers = callers.take(limits::WORKFLOW_LEVELS);
        callers.filter_map(place).collect()
    }
}

impl TaskQueues {
    /// Grants the places that the steps of a function can spare, and returns the calls that have got them.
    pub(super) fn lend_places(&mut self, id: TaskId) -> Vec<Arc<str>> {
        let (queue, mut granted) = (&mut self.local, Vec::new());
        let Some(task) = self.tasks.get_mut(&id) else {
            queue.borrowing.remove(&id);
            return granted;
        };
        let (mut lines, now) = (
            std::mem::take(&mut task.local.borrowers.0),
            self.admission.clock.now(),
        );
        for ((_, name), line) in &mut lines {
            let lenders = Vec::from_iter(line.lenders.iter().filter_map(Weak::upgrade));
            while let Some(call) = line.calls.front() {
                if matches!(task.local.calls.get(call), Some(State::Waiting(_))) {
                    let request = Request::task(name, &task.share);
                    let place = self.admission.borrow_place(request, &lenders, &queue.waker);
                    if place.is_none() {
                        break;
                    }
                    task.local.set(call, State::Granted(place, now));
                    queue.grants.push_back((now, id, call.clone()));
                    granted.push(call.clone());
                }
                line.calls.pop_front();
            }
        }
        lines.retain(|_, line| !line.calls.is_empty());
        if lines.is_empty() {
            queue.borrowing.remove(&id);
        }
        task.local.borrowers.0 = lines;
        granted
    }

    /// The same for all functions, which get news of it.
    pub(super) fn lend_all_places(&mut self) {
        for id in self.local.borrowing.clone() {
            if !self.lend_places(id).is_empty() {
                self.set_news(id, true);
            }
        }
    }
}
