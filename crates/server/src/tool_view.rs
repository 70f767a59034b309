//! Converts the runtime's state of a tool into the JSON that the API and the command line both show. A tool that
//! workers serve also has a stored declaration (`record`) and counts of its workers and their free slots (`staffing`).
//! An *origin* is one of the hosts that the tool's calls have reached.

use std::sync::Arc;

use crane_actors::runtime::{ToolView, Tried};
use crane_actors::tools::{self, EndpointView};
use crane_actors::workers::workflow::Workflow;
use crane_api_types::{Breaker, LastError, Origin, Tool, ToolTrial, Transition, WorkflowSettings};
use crane_core::breaker::{self, Snapshot};

/// A tool as users see it.
pub fn tool(view: &ToolView) -> Tool {
    let spec = &view.spec;
    let (record, staffing) = view
        .declared
        .as_ref()
        .map(|(record, staffing)| (record, staffing))
        .unzip();
    let hosts = view.endpoints.iter().map(|(_, host)| host);
    let pauses = hosts
        .chain([&view.own])
        .filter_map(|host| host.paused_until);
    let settings = record.and_then(|record| record.declaration.workflow.as_ref());
    Tool {
        name: spec.name.to_string(),
        description: spec.description.clone(),
        input_schema: spec.input_schema.clone(),
        stateful: spec.stateful,
        idempotent: spec.idempotent,
        pure: spec.pure,
        timeout_ms: milliseconds(spec.timeout),
        concurrency: spec.concurrency,
        rate_limit: spec.rate_limit,
        breaker: breaker(&view.breaker),
        paused_until: pauses.max(),
        running: view.running,
        waiting: view.waiting,
        last_error: last_error(view),
        origins: view.endpoints.iter().map(origin).collect(),
        schema: record.and_then(|record| Some(record.schemas.first()?.0.to_string())),
        output_schema: record.and_then(|record| record.declaration.declared_output().cloned()),
        lease_ms: record.map(|record| milliseconds(record.declaration.lease)),
        workers: staffing.map(|staffing| staffing.workers),
        slots: staffing.map(|staffing| staffing.slots),
        workflow: settings.map(workflow),
        quiet: settings.map(|it| it.quiet.clone()).unwrap_or_default(),
        thread: settings.and_then(|it| it.thread.clone()),
    }
}

fn workflow(declared: &Workflow) -> WorkflowSettings {
    let timeout = declared
        .timeout
        .as_ref()
        .and_then(serde_json::Value::as_str);
    WorkflowSettings {
        strict: Some(declared.strict),
        schedule: declared.schedule.clone(),
        hook: declared.hook.clone(),
        concurrency: declared.concurrency.clone(),
        budget: declared.budget.clone(),
        timeout: timeout.map(str::to_owned),
        ..WorkflowSettings::default()
    }
}

fn origin((name, view): &(Arc<str>, EndpointView)) -> Origin {
    Origin {
        origin: name.to_string(),
        breaker: breaker(&view.breaker),
        paused_until: view.paused_until,
        running: view.running,
        waiting: view.waiting,
        last_error: view.last_error.as_ref().map(|error| failure(error, None)),
    }
}

/// The last failure of all hosts of a tool.
fn last_error(view: &ToolView) -> Option<LastError> {
    let hosts = view.endpoints.iter().map(|(name, host)| (Some(name), host));
    let errors = hosts
        .chain([(None, &view.own)])
        .filter_map(|(name, host)| Some((name, host.last_error.as_ref()?)));
    let (name, error) = errors.max_by_key(|(_, error)| error.at)?;
    Some(failure(error, name))
}

pub(crate) fn failure(error: &tools::LastError, origin: Option<&Arc<str>>) -> LastError {
    LastError {
        at: error.at,
        message: error.message.to_string(),
        origin: origin.map(ToString::to_string),
    }
}

/// A breaker as users see it.
pub fn breaker(snapshot: &Snapshot) -> Breaker {
    Breaker {
        state: snapshot.state,
        mode: snapshot.mode,
        open_until: snapshot.open_until,
        failures_in_a_row: snapshot.failures_in_a_row,
        transitions: snapshot.transitions.iter().map(transition).collect(),
    }
}

fn transition(transition: &breaker::Transition) -> Transition {
    Transition {
        at: transition.at,
        from: transition.from,
        to: transition.to,
        reason: transition.reason.to_string(),
    }
}

/// A dry run of a tool.
pub fn tried(tried: Tried) -> ToolTrial {
    let (output, error) = match tried.result {
        Ok(output) => (Some(output), None),
        Err(error) => (None, Some(error.message.to_string())),
    };
    ToolTrial {
        success: error.is_none(),
        output,
        error,
        duration_ms: milliseconds(tried.took),
    }
}

/// The duration in milliseconds, with microsecond precision, since further digits would only be noise.
pub(crate) fn milliseconds(duration: std::time::Duration) -> f64 {
    duration.as_micros() as f64 / 1_000.0
}
