//! Tells a fork what stands inside the calls of its source, so that it is held where the source would be.
//!
//! Suppose that `checkout(7)` has paid and then failed, and that the source is held before it calls that again. The fork
//! keeps the first call's error, or makes it again and keeps the payment's result, or never sends it. None of these shows
//! that a call with `reconcile` stands there, nor whether the caller had given the call up. So each record of the fork
//! begins with notes that say so, by the ids of the calls. `workflow/guard/inside.rs` and
//! `workflow/guard/forks.rs` read them.

use std::collections::HashSet;

use crate::event::{SourceEffect, Standing};
use crate::ids::{RunId, StepIndex};
use crate::limits;
use crate::run::Run;
use crate::run::state::equal_calls::Likeness;
use crate::run::state::workflows::{Stage, Workflow};

impl Run {
    /// The other runs that are read before this one is forked, by their steps: the latest started runs, and the latest
    /// children inside unfinished calls. Any child tells its parent of a call with `reconcile` itself.
    #[doc(hidden)]
    pub fn runs_to_read_for_fork(&self) -> Vec<(StepIndex, RunId)> {
        let is_wanted = |(step, _): &(StepIndex, RunId)| {
            let is_unfinished = |it| self.call_state(it).is_some() && self.is_unfinished(it);
            self.started_run(*step).is_some() || self.outward_steps(*step).any(is_unfinished)
        };
        let all = self.contents_of_run().other_runs.into_iter();
        all.filter(is_wanted)
            .take(limits::OTHER_RUNS_READ)
            .collect()
    }

    /// In the source: what a fork has to know of the calls in a record. It leaves out those that are meant to run again,
    /// and those that a person has let an equal call pass.
    pub(in crate::run) fn effects_for_fork(
        &self,
        record: &Workflow,
        is_forgotten: impl Fn(StepIndex) -> bool,
    ) -> Vec<SourceEffect> {
        let (mut effects, mut listed, mut passed) = (Vec::new(), HashSet::new(), HashSet::new());
        let unmade = record.unfinished.all_of_source();
        let mut unmade = Vec::from_iter(unmade.filter(|it| !record.ids.contains_key(&it.call)));
        listed.extend(unmade.iter().filter_map(|it| Likeness::of(&it.call)));
        let losing = self.starts_that_may_have_lost(record);
        for (&step, state) in &record.calls {
            let is_start = self.started_run(step).is_some();
            let Some((call, likeness)) = (self.recorded_call(step).zip(self.likeness(step)))
                .filter(|_| is_start || self.has_calls_of_its_own(step))
            else {
                continue;
            };
            if !state.is_kept && self.source_effect(step).is_none() {
                passed.insert(likeness);
            }
            if state.lets_equal_call_pass() || is_forgotten(step) {
                continue;
            }
            let (stands, end) = (self.standing_inside(step), self.end_of_call(record, step));
            let is_unfinished = end.is_unfinished || losing.contains(&step);
            // A started run may still pay. A later equal call is listed so that the fork may make it too.
            if stands > Standing::Nothing || is_start && is_unfinished || listed.contains(&likeness)
            {
                listed.insert(likeness);
                effects.push(SourceEffect {
                    call: call.id.clone(),
                    stands,
                    is_unfinished,
                    ended_at: end.ended_at,
                    has_held: end.has_held,
                });
            }
        }
        // A source that is itself a fork passes on the calls that it has left out, unless it has got past them.
        unmade.retain(|it| Likeness::of(&it.call).is_some_and(|it| !passed.contains(&it)));
        effects.extend(unmade.into_iter().cloned());
        effects
    }

    /// The starts whose runs the function still waits for, although another call has ended since, such as a timer. The
    /// function may be about to give them up, and that of a fork would then not send their waits at all.
    fn starts_that_may_have_lost(&self, record: &Workflow) -> HashSet<StepIndex> {
        let ended = record.calls.values().filter(|it| it.stage == Stage::Ended);
        let news = ended
            .map(|it| it.ended)
            .max()
            .filter(|it| *it > record.acted_on);
        let open = (record.calls.iter())
            .filter(|(step, call)| self.is_in_progress(**step) && Some(call.added) < news);
        let runs = open.filter_map(|(step, _)| self.awaited_run(*step));
        runs.filter_map(|run| record.unfinished.start_of(run))
            .collect()
    }
}
