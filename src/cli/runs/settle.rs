//! `crane runs answer` with `--assume`, `--repeat` or `--fail`: records what a person found out about a *call in
//! doubt*, which is a call that may or may not have had its effect.

use crane_client::{OpenWait, OutcomeAnswer};
use crane_core::event::Settled;
use crane_core::run::OpenWaits;
use crane_core::{Address, Attempt, Run, RunStatus};

use super::control::{Change, change};
use super::last;
use super::reference::Reference;
use crate::cli::failure::Failure;
use crate::cli::format::Format;
use crate::cli::session::Access;
use crate::cli::target::Target;
use crate::cli::watch;
use crate::live::calls;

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
            let (step, attempt) = self.call(&Box::pin(client.folded(id)).await?)?;
            let comment = self.comment.as_deref();
            let run = client
                .settle(id, step.as_str(), attempt, &self.answer, comment)
                .await?;
            let how = calls::settled(match self.answer {
                OutcomeAnswer::Assume(_) => Settled::Assumed,
                OutcomeAnswer::Repeat => Settled::Repeated,
                _ => Settled::Failed,
            });
            Ok(Change {
                is_due: matches!(run.status, RunStatus::Pending | RunStatus::Running),
                ..Change::new(id, format!("step {step} of run {id} was {how}"))
            })
        });
        sent.await
    }

    fn is_for(&self, step: &Address) -> bool {
        self.step
            .as_deref()
            .is_none_or(|named| named == step.as_str())
    }

    /// The call and the attempt that the answer is about.
    fn call(&self, run: &Run) -> Result<(Address, Attempt), Failure> {
        let calls = run
            .calls_in_doubt()
            .filter_map(|step| Some((run.address(step)?, run.doubt(step)?.attempt)));
        let calls = Vec::from_iter(calls.filter(|(step, _)| self.is_for(step)));
        let id = run.id;
        Err(Failure::failed(
            match (calls.as_slice(), watch::names(run, run.calls_in_doubt())) {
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
                (_, Some(names)) => {
                    format!("name one of the calls of run {id} that are in doubt: {names}")
                }
                (_, None) if run.status().is_reopenable() => format!(
                    "no call of run {id} is in doubt; for a run that has ended, use `crane runs retry` with --assume or --repeat"
                ),
                (_, None) => format!(
                    "no call of run {id} is in doubt; the run is {}",
                    watch::state(run)
                ),
            },
        ))
    }
}
