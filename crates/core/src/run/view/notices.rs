//! Derives the notifications for subscribers (*notices*) from one turn of the run machine, such as a question that
//! opened or a run that failed.
//!
//! The caller takes the run's `OpenQuestions` before the turn, and afterwards calls `notices` with the turn's records.
//! The notices depend only on these two and on the run after the turn. So if the node crashes before it has delivered
//! them, the next owner of the run finds the same notices, with the same ids, in the journal.
//!
//! A *round* is one try of the whole run, so each retry begins a new one.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::doubt::question_text;
use crate::event::{AddedEvent, Event, Labels, Record, Settled, WaitKind};
use crate::ids::{Round, RunId, StepIndex};
use crate::limits;
use crate::notify::{Message, MessageData, OUTCOME_KIND, Topic, type_name};
use crate::run::{LINK, Lineage, LinkPlace, Run, RunStatus};
use crate::time::Timestamp;

/// The questions that a run has open at one time.
#[derive(Clone, Debug, Default)]
pub struct OpenQuestions(Vec<(StepIndex, Question)>);

#[derive(Clone, Debug)]
struct Question {
    kind: WaitKind,
    since: Timestamp,
    text: Option<Arc<str>>,
}

impl OpenQuestions {
    /// The questions that `run` has open now.
    pub fn of(run: &Run) -> Self {
        let steps = run
            .facts
            .agenda
            .asking
            .keys()
            .copied()
            // For subscribers, a question about an outcome is open until its answer has passed its check.
            .chain(run.calls_in_doubt());
        let open = steps.filter_map(|step| Some((step, question(run, step)?)));
        Self(open.collect())
    }
}

/// What a step asks a person at the moment. A wait for a signal is no question.
fn question(run: &Run, step: StepIndex) -> Option<Question> {
    if let Some(doubt) = run.doubt(step) {
        return Some(Question {
            kind: OUTCOME_KIND,
            since: doubt.asked_at?,
            text: question_text(run, step).map(Arc::from),
        });
    }
    let kind = *run.facts.agenda.asking.get(&step)?;
    let state = run.step(step)?;
    (kind != WaitKind::Signal && !run.status().is_ended()).then(|| Question {
        kind,
        since: state.attempted_at,
        text: state.question.clone(),
    })
}

/// Something that has happened in a run.
#[derive(Clone, Debug)]
pub struct Notice<'a> {
    /// The kind of notification.
    pub topic: Topic,
    run: &'a Run,
    record: &'a Record,
    round: Round,
    step: Option<StepIndex>,
    question: Option<Question>,
}

/// The notices of the turn that produced `records`. `run` is the state after that turn.
pub fn notices<'a>(before: OpenQuestions, run: &'a Run, records: &'a [Record]) -> Vec<Notice<'a>> {
    let mut found = Vec::new();
    let Some(last) = records.last() else {
        return found;
    };
    // Find the questions that this turn has closed. A step that now asks a newer question has closed its old one.
    let is_over = |(step, asked): &(StepIndex, Question)| {
        question(run, *step).is_none_or(|now| now.since != asked.since)
    };
    let mut closed: BTreeMap<_, _> = before.0.into_iter().filter(is_over).collect();
    let mut round = first_round(run, records);
    // Report each of them at the record that ended its wait, so that the notices are in the order of the events.
    for record in records {
        let step = record.step.map(|(step, _)| step);
        let mut note = |topic, question| {
            found.push(Notice {
                topic,
                run,
                record,
                round,
                step,
                question,
            });
        };
        if let Some(step) = step.filter(|_| ends_wait(&record.event))
            && let Some(asked) = closed.remove(&step)
        {
            note(Topic::WaitClosed, Some(asked));
        }
        if let Some(topic) = topic(run, record) {
            let asked = step.and_then(|step| question(run, step));
            note(topic, asked.filter(|_| topic == Topic::WaitOpened));
        }
        if let Event::RunReopened { round: next, .. } = &record.event {
            round = *next;
        }
    }
    // The rest have closed without a record of their own, for example because the run has ended.
    found.extend(closed.into_iter().map(|(step, asked)| Notice {
        topic: Topic::WaitClosed,
        run,
        record: last,
        round,
        step: Some(step),
        question: Some(asked),
    }));
    found
}

/// The round in which a turn began; a retry in the same turn may have opened the next.
fn first_round(run: &Run, records: &[Record]) -> Round {
    let next = records.iter().find_map(|record| match &record.event {
        Event::RunReopened { round, .. } => Some(*round),
        _ => None,
    });
    next.map_or(run.round, |next| Round(next.0.saturating_sub(1)))
}

fn ends_wait(event: &Event) -> bool {
    matches!(
        event,
        Event::StepCompleted { .. }
            | Event::StepFailed { .. }
            | Event::StepCancelled { .. }
            | Event::StepReleased { .. }
            | Event::DivergenceResolved { .. }
    ) || matches!(
        event.added_event(),
        Some(AddedEvent::CallSettled { .. } | AddedEvent::AssumptionRefused { .. })
    )
}

/// The topic of a record, unless it is the end of a wait. A question that was answered in the same turn is not
/// reported.
fn topic(run: &Run, record: &Record) -> Option<Topic> {
    let step = record.step.map(|(step, _)| step);
    // The end of a child run is not reported. A wait is reported only if its question is still open after the turn.
    let (topic, counts) = match &record.event {
        Event::RunCompleted { .. } => (Topic::RunCompleted, run.parent().is_none()),
        Event::RunFailed { .. } => (Topic::RunFailed, run.parent().is_none()),
        Event::RunCancelled => (Topic::RunCancelled, run.parent().is_none()),
        Event::StepFailed { .. } | Event::StepCancelled { .. } => {
            (Topic::OutcomeUnknown, run.is_outcome_unknown(step?))
        }
        Event::StepWaiting { kind, text, .. } if kind.is_answerable() || text.is_some() => {
            (Topic::WaitOpened, question(run, step?).is_some())
        }
        Event::CodeDiverged(_) => (Topic::WaitOpened, question(run, step?).is_some()),
        event if event.added_event() == Some(AddedEvent::OutcomeAsked {}) => {
            (Topic::WaitOpened, question(run, step?).is_some())
        }
        _ => return None,
    };
    counts.then_some(topic)
}

impl Notice<'_> {
    /// The type of its message, as users read it.
    pub fn type_name(&self) -> &'static str {
        type_name(self.topic, self.question.as_ref().map(|asked| asked.kind))
    }

    /// The id of the run that delivers this notice to a subscription. It is the same wherever the notice is derived, so
    /// deriving it twice starts no second delivery.
    pub fn delivery_id(&self, subscription: &str) -> RunId {
        let step = self.step.unwrap_or_default();
        let (run, topic, seq) = (self.run.id, self.topic.as_str(), self.record.seq);
        let key = format!("{subscription}/{run}/{topic}/{seq}/{step}");
        RunId::from_key("crane.delivery", &key).as_delivery()
    }

    /// What the run that handles this notice for a subscription inherits, in case the store is rewound, as by the
    /// restore of a backup: the mark of that rewind, and a seed for the references of its calls.
    ///
    /// After a rewind the same notice may be handled again, and its calls should then have the same references. So the
    /// seed cannot use the event's number, which a rewind changes, and uses the step's attempt instead. There is no
    /// seed for the kinds of question that one attempt can ask twice, since two notices would share it.
    pub fn lineage(&self, subscription: &str) -> Lineage {
        let (run, name, round) = (self.run, self.type_name(), self.round);
        let is_once_per_attempt = (self.question.as_ref())
            .is_none_or(|it| matches!(it.kind, WaitKind::Approval | WaitKind::Ask));
        let (rewound, place) = match self.step {
            Some(step) => {
                let call = run
                    .reference(step)
                    .zip(self.record.step.filter(|it| it.0 == step));
                let place = call.map(|(call, (_, attempt))| format!("{call}/{attempt}"));
                (run.rewind_for(step), place)
            }
            None => (run.rewind_for_end(), Some(run.reference_seed().to_string())),
        };
        let seed = |place: String| format!("notice/{place}/{round}/{name}/{subscription}");
        Lineage {
            rewound,
            seed: place.filter(|_| is_once_per_attempt).map(seed),
        }
    }

    /// The notification's message. It has a link placeholder if `wants_link` is set and a link can answer the question.
    pub fn message(&self, wants_link: bool) -> Message {
        let Self { run, record, .. } = *self;
        let labels = run.accepted.as_ref().map(|accepted| &accepted.labels);
        let name = run.plan.as_ref().and_then(|plan| plan.name.as_deref());
        let mut data = MessageData {
            run_id: Some(run.id),
            parent_id: run.parent().map(|order| order.parent),
            plan: name.map(str::to_owned),
            round: Some(self.round),
            seq: Some(record.seq),
            status: Some(self.status().as_str().to_owned()),
            labels: labels.map_or_else(Labels::new, Labels::clone),
            step: self.step.and_then(|step| run.address(step)),
            by: record.by.clone(),
            ..MessageData::default()
        };
        // Add the details of the topic: the question, or the reason of a failure.
        match (&self.question, self.step, &record.event) {
            (Some(asked), Some(step), _) => {
                data.kind = Some(asked.kind);
                // The warning comes first, since a long text is cut.
                let warning = run
                    .question_warning(step)
                    .filter(|_| self.topic == Topic::WaitOpened);
                let call = (self.topic == Topic::WaitOpened).then(|| run.call_for_lists(step));
                let listed = call
                    .flatten()
                    .and_then(|call| run.listed_question(step, Some(&call)));
                let text = listed.as_deref().or(asked.text.as_deref());
                data.text = text.map(|text| match warning {
                    Some(warning) => shortened(&format!("{warning}\n{text}")),
                    None => shortened(text),
                });
                if asked.kind == OUTCOME_KIND {
                    // A question about an outcome never expires, and no link answers it.
                    data.reason =
                        (self.topic == Topic::WaitClosed).then(|| self.settlement().to_owned());
                } else if self.topic == Topic::WaitOpened {
                    data.expires_at = run.step(step).and_then(|state| state.until);
                    data.link = self.link(step, asked).filter(|_| wants_link);
                } else {
                    data.reason = Some(self.ending(step, asked.kind).to_owned());
                }
            }
            (_, _, Event::RunFailed { reason, error, .. }) => {
                data.reason = Some(reason.as_str().to_owned());
                data.step = run.failed_step().and_then(|step| run.address(step));
                data.text = Some(shortened(error));
            }
            (_, _, Event::StepFailed { error, .. }) => {
                data.reason = Some(error.kind.as_str().to_owned());
                data.text = Some(shortened(&error.message));
            }
            (_, _, Event::StepCancelled { .. }) => data.reason = Some("cancelled".to_owned()),
            _ => {}
        }
        Message {
            topic: self.topic,
            timestamp: record.at,
            data,
        }
    }

    fn status(&self) -> RunStatus {
        match self.topic {
            Topic::RunCompleted => RunStatus::Completed,
            Topic::RunFailed => RunStatus::Failed,
            Topic::RunCancelled => RunStatus::Cancelled,
            Topic::OutcomeUnknown | Topic::WaitOpened | Topic::WaitClosed | Topic::Test => {
                self.run.status()
            }
        }
    }

    /// The link placeholder for a question; `None` if the decision needs a person with a token. That is so for
    /// approvals with named approvers, and for a function that diverged from its record.
    fn link(&self, step: StepIndex, asked: &Question) -> Option<String> {
        let needs_token = asked.kind == WaitKind::Diverged || self.run.approvers(step).is_some();
        let place = LinkPlace::of_question(self.run.id, step, asked.since);
        (!needs_token).then(|| format!("{LINK}{place}"))
    }

    /// How a question about an outcome has ended.
    fn settlement(&self) -> &'static str {
        match self.record.event.added_event() {
            Some(AddedEvent::CallSettled { how, .. }) => how.as_str(),
            Some(AddedEvent::AssumptionRefused { .. }) => Settled::Assumed.as_str(),
            _ => "cancelled",
        }
    }

    /// How a wait has ended, as the `reason` of the message.
    fn ending(&self, step: StepIndex, kind: WaitKind) -> &'static str {
        let is_own = self.record.step.is_some_and(|(own, _)| own == step);
        let is_answered = self.run.facts.signals.answer(step).is_some();
        match &self.record.event {
            // The question has closed without a record of its own.
            event if !is_own || !ends_wait(event) => "cancelled",
            Event::StepCancelled { .. } => "cancelled",
            // A call that waited for a person may now start.
            Event::StepReleased { .. } => "approved",
            Event::DivergenceResolved { .. } => "answered",
            // From here on, the step has completed or failed. Without an answer, its deadline has ended the wait.
            _ if !is_answered => "expired",
            _ if kind != WaitKind::Approval => "answered",
            Event::StepCompleted { .. } => "approved",
            _ => "rejected",
        }
    }
}

fn shortened(text: &str) -> String {
    let mut end = limits::MESSAGE_TEXT_BYTES;
    if text.len() <= end {
        return text.to_owned();
    }
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    format!("{}…", &text[..end])
}
