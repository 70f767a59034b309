//! What holds of the at-most-once calls of every journal: their states follow the transition table, and each doubt is in
//! a list.

use std::collections::BTreeSet;

use strum::VariantArray;

use super::*;
use crate::run::effects::transitions::Change;
use crate::run::{EffectState, Safeguard};

/// The check takes time with the square of a run's length, so it leaves out the few runs with more steps than this.
const MOST_STEPS: usize = 100;

fn is_transition(before: EffectState, after: EffectState) -> bool {
    let mut changes = Change::VARIANTS.iter();
    before == after || changes.any(|change| before.after(*change) == Some(after))
}

impl Bench {
    #[track_caller]
    pub(super) fn check_effects(&self) {
        let steps = (0..self.run.steps.len()).map(StepIndex::from_position);
        let calls =
            Vec::from_iter(steps.filter(|it| self.run.safeguard(*it) >= Safeguard::AtMostOnce));
        if calls.is_empty() || self.run.steps.len() > MOST_STEPS || !self.run.mode().has_effects() {
            return;
        }
        let mut run = Run::empty(self.run.id);
        let mut states = vec![EffectState::NotBegun; calls.len()];
        // The calls that a retry has reopened while an earlier effect could still be undone.
        let mut owing = BTreeSet::new();
        for record in &self.records {
            run.apply(record).unwrap();
            for (call, before) in calls.iter().zip(&mut states) {
                let after = run.effect_state(*call);
                let is_once = run.safeguard(*call) >= Safeguard::AtMostOnce;
                let about = || {
                    format!(
                        "{} at {} {}",
                        run.name_of(*call),
                        record.seq,
                        record.event.name()
                    )
                };
                assert!(
                    !is_once || is_transition(*before, after),
                    "{before:?} to {after:?}: {}",
                    about()
                );
                assert!(
                    !is_once
                        || before.after(Change::UndoReopened) != Some(after)
                        || owing.contains(call) && run.last_attempt(*call) > Attempt(0),
                    "undone without an earlier effect: {}",
                    about()
                );
                match after {
                    EffectState::Undone => _ = owing.remove(call),
                    EffectState::NotBegun | EffectState::Running => {
                        owing.extend(before.after(Change::Undo).map(|_| *call));
                    }
                    _ => {}
                }
                let is_listed = || {
                    let lists = run.calls_in_doubt().chain(run.unknown_calls());
                    lists.chain(run.possible_effects()).any(|it| it == *call)
                };
                assert!(
                    !is_once || !after.is_in_doubt() || is_listed(),
                    "{after:?} is in no list: {}",
                    about()
                );
                *before = after;
            }
        }
    }
}

#[test]
fn a_result_is_never_in_doubt_again_and_an_open_doubt_is_neither_undone_nor_reopened() {
    let open = EffectState::InDoubt(crate::run::Doubted::Open);
    assert!(is_transition(EffectState::Running, open) && is_transition(open, EffectState::Done));
    assert!(!is_transition(EffectState::Done, open));
    assert!(
        !is_transition(open, EffectState::Undone) && !is_transition(open, EffectState::NotBegun)
    );
}
