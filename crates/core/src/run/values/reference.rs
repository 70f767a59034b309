//! The reference of a call, by which services outside know it.
//!
//! It hashes the reference of the step around the call, what tells the call from its siblings, and how often it was
//! undone or ordered again. Unlike the idempotency key, it depends neither on the round nor on the order of calls.

use sha2::{Digest as _, Sha256};

use crate::ids::{RunId, StepIndex};
use crate::payload::PayloadHash;
use crate::run::Run;
use crate::run::state::children::Identity;

impl Run {
    /// What the references of its calls are made from: its id, unless it has a seed from another run.
    pub fn reference_seed(&self) -> RunId {
        let given = self.accepted.as_ref().and_then(|it| it.reference_seed());
        given.unwrap_or(self.id)
    }

    /// The reference of a call that has started, in 32 hexadecimal digits. A function has that of its workflow.
    pub fn reference(&self, step: StepIndex) -> Option<String> {
        let around = self.parent_of(step).or(self.facts.graph.undone_by(step));
        let scope = match around {
            Some(around) => self.reference(around)?,
            None => self.reference_seed().to_string(),
        };
        if self.executor(step).is_body_of_parent() {
            return Some(scope);
        }
        let name = match self.recorded_call(step) {
            Some(call) => call.id.clone(),
            None => self.name_among_siblings(step, around)?.into(),
        };
        // SDKs compute the same for local calls.
        let hash = Sha256::digest(format!("{scope}/{name}/{}", self.repeats(step)));
        let digits = u128::from_be_bytes(*hash.first_chunk()?);
        Some(format!("{digits:032x}"))
    }

    /// The end of the address of a step that no function has asked for, and of a call also its input.
    fn name_among_siblings(&self, step: StepIndex, around: Option<StepIndex>) -> Option<String> {
        let (definition, state) = (self.definition(step)?, self.step(step)?);
        let before = around.map_or(0, |around| self.name_of(around).len());
        let mut name = self.address(step)?.as_str().get(before..)?.to_owned();
        if let Some(input) = state.input.as_ref().filter(|_| definition.is_call()) {
            let stored = input.reference().map(|payload| payload.hash);
            let hash = stored.unwrap_or_else(|| PayloadHash::of(input.as_str().as_bytes()));
            name += &format!(" {hash}");
            // Each turn of a poll is a call of its own, and a retry may count them anew.
            if definition.repeat.is_some() {
                let round = state.key_round.unwrap_or(self.round);
                name += &format!(" {round} {}", state.turns_before + state.turns);
            }
        }
        Some(name)
    }

    /// How often the reference of a step has changed.
    pub(in crate::run) fn repeats(&self, step: StepIndex) -> u32 {
        let doubts = &self.facts.calls.doubts;
        doubts.reference_changes(|| self.identity(step))
    }

    /// The fold of a step that was undone, or that a person has ordered again. It needs a new approval too.
    pub(in crate::run) fn renew_reference(&mut self, step: StepIndex) {
        self.lapse_approval(step);
        let identity = self.identity(step);
        self.facts.calls.doubts.change_reference(identity);
    }

    /// A function's call may become another step, and keeps its id.
    pub(in crate::run) fn identity(&self, step: StepIndex) -> Identity {
        match self.parent_of(step).zip(self.recorded_call(step)) {
            Some((workflow, call)) => (workflow, Some(call.id.clone())),
            None => (step, None),
        }
    }
}
