//! What becomes known about a call after it has [ended in doubt](super::ended).
//!
//! Its run may have ended too, and then takes no events. So the store keeps a list of [`DoubtRecord`]s beside the run.
//! Whoever reads the run, or is about to send it a command that depends on them, lets it [learn](Run::learn) that list.
//! From then on the run answers all questions as if the records were events. As soon as it is open, it makes them so.
//!
//! ```text
//!   an answer, a look-up ──> record beside the run ──> Run::learn ──┬──> a reader's lists and guards
//!                                                                   └──> the run is open ──> call_settled_late, ...
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::event::{AddedEvent, Record, Settled};
use crate::ids::{Address, Attempt, StepIndex};
use crate::json::Json;
use crate::run::Run;
use crate::run::machine::context::Context;
use crate::time::Timestamp;
use crate::workflow::present;

/// One fact about an attempt that has ended in doubt. It is stored as JSON.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DoubtRecord {
    /// It is no longer in doubt.
    Settled(LateSettlement),
    /// A look-up has not settled it.
    LookedUp(Address, Attempt, LateFinding),
    /// A person has ordered the undos of the run, but has not agreed to that of this call.
    UndoWithheld(Address, Attempt),
    /// A person has agreed to it after all.
    UndoAllowed(Address, Attempt),
}

/// What has become of a call that had ended in doubt.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LateSettlement {
    /// The call.
    pub step: Address,
    /// Its attempt.
    pub attempt: Attempt,
    /// What has settled it.
    pub how: Settled,
    /// Its output, if it was done.
    #[serde(
        default,
        deserialize_with = "present",
        skip_serializing_if = "Option::is_none"
    )]
    pub output: Option<Json>,
    /// The person or token, if it has a name.
    pub by: Option<Arc<str>>,
    /// When it was settled.
    pub at: Timestamp,
    /// What the person has written, or the reason that the look-up has given.
    pub comment: Option<Arc<str>>,
}

/// The result of a look-up that leaves an ended call in doubt.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LateFinding {
    /// The look-up has found this output. It may belong to a later run for the same business key.
    Found(Json),
    /// Why the look-up has found nothing.
    Problem(Arc<str>),
}

/// An output that a look-up has found for a call which has ended in doubt.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FoundResult {
    /// The call.
    pub step: Address,
    /// Its attempt.
    pub attempt: Attempt,
    /// The output.
    pub output: Json,
}

impl From<FoundResult> for DoubtRecord {
    fn from(found: FoundResult) -> Self {
        Self::LookedUp(found.step, found.attempt, LateFinding::Found(found.output))
    }
}

/// The sum of the records about one attempt.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct Aftermath {
    pub(super) settlement: Option<LateSettlement>,
    pub(super) is_undo_withheld: bool,
    /// The output that a look-up has last found.
    pub(super) found: Option<Json>,
    pub(super) last_finding: Option<LateFinding>,
    /// How many findings are stored.
    pub(super) findings: usize,
}

/// The attempts about which there are records.
pub(in crate::run) type Aftermaths = BTreeMap<(StepIndex, Attempt), Aftermath>;

impl Run {
    /// Gives the run all records that are stored beside it, the oldest first.
    #[doc(hidden)]
    pub fn learn(&mut self, records: impl IntoIterator<Item = DoubtRecord>) {
        let mut learned = Aftermaths::new();
        for record in records {
            let (address, attempt) = match &record {
                DoubtRecord::Settled(settlement) => (&settlement.step, settlement.attempt),
                DoubtRecord::LookedUp(step, attempt, _)
                | DoubtRecord::UndoWithheld(step, attempt)
                | DoubtRecord::UndoAllowed(step, attempt) => (step, *attempt),
            };
            let Some(step) = self.find(address.as_str()) else {
                continue;
            };
            let known = learned.entry((step, attempt)).or_default();
            match record {
                DoubtRecord::Settled(settlement) => known.settlement = Some(settlement),
                DoubtRecord::LookedUp(_, _, finding) => {
                    if let LateFinding::Found(output) = &finding {
                        known.found = Some(output.clone());
                    }
                    known.last_finding = Some(finding);
                    known.findings += 1;
                }
                DoubtRecord::UndoWithheld(..) => known.is_undo_withheld = true,
                DoubtRecord::UndoAllowed(..) => known.is_undo_withheld = false,
            }
        }
        self.live.aftermaths = (!learned.is_empty()).then(|| Box::new(learned));
    }

    /// What the run has learned about the last attempt of a call.
    pub(super) fn learned(&self, step: StepIndex) -> Option<&Aftermath> {
        let learned = self.live.aftermaths.as_ref()?;
        learned.get(&(step, self.last_attempt(step)))
    }

    /// What its events say about that attempt.
    pub(super) fn recorded(&self, step: StepIndex) -> Option<&Aftermath> {
        let recorded = &self.facts.calls.doubts.aftermaths;
        recorded.get(&(step, self.last_attempt(step)))
    }

    /// What has settled the last attempt of a call after its end.
    #[doc(hidden)]
    pub fn late_settlement(&self, step: StepIndex) -> Option<&LateSettlement> {
        let mut known = self.learned(step).into_iter().chain(self.recorded(step));
        known.find_map(|known| known.settlement.as_ref())
    }

    /// The late settlements of all attempts, in the order of their calls.
    #[doc(hidden)]
    pub fn late_settlements(&self) -> BTreeMap<(StepIndex, Attempt), &LateSettlement> {
        let learned = self.live.aftermaths.as_deref().into_iter().flatten();
        let all = self.facts.calls.doubts.aftermaths.iter().chain(learned);
        all.filter_map(|(attempt, known)| Some((*attempt, known.settlement.as_ref()?)))
            .collect()
    }

    /// The output of a call that has ended without one, and was then settled as done.
    pub(in crate::run) fn settled_output(&self, step: StepIndex) -> Option<&Json> {
        self.late_settlement(step)?.output.as_ref()
    }

    /// The settlement of a call's last attempt, if the run has learned it and has no event for it yet.
    pub(super) fn unrecorded_settlement(&self, step: StepIndex) -> Option<&LateSettlement> {
        let learned = self.learned(step)?.settlement.as_ref()?;
        let recorded = self.recorded(step).and_then(|it| it.settlement.as_ref());
        (recorded.map(|it| it.how) != Some(learned.how)).then_some(learned)
    }

    /// Whether the undo of a call needs a person's yes for as long as that call is in doubt.
    #[doc(hidden)]
    pub fn is_undo_withheld(&self, step: StepIndex) -> bool {
        let known = self.learned(step).or(self.recorded(step));
        known.is_some_and(|known| known.is_undo_withheld)
    }
}

/// Turns what an open run has learned into events, so that it still knows after it is loaded again. Findings decide
/// nothing, and need none.
pub(in crate::run) fn record_learned(run: &mut Run, cx: &mut Context<'_>) {
    let Some(learned) = run.live.aftermaths.as_deref() else {
        return;
    };
    if run.status().is_ended() {
        return;
    }
    for (&(step, attempt), known) in learned {
        if attempt != run.last_attempt(step) {
            continue;
        }
        if let Some(settlement) = run.unrecorded_settlement(step) {
            let event = AddedEvent::CallSettledLate {
                how: settlement.how,
                output: settlement.output.clone(),
                comment: settlement.comment.clone(),
                settled_at: settlement.at,
            };
            let mut fact = run.added(step, event);
            fact.by.clone_from(&settlement.by);
            cx.note(fact);
        }
        let was_withheld = run.recorded(step).is_some_and(|it| it.is_undo_withheld);
        match (was_withheld, known.is_undo_withheld) {
            (false, true) => cx.note(run.added(step, AddedEvent::UndoWithheld {})),
            (true, false) => cx.note(run.added(step, AddedEvent::UndoAllowed {})),
            (false, false) | (true, true) => {}
        }
    }
    if run.commit(cx) {
        run.live.aftermaths = None;
    }
}

/// The fold of `call_settled_late`, `undo_withheld` and `undo_allowed`. None of them changes the call's step, so neither
/// a replay nor a client that skips them sees any difference.
pub(in crate::run) fn fold_aftermath(run: &mut Run, addition: AddedEvent, record: &Record) {
    let (step, attempt) = record.step.unwrap_or_default();
    let Some(address) = run.address(step) else {
        return;
    };
    let aftermaths = &mut run.facts.calls.doubts.aftermaths;
    let known = aftermaths.entry((step, attempt)).or_default();
    match addition {
        AddedEvent::CallSettledLate {
            how,
            output,
            comment,
            settled_at,
        } => {
            known.settlement = Some(LateSettlement {
                step: address,
                attempt,
                how,
                output,
                by: record.by.clone(),
                at: settled_at,
                comment,
            });
        }
        other => known.is_undo_withheld = other == AddedEvent::UndoWithheld {},
    }
}
