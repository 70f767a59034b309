//! Decides how waits begin and end: by a time, a signal or a person's answer.
//!
//! Receiving a signal and ending a wait are separate decisions. A signal is recorded first, and buffered until a wait
//! takes it. So the signal `paid` may arrive before the step that waits for it has begun, and it ends only one wait.
//!
//! ```text
//!   begin_wait ──> step_waiting ────┬──> answered ──> step_completed, or step_failed for a rejected approval
//!   signal ──────> signal_received ─┘
//!   the deadline passes ───────────────> end_wait ──> step_completed, or step_failed if the wait has expired
//! ```
//!
//! A *place* (`LinkPlace`) is the name of a wait, optionally narrowed to one item of a loop, as in `paid@page.3`.

use std::sync::Arc;

use serde_json::{Value, json};

use super::names;
use super::signals::Given;
use crate::event::{Event, Fact, Record, WaitKind};
use crate::ids::{Address, StepIndex};
use crate::json::Json;
use crate::limits::{self};
use crate::plan::{Action, Step, Wait, WaitFor, check_id, parse_duration};
use crate::run::machine::advance::failed;
use crate::run::machine::context::Context;
use crate::run::{LinkPlace, Rejected, Run, Signal, SignalKind, SignalTo, StepState, StepStatus};
use crate::time::Timestamp;
use crate::tool::{ErrorKind, ToolError};
use crate::warning::WarningKind;
use crate::warning::value_classes::ValueClasses;
use crate::workflow::signal_name;

/// No more waits than this are named in a refusal: a loop may have thousands.
pub(in crate::run) const WAITS_LISTED: usize = 100;

impl Run {
    /// The event that begins a wait, with its question and deadline resolved.
    pub(in crate::run) fn begin_wait(
        &self,
        step: StepIndex,
        definition: &Step,
        wait: &Wait,
        now: Timestamp,
    ) -> Result<Event, ToolError> {
        let text = |template| {
            let json = self.resolve(step, "wait", template)?;
            if json.size() > limits::QUESTION_BYTES {
                let (size, limit) = (json.size(), limits::QUESTION_BYTES);
                let problem =
                    format!("wait: the text has {size} bytes; shorten it to {limit} bytes");
                return Err(ToolError::new(ErrorKind::Limit, problem));
            }
            Ok(match json.to_value() {
                Value::String(text) => text,
                other => other.to_string(),
            })
        };
        let wrong =
            |problem: String| ToolError::new(ErrorKind::Expression, format!("wait: {problem}"));
        // A wait in a plan has its timeout in its definition. A wait of a workflow's function has it in its input.
        let until = || {
            let written = || parse_duration(self.written_timeout(step)?.as_str()?).ok();
            let timeout = definition.timeout.or_else(written);
            timeout.map(|timeout| now.after(timeout))
        };
        let asked = |question| Ok::<_, ToolError>(self.with_reason(step, text(question)?).into());
        let (kind, text, until) = match &wait.on {
            WaitFor::Duration(duration) => {
                let duration = parse_duration(&text(duration)?).map_err(wrong)?;
                (WaitKind::Time, None, Some(now.after(duration)))
            }
            WaitFor::Time(time) => {
                let written = text(time)?;
                let time = written.parse::<Timestamp>().map_err(|_| {
                    wrong(format!(
                        "\"{written}\" is not a time such as 2027-01-31T09:00:00Z"
                    ))
                })?;
                if time > now.after(limits::LONGEST_DURATION) {
                    return Err(wrong(format!("{time} is more than 365 days ahead")));
                }
                (WaitKind::Time, None, Some(time))
            }
            WaitFor::Signal(_) => (
                WaitKind::Signal,
                self.awaited_name(step).map(Arc::from),
                until(),
            ),
            WaitFor::Approval(question) => (WaitKind::Approval, Some(asked(question)?), until()),
            WaitFor::Answer(question) => (WaitKind::Ask, Some(asked(question)?), until()),
        };
        Ok(Event::StepWaiting { kind, text, until })
    }

    /// The definitions of the waits that may take a signal sent to `to`, so that its data can be validated against
    /// them. They are the wait of the addressed step, the one that is open under the name, or else those that have not
    /// begun yet.
    pub fn asked(&self, to: &SignalTo) -> Vec<&Wait> {
        if let SignalTo::Link(link) = to
            && let Some((step, _)) = link.place.question()
        {
            return Vec::from_iter(self.wait(step));
        }
        let address = match to {
            SignalTo::Step(address) | SignalTo::Question(address, _) => Some(address),
            SignalTo::Link(link) => link.step.as_ref(),
            SignalTo::Name(_) => None,
        };
        if let Some(step) = address.and_then(|address| self.find(address.as_str())) {
            return Vec::from_iter(self.wait(step));
        }
        // No step of the run is addressed, so look in the plan for the address, or else go by the name.
        let place = self.place_of(to);
        let mut open = self
            .open_waits()
            .filter(|(step, _)| self.is_at(*step, &place));
        let steps = match address {
            Some(address) => Vec::from_iter(self.planned_step(address.as_str())),
            None => match open.next() {
                Some((step, _)) => Vec::from_iter(self.definition(step)),
                None => self.planned_at(&place),
            },
        };
        let waits = steps.into_iter().filter_map(|step| match &step.action {
            Action::Wait(wait) => Some(&**wait),
            Action::Call(_) | Action::Steps(_) | Action::Dynamic(_) | Action::Child(..) => None,
        });
        waits.collect()
    }

    /// Folds `signal_received`. The signal is for `step`, or else is buffered under `name`.
    pub(in crate::run) fn receive(
        &mut self,
        name: &Arc<str>,
        step: Option<StepIndex>,
        data: &Json,
        key: Option<u128>,
        record: &Record,
    ) {
        // A run with a workflow accepts signals of any name, since its function may ask for them later. The function
        // might instead ask a question with that name. Mark the signal so that it cannot answer one, because nobody has
        // checked that its sender may.
        let is_mere_signal = self.plan.as_ref().is_some_and(|plan| {
            let is_answer =
                plan.answers.questions.contains(&**name) && !plan.answers.signals.contains(&**name);
            // A name that is no id is either the place of a link, or one that no question can have.
            plan.uses().workflows && !is_answer && check_id("name", name).is_ok()
        });
        let given = Given {
            is_mere_signal,
            data: data.clone(),
            by: record.by.clone(),
            at: record.at,
            seq: record.seq,
            unfit_for: Vec::new(),
            classes: ValueClasses::default(),
        };
        let kept_under = names::key_of_received(name);
        self.facts.signals.receive(&kept_under, step, given, key);
        if step.is_none() {
            self.note_waits(&kept_under);
        }
    }

    /// Consumes the signal that ended a step's wait, if a signal ended it.
    pub(in crate::run) fn take_signal(&mut self, step: StepIndex) {
        let Some(name) = self.kept_for(step) else {
            return;
        };
        if self.takes_signals_one_by_one(step) && !self.lend_signal(step, &name) {
            return self.release_signal(step);
        }
        // Other steps may have waited for the same signal, unless it was addressed to this step.
        let wait = self.planned_wait(step);
        if self.facts.signals.take(step, &name, wait) {
            self.note_waits(&name);
        }
    }

    /// Marks the waits that a signal with this key in the buffer can end, so that the machine looks at them again.
    pub(super) fn note_waits(&mut self, key: &str) {
        for step in self.waits_at(&names::place_of_key(key)) {
            self.note(step);
        }
    }

    /// The waiting steps that a signal sent to this place can end, in order.
    pub(in crate::run) fn waits_at(&self, place: &LinkPlace) -> Vec<StepIndex> {
        let asking = self.facts.agenda.asking.keys().copied();
        asking.filter(|step| self.is_at(*step, place)).collect()
    }

    /// Ends a wait with the signal that is there for it, or skips the signal if it does not fit the wait's schema.
    pub(in crate::run) fn answered(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        wait: &Wait,
        state: &StepState,
    ) {
        let Some(given) = self.signal_for(step) else {
            return;
        };
        if self.pass_unfit(cx, step, wait, given) {
            return;
        }
        cx.decision
            .events
            .extend(self.left_plain(step, wait, given));
        let Given { data, by, at, .. } = given;
        // Anything but an explicit yes rejects an approval. Any other wait has the signal's data as its output.
        let fact = match &wait.on {
            WaitFor::Approval(_) => {
                let said = self.payload(data).unwrap_or(data).to_value();
                let comment = said.get("comment").and_then(Value::as_str);
                if said.get("approved") == Some(&Value::Bool(true)) {
                    let output = json!({
                        "approved": true,
                        "by": by,
                        "comment": comment,
                        "at": at,
                    });
                    self.waited(state, Json::from_value(&output), *at)
                        .of(step, state.attempt)
                } else {
                    failed(
                        step,
                        state.attempt,
                        ToolError::rejected(by.as_deref(), comment),
                    )
                }
            }
            WaitFor::Signal(_) | WaitFor::Answer(_) | WaitFor::Duration(_) | WaitFor::Time(_) => {
                self.waited(state, data.clone(), *at)
                    .of(step, state.attempt)
            }
        };
        cx.note(fact.by(by.clone()));
    }

    /// The warning for a function whose wait gives a class in the signal no type. A plan has only JSON anyway.
    fn left_plain(&self, step: StepIndex, wait: &Wait, given: &Given) -> Option<Fact> {
        self.record(self.parent_of(step)?)?;
        let what = match wait.on {
            WaitFor::Signal(_) => format!("the signal \"{}\"", self.awaited_name(step)?),
            WaitFor::Answer(_) => "an answer".to_owned(),
            WaitFor::Approval(_) | WaitFor::Duration(_) | WaitFor::Time(_) => return None,
        };
        let schema = wait.schema.as_ref();
        let message = given.classes.left_plain(schema, "data", &what)?;
        self.warning(step, WarningKind::ChangedValue, &message)
    }

    /// The event that completes a wait which lasted until the time `until`.
    fn waited(&self, state: &StepState, output: Json, until: Timestamp) -> Event {
        let took = until.since(state.attempted_at).as_micros();
        Event::StepCompleted {
            output,
            duration_us: u64::try_from(took).unwrap_or(u64::MAX),
        }
    }

    /// Ends a wait whose deadline has passed.
    pub(in crate::run) fn end_wait(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        definition: &Step,
        wait: &Wait,
        state: &StepState,
    ) {
        if self.signal_for(step).is_some() {
            // The signal arrived in time, but the run was waiting for one of the node's slots for active runs, and
            // could not act on it.
            return self.answered(cx, step, wait, state);
        }
        let until = state.until.unwrap_or(state.attempted_at);
        // For a sleep, the deadline is the normal end. Any other wait has expired, and fails unless it has a default.
        let output = match (&wait.on, &wait.default) {
            (WaitFor::Duration(_) | WaitFor::Time(_), _) => Ok(Json::null()),
            (_, Some(default)) => self.resolve(step, "default", default).and_then(|output| {
                self.check_value("default", &output, cx.limits)
                    .map(|()| output)
            }),
            (_, None) => {
                let limit = definition
                    .timeout
                    .unwrap_or(until.since(state.attempted_at));
                Err(ToolError::wait_expired(limit))
            }
        };
        cx.note(match output {
            Ok(output) => self.waited(state, output, until).of(step, state.attempt),
            Err(error) => failed(step, state.attempt, error),
        });
    }

    /// Decides on an incoming signal, in a phase in which the run accepts signals.
    pub(super) fn signal(&self, cx: &mut Context<'_>, signal: Signal) -> Result<(), Rejected> {
        // A repeated request succeeds without a second signal. It is recognized by its idempotency key, or by the id of
        // its chat message.
        let sent = signal.sender.message.as_ref();
        if (signal.key).is_some_and(|key| self.facts.signals.is_known(key))
            || sent.is_some_and(|sent| self.has_sent(&sent.id))
        {
            return Ok(());
        }
        let step = self.receiver(&signal)?;
        let place = self.place_of(&signal.to);
        self.check_sender(&signal, &place.name, step)?;
        // A wait has only one answer. The same answer again counts as a repeated request, and another one is refused.
        let answer = match step {
            Some(step) => self.facts.signals.answer(step),
            None => self.early_answer(&place),
        };
        if let Some(answer) = answer {
            // A different chat message with the same text is not a repeated request. Accepting it here would lose it.
            if sent.is_none() && answer.is(&signal.data) {
                return Ok(());
            }
            return Err(Rejected::Answered {
                step: step.map_or_else(|| place.name.to_string(), |step| self.name_of(step)),
                by: answer.by,
                at: answer.at,
            });
        }
        self.check_size(&signal, step.is_none(), cx.limits)?;
        let name = match step.and_then(|step| self.awaited_name(step)) {
            Some(name) => name.into(),
            // A signal that came through a link is kept for the waits of that link's loop item.
            None => place.to_string().into(),
        };
        let event = Event::SignalReceived {
            name,
            data: signal.data,
            key: signal.key,
        };
        let fact = match step.and_then(|step| Some((step, self.step(step)?.attempt))) {
            Some((step, attempt)) => event.of(step, attempt),
            None => event.into(),
        };
        // If a chat message has answered a step of a thread's run, record the message too. Its id is how a repeat is
        // recognized above.
        let asked = fact.step.filter(|_| self.thread().is_some());
        cx.note(fact.by(signal.by));
        if let Some(named) = names::clarification(&place.name).filter(|_| step.is_none()) {
            cx.note(named);
        }
        if let Some((sent, (step, attempt))) = signal.sender.message.zip(asked) {
            cx.note(Event::MessageSent(Arc::new(sent)).of(step, attempt));
        }
        Ok(())
    }

    /// The step that a signal is for; `None` if the signal is to be kept for a wait with its name.
    fn receiver(&self, signal: &Signal) -> Result<Option<StepIndex>, Rejected> {
        let Some(plan) = self.plan.as_deref() else {
            return Err(Rejected::NoSuchWait {
                name: signal.to.name().to_owned(),
                known: Vec::new(),
            });
        };
        Ok(match &signal.to {
            SignalTo::Step(address) => self.addressed(address)?,
            SignalTo::Question(address, since) => Some(self.asking_since(address, *since)?),
            // A plain signal always goes through the buffer, even if a step is waiting for it.
            SignalTo::Name(name) if plan.answers.signals.contains(&**name) => None,
            SignalTo::Name(name) if plan.answers.questions.contains(&**name) => {
                self.questioned(name)?
            }
            SignalTo::Link(link) => self.linked(link)?,
            // A workflow's function may still ask for a signal of any name. It gets no approval in advance.
            SignalTo::Name(name)
                if plan.uses().workflows
                    && signal.kind != SignalKind::Decision
                    && signal_name::check(name).is_ok() =>
            {
                None
            }
            SignalTo::Name(name) => {
                let known = plan.answers.names();
                return Err(Rejected::NoSuchWait {
                    name: name.to_string(),
                    known: known.into_iter().map(str::to_owned).collect(),
                });
            }
        })
    }

    /// The step with this address, if it waits for a signal or an answer, or has got one. An answered step is returned
    /// so that the caller can tell a repeated answer from a different one.
    pub(super) fn answerable(&self, address: &Address) -> Result<StepIndex, Rejected> {
        let step = self.find(address.as_str());
        let waits = |step: &StepIndex| {
            let is_answerable = self
                .wait(*step)
                .is_some_and(|wait| wait.kind().is_answerable());
            is_answerable && self.has_asked(*step) || self.facts.signals.answer(*step).is_some()
        };
        let Some(step) = step.filter(waits) else {
            return Err(self.no_such_wait(address.as_str()));
        };
        match self.is_open(step) || self.facts.signals.answer(step).is_some() {
            true => Ok(step),
            false => Err(Rejected::WaitIsOver(self.name_of(step))),
        }
    }

    /// The step that an answer sent to this place is for; `None` if the answer is to be buffered for a later wait.
    pub(super) fn open_at(&self, place: &LinkPlace) -> Result<Option<StepIndex>, Rejected> {
        let signals = self.plan.as_deref().map(|plan| &plan.answers.signals);
        let is_signal = signals.is_some_and(|signals| signals.contains(&*place.name));
        let mut open = self.waits_at(place);
        open.retain(|step| self.is_open(*step));
        match *open {
            [step] => Ok(Some(step)),
            [] if is_signal => Ok(None),
            // No question is open. If one was asked here before, the answer is a repeat or too late, and must not be
            // buffered for the next question.
            [] => match self.last_asked(place) {
                Some(step) if self.facts.signals.answer(step).is_some() => Ok(Some(step)),
                Some(step) => Err(Rejected::WaitIsOver(self.name_of(step))),
                None => Ok(None),
            },
            ref several => {
                let names = several.iter().take(WAITS_LISTED);
                let names = names.map(|step| self.name_of(*step));
                Err(Rejected::SeveralWait(names.collect()))
            }
        }
    }

    /// Whether this step waits, and nobody has answered it.
    pub(in crate::run) fn is_open(&self, step: StepIndex) -> bool {
        let status = self.step(step).map(|state| state.status);
        status == Some(StepStatus::Waiting) && self.facts.signals.answer(step).is_none()
    }

    /// The last step at a place whose wait has begun, and has not been reset by a retry of the run.
    fn last_asked(&self, place: &LinkPlace) -> Option<StepIndex> {
        let mut steps = (0..self.steps.len()).map(StepIndex::from_position);
        steps.rfind(|step| self.has_asked(*step) && self.is_at(*step, place))
    }

    /// Whether the wait of this step has begun, and has not been reset by a retry of the run. It may have ended since.
    pub(in crate::run) fn has_asked(&self, step: StepIndex) -> bool {
        let status = self.step(step).map(|state| state.status);
        status.is_some_and(|status| !matches!(status, StepStatus::Pending | StepStatus::Skipped))
    }

    fn no_such_wait(&self, name: &str) -> Rejected {
        let open = self.facts.agenda.asking.keys().take(WAITS_LISTED);
        Rejected::NoSuchWait {
            name: name.to_owned(),
            known: open.map(|step| self.name_of(*step)).collect(),
        }
    }
}
