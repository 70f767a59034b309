//! Computes a call's *reference*: the stable id by which outside services know the call. If a payment times out, for
//! example, its `reconcile` function can search for it under this id.
//!
//! The reference must therefore stay the same across attempts and retries of the run, and change only when the call is
//! meant to happen a second time. It is a hash of three things: the reference of the enclosing step, a name that
//! distinguishes the call from its siblings, and how often the call was undone or a person ordered it again. Unlike the
//! idempotency key, it depends neither on the round (which each retry of the run increases) nor on the order of calls.

use sha2::{Digest as _, Sha256};

use crate::ids::{RunId, StepIndex};
use crate::payload::PayloadHash;
use crate::run::Run;
use crate::run::state::children::Identity;

impl Run {
    /// The seed of all references in this run: the run's id, unless it was given a seed from another run.
    pub fn reference_seed(&self) -> RunId {
        let given = self.accepted.as_ref().and_then(|it| it.reference_seed());
        given.unwrap_or(self.id)
    }

    /// The reference of a call that has started, in 32 hexadecimal digits. A function has the reference of its
    /// workflow.
    pub fn reference(&self, step: StepIndex) -> Option<String> {
        let scope = match self.scope_of_reference(step) {
            Some(around) => self.reference(around)?,
            None => self.reference_seed().to_string(),
        };
        self.reference_in(&scope, step, self.repeats(step))
    }

    /// The reference of a step, and those that it had before it or a step around it got a new one.
    pub(in crate::run) fn references_so_far(&self, step: StepIndex) -> Vec<String> {
        let scopes = match self.scope_of_reference(step) {
            Some(around) => self.references_so_far(around),
            None => vec![self.reference_seed().to_string()],
        };
        let in_scope = |scope| {
            (0..=self.repeats(step))
                .filter_map(move |repeats| self.reference_in(scope, step, repeats))
        };
        scopes
            .iter()
            .map(String::as_str)
            .flat_map(in_scope)
            .collect()
    }

    /// The step from whose reference that of `step` is derived. An undo has no parent in the graph, and takes the step
    /// that it undoes.
    fn scope_of_reference(&self, step: StepIndex) -> Option<StepIndex> {
        self.parent_of(step).or(self.facts.graph.undone_by(step))
    }

    /// The reference of a step under the reference `scope`, after so many changes of its own.
    fn reference_in(&self, scope: &str, step: StepIndex, repeats: u32) -> Option<String> {
        if self.executor(step).is_body_of_parent() {
            return Some(scope.to_owned());
        }
        let name = match self.recorded_call(step) {
            Some(call) => call.id.clone(),
            None => (self.name_among_siblings(step, self.scope_of_reference(step))?).into(),
        };
        // The SDKs compute the same hash for the calls that run in a function's own process, so this format must match
        // theirs.
        let hash = Sha256::digest(format!("{scope}/{name}/{repeats}"));
        let digits = u128::from_be_bytes(*hash.first_chunk()?);
        Some(format!("{digits:032x}"))
    }

    /// Names a step that is not a function's call: the last part of its address and, for a call, also the hash of its
    /// input.
    fn name_among_siblings(&self, step: StepIndex, around: Option<StepIndex>) -> Option<String> {
        let (definition, state) = (self.definition(step)?, self.step(step)?);
        let before = around.map_or(0, |around| self.name_of(around).len());
        let mut name = self.address(step)?.as_str().get(before..)?.to_owned();
        if let Some(input) = state.input.as_ref().filter(|_| definition.is_call()) {
            // A payload's reference has the hash of its text, so the name is the same whether or not the input is
            // stored apart.
            let stored = input.reference().map(|payload| payload.hash);
            let hash = stored.unwrap_or_else(|| PayloadHash::of(input.as_str().as_bytes()));
            name += &format!(" {hash}");
            // Each iteration of a poll is a call of its own, and needs its own reference. A retry may number the
            // iterations from the start again, so the round is included too.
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

    /// Gives a step a new reference after it was undone, or a person ordered it again. The step then needs a new
    /// approval too.
    pub(in crate::run) fn renew_reference(&mut self, step: StepIndex) {
        self.lapse_approval(step);
        let identity = self.identity(step);
        self.facts.calls.doubts.change_reference(identity);
    }

    /// The key under which changes of a reference are counted. A function's call goes by its id, since it may move to
    /// another step.
    pub(in crate::run) fn identity(&self, step: StepIndex) -> Identity {
        match self.parent_of(step).zip(self.recorded_call(step)) {
            Some((workflow, call)) => (workflow, Some(call.id.clone())),
            None => (step, None),
        }
    }
}
