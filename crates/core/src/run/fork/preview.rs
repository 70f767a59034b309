//! A dry run of a fork, which shows the steps that it would reuse from its source and those that it would call anew. It
//! drives the real run machine on a run that is never stored and whose calls never end.

use std::collections::BTreeSet;
use std::mem::take;
use std::sync::Arc;

use super::Reuse;
use crate::ids::{RunId, StepIndex};
use crate::limits::Limits;
use crate::run::machine::context::Context;
use crate::run::{Command, Effect, Phase, Run, StepStatus, Submission};
use crate::time::Timestamp;
use crate::tool::ToolCatalog;

/// The steps of a fork that is not created, by address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Preview {
    /// The steps whose results are taken from the source.
    pub kept: Vec<String>,
    /// The steps that are called or asked anew. A group or loop that begins later stands for its steps.
    pub called: Vec<String>,
    /// The steps in `called` that may still be kept or skipped. They depend on a new output, or are child runs that
    /// keep steps.
    pub uncertain: Vec<String>,
    /// Why the fork would fail, if that is known without a call.
    pub error: Option<String>,
    /// The calls of the source with an unknown outcome that the fork would or may make again, by their addresses in the
    /// source.
    pub unknown_outcomes: Vec<String>,
}

impl Preview {
    /// The preview of the fork that a checked submission would create. `id` must be a new run id.
    pub fn of(
        id: RunId,
        submission: Submission,
        catalog: &Arc<dyn ToolCatalog + Send + Sync>,
        now: Timestamp,
        limits: &Limits,
    ) -> Self {
        Self::with_reuse(id, submission, catalog, now, limits).0
    }

    /// As [`Preview::of`], with the results that the fork reuses.
    #[doc(hidden)]
    pub fn with_reuse(
        id: RunId,
        mut submission: Submission,
        catalog: &Arc<dyn ToolCatalog + Send + Sync>,
        now: Timestamp,
        limits: &Limits,
    ) -> (Self, Reuse) {
        // No call ever ends here, so a call that had to wait for a free slot would never be decided.
        let limits = Limits {
            parallel_steps: usize::MAX,
            // No value is stored as a separate payload, so none has to be loaded.
            inline_bytes: usize::MAX,
            run_bytes: limits.run_bytes.saturating_add(limits.run_payload_bytes),
            ..limits.clone()
        };
        let source = submission.inheritance.as_mut();
        let (unknown, offers) = source.map_or_else(Default::default, |source| {
            (take(&mut source.unknown_outcomes), take(&mut source.offers))
        });
        let mut run = Run::empty(id);
        run.take_turn(
            [(None, Command::Submit(Box::new(submission)))],
            now,
            &limits,
        );
        run.facts
            .memory
            .iter_mut()
            .for_each(|memory| memory.is_preview = true);
        // Take turns until nothing more can be decided. Calls are started in the run's state, but no effect is
        // performed.
        let (mut command, mut children) = (Command::Start, Vec::new());
        loop {
            run.use_catalog(catalog.clone());
            let (turn, _) = run.take_turn([(None, command)], now, &limits);
            // The run stops while an agent waits for an earlier conversation from the store, so it gets an empty one.
            let recalled = turn.effects.iter().find_map(|effect| match effect {
                Effect::Recall(agent, _) => Some(Command::Recalled(*agent, Ok(Arc::default()))),
                _ => None,
            });
            children.extend(turn.effects.iter().filter_map(|effect| match effect {
                Effect::OrderChild(_, order) => Some((**order).clone()),
                _ => None,
            }));
            // `TimerFired` only serves to take another turn: the last one was full, or more steps have been kept.
            command = match recalled {
                Some(recalled) => recalled,
                None if turn.is_full() || run.keep_ahead(now, &limits) => Command::TimerFired,
                None => break,
            };
        }
        (
            run.preview().with_unknown(unknown),
            run.reuse(offers, children),
        )
    }

    /// Returns a test of whether the fork may repeat the source's call at an address, which is so if the outermost step
    /// of that address calls anything. A closer match would miss some calls: items move, and later calls of a loop, an
    /// agent or a workflow are not known yet.
    pub fn may_call(&self) -> impl Fn(&str) -> bool + use<> {
        let outermost = self
            .called
            .iter()
            .filter_map(|step| step.split(['.', ':']).next());
        let called = BTreeSet::from_iter(outermost.map(str::to_owned));
        move |step: &str| step.split('.').next().is_some_and(|it| called.contains(it))
    }

    /// Adds those of the source's `unknown` calls that the fork may make again.
    fn with_unknown(mut self, mut unknown: Vec<String>) -> Self {
        let may_call = self.may_call();
        unknown.retain(|step| may_call(step.as_str()));
        self.unknown_outcomes = unknown;
        self
    }
}

impl Run {
    /// Keeps the calls and questions that wait for a new call but do not use its output. A real fork would keep them
    /// once that call has ended, which never happens in a preview. Returns whether a step was kept.
    fn keep_ahead(&mut self, now: Timestamp, limits: &Limits) -> bool {
        let before = self.seq;
        let mut cx = Context::new(now, limits);
        for step in (0..self.steps.len()).map(StepIndex::from_position) {
            if self.phase == Phase::Running && !self.part_of(step).is_stopped {
                self.try_keep(&mut cx, step);
            }
            // This bypasses the check, which would refuse an event for a step whose dependencies have not ended.
            for fact in cx.decision.events.drain(..) {
                self.absorb(&fact.record(self.seq.next(), now));
            }
        }
        self.seq > before
    }

    /// Reads the preview from a dry run that can go no further.
    fn preview(&self) -> Preview {
        let failure = self
            .first_failure()
            .and_then(|step| Some(self.blame(step, &self.step(step)?.error.as_ref()?.message)));
        let error = self
            .error
            .clone()
            .or(failure)
            .map(|error| error.to_string());
        let mut preview = Preview {
            error,
            ..Preview::default()
        };
        for (state, step) in self.steps.iter().zip((0..).map(StepIndex)) {
            let name = self.name_of(step);
            if self.is_kept(step) {
                preview.kept.push(name);
            } else if state.status == StepStatus::Pending && !self.part_of(step).is_stopped {
                // The step waits for a new call, whose output decides whether it is kept, skipped or called.
                preview.called.push(name.clone());
                preview.uncertain.push(name);
            } else if state.is_active() && !self.facts.groups.contains_key(&step) {
                // The preview executes neither child runs nor functions, and both may reuse results instead of calling.
                if self.facts.children.is_forked(step) || self.executor(step).always_runs_again() {
                    preview.uncertain.push(name.clone());
                }
                preview.called.push(name);
            }
        }
        preview
    }
}
