//! The values that the first release has written, from `tests/golden/format-1.txt`.

#![allow(clippy::unwrap_used)]

use std::time::Duration;

use crane_core::{Attempt, StepIndex};
use serde_json::{Value, json};

use super::*;

fn goldens() -> impl Iterator<Item = (&'static str, Vec<u8>)> {
    let lines = include_str!("../../tests/golden/format-1.txt").lines();
    lines.filter_map(|line| {
        let (name, hex) = line.split_once(' ')?;
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        Some((name, (0..hex.len()).step_by(2).map(byte).collect()))
    })
}

pub(crate) fn golden(wanted: &str) -> Vec<u8> {
    goldens().find(|(name, _)| *name == wanted).unwrap().1
}

fn record(name: &str) -> Record {
    Converter::default().records(&golden(name)).unwrap()[0].clone()
}

#[test]
fn converts_every_event_with_its_kind_of_error() {
    let mut types = HashSet::new();
    for (name, _) in
        goldens().filter(|(name, _)| name.starts_with("run_") || name.starts_with("step_"))
    {
        let record = record(name);
        let variant = name.strip_prefix(record.event.name()).unwrap();
        assert_eq!(record.seq, Seq(258), "{name}");
        assert_eq!(record.step.is_some(), name.starts_with("step_"), "{name}");
        match (&record.event, variant.strip_prefix('_')) {
            (Event::StepFailed { error, .. }, Some(kind)) => assert_eq!(error.kind.as_str(), kind),
            (Event::RunFailed { reason, .. }, Some(why)) => assert_eq!(reason.as_str(), why),
            _ => {}
        }
        types.insert(record.event.name());
    }
    assert_eq!(types.len(), 15);
}

#[test]
fn keeps_the_fields_of_a_failed_attempt() {
    let record = record("step_attempt_failed");
    assert_eq!(record.step, Some((StepIndex(300), Attempt(2))));
    let Event::StepAttemptFailed {
        error,
        retry_at,
        duration_us,
    } = record.event
    else {
        panic!("{record:?}");
    };
    assert_eq!(error.retry_after, Some(Duration::from_millis(3_500)));
    assert_eq!((retry_at.0 - record.at.0, duration_us), (1, 70_000));
}

#[test]
fn marks_a_plan_that_does_not_load() {
    let plan = record("run_planned").event.plan().map(Json::to_value);
    assert_eq!(plan, Some::<Value>(json!({"steps": [1], "outdated": true})));
}

#[test]
fn reads_the_data_of_tools() {
    let write = tool_write(&golden("tool_write")).unwrap();
    assert_eq!(write.table, Table::shared("todo_store"));
    let row = Json::from_trusted(r#"{"text":"x"}"#);
    let rows = [("a".to_owned(), Some(row)), ("b".to_owned(), None)];
    assert_eq!(write.rows, rows.into());
    let item = |name| {
        let bytes = golden(name);
        let (key, value) = bytes[1..].split_at(bytes[0].into());
        tool_item(key, value).unwrap().0
    };
    assert_eq!(item("tool_row").rows["a"], write.rows["a"]);
    assert_eq!(item("tool_result").receipt, write.receipt);
}

#[test]
fn refuses_events_that_are_cut_short() {
    let bytes = golden("run_accepted");
    for length in 1..bytes.len() {
        assert!(Converter::default().records(&bytes[..length]).is_err());
    }
}
