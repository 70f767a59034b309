//! Keeps a function from paying again unnoticed, when it repeats a call that has paid on its way.
//!
//! Suppose that `checkout(7)` pays, and then fails or is dropped. A retry loop calls `checkout(7)` again. That is a new
//! call with an empty record, so it would pay again. The same goes for an agent, a plan and a started run. So a new
//! call looks for an earlier equal one that still runs after its drop, or has ended without a result within the last
//! hour. What stands inside that one decides whether the new call is held, made with a warning, or simply made. An
//! *outer step*, a local call that has made calls, is never held.
//!
//! A call that a retry has reopened counts as new, unless a payment of its own stands inside it. Otherwise it could pay
//! beside an equal call that has paid since it was first made.

use std::collections::{BTreeMap, HashSet};

use super::forks::hold_for_source;
use crate::event::{Divergence, Standing};
use crate::ids::StepIndex;
use crate::limits;
use crate::run::Run;
use crate::run::effects::{Contents, Earlier, EffectState, Occasion, Ruling, Safeguard, may_begin};
use crate::run::state::equal_calls::Likeness;
use crate::run::state::started_runs::{has_key, is_start};
use crate::run::state::unfinished::Unfinished;
use crate::run::state::workflows::{Stage, Workflow};
use crate::run::workflow::entry::{CutShort, Deciding};
use crate::run::workflow::request::Request;
use crate::time::Timestamp;
use crate::warning::WarningKind;
use crate::workflow::WorkflowEntry;

/// An earlier equal call that is in the way of a new one.
struct Obstacle {
    call: StepIndex,
    /// The call that stands inside it, or the step of the other run in which one does.
    inside: StepIndex,
    ruling: Ruling,
}

/// How an earlier call has ended, as far as an equal one has to know.
pub(in crate::run) struct CallEnd {
    /// Whether it has given its caller no result.
    pub(in crate::run) is_unfinished: bool,
    pub(in crate::run) ended_at: Option<Timestamp>,
    pub(in crate::run) has_held: bool,
}

/// What follows for the new calls of an entry.
#[derive(Default)]
pub(in crate::run::workflow) struct Rulings {
    pub(in crate::run::workflow) hold: Option<Divergence>,
    /// The messages of `repeated_effect`, each with the earlier call that it is about.
    warnings: Vec<(StepIndex, String)>,
}

impl Deciding<'_, '_> {
    /// Holds the function if one of its new calls would repeat a call with `reconcile` inside an earlier one, and warns
    /// if one would repeat another at-most-once call.
    pub(in crate::run::workflow) fn guard_inside(
        &mut self,
        entry: &WorkflowEntry,
        requests: &[Option<Request>],
    ) -> Result<(), CutShort> {
        let Rulings { hold, warnings } =
            self.run
                .rule_on_inside(self.record()?, requests, self.cx.now);
        if let Some(divergence) = hold {
            return self.hold_for_call(divergence, entry);
        }
        for (call, message) in warnings {
            if let Some(warning) = (self.run).warning(call, WarningKind::RepeatedEffect, &message) {
                self.apply(warning)?;
            }
        }
        Ok(())
    }
}

impl Run {
    /// Compares these new calls with their unfinished equals, up to the first that is to be held.
    pub(in crate::run::workflow) fn rule_on_inside(
        &self,
        record: &Workflow,
        requests: &[Option<Request>],
        now: Timestamp,
    ) -> Rulings {
        let mut rulings = Rulings::default();
        if record.unfinished.is_empty() {
            return rulings;
        }
        let sent = || requests.iter().flatten().filter(|it| it.refusal.is_none());
        let step_of = |request: &Request| Some(record.find(&request.id)?.0);
        let reopened = HashSet::<StepIndex>::from_iter(sent().filter_map(step_of));
        let mut checked = HashSet::new();
        for new in sent() {
            // A map that takes items repeats none that has completed, and the others continue their own runs.
            if new.taking().is_some_and(|taking| !taking.taken.is_empty()) {
                continue;
            }
            let own = step_of(new);
            let continues = own.is_some_and(|it| self.standing_inside(it) > Standing::Nothing);
            // Of many equal calls in one entry, only the first new one and the first reopened one are checked.
            let is_first = |it: &Likeness| !continues && checked.insert((*it, own.is_some()));
            let Some(likeness) = Likeness::of(&new.id).filter(is_first) else {
                continue;
            };
            let mut obstacles = self.obstacles(record, new, likeness, now);
            // Calls that are sent again together are wanted side by side.
            obstacles.retain(|it| own.is_none() || !reopened.contains(&it.call));
            let ruled = |ruling| obstacles.iter().filter(move |it| it.ruling == ruling);
            rulings.hold = (self.hold_for(new, &Vec::from_iter(ruled(Ruling::Ask))))
                .or_else(|| hold_for_source(record, new, requests));
            if rulings.hold.is_some() {
                break;
            }
            let first = ruled(Ruling::Warn).next();
            (rulings.warnings).extend(first.map(|it| (it.call, self.warning_of_repeat(new, it))));
        }
        rulings
    }

    /// The earlier calls with this likeness that a new one may repeat, each with what is inside it. Whether they do also
    /// depends on the time, and on what the other runs among those contents have done.
    pub(in crate::run::workflow) fn unfinished_equals(
        &self,
        record: &Workflow,
        likeness: Likeness,
    ) -> BTreeMap<StepIndex, Contents> {
        let mut found = BTreeMap::new();
        for Unfinished { step, end } in record.unfinished.latest(likeness) {
            let Some(call) = record.calls.get(step) else {
                continue;
            };
            // An entry is outdated if its call has ended since, or if the function has sent it again after a retry.
            match end {
                Some((ended, contents)) if call.stage == Stage::Ended && call.ended == *ended => {
                    // The call that stood may have been settled as not done.
                    let is_current = (contents.call)
                        .is_none_or(|(stood, inside)| self.standing_of_call(inside) == stood);
                    found.entry(*step).or_insert_with(|| match is_current {
                        true => contents.clone(),
                        false => self.contents_of(*step),
                    });
                }
                _ if call.stage != Stage::Ended && self.is_unfinished(*step) => {
                    found
                        .entry(*step)
                        .or_insert_with(|| self.contents_of(*step));
                }
                _ => {}
            }
        }
        let start = record.unfinished.latest_start(likeness);
        found.extend(start.map(|start| (start, self.contents_of(start))));
        found
    }

    /// The earlier equal calls inside which an at-most-once call stands, oldest first.
    fn obstacles(
        &self,
        record: &Workflow,
        new: &Request,
        likeness: Likeness,
        now: Timestamp,
    ) -> Vec<Obstacle> {
        let obstacle = |(call, contents): (StepIndex, Contents)| {
            let state = record.calls.get(&call)?;
            let is_waived = state.lets_equal_call_pass()
                || !state.is_lifted() && !state.counts_against(&new.site);
            // For an outer step with a safeguard of its own, `equal_calls.rs` decides. The new call may join that one.
            let is_guarded = self.is_outer_step(call)
                && self.minds_equal_calls(call)
                && self.effect_state(call).stands();
            let counts =
                !is_waived && !is_guarded && self.is_recently_unfinished(record, call, now);
            let (stands, inside) = counts.then(|| self.strongest(&contents)).flatten()?;
            let occasion = match self.is_outer_step(call) {
                true => Occasion::EqualStepAround,
                false => Occasion::EqualCallAround,
            };
            let ruling = may_begin(occasion, as_earlier(stands));
            // A fork is not held before a call that its source was let make. But it needs a warning of its own.
            let is_passed = record.unfinished.in_source(&new.id).is_some()
                && (self.source_effect(call))
                    .is_some_and(|it| it.is_unfinished && it.stands > Standing::Nothing);
            (!is_passed || ruling == Ruling::Warn).then_some(Obstacle {
                call,
                inside,
                ruling,
            })
        };
        let equals = self.unfinished_equals(record, likeness).into_iter();
        let mut obstacles = Vec::from_iter(equals.filter_map(obstacle));
        if !obstacles.is_empty() && is_start(new.kind, &new.site.target) && has_key(&new.input) {
            obstacles.clear();
        }
        obstacles
    }

    /// Whether one of the unfinished calls is a step that has made calls, and not the start of a run.
    fn is_outer_step(&self, call: StepIndex) -> bool {
        self.is_local(call) && self.started_run(call).is_none()
    }

    /// Whether a call was dropped and still runs, or has ended within the last hour by a drop or an error.
    fn is_recently_unfinished(&self, record: &Workflow, call: StepIndex, now: Timestamp) -> bool {
        let end = self.end_of_call(record, call);
        let is_recent = (end.ended_at).is_none_or(|at| now.since(at) <= limits::RECENT_EFFECT);
        // Once it has held the function, it counts until a person lets the new call pass, however long that takes.
        end.is_unfinished && (is_recent || end.has_held)
    }

    /// For a start, this is about its run, which counts as dropped when the function has stopped waiting for its result.
    pub(in crate::run) fn end_of_call(&self, record: &Workflow, call: StepIndex) -> CallEnd {
        let (kept, seen) = (self.kept_effect(call), self.sighting(call));
        let (is_unfinished, ended_at) = if self.started_run(call).is_some() {
            let wait = record.unfinished.wait_for(call);
            // Once a fork has waited itself, it no longer matters what its source did.
            let in_source =
                kept.is_some_and(|it| it.is_unfinished) && wait.is_none_or(|it| self.is_kept(it));
            let is_given_up = in_source || wait.is_some_and(|it| self.is_unfinished(it));
            (
                is_given_up || seen.is_some_and(|it| it.failed),
                seen.map_or_else(|| kept?.ended_at, |it| it.ended_at),
            )
        } else {
            let own = || self.step(call)?.completed_at;
            (
                self.is_unfinished(call),
                kept.map_or_else(own, |it| it.ended_at),
            )
        };
        let has_held = (record.holds.last.as_ref()).is_some_and(|it| it.replaced.contains(&call));
        CallEnd {
            is_unfinished,
            ended_at,
            has_held: has_held || kept.is_some_and(|it| it.has_held),
        }
    }

    /// The hold of a new call, if there are any obstacles. One answer of a person is about all of them.
    fn hold_for(&self, new: &Request, obstacles: &[&Obstacle]) -> Option<Divergence> {
        let reason = format!(
            "{}. A step that must not run twice had already begun inside {}, so check whether it had its effect. \
             Answer \"repeat\" if it may run again, or \"fail\" to fail the workflow",
            self.describe_repeat(new, obstacles.first()?),
            self.where_it_stands(obstacles.first()?),
        );
        let replaced = Vec::from_iter(obstacles.iter().map(|it| it.call));
        Some(Divergence {
            reason: reason.into(),
            call: Some(new.shown()),
            error: None,
            recorded: self.shown_calls(replaced.iter()),
            replaced,
            passed: Vec::new(),
            // The earlier call has no result that `keep` could hand to the new one.
            may_keep: false,
            unmet: None,
        })
    }

    fn warning_of_repeat(&self, new: &Request, obstacle: &Obstacle) -> String {
        let advice = match self.is_outer_step(obstacle.call) {
            true => "put the retry loop around that inner call alone",
            false => {
                "give the inner call `reconcile` (a function that looks up its effect), so that Crane asks a person \
                 before such a repeat"
            }
        };
        format!(
            "{}. An at-most-once call had already begun inside {}, so check whether its effect happened twice. To \
             prevent this, {advice}",
            self.describe_repeat(new, obstacle),
            self.where_it_stands(obstacle),
        )
    }

    fn describe_repeat(&self, new: &Request, obstacle: &Obstacle) -> String {
        let (target, earlier) = (&new.site.target, self.name_of(obstacle.call));
        format!(
            "the workflow tried {target} again after the equal call {earlier} gave it no result"
        )
    }

    /// Where people find the call that stands.
    fn where_it_stands(&self, obstacle: &Obstacle) -> String {
        match self.other_run(obstacle.inside) {
            Some(run) => format!("its run {run}"),
            None if obstacle.inside == obstacle.call => "it, in the run that was forked".to_owned(),
            None => format!("it ({})", self.name_of(obstacle.inside)),
        }
    }
}

/// A call that stands, as [`may_begin`] has to know it. The ruling is the same whether it runs, is done or is in doubt.
fn as_earlier(stands: Standing) -> Earlier {
    let safeguard = match stands {
        Standing::Nothing => Safeguard::None,
        Standing::AtMostOnce => Safeguard::AtMostOnce,
        Standing::Reconcile => Safeguard::Reconcile,
    };
    let state = EffectState::Done;
    Earlier { state, safeguard }
}
