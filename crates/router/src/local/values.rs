//! Responses that contain inputs and outputs, which may have to be read from the store.

use crane_actors::runtime::ReadError;
use crane_core::limits::{DOWNLOAD_PIECE_BYTES, RESPONSE_VALUE_BYTES};
use crane_core::model::Conversation;
use crane_core::run::view::{ValueBudget, outcome_view, without_credentials};
use crane_core::{Json, NodeName, Run};
use serde_json::json;

use super::Local;
use crate::error::{ErrorKind, RouteError};
use crate::protocol::{PayloadQuery, Response, RunValue, StepQuery, View};
use crate::render;

impl Local {
    /// Renders the run, with as many of its values as fit into the budget.
    pub(super) async fn rendered(
        &self,
        run: &mut Run,
        mut budget: ValueBudget,
        node: &NodeName,
        created: bool,
    ) -> Result<Response, ReadError> {
        if !budget.admits_all_of(run) {
            Box::pin(
                self.runtime
                    .payloads()
                    .show(run.shown_values(), &mut budget),
            )
            .await?;
        }
        Ok(self.response(run, created, render::run(run, node.as_str())))
    }

    /// Renders the run in the given `View`.
    pub(super) async fn rendered_as(
        &self,
        run: &mut Run,
        view: View,
        node: &NodeName,
        created: bool,
    ) -> Result<Response, ReadError> {
        if view == View::Whole {
            return self
                .rendered(run, ValueBudget::default(), node, created)
                .await;
        }
        let mut result = run.result.clone();
        if let Some(value) = &mut result {
            let payloads = self.runtime.payloads();
            // As in the whole run, a damaged payload stays a reference, so that the rest can be seen.
            if value.size() > RESPONSE_VALUE_BYTES {
                Box::pin(payloads.show(vec![value], &mut ValueBudget::default())).await?;
            } else if value.reference().is_some() {
                match Box::pin(payloads.whole_to_send(value)).await {
                    Err(error) if error.is_damage() => {}
                    whole => *value = whole?,
                }
            }
        }
        let mut text =
            Vec::with_capacity(1_024 + result.as_ref().map_or(0, |value| value.as_str().len()));
        let outcome = outcome_view(run, result.as_ref(), node.as_str());
        let written = serde_json::to_writer(&mut text, &outcome);
        Ok(self.response(run, created, written.map(|()| text)))
    }

    /// Renders a page of the run's steps.
    pub(super) async fn steps(
        &self,
        mut run: Run,
        query: &StepQuery,
    ) -> Result<Response, ReadError> {
        let steps = match render::find_steps(&run, query) {
            Ok(steps) => steps,
            Err(error) => return Ok(Response::Refused(error)),
        };
        let (values, mut budget) = (run.shown_values_of(&steps), ValueBudget::default());
        self.runtime.payloads().show(values, &mut budget).await?;
        Ok(self.response(&run, false, render::steps(&run, &steps)))
    }

    /// Renders the model conversation of one step.
    async fn conversation(
        &self,
        mut run: Run,
        address: &str,
        is_whole: bool,
    ) -> Result<Response, ReadError> {
        loop {
            match self.find_conversation(&mut run, address, is_whole) {
                Ok(Some(mut found)) => {
                    found.tenant = self.runtime.tenant(&run);
                    return Ok(self.response(&run, false, Ok(json!(found).to_string().into())));
                }
                Ok(None) => break,
                Err(missing) => run.lend(self.runtime.payloads().load(&missing).await?),
            }
        }
        let error = RouteError::new(
            ErrorKind::NotInRun,
            format!("run {} has no llm or agent step {address}", run.id),
        );
        Ok(Response::Refused(error.with(json!({ "step": address }))))
    }

    /// The conversation of the proxied call at `address`, or else of the `llm` or `agent` step there. The error lists
    /// the payloads that must be loaded first.
    fn find_conversation(
        &self,
        run: &mut Run,
        address: &str,
        is_whole: bool,
    ) -> Result<Option<Conversation>, Vec<Json>> {
        let Some(step) = run
            .find(address)
            .filter(|step| run.executor(*step).stores_a_request())
        else {
            return run.conversation_at(address, is_whole);
        };
        let exchanges = run.exchanges(step)?;
        Ok(self
            .runtime
            .wires()
            .map(|wires| wires.conversation(&exchanges)))
    }

    /// Returns one byte range (a *piece*) of an input, an output or the result, for a download.
    pub(super) async fn piece(
        &self,
        run: Run,
        query: &PayloadQuery,
    ) -> Result<Response, ReadError> {
        if let RunValue::Conversation { step, is_whole } = &query.value {
            return Box::pin(self.conversation(run, step, *is_whole)).await;
        }
        let value = match find_value(&run, &query.value) {
            Ok(value) => value,
            Err(error) => return Ok(Response::Refused(error)),
        };
        let (payloads, start) = (self.runtime.payloads(), query.offset);
        let may_hide = match query.value {
            RunValue::Input => run.hides_in_input(),
            _ => matches!(query.value, RunValue::StepInput(_)),
        };
        let piece = match may_hide {
            // Credentials can only be found and hidden in the complete value, so it is sent as one piece.
            true => {
                let input = payloads.whole_to_send(value).await?;
                payloads
                    .range(&without_credentials(&input), start..usize::MAX)
                    .await?
            }
            false => {
                let end = start.saturating_add(DOWNLOAD_PIECE_BYTES);
                payloads.range(value, start..end).await?
            }
        };
        Ok(self.response(&run, false, Ok(piece)))
    }
}

fn find_value<'a>(run: &'a Run, value: &RunValue) -> Result<&'a Json, RouteError> {
    let missing = |message: String| RouteError::new(ErrorKind::NotInRun, message);
    let of_run = |what: &str, value: Option<&'a Json>| {
        let (id, status) = (run.id, run.status().as_str());
        value.ok_or_else(|| missing(format!("run {id} has no {what}: it is {status}")))
    };
    let address = match value {
        RunValue::Input => {
            return of_run(
                "input",
                run.accepted.as_ref().map(|accepted| &accepted.input),
            );
        }
        RunValue::Result => return of_run("result", run.result.as_ref()),
        RunValue::StepInput(address)
        | RunValue::StepOutput(address)
        | RunValue::Conversation { step: address, .. } => address,
    };
    let missing = |message| missing(message).with(json!({ "step": address }));
    let found = run
        .find(address)
        .and_then(|step| Some((step, run.step(step)?)));
    let (step, state) =
        found.ok_or_else(|| missing(format!("run {} has no step {address}", run.id)))?;
    let (what, value) = match value {
        RunValue::StepInput(_) => ("input", state.input.as_ref()),
        _ => ("output", run.output(step)),
    };
    let status = state.status.as_str();
    value.ok_or_else(|| missing(format!("step {address} has no {what}: it is {status}")))
}
