//! Keeps a fork from repeating an effect that its source run had inside an inner workflow.
//!
//! Suppose that the source called the workflow `ship(address)`, which booked a courier at most once and then failed. A
//! fork that calls `ship` with the same input takes that inner record over, and does not book again. With another
//! input, the call gets an empty record, and would book a second courier. The ordinary guard cannot see this, since
//! the old call is not in the fork's record. So the fork is held here until a person decides, or a new code version no
//! longer makes that call.
//!
//! An equal call gets an empty record too. That is the second call of a loop whose first one the source has dropped: the
//! fork has the timer's end at once, and so gives the first call up before it has sent it.

use std::collections::HashSet;
use std::sync::Arc;

use crate::event::{CallKind, CallSite, Divergence, Guard, RecordedCall, Unmet};
use crate::ids::StepIndex;
use crate::run::Run;
use crate::run::state::equal_calls::Likeness;
use crate::run::state::maps::MapId;
use crate::run::state::workflows::{CallState, Stage, Workflow};
use crate::run::workflow::request::Request;
use crate::workflow::IfChanged;

impl Run {
    /// The reason to hold the first of these calls that has the target and label of a call that only the source
    /// recorded.
    pub(super) fn guard_fork(
        &self,
        workflow: StepIndex,
        requests: &[Option<Request>],
    ) -> Option<Divergence> {
        let record = self.record(workflow)?;
        let (source, mut left_behind) = self.calls_left_behind(workflow)?;
        let known: HashSet<Arc<str>> = left_behind.iter().map(|call| call.id.clone()).collect();
        let made: HashSet<&str> = requests.iter().flatten().map(|new| &*new.id).collect();
        // A call of the source that this entry makes unchanged is accounted for, and no other call stands for it.
        left_behind.retain(|call| call.guard == Guard::AtMostOnce && !made.contains(&*call.id));
        // So is a map whose items another one has taken.
        let maps = &self.facts.children.maps;
        let source_map = |id: &str| maps.of_source().find(|(_, it)| *it.about.call == *id);
        let is_taken = |id: MapId| {
            let mut takings = requests.iter().flatten().filter_map(Request::taking);
            takings.any(|it| it.origins.contains(&id))
                || maps.get(id).is_some_and(|map| !map.is_current())
        };
        left_behind.retain(|call| source_map(&call.id).is_none_or(|(id, _)| !is_taken(id)));
        // Only a call that neither run has made can be a changed one. With `if_changed: repeat`, the code itself
        // allows the repeat.
        let mut new = requests.iter().flatten().filter(|new| {
            !known.contains(&new.id)
                && !record.ids.contains_key(&new.id)
                && new.if_changed != Some(IfChanged::Repeat)
                && !new.succeeds_map()
        });
        new.find_map(|new| {
            let (target, label) = (&new.site.target, &new.site.name);
            let is_alike = |old: &&RecordedCall| {
                // A map of another workflow or with another label may be a renamed one.
                old.target == *target && (old.name.is_none() || label.is_none() || old.name == *label)
                    || new.map.is_some() && source_map(&old.id).is_some()
            };
            let waiver = waiver(&new.site);
            let alike = left_behind.iter().copied().find(is_alike)?;
            (!record.holds.waived.contains(&waiver)).then(|| {
                let likeness = Likeness::of(&new.id);
                let is_equal = |old: &&RecordedCall| likeness.is_some() && Likeness::of(&old.id) == likeness;
                let equal = left_behind.iter().copied().find(is_equal);
                let earlier = &equal.unwrap_or(alike).step;
                let how = match equal.is_some() {
                    true => "made an equal call, whose result the fork did not keep",
                    false if new.map.is_some() => "called `ctx.map` with other items, or with another workflow or name",
                    false => "called it with another input",
                };
                let reason = format!(
                    "this fork tried a new call of {target}, but the run that was forked {how}. A step that must not \
                     run twice already completed inside its call {earlier}; `crane runs show {source}` lists the \
                     steps. Answer \"repeat\" if that step may run again, or \"fail\" to fail the workflow"
                );
                new.held_without(Unmet::Missed(waiver), reason.into(), Vec::new())
            })
        })
    }
}

/// The reason to hold a new call if the fork has left out an equal one of its source, in which a call with `reconcile`
/// stands. Unlike [`Run::guard_fork`], this also counts one that has not ended, or is in a started run.
pub(super) fn hold_for_source(
    record: &Workflow,
    new: &Request,
    requests: &[Option<Request>],
) -> Option<Divergence> {
    let known = &record.unfinished;
    let is_left_out = |id: &Arc<str>| {
        let is_withdrawn =
            |(_, call): (_, &CallState)| call.stage == Stage::Dormant && !call.is_lifted();
        record.find(id).is_none_or(is_withdrawn)
            && !requests.iter().flatten().any(|it| it.id == *id)
    };
    let is_held = new.kind != CallKind::Step
        && known.in_source(&new.id).is_none()
        && known
            .obstacles_in_source(Likeness::of(&new.id)?)
            .any(is_left_out);
    let waiver = is_held
        .then(|| waiver(&new.site))
        .filter(|it| !record.holds.waived.contains(it))?;
    let reason = format!(
        "this fork tried a new call of {}, but the run that was forked made an equal call, whose result the fork did \
         not keep. A step that must not run twice had begun inside that call. Find it with `crane runs show` on that \
         run, and check whether it had its effect. Answer \"repeat\" if it may run again, or \"fail\" to fail the \
         workflow",
        new.site.target
    );
    Some(new.held_without(Unmet::Missed(waiver), reason.into(), Vec::new()))
}

/// The key under which a person's `repeat` is remembered, so that the next attempt is not held again.
fn waiver(site: &CallSite) -> Arc<str> {
    format!(
        "left {} {}",
        site.target,
        site.name.as_deref().unwrap_or_default()
    )
    .into()
}
