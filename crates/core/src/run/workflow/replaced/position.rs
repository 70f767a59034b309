//! Finds the results that a person was asked about, and that a replay has replaced with different ones.
//!
//! The node cannot see which values went into a question. So it assumes that a question is *about* every result that
//! existed when it was asked, unless a note in the record says that the function had not used that result. In this
//! example, new code has changed the input of `draft`:
//!
//! ```text
//!   draft.1      ended before the question, and the replay does not make it: the old result
//!   approval.1   the question, which the replay has reached
//!   draft.2      made by the replay on its way to the question, and noted as `Ahead`: the new result
//! ```
//!
//! If the two results differ, `draft.2` has replaced `draft.1`. To see that, one must know which calls the attempt has
//! made so far, which is its *position*. For ordinary calls, the SDK lists the *unreached* ones in its messages. It
//! does not see requests to the model proxy, so for those the proxy's *claims* say which recorded answers were used.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use serde_json::{Value, json};

use crate::event::{CallSite, Note, RecordedCall};
use crate::ids::{Seq, StepIndex};
use crate::json::Json;
use crate::proxy::StoredAnswer;
use crate::run::state::subjects::Asked;
use crate::run::state::workflows::{Stage, Workflow};
use crate::run::{Run, StepStatus};

/// The progress of a function's attempt through its record, at one moment.
pub(in crate::run::workflow) struct Position<'r> {
    pub(super) run: &'r Run,
    pub(super) record: &'r Workflow,
    workflow: StepIndex,
    /// The recorded calls that the attempt has not made.
    unreached: BTreeSet<StepIndex>,
    /// The cache of the method `unused`.
    unused: OnceCell<BTreeSet<StepIndex>>,
    /// The questions for which no replaced result was found.
    clean: RefCell<Vec<StepIndex>>,
}

/// A group of replaced results with one target and label: the `old` ones that the question was about, and the `new`
/// ones that the function has instead.
pub(in crate::run::workflow) struct Replacement {
    pub(super) question: StepIndex,
    pub(super) old: Vec<StepIndex>,
    pub(super) new: Vec<StepIndex>,
}

impl<'r> Position<'r> {
    /// The position of a function when it sends an entry. The replay of an evaluation has none, since it asks nobody.
    pub(super) fn of(run: &'r Run, workflow: StepIndex, unreached: &[Arc<str>]) -> Option<Self> {
        let record = run.record(workflow).filter(|_| !run.is_replay())?;
        let unreached = unreached.iter().filter_map(|id| Some(record.find(id)?.0));
        Some(Self {
            run,
            record,
            workflow,
            unreached: unreached.collect(),
            unused: OnceCell::new(),
            clean: RefCell::default(),
        })
    }

    /// The position of a function when it sends a request to a model. Returns `None` if no recorded question can still
    /// be ahead of it.
    pub(in crate::run::workflow) fn of_request(run: &'r Run, workflow: StepIndex) -> Option<Self> {
        let mut position = Self::of(run, workflow, &[])?;
        let (record, passed) = (position.record, run.live.functions.passed.get(&workflow));
        // A request brings no list of unreached calls. So every question from an earlier attempt counts as unreached,
        // unless the SDK has reported that the replay passed it.
        let ahead = record.subjects.questions.iter().filter(|(step, asked)| {
            asked.last < record.versions.own.0 && passed.is_none_or(|all| !all.contains(step))
        });
        position.unreached.extend(ahead.map(|(step, _)| step));
        // For the same reason, every result before the last of those questions counts as unused, except for the model
        // answers that this attempt has claimed.
        let earlier = record.calls.range(..*position.unreached.last()?);
        let earlier = earlier
            .map(|(step, _)| *step)
            .filter(|step| position.is_result(*step));
        let unused = earlier.filter(|step| !position.is_claimed(*step));
        position.unused = BTreeSet::from_iter(unused).into();
        Some(position)
    }

    /// Whether this actor has seen all requests of the attempt, and so knows which answers it has used.
    pub(super) fn is_known(&self) -> bool {
        let claims = self.run.live.requests.claims.get(&self.workflow);
        self.run.occasion(self.workflow, None).0 == Seq(0)
            || claims.is_some_and(|it| it.is_complete)
    }

    pub(super) fn is_ended(&self, step: StepIndex) -> bool {
        (self.record.calls.get(&step)).is_some_and(|call| call.stage == Stage::Ended)
    }

    /// Whether a call has a result that a question can be about. Of the waits, only an `ask` has one: the person's
    /// answer.
    fn is_result(&self, step: StepIndex) -> bool {
        match self.run.is_proxied(step) {
            true => self.run.status_of(step) == Some(StepStatus::Completed),
            false => self.is_ended(step) && (!self.run.is_wait(step) || self.run.is_ask(step)),
        }
    }

    /// Whether a model request of this attempt has got the answer of this proxied call.
    fn is_claimed(&self, step: StepIndex) -> bool {
        let (run, proxy) = (self.run, self.record.proxy.as_deref());
        let request = proxy.and_then(|proxy| proxy.requests.get(&step));
        request
            .zip(run.recorded_call(step))
            .is_some_and(|(request, call)| {
                let occasion = run.occasion(self.workflow, call.parent.as_deref());
                let claims = run.live.requests.claims.get(&self.workflow);
                let own = claims.and_then(|claims| claims.callers.get(&call.parent));
                // Either this execution of the caller sent the request itself, or it took the recorded answer.
                occasion.0 != Seq(0) && request.asked == occasion
                    || own
                        .is_some_and(|own| own.occasion == occasion && !own.unused.contains(&step))
            })
    }

    /// Whether the attempt has made a call. A local call that has ended returns its recorded result, so reaching it
    /// counts as reaching all calls inside it.
    fn is_reached(&self, step: StepIndex) -> bool {
        let callers = || self.run.callers(step);
        let is_made = || {
            callers().all(|caller| self.record.running.contains(&caller))
                && (!self.run.is_proxied(step) || self.is_claimed(step))
        };
        !callers()
            .chain([step])
            .any(|step| self.unreached.contains(&step))
            && (callers().any(|caller| self.is_ended(caller)) || is_made())
    }

    /// The results that the attempt has not used.
    fn unused(&self) -> &BTreeSet<StepIndex> {
        self.unused.get_or_init(|| {
            let proxy = self.record.proxy.iter().filter(|_| self.is_known());
            let calls = proxy
                .flat_map(|proxy| proxy.requests.keys())
                .chain(&self.unreached);
            let results = calls.copied().filter(|step| self.is_result(*step));
            results.filter(|step| !self.is_reached(*step)).collect()
        })
    }

    /// The calls that have a note in the record, and whose results the attempt has used. Only these can be new
    /// results.
    fn noted(&self) -> impl Iterator<Item = StepIndex> {
        let noted = self.record.subjects.usage.keys();
        let noted = noted.filter_map(|id| self.record.any_call(id));
        noted.filter(|step| self.is_result(*step) && self.is_reached(*step))
    }

    /// The questions that the function has reached, and that a person has answered or may still answer. An expired
    /// approval counts if its default is yes. A question is left out if an earlier entry found none of its results
    /// replaced.
    pub(super) fn questions(&self) -> impl Iterator<Item = StepIndex> {
        let run = self.run;
        let counts = move |step: &StepIndex| match run.status_of(*step) {
            _ if run
                .call_state(*step)
                .is_none_or(|it| it.stage == Stage::Dormant) =>
            {
                false
            }
            _ if !run.is_wait(*step) => self.is_asking(*step),
            Some(StepStatus::Completed) => run.is_ask(*step) || run.is_granted(*step),
            Some(StepStatus::Failed) => run.is_rejected(*step),
            _ => run.guarded_question(*step).is_some(),
        };
        let known = run.live.functions.unreplaced.get(&self.workflow);
        let questions = self.record.subjects.questions.keys().copied();
        let questions =
            questions.filter(move |step| known.is_none_or(|known| !known.contains(step)));
        questions
            .filter(|step| self.is_reached(*step))
            .filter(counts)
    }

    /// Whether a person was asked in a call. That is assumed of a failed workflow whose record is in another run.
    fn is_asking(&self, step: StepIndex) -> bool {
        let call = self.run.recorded_call(step);
        call.is_some_and(|call| self.record.subjects.asking.contains(&call.id))
            || self.run.status_of(step) == Some(StepStatus::Failed)
                && (self.run.child(step).is_some() || self.run.is_kept(step))
    }

    /// The questions that were checked and had no replaced result, so that they need no further check in this attempt.
    pub(super) fn into_unreplaced(self) -> Vec<StepIndex> {
        let clean = self.clean.take();
        let mut noted =
            (self.record.subjects.usage.keys()).filter_map(|id| self.record.any_call(id));
        // A noted call that is still open may yet end with a different result, so no question is safe until then.
        let is_open = |step| self.run.status_of(step).is_some_and(|it| !it.is_ended());
        if clean.is_empty() || noted.any(is_open) {
            Vec::new()
        } else {
            clean
        }
    }

    fn asked(&self, question: StepIndex) -> Option<&'r Asked> {
        self.record.subjects.questions.get(&question)
    }

    /// Whether the question was last asked by another code version than the present one, or in the source of a fork.
    pub(super) fn is_of_other_code(&self, question: StepIndex) -> bool {
        let by = self.asked(question).and_then(|asked| asked.by.as_ref());
        by != Some(&self.record.versions.latest)
    }

    /// Whether a question was about the result of the call `step`; `None` if the call ended only after the question
    /// was asked.
    fn was_about(&self, question: StepIndex, step: StepIndex) -> Option<bool> {
        let at = self.asked(question)?.last;
        let id = &self.run.recorded_call(step)?.id;
        (self.record.calls.get(&step)?.ended < at).then(|| !self.record.subjects.was_unused(id, at))
    }

    /// Whether a replay made the call `step` on its way to `question` or to an earlier question. Such a call is later
    /// in the record than the question, but comes before it in the code.
    pub(super) fn is_ahead(&self, step: StepIndex, question: StepIndex) -> bool {
        let is_ahead = || {
            let usage = self
                .record
                .subjects
                .usage
                .get(&self.run.recorded_call(step)?.id)?;
            let (next, _) = self.record.find(usage.ahead_of.as_ref()?)?;
            Some(self.asked(next)?.first <= self.asked(question)?.first)
        };
        is_ahead() == Some(true)
    }

    /// The results that a question was about and that the attempt has replaced, in groups by target and label, with
    /// the oldest group first.
    pub(super) fn replacements(&self, question: StepIndex) -> Vec<Replacement> {
        let (run, kept) = (self.run, &self.record.subjects.kept);
        // A result is new if the function has it at the question, but the question was not about it. Nothing is new
        // inside a local call that returns its old result because a person answered `keep`.
        let is_new = |step: &StepIndex| match self.was_about(question, *step) {
            _ if run.callers(*step).any(|caller| kept.contains_key(&caller)) => false,
            Some(was_about) => !was_about,
            None => self.is_ahead(*step, question),
        };
        let site = |step| {
            run.recorded_call(step)
                .map(|call| (&call.target, &call.name))
        };
        // Each target and label gets a pair of lists, the old results and the new ones. Collect the new ones first:
        // without any, there is no need to compute the unused results.
        let mut sites = BTreeMap::<_, (Vec<_>, Vec<_>)>::new();
        for step in BTreeSet::from_iter(self.noted().filter(is_new)) {
            sites.entry(site(step)).or_default().1.push(step);
        }
        for step in (!sites.is_empty())
            .then(|| self.unused())
            .into_iter()
            .flatten()
        {
            if let Some((old, new)) = sites.get_mut(&site(*step))
                && self.was_about(question, *step) == Some(true)
            {
                // After `keep`, a new call returns this very result, so the two cancel out.
                match new.iter().position(|new| kept.get(new) == Some(step)) {
                    Some(at) => _ = new.remove(at),
                    None => old.push(*step),
                }
            }
        }
        // A new call that got the same result as the old one has changed nothing that the person saw.
        let found = sites
            .into_values()
            .filter(|(old, new)| self.differ(old, new));
        let mut found = Vec::from_iter(found.map(|(old, new)| Replacement { question, old, new }));
        found.sort_by_key(|found| found.old.first().copied());
        self.clean
            .borrow_mut()
            .extend(found.is_empty().then_some(question));
        found
    }

    /// Whether the new results differ from the old ones. Lists of equal length are compared pair by pair. Otherwise
    /// there is no telling which belong together, so the results count as unchanged only if all of them are equal.
    fn differ(&self, old: &[StepIndex], new: &[StepIndex]) -> bool {
        let differ =
            |(one, other): (&StepIndex, &StepIndex)| self.content(*one) != self.content(*other);
        match (old.first(), new.len()) {
            (None, _) | (_, 0) => false,
            (_, count) if count == old.len() => old.iter().zip(new).any(differ),
            (Some(first), _) => old.iter().chain(new).any(|other| differ((first, other))),
        }
    }

    /// What the function gets from a call, in a form that can be compared. A proxied answer is reduced to its text and
    /// tool calls, since its ids and token counts differ each time. A value that is stored as a payload is known only
    /// by its hash.
    fn content(&self, step: StepIndex) -> Value {
        let (run, step) = (self.run, self.record.answering(step));
        let read = |value: &Json| match value.reference() {
            Some(_) => json!(value.as_str()),
            None => value.to_value(),
        };
        if let Some(reply) = self.reply(step) {
            return reply;
        }
        let output = run.output(step).map(read);
        let error = run
            .step(step)
            .filter(|state| state.status == StepStatus::Failed);
        let error = error.and_then(|state| Some(&state.error.as_ref()?.message));
        json!([output, error, run.changes(step).map(|it| read(&it.value))])
    }

    /// The text and the tool calls in the answer of a proxied call.
    fn reply(&self, step: StepIndex) -> Option<Value> {
        let output = self
            .run
            .output(step)
            .filter(|_| self.run.is_proxied(step))?;
        let answer = StoredAnswer::read(output)?;
        let claims = self.run.live.requests.claims.get(&self.workflow)?;
        let replies = claims.routes.iter();
        let mut replies = replies.filter_map(|(route, wire)| wire.said(route, &answer));
        let reply = replies.find(|reply| !reply.text.is_empty() || !reply.calls.is_empty())?;
        let calls = reply.calls.iter().map(|call| [&call.name, &call.arguments]);
        Some(json!([reply.text, Vec::from_iter(calls)]))
    }

    /// Pairs the calls of a replacement for the answer `keep`. Returns the old calls and all new calls; each old call
    /// would give its result to the new call at the same index. The list of old calls is empty if `keep` is
    /// impossible.
    pub(super) fn pairs(&self, found: &Replacement) -> (Vec<StepIndex>, Vec<StepIndex>) {
        let proxy = self.record.proxy.as_deref();
        // Of model requests, only those with the fewest messages are paired. The later requests of a conversation
        // follow from its first answer, and are paired when a replay comes to them.
        let length = |step: &StepIndex| Some(proxy?.requests.get(step)?.messages());
        let [(mut old, _), (mut new, later)] = [&found.old, &found.new].map(|calls| {
            let least = calls.iter().map(length).min();
            let calls = calls.iter().copied();
            calls.partition::<Vec<_>, _>(|step| Some(length(step)) == least)
        });
        let kinds =
            |calls: &[StepIndex]| Vec::from_iter(calls.iter().map(|it| self.run.is_proxied(*it)));
        let was_asked = |question: &StepIndex| {
            self.is_asking(*question)
                && new
                    .iter()
                    .any(|it| self.was_about(*question, *it) == Some(true))
        };
        let is_inside_ended_call =
            |step: &StepIndex| self.run.callers(*step).any(|it| self.is_ended(it));
        // `keep` is impossible if the pairing is ambiguous, because the lists do not correspond or their order depends
        // on timing. It is also too late if a local call has already returned with a new result, or if a person was
        // asked about one.
        if kinds(&old) != kinds(&new)
            || old.len() > 1
                && [&old, &new]
                    .into_iter()
                    .any(|calls| self.had_branches(calls))
            || new.iter().any(is_inside_ended_call)
            || self.record.subjects.questions.keys().any(was_asked)
        {
            old.clear();
        }
        new.extend(later);
        (old, new)
    }

    /// Whether another call ran concurrently with one of these, and ended before the last of them. Their order then
    /// depends on timing.
    fn had_branches(&self, steps: &[StepIndex]) -> bool {
        let (run, calls) = (self.run, &self.record.calls);
        let own = || steps.iter().filter_map(|step| calls.get_key_value(step));
        let last = own().map(|(_, call)| call.ended).max().unwrap_or_default();
        let is_inside = |inner, outer| run.callers(inner).chain([inner]).any(|step| step == outer);
        own().any(|(step, call)| {
            calls.iter().any(|(other, state)| {
                state.added < call.ended
                    && (call.added..=last).contains(&state.ended)
                    && !(is_inside(*step, *other) || is_inside(*other, *step))
            })
        })
    }

    /// The `Ahead` notes for these new calls, which are given by id, target and label. A call gets one if it may
    /// replace a result: an unused result has its target and label, and a question that is still ahead was about that
    /// result.
    pub(in crate::run::workflow) fn notes_ahead<'c>(
        &self,
        calls: impl Iterator<Item = (&'c Arc<str>, &'c CallSite)>,
    ) -> Vec<Note> {
        let run = self.run;
        // A question that has a successor will not be asked again, so it is not ahead.
        let ahead = self.unreached.iter().copied();
        let ahead = ahead.filter(|step| run.successors(*step).next().is_none());
        let ahead = BTreeSet::from_iter(ahead.filter_map(|it| Some((self.asked(it)?.first, it))));
        let first_about = |site: &CallSite| {
            ahead.first()?;
            let is_alike =
                |call: &RecordedCall| call.target == site.target && call.name == site.name;
            let unused = self.unused().iter().copied();
            let alike =
                Vec::from_iter(unused.filter(|it| run.recorded_call(*it).is_some_and(is_alike)));
            let (_, question) = ahead.iter().find(|(_, question)| {
                alike
                    .iter()
                    .any(|it| self.was_about(*question, *it) == Some(true))
            })?;
            Some(run.recorded_call(*question)?.id.clone())
        };
        // The question depends only on the target and label, so the calls of a loop share one search.
        let mut question_by_site = HashMap::new();
        let note = |(call, site): (&Arc<str>, &'c CallSite)| {
            let question = question_by_site
                .entry(site)
                .or_insert_with(|| first_about(site))
                .clone()?;
            let call = call.clone();
            Some(Note::Ahead { call, question })
        };
        calls.filter_map(note).collect()
    }

    /// The notes that say which results a question is about if it is asked now. Only changes are noted: results that
    /// have become unused, and unused ones that are used again.
    pub(super) fn notes_of_usage(&self) -> Vec<Note> {
        let id = |step| self.run.recorded_call(step).map(|call| call.id.clone());
        let was_unused = |id: &Arc<str>| self.record.subjects.was_unused(id, self.run.seq);
        let unused = self.unused().iter().copied().filter_map(id);
        let used = self.noted().filter_map(id).filter(was_unused);
        let unused = unused.filter(|id| !was_unused(id));
        unused
            .map(Note::Unused)
            .chain(used.map(Note::Used))
            .collect()
    }
}
