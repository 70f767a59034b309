//! `crane runs approve`, `reject`, `answer` and `signal`: the commands that send a decision, an answer or a signal to a
//! waiting run.

mod receiver;

use clap::{ArgGroup, Args};
use crane_client::{Asker, Client, OutcomeAnswer, Resolution, RunSummary};
use crane_core::event::WaitKind;
use crane_core::{RunId, RunStatus, Timestamp, number};
use serde_json::{Value, json};

use self::receiver::Receiver;
use super::control::{Change, change};
use super::reference::Reference;
use super::settle::Settling;
use crate::cli::failure::Failure;
use crate::cli::format::Format;
use crate::cli::request;
use crate::cli::session::Access;
use crate::cli::target::{Place, SenderPlace, Target};
use crate::cli::watch;
use crate::live::names;
use crate::output::{self, one_line};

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

    /// The name of the signal; one that starts with - goes last, after --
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
            let answer = match self.assume {
                Some(output) => OutcomeAnswer::Assume(output),
                None if self.repeat => OutcomeAnswer::Repeat,
                None if self.fail => OutcomeAnswer::Fail,
                None => {
                    return Err(Failure::usage(
                        "give the answer with --data <JSON>; for a call in doubt, give --assume <JSON>, --repeat or --fail",
                    ));
                }
            };
            let settling = Settling {
                run: self.id,
                step: self.step,
                attempt: self.attempt,
                answer,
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

/// Tells the user if the workflow waits for a different signal than the one that was `sent`. A workflow accepts any
/// name, even a mistyped one.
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
        let (wanted, sent) = (one_line(wanted, QUESTION_CHARS), one_line(sent, usize::MAX));
        output::note(&format!(
            "note: the run waits for the signal {wanted}; it keeps {sent} until its code asks for that"
        ));
    }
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
                Message::Signal(_) => {
                    format!("{verb} signal {} to run {id}", one_line(&step, usize::MAX))
                }
                _ => format!("{verb} step {} of run {id}", names::of_address(&step)),
            };
            Ok(Change {
                is_due: matches!(run.status, RunStatus::Pending | RunStatus::Running),
                ..Change::new(id, sentence)
            })
        });
        sent.await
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
}
