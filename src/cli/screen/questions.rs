//! Tracks the open questions of the runs that a command follows, in the order in which they were asked. A question is
//! any wait that somebody can end: an approval, a request for an answer, a signal, a workflow that is held because its
//! replay *diverged* from its recorded calls, or a call whose effect is in doubt. A step's `Hold` is the reason why its
//! call has not started, such as a budget that a person must `Raise`, or that has no `Room` until other calls end.

use std::collections::{BTreeMap, VecDeque};

use crane_core::event::{AddedEvent, WaitKind};
use crane_core::plan::WaitFor;
use crane_core::run::{Hold, OpenWaits};
use crane_core::{Address, Event, Record, Run, RunId, StepIndex, StepStatus, Timestamp};
use serde_json::Value;
use tokio::sync::watch;

use super::answer;
use crate::cli::watch::{
    how_to_answer, how_to_decide, how_to_end_hold, how_to_settle, how_to_signal,
};
use crate::live::{calls, harmless, names};
use crate::output::{divergence, one_line};

/// A step of a run.
type Key = (RunId, StepIndex);

/// A wait that somebody can end.
#[derive(Clone, Debug)]
pub(super) struct Question {
    pub(super) run: RunId,
    pub(super) step: Address,
    /// When it was asked. A step may ask again.
    pub(super) since: Timestamp,
    index: StepIndex,
    kind: WaitKind,
    /// The question, or the name of the signal.
    text: String,
    /// Whether the text has arguments of a call that are cut short.
    is_cut: bool,
    /// What the data has to be.
    schema: Option<Value>,
    /// What a JSON object after a yes means, if the question accepts one.
    editable: Option<&'static str>,
    /// The answers that a held workflow takes, each with what it does.
    choices: Vec<(&'static str, &'static str)>,
}

impl Question {
    /// The question that a step asks; `None` if the step waits for nobody.
    fn of(run: &Run, index: StepIndex) -> Option<Self> {
        let state = run
            .step(index)
            .filter(|state| state.status == StepStatus::Waiting)?;
        if let Some(held) = run.divergence(index) {
            return Some(Self {
                run: run.id,
                step: run.address(index)?,
                since: state.attempted_at,
                index,
                kind: WaitKind::Diverged,
                text: divergence::describe(held),
                is_cut: false,
                schema: None,
                editable: None,
                choices: divergence::choices(held),
            });
        }
        if let Some(doubt) = run.doubt(index) {
            return Some(Self {
                run: run.id,
                step: run.address(index)?,
                since: doubt.asked_at?,
                index,
                kind: OpenWaits::OUTCOME,
                text: String::new(),
                is_cut: false,
                schema: None,
                editable: None,
                choices: Vec::new(),
            });
        }
        let call = run.call_to_approve(index);
        let editable = match run.hold(index) {
            // The arguments cannot be edited: the function already has them, and would not learn of others.
            Some(Hold::Approval)
                if call
                    .as_ref()
                    .map_or(run.recorded_call(index).is_some(), |call| !call.editable) =>
            {
                None
            }
            Some(Hold::Approval) => Some("with other arguments"),
            Some(Hold::Raise(..)) => Some("with what to add to the budget"),
            None if run.tool(index).is_none() => None,
            // A call that was approved may wait for its budget or its tool.
            Some(Hold::Room | Hold::Diverged) | None => return None,
        };
        let wait = run.wait(index)?;
        let kind = match &wait.on {
            WaitFor::Signal(_) => WaitKind::Signal,
            WaitFor::Approval(_) => WaitKind::Approval,
            WaitFor::Answer(_) => WaitKind::Ask,
            WaitFor::Duration(_) | WaitFor::Time(_) => return None,
        };
        Some(Self {
            run: run.id,
            step: run.address(index)?,
            since: state.attempted_at,
            index,
            kind,
            text: match &call {
                Some(call) => calls::approval(call),
                // A command must have the name as it is.
                None if kind == WaitKind::Signal => run.awaited_name(index)?.to_owned(),
                None => harmless(&run.warned_question(index).unwrap_or_default()),
            },
            is_cut: call.as_ref().is_some_and(|call| !call.cut.is_empty()),
            schema: wait.schema.clone(),
            editable,
            choices: Vec::new(),
        })
    }

    /// Fetches the arguments that the events do not have whole. If that fails, the text says that they are cut.
    pub(super) async fn complete(&mut self, client: &crane_client::Client) {
        if self.is_cut
            && let Ok(Some(call)) = client.call_to_approve(self.run, self.step.as_str()).await
        {
            self.text = calls::approval(&call);
        }
    }

    fn key(&self) -> Key {
        (self.run, self.index)
    }

    /// Whether the question is asked on a terminal. A signal is meant for a service, and a call in doubt must be
    /// investigated first.
    pub(super) fn is_for_people(&self) -> bool {
        matches!(
            self.kind,
            WaitKind::Approval | WaitKind::Ask | WaitKind::Diverged
        )
    }

    /// Whether it is an approval or a held workflow, which need the role `operate`.
    pub(super) fn is_approval(&self) -> bool {
        matches!(self.kind, WaitKind::Approval | WaitKind::Diverged)
    }

    /// The question with the name of its step, and `with_run` that of its run.
    pub(super) fn text(&self, with_run: bool) -> String {
        if self.kind == WaitKind::Diverged {
            let run = match with_run {
                true => format!(" of run {}", self.run),
                false => String::new(),
            };
            let choices = self
                .choices
                .iter()
                .map(|(word, what)| format!("\n{word}: {what}"));
            return format!(
                "{}{run} is held: {}{}\nIf the code is wrong, press Ctrl-C, fix it, and use `crane runs try-now`.",
                names::of_address(self.step.as_str()),
                self.text,
                String::from_iter(choices)
            );
        }
        let lines = self.text.lines().map(|line| one_line(line, usize::MAX));
        let (step, text) = (&self.step, lines.collect::<Vec<_>>().join("\n"));
        match with_run {
            true => format!("{step} of run {} asks: {text}", self.run),
            false => format!("{step} asks: {text}"),
        }
    }

    /// What stands before the cursor.
    pub(super) fn prompt(&self) -> String {
        if self.kind == WaitKind::Diverged {
            let words = Vec::from_iter(self.choices.iter().map(|(word, _)| *word));
            return format!("answer ({}): ", words.join(", "));
        }
        if let Some(what) = self.editable {
            return format!("y or n and a comment if you like, or y {{JSON}} {what}: ");
        }
        match (self.kind, answer::expected(self.schema.as_ref())) {
            (WaitKind::Approval, _) => "y or n, and a comment if you like: ".to_owned(),
            (_, Some(expected)) => format!("answer ({expected}): "),
            (_, None) => "answer: ".to_owned(),
        }
    }

    /// The data that a typed line means.
    ///
    /// # Errors
    /// What has to be typed instead.
    pub(super) fn read(&self, line: &str) -> Result<Value, &'static str> {
        match self.kind {
            WaitKind::Approval if self.editable.is_some() => answer::verdict_with_input(line),
            WaitKind::Approval => answer::verdict(line),
            WaitKind::Diverged => {
                let mut words = self.choices.iter().map(|(word, _)| *word);
                let word = words.find(|word| word.eq_ignore_ascii_case(line.trim()));
                word.map(Value::from)
                    .ok_or("type one of these words in full")
            }
            // Of the remaining kinds, only `Ask` is ever prompted for.
            _ => answer::value(self.schema.as_ref(), line),
        }
    }

    /// The command that answers it; `option` leads it to the run.
    pub(super) fn how_to_answer(&self, option: &str) -> String {
        let (run, step) = (self.run, &self.step);
        match self.kind {
            OpenWaits::OUTCOME => how_to_settle(run, step, option),
            WaitKind::Diverged => how_to_end_hold(run, step, &self.choices, option),
            WaitKind::Approval => how_to_decide(run, step, option),
            WaitKind::Signal => how_to_signal(run, step, &self.text, option),
            // Of the remaining kinds, only `Ask` becomes a question.
            _ => how_to_answer(run, step, option),
        }
    }
}

/// The open questions of some runs.
#[derive(Debug, Default)]
pub(super) struct Questions(watch::Sender<Open>);

#[derive(Debug, Default)]
struct Open {
    all: BTreeMap<Key, Question>,
    /// The questions that nobody has looked at yet, oldest first. Some may be closed by now.
    new: VecDeque<Key>,
}

impl Open {
    fn add(&mut self, question: Question) {
        self.new.push_back(question.key());
        self.all.insert(question.key(), question);
    }

    fn take(&mut self) -> Option<Question> {
        while let Some(key) = self.new.pop_front() {
            if let Some(question) = self.all.get(&key) {
                return Some(question.clone());
            }
        }
        None
    }
}

impl Questions {
    /// Adds the open questions of a run that was just loaded.
    pub(super) fn resumes(&self, run: &Run) {
        let steps = run
            .open_waits()
            .map(|(step, _)| step)
            .chain(run.outcome_questions());
        self.0.send_modify(|open| {
            for question in steps.filter_map(|step| Question::of(run, step)) {
                open.add(question);
            }
        });
    }

    /// Notes what an event opens or closes; `run` is the run right after it.
    pub(super) fn event(&self, run: &Run, record: &Record) {
        let Some((step, _)) = record.step else {
            return;
        };
        match &record.event {
            Event::StepWaiting { .. } | Event::CodeDiverged(_) => {
                if let Some(question) = Question::of(run, step) {
                    self.0.send_modify(|open| open.add(question));
                }
            }
            // The end of the wait is an event of its own.
            Event::SignalReceived { .. } | Event::ApproversNamed(_) => {}
            event if event.added_event().is_some() => self.added(run, step, event),
            _ => {
                let key = (run.id, step);
                self.0
                    .send_if_modified(|open| open.all.remove(&key).is_some());
            }
        }
    }

    /// Handles an added event (`AddedEvent`), which never closes a question. It may ask one, or bring the arguments of
    /// a call that just asked for approval.
    fn added(&self, run: &Run, step: StepIndex, event: &Event) {
        if let Some(AddedEvent::OutcomeAsked {} | AddedEvent::ApprovalAsked(_)) =
            event.added_event()
            && let Some(question) = Question::of(run, step)
        {
            self.0.send_modify(|open| {
                open.new.retain(|key| *key != question.key());
                open.add(question);
            });
        }
    }

    /// Waits for the next question that nobody has looked at yet.
    pub(super) async fn next(&self) -> Question {
        let mut changes = self.0.subscribe();
        loop {
            let mut next = None;
            self.0.send_if_modified(|open| {
                next = open.take();
                false
            });
            if let Some(question) = next {
                return question;
            }
            // The sender lives in `self`, so that this cannot fail.
            let _ = changes.changed().await;
        }
    }

    /// Whether a question is still asked, perhaps with more to read.
    pub(super) fn is_open(&self, question: &Question) -> bool {
        let open = self.0.borrow();
        open.all
            .get(&question.key())
            .is_some_and(|now| now.since == question.since)
    }

    /// Waits until a question has an answer, needs none any more, or has got its arguments.
    pub(super) async fn closed(&self, question: &Question) {
        let key = question.key();
        let mut changes = self.0.subscribe();
        let is_other =
            |other: &Question| other.since != question.since || other.text != question.text;
        let _ = changes
            .wait_for(|open| open.all.get(&key).is_none_or(is_other))
            .await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn question(kind: WaitKind, index: u32) -> Question {
        Question {
            is_cut: false,
            run: RunId::from_time(1, [7; 10]),
            step: Address::new(format!("page.{index}.ask")),
            since: Timestamp(1),
            index: StepIndex(index),
            kind,
            text: "Which one?\n(a or b)".to_owned(),
            schema: None,
            editable: None,
            choices: Vec::new(),
        }
    }

    #[tokio::test]
    async fn open_questions_are_taken_once_in_their_order() {
        let questions = Questions::default();
        for index in [2, 0, 1] {
            let open = question(WaitKind::Ask, index);
            questions.0.send_modify(|questions| questions.add(open));
        }
        questions
            .0
            .send_modify(|open| _ = open.all.remove(&question(WaitKind::Ask, 0).key()));
        let first = questions.next().await;
        assert_eq!(first.step.as_str(), "page.2.ask");
        assert_eq!(questions.next().await.step.as_str(), "page.1.ask");
        assert!(questions.0.borrow().new.is_empty());
        questions.closed(&question(WaitKind::Ask, 0)).await;
        let both = tokio::join!(questions.closed(&first), async {
            questions
                .0
                .send_modify(|open| _ = open.all.remove(&first.key()));
        });
        assert_eq!(both, ((), ()));
    }

    #[test]
    fn a_question_names_its_step_and_the_command_that_answers_it() {
        let question = question(WaitKind::Ask, 3);
        let run = question.run;
        assert_eq!(
            question.text(false),
            "page.3.ask asks: Which one?\n(a or b)"
        );
        assert!(question.text(true).contains(&run.to_string()));
        let command = format!("crane runs answer {run} page.3.ask --data-dir d --data JSON");
        assert!(question.how_to_answer(" --data d").ends_with(&command));
        assert_eq!(question.prompt(), "answer: ");
    }
}
