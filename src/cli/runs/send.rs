//! `crane runs approve`, `reject`, `answer` and `signal`: what people send to runs that wait.

use clap::{ArgGroup, Args};
use crane_api_types::ErrorType;
use crane_client::{Asker, Client, OpenWait, OutcomeAnswer, Resolution, RunSummary};
use crane_core::event::WaitKind;
use crane_core::run::Hold;
use crane_core::{Address, Run, RunId, RunStatus, StepStatus, Timestamp, number};
use serde_json::{Value, json};

use super::control::{Change, change};
use super::reference::Reference;
use super::settle::Settling;
use super::{last, waiting};
use crate::cli::failure::Failure;
use crate::cli::format::Format;
use crate::cli::request;
use crate::cli::session::Access;
use crate::cli::target::{Place, SenderPlace, Target};
use crate::cli::watch;
use crate::live::names;
use crate::output::{self, one_line};

/// Steps that are named when several wait.
const NAMED: usize = 20;
/// Longest question in an error or a note, in characters.
const QUESTION_CHARS: usize = 300;

#[derive(Debug, Args)]
pub(crate) struct Decide {
    /// The run
    #[arg(value_name = "ID")]
    id: Reference,

    /// The step, such as `pay` or `order.3.pay`; not needed if only one waits for an approval
    #[arg(value_name = "STEP")]
    step: Option<String>,

    /// Why; it is saved with the decision
    #[arg(long, value_name = "TEXT")]
    comment: Option<String>,

    /// Decide only the question that was asked at this time: the `since` in `crane waits -o json`
    #[arg(long, value_name = "TIME", value_parser = request::time)]
    since: Option<Timestamp>,

    /// How to print the run
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Format,

    #[command(flatten)]
    place: Place,
}

#[derive(Debug, Args)]
pub(crate) struct Approve {
    /// Other arguments for the call of an agent, or what to add to a budget that is used up
    #[arg(long, value_name = "JSON", value_parser = json_object)]
    pub(super) input: Option<Value>,

    #[command(flatten)]
    pub(super) decide: Decide,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("given")))]
pub(crate) struct Answer {
    /// The run
    #[arg(value_name = "ID")]
    id: Reference,

    /// The step, such as `color` or `order.3.color`; not needed if only one asks
    #[arg(value_name = "STEP")]
    step: Option<String>,

    /// The answer; for a held workflow keep, repeat or fail
    #[arg(long, value_name = "JSON", value_parser = answer, group = "given")]
    #[arg(required_unless_present_any = ["assume", "repeat", "fail"])]
    data: Option<Value>,

    /// The call in doubt has had its effect, and completes with this output
    #[arg(long, value_name = "JSON", value_parser = json_text, group = "given")]
    assume: Option<Value>,

    /// The call in doubt has had no effect and can have none any more, so make it again
    #[arg(long, group = "given")]
    repeat: bool,

    /// The call in doubt has had no effect, and fails
    #[arg(long, group = "given")]
    fail: bool,

    /// Settle only this attempt of the call; --repeat needs it for any but the first
    #[arg(long, value_name = "N", conflicts_with = "data")]
    attempt: Option<u32>,

    /// What you have found out about the call; it is saved with your name
    #[arg(long, value_name = "TEXT", conflicts_with = "data")]
    comment: Option<String>,

    /// How to print the run
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Format,

    #[command(flatten)]
    place: SenderPlace,
}

#[derive(Debug, Args)]
pub(crate) struct SendSignal {
    /// The run
    #[arg(value_name = "ID")]
    id: Reference,

    /// The name of the signal
    #[arg(value_name = "NAME")]
    name: String,

    /// What to send with it [default: {}]
    #[arg(long, value_name = "JSON", value_parser = json_text)]
    data: Option<Value>,

    /// How to print the run
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Format,

    #[command(flatten)]
    place: SenderPlace,
}

/// JSON in which a number that would lose digits stays a string.
fn json_text(text: &str) -> Result<Value, String> {
    number::read_exact(text).map_err(|error| {
        format!(
            "invalid JSON: {error}; a string needs quotes, as in '\"yes\"' (to name the data directory, use \
             --data-dir)"
        )
    })
}

/// As [`json_text`], but the answers for a held workflow need no quotes.
fn answer(text: &str) -> Result<Value, String> {
    match is_resolution(text) {
        true => Ok(text.into()),
        false => json_text(text).map_err(|problem| {
            format!(
                "{problem}\nif the run is held, `crane runs show` lists the answers that it takes"
            )
        }),
    }
}

fn is_resolution(text: &str) -> bool {
    Resolution::ALL.iter().any(|one| one.as_str() == text)
}

fn json_object(text: &str) -> Result<Value, &'static str> {
    number::read_exact(text)
        .ok()
        .filter(Value::is_object)
        .ok_or("write a JSON object, such as '{\"amount\": 5}'")
}

/// A message on its way to a run.
#[derive(Debug)]
struct Sending {
    run: Reference,
    /// The step, or the name of the signal; `None` means the only step that waits for such a message.
    to: Option<String>,
    /// When the question was asked, if the user has named it.
    since: Option<Timestamp>,
    message: Message,
}

/// What is sent to a run.
#[derive(Debug)]
enum Message {
    /// A yes with its comment, and with the input that it changes.
    Approval(Option<String>, Option<Value>),
    /// A no with its comment.
    Rejection(Option<String>),
    /// An answer to the question of a step.
    Answer(Value),
    /// A signal.
    Signal(Value),
}

impl Decide {
    pub(super) async fn send(self, is_approved: bool, input: Option<Value>) -> Result<u8, Failure> {
        let sending = Sending {
            run: self.id,
            to: self.step,
            since: self.since,
            message: match is_approved {
                true => Message::Approval(self.comment, input),
                false => Message::Rejection(self.comment),
            },
        };
        sending.send(&self.place.find()?, self.output).await
    }
}

impl Answer {
    pub(super) async fn send(self) -> Result<u8, Failure> {
        let Some(data) = self.data else {
            let settling = Settling {
                run: self.id,
                step: self.step,
                attempt: self.attempt,
                answer: match self.assume {
                    Some(output) => OutcomeAnswer::Assume(output),
                    None if self.repeat => OutcomeAnswer::Repeat,
                    None => OutcomeAnswer::Fail,
                },
                comment: self.comment,
            };
            return Box::pin(settling.send(&self.place.find()?, self.output)).await;
        };
        let sending = Sending {
            run: self.id,
            to: self.step,
            since: None,
            message: Message::Answer(data),
        };
        sending.send(&self.place.find()?, self.output).await
    }
}

impl SendSignal {
    pub(super) async fn send(self) -> Result<u8, Failure> {
        let sending = Sending {
            run: self.id,
            to: Some(self.name),
            since: None,
            message: Message::Signal(self.data.unwrap_or_else(|| json!({}))),
        };
        sending.send(&self.place.find()?, self.output).await
    }
}

/// Notes that a workflow waits for another signal than the one that was `sent`. It accepts any name, also a mistyped one.
async fn note_other_signal(client: &Client, run: &RunSummary, sent: &str) {
    let wait = run
        .waiting_for
        .as_ref()
        .filter(|wait| wait.kind == WaitKind::Signal.as_str());
    if let Some(wanted) = wait
        .and_then(|wait| wait.text.as_deref())
        .filter(|name| *name != sent)
        && let Ok(run) = client.folded(run.run_id).await
        && watch::has_workflow(&run)
        && run.unused_signals().contains_key(sent)
    {
        let wanted = one_line(wanted, QUESTION_CHARS);
        output::note(&format!(
            "note: the run waits for the signal {wanted}; it keeps {sent} until its code asks for that"
        ));
    }
}

/// What a step has asked, as one short line.
fn question(run: &Run, to: &str) -> Option<String> {
    let text = run.step(run.find(to)?)?.question.as_deref()?;
    Some(one_line(text, QUESTION_CHARS))
}

/// Refuses a message to a held run, with the commands that the run takes.
fn held_refusal(run: &Run, problem: &str, option: &str) -> Failure {
    let commands = waiting::how_to_end_holds(run, option).join("\n");
    Failure::failed(format!("{problem}\n{commands}"))
}

/// Refuses a question that a deployment has asked in place of another, which is the one that the caller may have read.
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
struct Receiver {
    /// The step or signal.
    step: String,
    /// When it has asked.
    since: Option<Timestamp>,
    /// What it has asked, if the run had to be read.
    question: Option<String>,
}

impl Sending {
    async fn send(&self, target: &Target, format: Format) -> Result<u8, Failure> {
        let sent = change(target, Access::Save, format, async |connection| {
            let client = &connection.client;
            let id = self.find(client).await?;
            let Receiver {
                step,
                since,
                question,
            } = Box::pin(self.receiver(client, id, &connection.option)).await?;
            let (run, verb) = self
                .message
                .send(client, id, Asker { step: &step, since })
                .await?;
            if matches!(self.message, Message::Signal(_)) {
                Box::pin(note_other_signal(client, &run, &step)).await;
            }
            // The run may have asked anew since the caller last looked.
            if let Some(question) = question.filter(|_| self.since.is_none()) {
                output::note(&format!("the question was: {question}"));
            }
            let sentence = match self.message {
                Message::Signal(_) => format!("{verb} signal {step} to run {id}"),
                _ => format!("{verb} step {} of run {id}", names::of_address(&step)),
            };
            Ok(Change {
                is_due: matches!(run.status, RunStatus::Pending | RunStatus::Running),
                ..Change::new(id, sentence)
            })
        });
        sent.await
    }

    /// The run that gets the message. For an approval or an answer, `last` is the run that waits for it.
    async fn find(&self, client: &Client) -> Result<RunId, Failure> {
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

    /// The receiver for a token that sees only the approvals of its groups. It cannot tell whether a question has
    /// replaced an earlier one, so a yes has to name its step.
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

    async fn receiver(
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
    /// The kinds of waits that it can end.
    fn kinds(&self) -> &'static [WaitKind] {
        match self {
            Self::Approval(..) | Self::Rejection(_) => &[WaitKind::Approval],
            Self::Answer(Value::String(text)) if is_resolution(text) => {
                &[WaitKind::Ask, WaitKind::Diverged]
            }
            Self::Answer(_) => &[WaitKind::Ask],
            Self::Signal(_) => &[WaitKind::Signal],
        }
    }

    /// Sends it. Returns the run, and the verb for what has happened.
    async fn send(
        &self,
        client: &Client,
        id: RunId,
        to: Asker<'_>,
    ) -> Result<(RunSummary, &'static str), Failure> {
        Ok(match self {
            Self::Approval(comment, Some(input)) => (
                client
                    .approve_with(id, to, input, comment.as_deref())
                    .await?,
                "approved",
            ),
            Self::Approval(comment, None) => (
                client.approve(id, to, comment.as_deref()).await?,
                "approved",
            ),
            Self::Rejection(comment) => {
                (client.reject(id, to, comment.as_deref()).await?, "rejected")
            }
            Self::Answer(data) => (client.answer(id, to, data).await?, "answered"),
            Self::Signal(data) => (client.signal(id, to.step, data, None).await?, "sent"),
        })
    }

    /// When the step has asked; `None` for an answer that comes before its question.
    fn question_time(&self, run: &Run, to: &str) -> Result<Option<Timestamp>, Failure> {
        let Some((step, state)) = run.find(to).and_then(|step| Some((step, run.step(step)?)))
        else {
            return Ok(None);
        };
        let (since, is_approved) = (state.attempted_at, run.is_call_approved(step));
        // The approval of the call, typed a second time, must not raise a budget.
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
            _ => Ok(to.to_owned()),
        }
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
