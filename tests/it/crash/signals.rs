//! What must hold of signals and answers after any number of crashes: one that was acknowledged is there, once,
//! and ends one wait; a question has one answer.

use std::collections::HashMap;

use crane_core::event::{Event, WaitKind};
use crane_core::plan::Action;
use crane_core::{Json, Record, Run, RunId, StepIndex};

use super::Notes;

/// What was acknowledged to clients, by run: the step that was answered, `-` for a signal, and the mark.
pub(super) type Sent = HashMap<RunId, Vec<(String, String)>>;

pub(super) fn sent(notes: &Notes) -> Sent {
    let mut sent = Sent::new();
    for line in notes.lines("sent") {
        if let [run, step, mark] = line.split(' ').collect::<Vec<_>>()[..] {
            let run = sent.entry(run.parse().expect("a run")).or_default();
            run.push((step.to_owned(), mark.to_owned()));
        }
    }
    sent
}

/// Everything that is wrong with the signals and answers of a run.
pub(super) fn check(
    run: &Run,
    records: &[Record],
    sent: Option<&Vec<(String, String)>>,
    wrong: &mut Vec<String>,
) {
    let (mut received, mut taken) = (Vec::new(), Vec::new());
    for record in records {
        match (&record.event, record.step) {
            (Event::SignalReceived { data, .. }, None) => received.extend(mark(data)),
            (Event::StepCompleted { output, .. }, Some((step, _))) if waits(run, step) => {
                taken.extend(mark(output));
            }
            _ => {}
        }
    }
    let mut acknowledged = Vec::new();
    for (step, sent) in sent.into_iter().flatten() {
        if step == "-" {
            acknowledged.push(sent.clone());
            continue;
        }
        let output = run.find(step).and_then(|step| mark(run.output(step)?));
        if output.as_ref() != Some(sent) {
            wrong.push(format!(
                "{}: {step} has accepted the answer {sent}, and its output is {output:?}",
                run.id
            ));
        }
    }
    let found = findings(&received, &taken, &acknowledged);
    wrong.extend(found.into_iter().map(|what| format!("{}: {what}", run.id)));
}

/// Whether a step waits for a signal.
fn waits(run: &Run, step: StepIndex) -> bool {
    let action = run.definition(step).map(|step| &step.action);
    matches!(action, Some(Action::Wait(wait)) if wait.kind() == WaitKind::Signal)
}

fn mark(data: &Json) -> Option<String> {
    data.to_value()["mark"].as_str().map(str::to_owned)
}

/// What is wrong with the signals that a run has received, those that ended a wait, and those that were
/// acknowledged.
fn findings(received: &[String], taken: &[String], acknowledged: &[String]) -> Vec<String> {
    let mut found = Vec::new();
    for (place, signal) in received.iter().enumerate() {
        if received[..place].contains(signal) {
            found.push(format!("signal {signal} counts twice"));
        }
    }
    // Each wait takes the oldest that is there.
    if !received.starts_with(taken) {
        found.push(format!(
            "signals {received:?} have ended waits as {taken:?}"
        ));
    }
    for signal in acknowledged {
        if !received.contains(signal) {
            found.push(format!("signal {signal} was acknowledged and is gone"));
        }
    }
    found
}

#[test]
fn finds_signals_that_are_gone_or_count_twice() {
    let marks = |text: &str| text.chars().map(String::from).collect::<Vec<_>>();
    for (received, taken, acknowledged, part) in [
        ("abc", "ab", "aab", None),
        ("ab", "ab", "abc", Some("c was acknowledged and is gone")),
        ("aba", "ab", "ab", Some("a counts twice")),
        ("ab", "aa", "ab", Some("have ended waits")),
        ("ab", "b", "ab", Some("have ended waits")),
        ("", "a", "", Some("have ended waits")),
    ] {
        let found = findings(&marks(received), &marks(taken), &marks(acknowledged));
        assert_eq!(found.len(), usize::from(part.is_some()), "{found:?}");
        assert!(part.is_none_or(|part| found[0].contains(part)), "{found:?}");
    }
}
