//! `crane runs approve`, `reject`, `answer` and `signal`: what people send to runs that wait.

use clap::Args;
use crane_client::OpenWait;
use crane_core::event::WaitKind;
use crane_core::run::{Hold, Signal, SignalKind, SignalTo};
use crane_core::{Address, Json, Run, RunId, StepStatus, Timestamp, number};
use serde_json::{Value, json};

use super::reference::Reference;
use crate::cli::door;
use crate::cli::failure::Failure;
use crate::cli::format::Format;
use crate::cli::remote::{Place, SenderPlace};
use crate::output::one_line;

/// Steps that are named when several wait.
const NAMED: usize = 20;
/// Longest question in an error, in characters.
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
    #[arg(long, value_name = "TIME", value_parser = super::time)]
    since: Option<Timestamp>,

    /// How to print the run
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Format,

    #[command(flatten)]
    pub(super) place: Place,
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
pub(crate) struct Answer {
    /// The run
    #[arg(value_name = "ID")]
    id: Reference,

    /// The step, such as `color` or `order.3.color`; not needed if only one asks
    #[arg(value_name = "STEP")]
    step: Option<String>,

    /// The answer
    #[arg(long, value_name = "JSON", value_parser = json_text)]
    data: Value,

    /// How to print the run
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Format,

    #[command(flatten)]
    pub(super) place: SenderPlace,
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
    pub(super) place: SenderPlace,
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

fn json_object(text: &str) -> Result<Value, &'static str> {
    number::read_exact(text)
        .ok()
        .filter(Value::is_object)
        .ok_or("write a JSON object, such as '{\"amount\": 5}'")
}

/// A message on its way to a run.
#[derive(Debug)]
pub(super) struct Sending {
    pub(super) run: Reference,
    /// The step, or the name of the signal; `None` means the only step that waits for such a message.
    pub(super) to: Option<String>,
    /// When the question was asked, if the user has named it.
    since: Option<Timestamp>,
    pub(super) message: Message,
    /// How the run is printed.
    pub(super) output: Format,
}

/// What is sent to a run.
#[derive(Debug)]
pub(super) enum Message {
    /// Yes or no, to a step that waits for it.
    Decision {
        is_approved: bool,
        comment: Option<String>,
        input: Option<Value>,
    },
    /// An answer to the question of a step.
    Answer(Value),
    /// A signal.
    Signal(Value),
}

impl Decide {
    pub(super) fn sending(&self, is_approved: bool, input: Option<Value>) -> Sending {
        let comment = self.comment.clone();
        Sending {
            run: self.id.clone(),
            output: self.output,
            to: self.step.clone(),
            since: self.since,
            message: Message::Decision {
                is_approved,
                comment,
                input,
            },
        }
    }
}

impl Answer {
    pub(super) fn sending(&self) -> Sending {
        Sending {
            run: self.id.clone(),
            output: self.output,
            to: self.step.clone(),
            since: None,
            message: Message::Answer(self.data.clone()),
        }
    }
}

impl SendSignal {
    pub(super) fn sending(&self) -> Sending {
        let data = self.data.clone();
        Sending {
            run: self.id.clone(),
            output: self.output,
            to: Some(self.name.clone()),
            since: None,
            message: Message::Signal(data.unwrap_or_else(|| json!({}))),
        }
    }
}

impl Sending {
    /// The kind of wait by which the run is chosen, for an approval or an answer to `last`.
    pub(super) fn kind_for_last(&self) -> Option<WaitKind> {
        let kind = match self.message {
            Message::Decision { .. } => WaitKind::Approval,
            Message::Answer(_) => WaitKind::Ask,
            Message::Signal(_) => return None,
        };
        (self.run == Reference::Last).then_some(kind)
    }

    /// Whether a wait has the step and the time that the user has named, if any.
    pub(super) fn fits(&self, wait: &OpenWait) -> bool {
        self.to.as_deref().is_none_or(|to| to == wait.step.as_str())
            && self.since.is_none_or(|since| since == wait.since)
    }

    /// The step or signal, and the time of the question that the message is for. `load` reads the run if necessary.
    pub(super) async fn receiver(
        &self,
        load: impl Future<Output = Result<Run, Failure>>,
    ) -> Result<(String, Option<Timestamp>), Failure> {
        if let Some(to) = &self.to
            && (self.since.is_some() || matches!(self.message, Message::Signal(_)))
        {
            return Ok((to.clone(), self.since));
        }
        let run = load.await?;
        let to = match &self.to {
            Some(to) => to.clone(),
            None => self.message.only_step(&run)?,
        };
        let since = match self.since {
            Some(since) => Some(since),
            None => self.message.question_time(&run, &to)?,
        };
        Ok((to, since))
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
        // The approval of the call, typed a second time, must not raise a budget.
        if is_approved
            && matches!(run.hold(step), Some(Hold::Raise(..)))
            && matches!(
                self,
                Self::Decision {
                    is_approved: true,
                    ..
                }
            )
        {
            let question = one_line(
                state.question.as_deref().unwrap_or_default(),
                QUESTION_CHARS,
            );
            return Err(Failure::failed(format!(
                "step {to} is approved, and has asked a new question: {question}\n\
                 to approve that as well, add --since {since}"
            )));
        }
        Ok((is_approved || state.status != StepStatus::Pending).then_some(since))
    }

    /// The address of the only step that waits for a message like this one.
    fn only_step(&self, run: &Run) -> Result<String, Failure> {
        let id = run.id;
        let what = match self {
            Self::Decision { .. } => "an approval",
            Self::Answer(_) | Self::Signal(_) => "an answer",
        };
        match self.open_steps(run).as_slice() {
            [only] => Ok(only.to_string()),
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

    fn open_steps(&self, run: &Run) -> Vec<Address> {
        let wanted = match self {
            Self::Decision { .. } => WaitKind::Approval,
            Self::Answer(_) | Self::Signal(_) => WaitKind::Ask,
        };
        let open = run.open_waits().filter(|(_, kind)| *kind == wanted);
        open.filter_map(|(step, _)| run.address(step)).collect()
    }

    /// What a run of this process receives.
    pub(super) fn signal(&self, to: &str, since: Option<Timestamp>) -> Signal {
        let step = || match since {
            Some(since) => SignalTo::Question(Address::new(to), since),
            None => SignalTo::Step(Address::new(to)),
        };
        let (to, data, kind) = match self {
            Self::Decision {
                is_approved,
                comment,
                input,
            } => {
                let mut data = Signal::decision(*is_approved, comment.as_deref()).to_value();
                if let Some(input) = input {
                    data["input"] = input.clone();
                }
                (step(), Json::from_value(&data), SignalKind::Decision)
            }
            Self::Answer(data) => (step(), Json::from_value(data), SignalKind::Any),
            Self::Signal(data) => {
                let name = SignalTo::Name(to.into());
                (name, Json::from_value(data), SignalKind::Any)
            }
        };
        Signal {
            to,
            data,
            by: door::user(),
            key: None,
            kind,
        }
    }

    /// What has happened, for people.
    pub(super) fn sentence(&self, to: &str, run: RunId) -> String {
        match self {
            Self::Decision {
                is_approved: true, ..
            } => format!("approved step {to} of run {run}"),
            Self::Decision {
                is_approved: false, ..
            } => format!("rejected step {to} of run {run}"),
            Self::Answer(_) => format!("answered step {to} of run {run}"),
            Self::Signal(_) => format!("sent signal {to} to run {run}"),
        }
    }
}
