//! Lists who decided what in a run, for `crane runs show`: its approvals and rejections, and how its calls in doubt
//! were settled.

use crane_core::event::AddedEvent;
use crane_core::plan::WaitFor;
use crane_core::run::LinkPlace;
use crane_core::{Event, Record, Run, StepIndex};

use crate::live::calls;
use crate::output::{one_line, seconds};

/// Most decisions that are shown, unless all steps are.
const SHOWN: usize = 10;

/// Collects a line for each decision while a run's events are folded. The folded run does not keep the decisions of
/// earlier attempts, or those from before a retry.
#[derive(Debug, Default)]
pub(in super::super) struct Decisions {
    lines: Vec<String>,
    /// How many lines there were before the latest event.
    earlier: usize,
}

impl Decisions {
    /// Notes an event; `run` is the run right after it.
    pub(in super::super) fn note(&mut self, run: &Run, record: &Record) {
        // The signal before this event has only looked like an answer.
        if let Some(AddedEvent::SignalNamed { .. }) = record.event.added_event() {
            self.lines.truncate(self.earlier);
        }
        self.earlier = self.lines.len();
        self.lines.extend(line(run, record));
    }

    /// The latest decisions, or `all`, as a paragraph that follows another.
    pub(in super::super) fn text(&self, all: bool) -> String {
        let hidden = if all {
            0
        } else {
            self.lines.len().saturating_sub(SHOWN)
        };
        let lines = self.lines[hidden..].join("\n");
        match hidden {
            _ if lines.is_empty() => lines,
            0 => format!("\n\n{lines}"),
            _ => format!("\n\n{lines}\nand {hidden} earlier; --all shows them"),
        }
    }
}

fn line(run: &Run, record: &Record) -> Option<String> {
    let step = record.step.map(|(step, _)| step);
    let address = step.and_then(|step| Some(run.address(step)?.to_string()));
    let (subject, what, comment) = match (&record.event, record.event.added_event()) {
        (_, Some(AddedEvent::CallSettled { how, comment })) => {
            (address?, calls::settled(how), comment)
        }
        (Event::SignalReceived { name, data, .. }, _) if record.by.is_some() => {
            // An answer that arrived before its question has no step, so find the step by name.
            let step = step
                .or_else(|| run.find(&LinkPlace::read(name)?.name))
                .filter(|step| is_approval(run, *step))?;
            let said = data.to_value();
            let what = match said["approved"].as_bool() {
                Some(true) => "approved",
                Some(false) => "rejected",
                None => "decided",
            };
            (
                run.address(step)?.to_string(),
                what,
                said["comment"].as_str().map(Into::into),
            )
        }
        _ => return None,
    };
    let mut text = format!("{subject} was {what}");
    text.extend(record.by.iter().flat_map(|by| [" by ", &**by]));
    text += &format!(" at {}", seconds(record.at));
    text.extend(comment.iter().flat_map(|comment| [": ", &**comment]));
    Some(one_line(&text, usize::MAX))
}

fn is_approval(run: &Run, step: StepIndex) -> bool {
    run.wait(step)
        .is_some_and(|wait| matches!(wait.on, WaitFor::Approval(_)))
}
