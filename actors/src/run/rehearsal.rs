//! Loads the data for a *rehearsal*, which replays a workflow function of an unfinished run (the *source*) to test
//! whether new code could continue it. The replay works on a copy of the source's state. An *entry* is a request from
//! the function's worker, and *lending* hands loaded data to the run machine, which cannot read the store.

use crane_core::Run;
use crane_core::run::Command;
use crane_core::workflow::ReceivedEntry;

use super::RunState;
use crate::support::error::ReadError;
use crate::tools::schema::Schema;

impl RunState {
    /// Loads the payloads that the copy of the source lacks, and the source itself if a queued entry starts the
    /// function. After a failure, it tries again with the next entry.
    pub(super) async fn lend_source(&mut self) {
        let missing = self.run.missing_in_source().to_vec();
        if !missing.is_empty()
            && let Ok(payloads) = self.services.payloads.read_all(&missing).await
        {
            self.run.lend_to_source(payloads);
        }
        let first = self.queue.iter().find_map(|queued| match &queued.input {
            Command::Entry(input) if self.run.begins_a_rehearsal(input) => Some(input.clone()),
            _ => None,
        });
        let Some(input) = first else { return };
        match self.source_for(&input).await {
            Ok((source, misfit)) => {
                let lack = self.lack(&source, &input);
                self.run.rehearse_on(&input, source, misfit);
                if let Some(reason) = lack {
                    self.run.lack_in_rehearsal(reason);
                }
            }
            Err(error) => {
                tracing::warn!(run_id = %self.run.id, %error, "the source of a rehearsal cannot be read");
            }
        }
    }

    /// Returns a message if the source needs an undo or a workflow that neither the new code nor another program has.
    fn lack(&self, source: &Run, input: &ReceivedEntry) -> Option<String> {
        let (new, own) = (input.entry.rehearsal.as_ref()?, self.run.tool(input.step)?);
        let (tasks, now) = (&self.services.tasks, self.services.clock.now());
        let needed = new.defines(own.as_str()).then(|| source.needed_code())?;
        needed.into_iter().find_map(|(name, call)| {
            let what = match tasks.tool(&name)?.is_workflow() {
                true => "the workflow of the open call",
                false => "the undo of the recorded call",
            };
            let is_there = new.defines(name.as_str()) || tasks.lock().is_served_apart(&name, own, now);
            (!is_there).then(|| format!(
                "the new code lacks {name}, {what} {call}, and no other program serves it; keep it under that name until this run has ended"
            ))
        })
    }

    /// Loads the source. Also returns why the new code's schema refuses the function's input, if it does.
    async fn source_for(
        &mut self,
        input: &ReceivedEntry,
    ) -> Result<(Run, Option<String>), ReadError> {
        let id = self.run.replayed_id().unwrap_or(self.run.id);
        let source = self.services.load(id).await?;
        let declared = input.entry.rehearsal.as_ref();
        let schema = declared.and_then(|declared| declared.input_schema.as_ref());
        let mut misfit = None;
        if let Some((schema, accepted)) = schema.zip(self.run.accepted.clone()) {
            let given = self.services.payloads.whole(&accepted.input).await?;
            misfit = match Schema::compile(&schema.to_value()) {
                Ok(schema) => schema.misfit(&given.to_value()),
                Err(problem) => Some(format!("its input_schema is invalid: {problem:.300}")),
            };
        }
        let misfit = misfit.map(|misfit| self.services.secrets.mask_text(misfit));
        Ok((source.unwrap_or_else(|| Run::empty(id)), misfit))
    }
}
