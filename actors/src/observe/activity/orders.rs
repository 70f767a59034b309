//! Turns the events that record a person's command or answer (an *order*) into notes for the audit log. Working from
//! events covers the API, links, MCP and the command line alike.

use crane_core::event::{AddedEvent, Settled};
use crane_core::plan::WaitFor;
use crane_core::run::{LinkPlace, SignalTo};
use crane_core::{Event, Json, Record, Run, RunCommand};

use super::audit::{ANSWER, AuditKind, AuditNote};

/// The order that an event records, without any data that came with it.
pub(super) fn of(run: &Run, record: &Record, batch: &[Record]) -> Option<AuditNote> {
    let (action, detail) = match &record.event {
        Event::SignalReceived { data, .. }
            if record
                .step
                .is_some_and(|(step, _)| run.executor(step).sends_entries()) =>
        {
            // The answer is one of three words, and is worth logging because a second payment may depend on it.
            let step = run.address(record.step?.0)?;
            (
                ANSWER,
                format!("the held function {step} was answered with {data}"),
            )
        }
        Event::SignalReceived { name, data, .. } => {
            let (wait, address) = match record.step {
                Some((step, _)) => (run.wait(step), run.address(step)?.to_string()),
                // The signal arrived early, so its step may not be in the run yet.
                None => {
                    let place = LinkPlace::read(name).filter(|_| !is_named(record, batch))?;
                    let address = place.name.to_string();
                    (
                        Some(*run.asked(&SignalTo::Name(place.name)).first()?),
                        address,
                    )
                }
            };
            let decision = match wait.map(|wait| &wait.on) {
                Some(WaitFor::Answer(_)) => None,
                Some(WaitFor::Approval(_)) | None => is_approved(data, record, batch),
                Some(_) => return None,
            };
            let (action, done) = match decision {
                Some(true) => ("approve", "approved"),
                Some(false) => ("reject", "rejected"),
                None => (ANSWER, "answered"),
            };
            (action, format!("step {address} was {done}"))
        }
        event if event.added_event().is_some() => (ANSWER, settlement(run, record)?),
        _ => {
            let (command, detail) = RunCommand::recorded_in(run, record)?;
            (command.name(), detail)
        }
    };
    let note = AuditNote::new(
        AuditKind::Order,
        action,
        &format!("run {}", run.id),
        &detail,
    );
    Some(AuditNote {
        by: record.by.clone(),
        run: Some(run.id),
        ..note
    })
}

/// Whether a signal has a name that only reads like the place of a question.
fn is_named(signal: &Record, batch: &[Record]) -> bool {
    let next = batch.iter().find(|record| record.seq > signal.seq);
    let added = next.and_then(|record| record.event.added_event());
    matches!(added, Some(AddedEvent::SignalNamed { .. }))
}

/// Describes a person's answer about a call in doubt. An automatic look-up can also fail a call, so that outcome counts
/// only if the event names a person.
fn settlement(run: &Run, record: &Record) -> Option<String> {
    let done = match record.event.added_event()? {
        AddedEvent::CallSettled { how, .. }
            if record.by.is_some() || matches!(how, Settled::Assumed | Settled::Repeated) =>
        {
            how.as_str()
        }
        // These answers may never settle the call, if they fail their checks.
        AddedEvent::LookUpRequested { repeat: Some(_) } => {
            "ordered again, unless a look-up finds it"
        }
        AddedEvent::ResultAssumed { .. } => "given a result, which its workflow checks",
        _ => return None,
    };
    let step = run.address(record.step?.0)?;
    Some(format!("the call in doubt {step} was {done}"))
}

/// Whether an answer is an approval. The data of a large answer is stored apart, so the outcome is then read from the
/// events that follow.
fn is_approved(data: &Json, record: &Record, batch: &[Record]) -> Option<bool> {
    if data.reference().is_none() {
        return Some(data.to_value()["approved"] == true);
    }
    let (step, _) = record.step?;
    let follows =
        |next: &&Record| next.seq > record.seq && next.step.is_some_and(|(other, _)| other == step);
    batch
        .iter()
        .filter(follows)
        .find_map(|next| match next.event {
            Event::StepCompleted { .. } | Event::StepReleased { .. } => Some(true),
            Event::StepFailed { .. } => Some(false),
            _ => None,
        })
}
