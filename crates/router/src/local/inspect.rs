//! Renders the views of a stored run.

use crane_actors::runtime::ReadError;
use crane_core::run::view::{ValueBudget, draw, event_view, outline_view, step_detail_view};
use crane_core::{NodeName, RunId};
use serde_json::{json, to_vec};

use super::Local;
use crate::error::{ErrorKind, RouteError};
use crate::inspection::Inspection;
use crate::protocol::Response;
use crate::render;

impl Local {
    pub(super) async fn inspect(
        &self,
        id: RunId,
        view: &Inspection,
        node: &NodeName,
    ) -> Result<Response, ReadError> {
        let Some((mut run, records)) = self.runtime.load_with_events(id).await? else {
            return Ok(Response::NotFound);
        };
        if matches!(view, Inspection::Match(_)) {
            self.runtime.renew_digest(&run);
        }
        run.show_approval_times(&records);
        self.show_holder(&mut run).await;
        let (payloads, mut budget) = (self.runtime.payloads(), ValueBudget::default());
        let text = match view {
            Inspection::Outline => to_vec(&outline_view(&run, node.as_str())),
            Inspection::Match(search) if search.matches(&run) => {
                render::summary(&run, node.as_str())
            }
            Inspection::Match(_) => Ok(Vec::new()),
            Inspection::Graph(options) => match draw(&run, options) {
                Some(drawing) => to_vec(&drawing),
                None => {
                    return Ok(unknown_step(
                        id,
                        options.under.as_deref().unwrap_or_default(),
                    ));
                }
            },
            Inspection::Step(address) => {
                let Some(step) = run.find(address) else {
                    return Ok(unknown_step(id, address));
                };
                payloads
                    .show(run.shown_values_of(&[step]), &mut budget)
                    .await?;
                to_vec(&step_detail_view(&run, &records, step))
            }
            Inspection::Events(window) => {
                let Some(mut events) = window.select(&run, records) else {
                    return Ok(unknown_step(id, window.step.as_deref().unwrap_or_default()));
                };
                let values = events
                    .iter_mut()
                    .filter_map(|(_, record)| record.event.shown_value_mut())
                    .collect();
                payloads.show(values, &mut budget).await?;
                to_vec(&Vec::from_iter(
                    events
                        .iter()
                        .map(|(round, record)| event_view(&run, record, *round)),
                ))
            }
        };
        Ok(self.response(&run, false, text))
    }
}

fn unknown_step(run: RunId, address: &str) -> Response {
    let error = RouteError::new(
        ErrorKind::NotInRun,
        format!("run {run} has no step {address}"),
    );
    Response::Refused(error.with(json!({ "step": address })))
}
