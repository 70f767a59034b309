//! Copies the *record* of a workflow (the calls that its function made, their outcomes, and its recorded values) from a
//! source run into its fork, before the function runs. The function then replays it like any other record: it gets the
//! outcomes in their original order, and a changed call that must not be repeated is held for a person. A *form* is the
//! step definition that a call refers to.
//!
//! ```text
//!   first batch           form_added ..., then call_remembered, run_remembered and any changes_remembered for each call
//!   the workflow begins   record_inherited, then call_added and step_kept for each call, then the function
//! ```
//!
//! A *local call* runs in the function's own process, and can make further calls. To *forget* a call is to leave it out
//! of the copy, so that it runs again.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Bound;
use std::sync::Arc;

use serde_json::json;

use super::Done;
use crate::event::{
    CallKind, Event, Guard, RecordedCall, Remembered, RememberedCall, RequestTerms,
};
use crate::ids::{Attempt, Seq, StepIndex, ToolName};
use crate::json::Json;
use crate::run::machine::context::Context;
use crate::run::state::workflows::{Changes, DrawnValue, Stage};
use crate::run::{Run, StepStatus};

/// A call or a value that a new fork takes over.
#[derive(Clone, Debug)]
pub(super) struct Inherited {
    call: RememberedCall,
    /// The text of the call's form, and its outcome; `None` for a value.
    outcome: Option<(Json, Done)>,
}

impl Inherited {
    /// The outcome, unless it is a value.
    pub(super) fn outcome_mut(&mut self) -> Option<&mut Remembered> {
        self.outcome.as_mut().map(|(_, outcome)| &mut outcome.step)
    }
}

/// Adds the events that copy these calls and values into a new fork. The forms get new numbers, since they may come
/// from several sources.
pub(super) fn note_records(cx: &mut Context<'_>, records: Vec<Inherited>) {
    let mut forms = HashMap::new();
    for Inherited { mut call, outcome } in records {
        let Some((form, outcome)) = outcome else {
            cx.note(Event::CallRemembered(Box::new(call)));
            continue;
        };
        let next = u32::try_from(forms.len()).unwrap_or(u32::MAX);
        call.call.form = *forms.entry(form.fingerprint()).or_insert_with(|| {
            cx.note(Event::FormAdded { form });
            next
        });
        cx.note(Event::CallRemembered(Box::new(call)));
        outcome.note(cx);
    }
}

impl Run {
    /// In the source: forgets the calls that a function made after the end of a call in `changed`. Returns the event of
    /// that end for each workflow.
    pub(super) fn forget_later_calls(
        &self,
        changed: &BTreeSet<StepIndex>,
        forgotten: &mut BTreeSet<StepIndex>,
    ) -> BTreeMap<StepIndex, Seq> {
        let mut cuts = BTreeMap::new();
        for (workflow, record) in &self.facts.workflows.all {
            let ended = record
                .calls
                .iter()
                .filter(|(step, call)| call.stage == Stage::Ended && changed.contains(step));
            if let Some(cut) = ended.map(|(_, call)| call.ended).min() {
                forgotten.extend(
                    record
                        .calls
                        .iter()
                        .filter(|(_, call)| call.added > cut)
                        .map(|(step, _)| step),
                );
                cuts.insert(*workflow, cut);
            }
        }
        cuts
    }

    /// In the source: a forgotten local call takes all calls inside it along, and a local call runs again if any call
    /// inside it does.
    pub(super) fn spread_over_callers(
        &self,
        changed: &mut BTreeSet<StepIndex>,
        forgotten: &mut BTreeSet<StepIndex>,
    ) {
        let callers = changed
            .iter()
            .chain(forgotten.iter())
            .flat_map(|step| self.callers(*step));
        let callers = Vec::from_iter(callers);
        forgotten.extend(self.calls_made_in(|step| forgotten.contains(&step)));
        changed.extend(callers);
    }

    /// In the source: whether a fork takes the outcome of this call.
    pub(super) fn is_inherited(&self, step: StepIndex) -> bool {
        let has_completed = self.status_of(step) == Some(StepStatus::Completed)
            && !self.facts.children.has_undone_itself(step);
        self.call_state(step).is_some() && (has_completed || self.is_failure_handled(step))
    }

    /// In the source: the record of a workflow, ordered by when its calls ended. It has the calls in `kept`, and the
    /// values that were recorded up to the event `cut`.
    pub(super) fn inherited_record(
        &self,
        workflow: StepIndex,
        kept: &BTreeSet<StepIndex>,
        cut: Option<Seq>,
    ) -> Vec<Inherited> {
        let is_attached = self
            .address(workflow)
            .is_some_and(|address| self.find(address.as_str()) == Some(workflow));
        let Some((record, key)) = self
            .record(workflow)
            .filter(|_| is_attached)
            .zip(self.record_key(workflow))
        else {
            return Vec::new();
        };
        let calls = record.calls.iter().filter(|(step, _)| kept.contains(step));
        let calls =
            calls.filter_map(|(step, call)| Some((call.ended, self.inherited_call(*step, kept)?)));
        let values = record
            .standing_values()
            .filter(|drawn| cut.is_none_or(|cut| drawn.seq <= cut));
        let all = BTreeMap::from_iter(
            calls.chain(values.map(|drawn| (drawn.seq, self.inherited_value(drawn)))),
        );
        let mut all = Vec::from_iter(all.into_values());
        if let Some(first) = all.first_mut() {
            first.call.key = Some(key);
        }
        all
    }

    pub(super) fn whole_value(&self, value: &Json) -> Json {
        self.payload(value).cloned().unwrap_or_else(Json::null)
    }

    /// The outcome of a call with its changes.
    pub(super) fn with_changes(&self, call: StepIndex, step: Remembered) -> Done {
        let changes = self.changes(call).map(|changes| Changes {
            paths: changes.paths.clone(),
            value: self.whole_value(&changes.value),
        });
        Done { step, changes }
    }

    /// Whether the step is a question that no longer holds any call back here, but would in a fork that knew only its
    /// outcome.
    fn is_settled_question(&self, step: StepIndex, kept: &BTreeSet<StepIndex>) -> bool {
        let question = self
            .call_state(step)
            .and_then(|call| call.question.as_ref());
        question.is_some_and(|question| question.is_dismissed)
            || self
                .settled_by(step)
                .is_some_and(|other| kept.contains(&other))
    }

    fn inherited_call(&self, step: StepIndex, kept: &BTreeSet<StepIndex>) -> Option<Inherited> {
        let (recorded, state) = (self.recorded_call(step)?, self.step(step)?);
        let (form, _) = self.plan.as_ref()?.form(recorded.form)?;
        let outcome = Remembered {
            source_step: self.address(step)?.as_str().into(),
            key: None,
            output: self
                .output(step)
                .map_or_else(Json::null, |output| self.whole_value(output)),
            error: state
                .error
                .clone()
                .filter(|_| state.status == StepStatus::Failed),
            is_summary: false,
            edited: None,
            child_end: None,
            child: None,
            items: None,
            from: Vec::new(),
            call: None,
        };
        let (input, terms) = match self.executor(step).stores_a_request() {
            true => self
                .inherited_request(step, kept)
                .map(|(input, terms)| (input, Some(terms)))?,
            false => (self.whole_value(&recorded.input), None),
        };
        let call = RememberedCall {
            key: None,
            call: RecordedCall {
                input,
                replaces: (self.is_settled_question(step, kept)).then(|| recorded.id.clone()),
                after: Seq(0),
                ..recorded.clone()
            },
            is_value: false,
            detail: self.error_detail(step).cloned(),
            terms,
            matches: self.matches_of(step).to_vec(),
        };
        Some(Inherited {
            call,
            outcome: Some((form.clone(), self.with_changes(step, outcome))),
        })
    }

    /// The input and the terms of a proxied model call. Requests share parts with earlier ones, so this copies in the
    /// parts that belong to calls that are not `kept`.
    fn inherited_request(
        &self,
        step: StepIndex,
        kept: &BTreeSet<StepIndex>,
    ) -> Option<(Json, Arc<RequestTerms>)> {
        let mut terms = self.proxy_around(step)?.requests.get(&step)?.terms.clone();
        let mut stored = self.stored_request(step)?;
        let is_lost = |id: &Arc<str>| {
            self.proxied_call(step, id)
                .is_none_or(|other| !kept.contains(&other))
        };
        stored.previous.take_if(|id| is_lost(id));
        let lacks_head = stored.head_of.take_if(|id| is_lost(id)).is_some();
        let lacks_base = stored.continues.take_if(|(id, _)| is_lost(id)).is_some();
        if lacks_head || lacks_base {
            let (mut whole, terms) = (self.whole_request(step)?, Arc::make_mut(&mut terms));
            let of_head = whole.times.remove_entry(&0);
            if lacks_head {
                (stored.head, terms.has_head) = (whole.head, true);
                stored.times.extend(of_head);
            }
            if lacks_base {
                stored.messages = whole.messages;
                stored.times.append(&mut whole.times);
                (terms.base, terms.shared, terms.links) = (None, 0, self.request_links(step));
                terms.times = (0..).zip(self.request_times(step)).collect();
            }
        }
        Some((stored.to_json(), terms))
    }

    fn inherited_value(&self, drawn: &DrawnValue) -> Inherited {
        let call = RecordedCall {
            id: drawn.id.clone(),
            parent: drawn.parent.clone(),
            kind: CallKind::Invalid,
            target: ToolName::new(""),
            name: None,
            step: "".into(),
            form: 0,
            guard: Guard::Ignored,
            input: self.whole_value(&drawn.value),
            undo: None,
            replaces: None,
            after: Seq(0),
        };
        Inherited {
            call: RememberedCall {
                key: None,
                call,
                is_value: true,
                detail: None,
                terms: None,
                matches: Vec::new(),
            },
            outcome: None,
        }
    }

    /// The hash by which a workflow recognizes the record of its source. Its input is left out: with another one, the
    /// calls that stay the same are still kept.
    pub(super) fn record_key(&self, workflow: StepIndex) -> Option<u128> {
        let work = json!([
            "record",
            self.tool(workflow)?,
            self.items_around(workflow),
            self.turns_around(workflow)
        ]);
        self.key_at(workflow, work)
    }

    /// In the fork: lets a workflow that has begun take over the next part of its record. Returns whether there is one.
    pub(in crate::run) fn inherit_next(&self, cx: &mut Context<'_>, workflow: StepIndex) -> bool {
        let record = self.record(workflow).filter(|record| record.code.is_none());
        let Some((memory, record)) = self.facts.memory.as_ref().zip(record) else {
            return false;
        };
        let Some((source, next)) = record
            .inherits
            .and_then(|seq| memory.calls.get_key_value(&seq))
        else {
            let key = self
                .record_key(workflow)
                .filter(|_| record.ids.is_empty() && record.calls.is_empty());
            let found = key.and_then(|key| {
                memory
                    .records
                    .range((key, Seq(0))..=(key, Seq(u64::MAX)))
                    .next()
            });
            cx.decision.events.extend(found.map(|(_, source)| {
                self.about(workflow, Event::RecordInherited { source: *source })
            }));
            return found.is_some();
        };
        let call = next.call.clone();
        if next.is_value {
            let RecordedCall {
                id,
                parent,
                input: value,
                ..
            } = call;
            cx.note(self.about(workflow, Event::ValueRecorded { id, parent, value }));
        } else {
            let kept = Event::StepKept {
                input: Json::null(),
                source: source.next(),
            };
            cx.note(self.about(workflow, Event::CallAdded(Arc::new(call))));
            cx.note(kept.of(StepIndex::from_position(self.steps.len()), Attempt(0)));
        }
        true
    }

    /// The fold of `call_remembered`.
    pub(in crate::run) fn remember_call(&mut self, event: Seq, call: &RememberedCall) {
        if let Some(memory) = &mut self.facts.memory {
            memory.records.extend(call.key.map(|key| (key, event)));
            memory.calls.insert(event, call.clone());
            let is_left = call.is_value && call.call.kind != CallKind::Invalid;
            if let Some(key) = call.key.filter(|_| is_left) {
                memory.left.entry(key).or_default().push(call.call.clone());
            }
            // The input counts against the run's size only when the call is added, so that a fork has as much room as
            // its source had.
            self.facts.bytes -= call.call.input.as_str().len();
        }
    }

    /// The fold of `record_inherited`. One record of the source stands for one workflow.
    pub(in crate::run) fn inherit_record(&mut self, workflow: StepIndex, source: Seq) {
        if let Some(memory) = &mut self.facts.memory
            && let Some(key) = memory.calls.get(&source).and_then(|first| first.key)
        {
            memory.records.remove(&(key, source));
        }
        if let Some(record) = self.record_mut(workflow) {
            record.inherits = Some(source);
        }
    }

    /// The fold of a call or value that was taken over, if the workflow takes any. Returns what is remembered of it.
    pub(in crate::run) fn take_inherited(&mut self, workflow: StepIndex) -> Option<RememberedCall> {
        let taken = self
            .record(workflow)
            .filter(|record| record.code.is_none())?
            .inherits?;
        let calls = &self.facts.memory.as_ref()?.calls;
        let found = calls.get(&taken)?.clone();
        let next = calls
            .range((Bound::Excluded(taken), Bound::Unbounded))
            .next();
        let next = next
            .filter(|(_, call)| call.key.is_none())
            .map(|(seq, _)| *seq);
        self.record_mut(workflow)?.inherits = next;
        Some(found)
    }
}
