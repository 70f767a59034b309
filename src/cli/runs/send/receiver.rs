//! Finds the run and the step that an approval, an answer or a signal is for. It refuses the message if the user may
//! have meant a different question than the one that is open now.

use crane_api_types::ErrorType;
use crane_client::{Client, OpenWait};
use crane_core::event::WaitKind;
use crane_core::run::Hold;
use crane_core::{Address, Run, RunId, StepStatus, Timestamp};

use super::{Message, QUESTION_CHARS, Sending};
use crate::cli::failure::Failure;
use crate::cli::runs::reference::Reference;
use crate::cli::runs::{last, waiting};
use crate::cli::watch;
use crate::live::names;
use crate::output::one_line;

/// The most steps that an error lists when several are waiting.
const NAMED: usize = 20;

/// What a step has asked, as one short line.
fn question(run: &Run, to: &str) -> Option<String> {
    let text = run.step(run.find(to)?)?.question.as_deref()?;
    Some(one_line(text, QUESTION_CHARS))
}

/// The error for a message to a run that is *held*, which means that its replay did not match its recorded calls and a
/// person must decide. It lists the commands that let the run continue.
fn held_refusal(run: &Run, problem: &str, option: &str) -> Failure {
    let commands = waiting::how_to_end_holds(run, option).join("\n");
    Failure::failed(format!("{problem}\n{commands}"))
}

/// Refuses to answer a question that new code asked in place of an earlier one, since the user may have read only the
/// earlier one.
fn refuse_replacement(run: &Run, to: &str) -> Result<(), Failure> {
    let step = run.find(to);
    let call = step.and_then(|step| run.recorded_call(step));
    if step.is_none_or(|step| run.asked_again(step).is_none())
        && call.is_none_or(|call| call.replaces.as_ref().is_none_or(|old| *old == call.id))
    {
        return Ok(());
    }
    let question = question(run, to).unwrap_or_default();
    Err(Failure::failed(format!(
        "the run has replaced an earlier question with a new one: {question}\n\
         to approve that, name its step: crane runs approve {} {to}",
        run.id
    )))
}

/// What a message is for.
pub(super) struct Receiver {
    /// The step or signal.
    pub(super) step: String,
    /// When the step asked its question.
    pub(super) since: Option<Timestamp>,
    /// The step's question, if the run had to be read.
    pub(super) question: Option<String>,
}

impl Sending {
    /// The run that gets the message. For an approval or an answer, `last` is the run that waits for it.
    pub(super) async fn find(&self, client: &Client) -> Result<RunId, Failure> {
        let fits = |wait: &OpenWait| {
            let step = wait.step.as_str();
            self.to
                .as_deref()
                .is_none_or(|to| to == step || to == names::of_address(step))
                && self.since.is_none_or(|since| since == wait.since)
        };
        let kinds = self.message.kinds();
        if self.run == Reference::Last
            && kinds != [WaitKind::Signal]
            && let Some(id) = last::waiting_run(client, kinds, fits).await?
        {
            return Ok(id);
        }
        self.run.find(client).await
    }

    /// Finds the receiver when the token cannot read the run, and sees only the approvals of its groups. Such a token
    /// cannot tell whether a question has replaced an earlier one, so an approval must name its step or the time of its
    /// question.
    async fn own_approval(&self, client: &Client, id: RunId) -> Result<Receiver, Failure> {
        let waits = client
            .approvals(id)
            .await?
            .into_iter()
            .map(|listed| listed.wait);
        let mut open = Vec::from_iter(waits.map(|wait| Receiver {
            step: wait.step.to_string(),
            since: self.since.or(Some(wait.since)),
            question: wait.text.map(|text| one_line(&text, QUESTION_CHARS)),
        }));
        open.retain(|one| self.to.as_ref().is_none_or(|to| *to == one.step));
        let is_exact = self.to.is_some()
            || self.since.is_some()
            || matches!(self.message, Message::Rejection(_));
        match open.len() {
            0 => Err(Failure::failed(format!(
                "run {id} has no such approval for you; `crane waits` lists yours"
            ))),
            1 if is_exact => Ok(open.remove(0)),
            _ => {
                let line = |one: &Receiver| {
                    format!(
                        "\n  {}  {}",
                        one.step,
                        one.question.as_deref().unwrap_or_default()
                    )
                };
                let lines = String::from_iter(open.iter().take(NAMED).map(line));
                Err(Failure::failed(format!(
                    "name the step of run {id} that you decide:{lines}"
                )))
            }
        }
    }

    pub(super) async fn receiver(
        &self,
        client: &Client,
        id: RunId,
        option: &str,
    ) -> Result<Receiver, Failure> {
        if let Some(to) = &self.to
            && (self.since.is_some() || matches!(self.message, Message::Signal(_)))
        {
            return Ok(Receiver {
                step: to.clone(),
                since: self.since,
                question: None,
            });
        }
        let run = match client.folded(id).await {
            Err(error)
                if error.is(ErrorType::Forbidden)
                    && self.message.kinds() == [WaitKind::Approval] =>
            {
                return self.own_approval(client, id).await;
            }
            run => run?,
        };
        let to = match &self.to {
            Some(to) => self.message.named_step(&run, to, option)?,
            None => self.message.only_step(&run, option)?,
        };
        if self.to.is_none()
            && self.since.is_none()
            && matches!(self.message, Message::Approval(..))
        {
            refuse_replacement(&run, &to)?;
        }
        let since = match self.since {
            Some(since) => Some(since),
            None => self.message.question_time(&run, &to)?,
        };
        Ok(Receiver {
            question: question(&run, &to),
            step: to,
            since,
        })
    }
}

impl Message {
    /// When the step has asked; `None` for an answer that comes before its question.
    fn question_time(&self, run: &Run, to: &str) -> Result<Option<Timestamp>, Failure> {
        let Some((step, state)) = run.find(to).and_then(|step| Some((step, run.step(step)?)))
        else {
            return Ok(None);
        };
        let (since, is_approved) = (state.attempted_at, run.is_call_approved(step));
        // If the user repeats the command that approved the call, it must not also approve a request to raise the
        // budget.
        if is_approved
            && matches!(run.hold(step), Some(Hold::Raise(..)))
            && matches!(self, Self::Approval(..))
        {
            let question = question(run, to).unwrap_or_default();
            return Err(Failure::failed(format!(
                "step {to} is approved, and has asked a new question: {question}\n\
                 to approve that as well, add --since {since}"
            )));
        }
        Ok((is_approved || state.status != StepStatus::Pending).then_some(since))
    }

    /// The address that `to` stands for: a held workflow is answered at its function.
    fn named_step(&self, run: &Run, to: &str, option: &str) -> Result<String, Failure> {
        let ends_hold = self.kinds().contains(&WaitKind::Diverged);
        let code = run
            .find(names::of_address(to))
            .filter(|step| ends_hold || run.hold(*step).is_none())
            .and_then(|workflow| run.code_of(workflow));
        let own = code.filter(|code| run.divergence(*code).is_some());
        if let Some(address) = own.and_then(|code| run.address(code)) {
            return Ok(address.to_string());
        }
        match run.first_held().and_then(|held| names::name(run, held)) {
            Some(held) if ends_hold && code.is_some() => Err(held_refusal(
                run,
                &format!("{to} is not held, but {held} is"),
                option,
            )),
            _ => self
                .refusal_by_doubt(run, to, option)
                .map_or(Ok(to.to_owned()), Err),
        }
    }

    /// The refusal of an ordinary answer to a call in doubt. An answer in the API's format is left to the node.
    fn refusal_by_doubt(&self, run: &Run, to: &str, option: &str) -> Option<Failure> {
        let is_ordinary = matches!(self, Self::Answer(data) if data.get("outcome").is_none());
        let step = run.find(to).filter(|_| is_ordinary)?;
        if run.doubt(step).is_none() && !run.has_ended_in_doubt(step) {
            return None;
        }
        let commands = watch::how_to_settle_call(run, step, option)?;
        let message = format!("step {to} is in doubt, and --data does not settle it\n{commands}");
        // The exit codes are those of the node's own refusals.
        Some(match run.doubt(step) {
            Some(_) => Failure::usage(message),
            None => Failure::failed(message),
        })
    }

    /// The address of the only step that waits for a message like this one.
    fn only_step(&self, run: &Run, option: &str) -> Result<String, Failure> {
        let id = run.id;
        let what = match self.kinds() {
            [WaitKind::Approval] => "an approval",
            _ => "an answer",
        };
        let open = run
            .open_waits()
            .filter(|(_, kind)| self.kinds().contains(kind));
        match Vec::from_iter(open.filter_map(|(step, _)| run.address(step))).as_slice() {
            [only] => Ok(only.to_string()),
            [] if run.first_held().is_some() => {
                Err(held_refusal(run, &format!("run {id} is held"), option))
            }
            [] if run.calls_in_doubt().next().is_some() => Err(Failure::failed(format!(
                "run {id} has a call in doubt; decide with `crane runs answer` and --assume JSON, --repeat or --fail"
            ))),
            [] if !run.ended_doubts().is_empty() => Err(Failure::failed(format!(
                "run {id} has a call in doubt; decide with `crane runs answer` and --assume JSON or --fail"
            ))),
            [] => {
                let status = run.status().as_str();
                Err(Failure::failed(format!(
                    "no step of run {id} waits for {what}; the run is {status}"
                )))
            }
            several => {
                let named: Vec<&str> = several.iter().take(NAMED).map(Address::as_str).collect();
                let more = if several.len() > NAMED { ", ..." } else { "" };
                Err(Failure::failed(format!(
                    "several steps of run {id} wait for {what}; name one of {}{more}",
                    named.join(", ")
                )))
            }
        }
    }
}
