//! Commands and signals, on their way to the actor of an existing run.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crane_core::approvers::IdentifiedSender;
use crane_core::model::FixedArguments;
use crane_core::plan::Finding;
use crane_core::run::{
    Command, Control, DoubtRecord, Precondition, Rejected, RetryOptions, RunMessage, Signal,
    SignalTo,
};
use crane_core::workflow::signal_name;
use crane_core::{Address, Json, Run, RunCommand, RunId};
use crane_store::ClusterFeature;

use super::signal::{addressed, asking_call, check_signal, edits_call};
use super::{ChangeError, ReadError, Runtime};
use crate::mail::queued::{Queued, Reply};
use crate::mail::shards::until_answered;
use crate::mail::viewer::Viewer;
use crate::workers::doubt_records::Informed;
use crate::workers::upgrades::SIGNAL_NAME_TOO_NEW;

/// A command for an existing run.
pub(super) struct Change {
    pub(super) input: Command,
    /// The person or client that it comes from, if it has a name.
    by: Option<Arc<str>>,
    precondition: Option<Precondition>,
    /// What is stored beside the run about its calls in doubt, if the command depends on that.
    records: Vec<DoubtRecord>,
}

impl Change {
    pub(super) fn new(input: Command, by: Option<Arc<str>>) -> Self {
        Self {
            input,
            by,
            precondition: None,
            records: Vec::new(),
        }
    }

    pub(super) fn knowing(self, records: Vec<DoubtRecord>) -> Self {
        Self { records, ..self }
    }
}

impl Runtime {
    /// Applies a command to a run; that is durable when this returns. Its events name `by`, the person or client
    /// that asks.
    ///
    /// # Errors
    /// There is no such run, it is not here, or it refuses the command.
    pub async fn command(
        &self,
        id: RunId,
        command: RunCommand,
        by: Option<Arc<str>>,
    ) -> Result<Run, ChangeError> {
        self.command_if(id, None, command, by).await
    }

    /// As [`Runtime::command`], if the precondition holds at the moment in which the run takes the command.
    ///
    /// # Errors
    /// As for [`Runtime::command`], and the run refuses the command if the precondition does not hold.
    #[doc(hidden)]
    pub async fn command_if(
        &self,
        id: RunId,
        precondition: Option<Precondition>,
        command: RunCommand,
        by: Option<Arc<str>>,
    ) -> Result<Run, ChangeError> {
        // A caller with a precondition is no operator, and a look-up can settle its call.
        if let (RunCommand::TryNow(step), None) = (&command, precondition)
            && let Some(run) = Box::pin(self.look_up_ended_call(id, step)).await?
        {
            return Ok(*run);
        }
        let needs_admission = command.needs_admission();
        let change = Change {
            precondition,
            ..Change::new(command.into(), by)
        };
        match needs_admission {
            true => Box::pin(self.reopen(id, change)).await,
            false => self.apply(id, change).await,
        }
    }

    /// Cancels a run; the request is durable when this returns. Repeating it is harmless until
    /// the run has ended.
    ///
    /// # Errors
    /// No such run, or it has ended already, or it is not here.
    pub async fn cancel(&self, id: RunId) -> Result<Run, ChangeError> {
        self.cancel_by(id, None).await
    }

    /// Cancels a run as [`Runtime::cancel`] does. The events name `by` as the person or client that asked for it.
    ///
    /// # Errors
    /// The run does not exist, has already ended, or is not on this node.
    pub async fn cancel_by(&self, id: RunId, by: Option<Arc<str>>) -> Result<Run, ChangeError> {
        self.command(id, RunCommand::Cancel, by).await
    }

    /// Opens a failed or cancelled run again; that is durable when this returns.
    ///
    /// # Errors
    /// No such run, or it has not ended, or it completed, or it is not here, or `options` lack a step of
    /// unknown outcome.
    pub async fn retry(&self, id: RunId, options: Box<RetryOptions>) -> Result<Run, ChangeError> {
        self.retry_by(id, options, None).await
    }

    /// Retries a run as [`Runtime::retry`] does. The events name `by` as the person or client that asked for it.
    ///
    /// # Errors
    /// The run does not exist, has not ended, has completed, or is not on this node; or `options` leave out a step
    /// whose outcome is unknown.
    pub async fn retry_by(
        &self,
        id: RunId,
        options: Box<RetryOptions>,
        by: Option<Arc<str>>,
    ) -> Result<Run, ChangeError> {
        self.command(id, RunCommand::Retry(options), by).await
    }

    /// Pauses or resumes a run, or repeats its failed undos; that is durable when this returns.
    ///
    /// # Errors
    /// No such run, it is not here, or its status does not allow that.
    pub async fn control(
        &self,
        id: RunId,
        control: Control,
        by: Option<Arc<str>>,
    ) -> Result<Run, ChangeError> {
        self.command(id, control.into(), by).await
    }

    /// Makes the next attempt of a step due now; that is durable when this returns.
    ///
    /// # Errors
    /// No such run or step, the run is paused or not here, or the step does not wait for another attempt.
    pub async fn try_now(
        &self,
        id: RunId,
        step: Address,
        by: Option<Arc<str>>,
    ) -> Result<Run, ChangeError> {
        self.command(id, RunCommand::TryNow(step), by).await
    }

    /// Sends something to a run, or to a step that asks for it; that is durable when this returns.
    ///
    /// # Errors
    /// No such run, it has ended or is not here, nothing in it waits under that name, the wait was ended by
    /// another answer, or the data is not what it asks for.
    pub async fn signal(&self, id: RunId, signal: Signal) -> Result<Run, ChangeError> {
        self.signal_and_show(id, signal, Run::clone).await
    }

    /// As [`Runtime::signal`], but returns what `show` makes of the run, which is not copied. The run waits meanwhile.
    ///
    /// # Errors
    /// The errors of `Runtime::signal`.
    pub async fn signal_and_show<T: Send + 'static>(
        &self,
        id: RunId,
        signal: Signal,
        show: impl Fn(&Run) -> T + Clone + Send + Sync + 'static,
    ) -> Result<T, ChangeError> {
        self.deliver(id, RunMessage::unpack(Box::new(signal)), show)
            .await
    }

    /// Gives a message to a run, and returns what `show` makes of the run once that is durable.
    ///
    /// # Errors
    /// As for [`Runtime::signal`].
    #[doc(hidden)]
    pub async fn deliver<T: Send + 'static>(
        &self,
        id: RunId,
        mut message: RunMessage,
        show: impl Fn(&Run) -> T + Clone + Send + Sync + 'static,
    ) -> Result<T, ChangeError> {
        match &mut message {
            RunMessage::Signal(signal) => self.check_and_complete(id, signal).await?,
            RunMessage::SettleLate(late) => hide_links(&mut late.output),
            RunMessage::ClearRewind { .. }
            | RunMessage::StopTurn { .. }
            | RunMessage::ValueChanged { .. } => {}
        }
        if let RunMessage::Signal(signal) = &message
            && let Some(run) = Box::pin(self.answer_ended_call(id, signal)).await?
        {
            return Ok(show(&run));
        }
        // A message has the name of its sender in it.
        self.change_and_show(id, Change::new(message.into(), None), show)
            .await
    }

    /// Refuses a name that no signal can have, or that some node of the cluster would not take.
    async fn check_signal_name(&self, name: &str) -> Result<(), ChangeError> {
        let invalid = |message: String| {
            let path = "name".to_owned();
            ChangeError::Invalid(vec![Finding { path, message }])
        };
        signal_name::check(name).map_err(invalid)?;
        if signal_name::is_free(name) {
            let is_known = self.services.confirms(ClusterFeature::Drops).await;
            if !is_known.map_err(ReadError::from)? {
                return Err(invalid(SIGNAL_NAME_TOO_NEW.to_owned()));
            }
        }
        Ok(())
    }

    /// Checks the data of a signal, and adds what its run needs to know about the sender.
    async fn check_and_complete(&self, id: RunId, signal: &mut Signal) -> Result<(), ChangeError> {
        if let SignalTo::Name(name) = &signal.to {
            self.check_signal_name(name).await?;
        }
        let IdentifiedSender {
            sender,
            aliases,
            is_owner,
            changed_value,
            classes,
        } = IdentifiedSender::unpack(std::mem::take(&mut signal.sender));
        signal.sender = sender;
        let (sent, tools) = (signal.clone(), self.services.tools.current());
        let check = move |run: &Run, fixed: &FixedArguments| {
            let findings = check_signal(run, &sent, fixed, &tools);
            let step = addressed(run, &sent).filter(|_| is_owner);
            let overruled = step.and_then(|step| run.approvers(step).cloned());
            (findings, run.excludes_submitter(), overruled)
        };
        let (sent, in_actor) = (signal.clone(), check.clone());
        // The fixed arguments of a call may have to be read from the store.
        let quick = self.view_long_run(id, move |run: &Run| {
            (!edits_call(run, &sent)).then(|| in_actor(run, &FixedArguments::default()))
        });
        let (findings, excludes_submitter, overruled) = match quick.await.flatten() {
            Some(checked) => checked,
            None => {
                let mut known = self.load(id).await?.ok_or(ChangeError::NotFound(id))?;
                let fixed = self.fixed_arguments(&mut known, signal).await?;
                check(&known, &fixed)
            }
        };
        if !findings.is_empty() {
            return Err(ChangeError::Invalid(findings));
        }
        signal.sender.is_submitter = None;
        if let Some(approvers) = overruled {
            let name = signal.by.as_deref().unwrap_or("somebody");
            signal.by = Some(format!("{name} (owner of the embedded node)").into());
            (signal.sender.groups, signal.sender.is_submitter) = (approvers.groups, Some(false));
        } else if excludes_submitter {
            let people = self.people(id).await?.ok_or(ChangeError::NotFound(id))?;
            let by = signal.by.as_deref();
            signal.sender.is_submitter = by.map(|by| people.include(by, &aliases));
        }
        let for_run = IdentifiedSender {
            sender: std::mem::take(&mut signal.sender),
            changed_value,
            classes,
            ..IdentifiedSender::default()
        };
        signal.sender = for_run.pack();
        // Webhooks often contain the URL that they are sent to.
        hide_links(&mut signal.data);
        Ok(())
    }

    /// The fixed arguments of the call whose approval `signal` answers. Loads the payloads that are needed to read
    /// them.
    async fn fixed_arguments(
        &self,
        run: &mut Run,
        signal: &Signal,
    ) -> Result<FixedArguments, ChangeError> {
        while let Some(call) = asking_call(run, signal) {
            match run.fixed_arguments(call) {
                Ok(found) => return Ok(found),
                Err(missing) => run.lend(self.payloads().load(&missing).await?),
            }
        }
        Ok(FixedArguments::default())
    }

    pub(super) async fn change(
        &self,
        id: RunId,
        input: Command,
        by: Option<Arc<str>>,
    ) -> Result<Run, ChangeError> {
        self.apply(id, Change::new(input, by)).await
    }

    pub(super) async fn apply(&self, id: RunId, change: Change) -> Result<Run, ChangeError> {
        self.change_and_show(id, change, Run::clone).await
    }

    /// Completes the command that repeats the failed undos of a run. Its actor has neither the late results nor the
    /// settlements, so they go along.
    async fn order_to_undo(&self, id: RunId, change: &mut Change) -> Result<(), ReadError> {
        if let Some(run) = self.folded(id).await? {
            let known = Informed::of(&self.services, run).await?;
            change.input = Command::UndoAgain(known.run.late_results().into());
            change.records = known.records;
        }
        Ok(())
    }

    pub(super) async fn change_and_show<T: Send + 'static>(
        &self,
        id: RunId,
        mut change: Change,
        show: impl Fn(&Run) -> T + Clone + Send + Sync + 'static,
    ) -> Result<T, ChangeError> {
        if matches!(change.input, Command::Control(Control::Undo)) {
            Box::pin(self.order_to_undo(id, &mut change)).await?;
        }
        let input = &change.input;
        let (decision, is_idempotent) = (Arc::new(AtomicBool::new(false)), is_idempotent(input));
        let may_be_written = || decision.load(Ordering::Acquire);
        let elsewhere = |shard| match may_be_written() {
            true => ChangeError::NotOwner(shard),
            false => ChangeError::Elsewhere(shard),
        };
        let attempt = || async {
            // This includes a shard that is being closed, since its runs can still be cancelled.
            if !self.holds(id.shard()) {
                return Err(elsewhere(id.shard()));
            }
            let known = self.services.store.summary(id).await;
            let Some(known) = known.map_err(ReadError::from)? else {
                return Err(ChangeError::NotFound(id));
            };
            // Refuse the retry here. The run would otherwise be woken for nothing, and could get ahead of others that
            // wait.
            if matches!(input, Command::Retry(retry) if retry.options.budget.is_none() || known.waits.is_empty())
                && !known.status.is_reopenable()
            {
                let (input, status) = ("retry", known.status);
                return Err(Rejected::WrongStatus { input, status }.into());
            }
            let (mut viewer, answer) = Viewer::new(show.clone());
            viewer.precondition = change.precondition;
            viewer.records.clone_from(&change.records);
            let queued = Queued {
                input: input.clone(),
                by: change.by.clone(),
                reply: Reply::Verdict(viewer.reporting_to(decision.clone())),
            };
            self.shards.deliver(id, queued);
            match answer.await {
                Ok(Err(ChangeError::Elsewhere(shard))) => Err(elsewhere(shard)),
                // The router gives such an input to the next owner only if it has certainly had no effect.
                Ok(Err(ChangeError::NotOwner(shard))) if !is_idempotent => Err(elsewhere(shard)),
                Ok(verdict) => verdict.map(Some),
                Err(_) if may_be_written() && !is_idempotent => Err(ChangeError::Lost(id)),
                Err(_) => Ok(None),
            }
        };
        until_answered(ChangeError::Lost(id), attempt).await
    }
}

fn hide_links(data: &mut Json) {
    if let Some(hidden) = crate::ports::links::hidden(data.as_str()) {
        *data = Json::from_trusted(hidden);
    }
}

/// Whether a run may get a command twice. For commands, this agrees with [`RunCommand::is_idempotent`].
fn is_idempotent(input: &Command) -> bool {
    match input {
        Command::Retry(_)
        | Command::Control(Control::Undo)
        | Command::UndoAgain(_)
        | Command::TryNow(_)
        | Command::TryAllNow
        | Command::SkipTimer => false,
        Command::Signal(signal) => {
            signal.key.is_some() || !matches!(signal.to, SignalTo::Name(_) | SignalTo::Step(_))
        }
        _ => true,
    }
}
