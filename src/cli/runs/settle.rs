//! `crane runs answer` with `--assume`, `--repeat` or `--fail`: records what a person found out about a *call in
//! doubt*, which is a call that may or may not have had its effect.

use std::time::Duration;

use crane_client::{Client, OpenWait, OutcomeAnswer};
use crane_core::event::Settled;
use crane_core::limits::LOOK_UP_TIMEOUT;
use crane_core::run::{Doubt, OpenWaits};
use crane_core::{Address, Attempt, Run, RunId, RunStatus};

use super::control::{Change, change};
use super::reference::Reference;
use super::{last, waiting};
use crate::cli::failure::{FAILED, Failure};
use crate::cli::format::Format;
use crate::cli::place::{quoted_word, sender_option};
use crate::cli::screen::terminal::Terminal;
use crate::cli::session::Access;
use crate::cli::target::Target;
use crate::cli::watch::{self, ChildrenInDoubt};
use crate::live::calls;
use crate::output::{self, one_line};

/// How much longer than its look-up may take the command waits for the fate of a repeat.
const CHECK_MARGIN: Duration = Duration::from_secs(5);
/// The first pause between two readings of the run meanwhile.
const FIRST_PAUSE: Duration = Duration::from_millis(100);

/// An answer on its way to a call in doubt.
#[derive(Debug)]
pub(super) struct Settling {
    pub(super) run: Reference,
    /// The call's step; `None` means the only call in doubt.
    pub(super) step: Option<String>,
    /// The call's attempt; `None` means the one that is in doubt now.
    pub(super) attempt: Option<u32>,
    pub(super) answer: OutcomeAnswer,
    pub(super) comment: Option<String>,
}

impl Settling {
    pub(super) async fn send(&self, target: &Target, format: Format) -> Result<u8, Failure> {
        let sent = change(target, Access::Save, format, async |connection| {
            let client = &connection.client;
            let fits = |wait: &OpenWait| self.is_for(&wait.step);
            let id = if self.run == Reference::Last
                && let Some(id) = last::waiting_run(client, &[OpenWaits::OUTCOME], fits).await?
            {
                id
            } else {
                self.run.find(client).await?
            };
            let before = Box::pin(client.folded(id)).await?;
            if before.calls_in_doubt().next().is_none() && before.ended_doubts().is_empty() {
                return Err(Box::pin(no_doubt(&before, client, &connection.option)).await);
            }
            let (step, attempt) = self.call(&before, &connection.option)?;
            Box::pin(self.confirm_if_held(&before, &step, &connection.option)).await?;
            let comment = self.comment.as_deref();
            let run = client
                .settle(id, step.as_str(), attempt, &self.answer, comment)
                .await?;
            // A node that only saves what it is sent has no worker, so the look-up is left to the next one.
            let patience = match (&self.answer, &connection.local) {
                (OutcomeAnswer::Repeat, None) => LOOK_UP_TIMEOUT + CHECK_MARGIN,
                _ => Duration::ZERO,
            };
            let checked = Box::pin(after_check(client, id, &step, patience)).await?;
            let (fate, code) = self.fate(&checked, &step, attempt);
            Ok(Change {
                is_due: matches!(run.status, RunStatus::Pending | RunStatus::Running),
                code,
                ..Change::new(id, format!("step {step} of run {id} {fate}"))
            })
        });
        sent.await
    }

    /// Makes sure that `--fail` or `--repeat` without a step is not a slip for `--data fail` or `--data repeat`, which
    /// answer a hold. A script is only told if the call is open, since scripts for earlier releases answer it that way.
    async fn confirm_if_held(
        &self,
        run: &Run,
        step: &Address,
        option: &str,
    ) -> Result<(), Failure> {
        let is_open = run
            .find(step.as_str())
            .is_some_and(|call| run.doubt(call).is_some());
        let flag = match self.answer {
            _ if self.step.is_some() || run.first_held().is_none() => return Ok(()),
            OutcomeAnswer::Fail => "--fail",
            OutcomeAnswer::Repeat if is_open => "--repeat",
            _ => return Ok(()),
        };
        let (id, word, sending) = (run.id, quoted_word(step), sender_option(option));
        let choice = format!(
            "run {id} is held, and its step {step} is in doubt. {flag} does not answer the hold: it says that this call \
             had no effect, so the call may be made again\n\
             to settle the call: crane runs answer {id} {word}{sending} {flag}{}",
            hold_commands(run, option)
        );
        let terminal = Terminal::of_this_process();
        if terminal.is_none() && !is_open {
            return Err(Failure::failed(format!("nothing was settled; {choice}")));
        }
        output::note(&format!("warning: {choice}"));
        if let Some(terminal) = terminal
            && !terminal
                .confirms(&format!("Settle {step} as not done?"))
                .await
        {
            return Err(Failure::failed("nothing was settled"));
        }
        Ok(())
    }

    /// What has become of the answer, as the end of a sentence about its step, and the exit code.
    fn fate(&self, run: &Run, step: &Address, attempt: Attempt) -> (String, u8) {
        let call = run.find(step.as_str());
        let doubt = call.and_then(|call| run.doubt(call));
        let doubt = doubt.filter(|doubt| doubt.attempt == attempt);
        let settled = call.and_then(|call| run.settlement_of(call, attempt));
        let last_look = |problem: Option<&str>| {
            let said = problem.map(|it| format!("; last look-up: {}", one_line(it, usize::MAX)));
            said.unwrap_or_default()
        };
        let fate = match (&self.answer, doubt, settled) {
            (OutcomeAnswer::Repeat, Some(doubt), _) if !doubt.is_answered() => {
                let why = last_look(doubt.problem.as_deref());
                return (
                    format!("was not repeated, and is still in doubt{why}"),
                    FAILED,
                );
            }
            (OutcomeAnswer::Repeat, Some(_), _) => {
                "was ordered again, unless one more look-up finds it".to_owned()
            }
            (OutcomeAnswer::Repeat, None, Some((Settled::Repeated, problem))) => {
                format!(
                    "was {}{}",
                    calls::settled(Settled::Repeated),
                    last_look(problem)
                )
            }
            (OutcomeAnswer::Repeat, None, Some((how, _))) => {
                format!("was not repeated, since it was {}", calls::settled(how))
            }
            (OutcomeAnswer::Repeat, None, None) => {
                format!("was {}", calls::settled(Settled::Repeated))
            }
            (OutcomeAnswer::Assume(_), Some(_), _) => format!(
                "was {}; if the result does not fit its type, the question is asked again",
                calls::settled(Settled::Assumed)
            ),
            (OutcomeAnswer::Assume(_), None, _) => {
                format!("was {}", calls::settled(Settled::Assumed))
            }
            _ => format!("was {}", calls::settled(Settled::Failed)),
        };
        (fate, 0)
    }

    fn is_for(&self, step: &Address) -> bool {
        self.step
            .as_deref()
            .is_none_or(|named| named == step.as_str())
    }

    /// The call and the attempt that the answer is about.
    fn call(&self, run: &Run, option: &str) -> Result<(Address, Attempt), Failure> {
        let calls = run
            .calls_in_doubt()
            .filter_map(|step| Some((run.address(step)?, run.doubt(step)?.attempt)));
        let calls = Vec::from_iter(calls.filter(|(step, _)| self.is_for(step)));
        let ended = run.ended_doubts();
        let fitting = ended.iter().filter_map(|step| {
            let call = (run.address(*step)?, run.step(*step)?.attempt);
            Some(call).filter(|(step, _)| self.is_for(step))
        });
        // Without a step, the answer is for the open call, if there is one.
        if let ([], [(step, attempt)]) = (calls.as_slice(), Vec::from_iter(fitting).as_slice()) {
            return Ok((step.clone(), self.attempt.map_or(*attempt, Attempt)));
        }
        let (id, all) = (run.id, run.calls_in_doubt().chain(ended));
        Err(Failure::failed(
            match (calls.as_slice(), watch::names(run, all)) {
                // The same command, typed a second time, must not repeat a call that nobody has looked into.
                ([(step, attempt)], _)
                    if self.answer == OutcomeAnswer::Repeat
                        && self.attempt.is_none()
                        && attempt.0 > 1 =>
                {
                    format!(
                        "the doubt about {step} concerns its attempt {attempt} by now; if that had no effect either, add --attempt {attempt}"
                    )
                }
                ([(step, attempt)], _) => {
                    return Ok((step.clone(), self.attempt.map_or(*attempt, Attempt)));
                }
                (_, names) => format!(
                    "name one of the calls of run {id} that are in doubt: {}{}",
                    names.unwrap_or_default(),
                    hold_commands(run, option)
                ),
            },
        ))
    }
}

/// The refusal of an answer to a run that has no call in doubt. The user may have meant one in a child run.
async fn no_doubt(run: &Run, client: &Client, option: &str) -> Failure {
    let (id, state) = (run.id, watch::state(run));
    let children = ChildrenInDoubt::anywhere_below(run, client).await;
    let below = watch::how_to_settle_all(run, &children, option).join("\n");
    let holds = hold_commands(run, option);
    Failure::failed(match below.is_empty() {
        true => format!(
            "no call of run {id} is in doubt, so none needs this answer; the run is {state}{holds}"
        ),
        false => format!("no call of run {id} itself is in doubt, but {below}{holds}"),
    })
}

/// Further lines with the commands that end the run's holds, which the user may have meant.
fn hold_commands(run: &Run, option: &str) -> String {
    let holds = waiting::how_to_end_holds(run, option);
    holds
        .iter()
        .flat_map(|hold| ["\n", hold.as_str()])
        .collect()
}

/// The run once the answer about this step is no longer being checked, or else when `patience` is over.
async fn after_check(
    client: &Client,
    id: RunId,
    step: &Address,
    patience: Duration,
) -> Result<Run, Failure> {
    let mut waited = Duration::ZERO;
    loop {
        let run = Box::pin(client.folded(id)).await?;
        let doubt = run.find(step.as_str()).and_then(|call| run.doubt(call));
        if waited >= patience || !doubt.is_some_and(Doubt::is_answered) {
            return Ok(run);
        }
        // Most look-ups take a moment, and a long run is dear to read.
        let pause = (waited / 4).max(FIRST_PAUSE);
        tokio::time::sleep(pause).await;
        waited += pause;
    }
}
