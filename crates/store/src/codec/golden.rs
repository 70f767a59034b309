//! Golden tests of the stored formats: bytes that an earlier version wrote must always decode, and the same values must
//! still encode to the same bytes.
//!
//! `tests/golden/stored.txt` has a line `name hex` for each sample. When a sample is added, the test
//! prints the lines that are missing; a line that is there never changes. Where a form has grown, add a
//! line with the new field and keep the old one, which must still be read.

#![allow(clippy::unwrap_used)]

mod agents;
mod children;
mod forks;
mod proxy;
mod replays;
mod tenants;
mod threads;
mod warnings;
mod workflows;

use std::fmt::Debug;
use std::time::Duration;

use crane_core::event::{Accepted, Fact, FailureReason, Labels, Numbers, WaitKind};
use crane_core::payload::Payload;
use crane_core::run::OpenWaits;
use crane_core::tool::{ErrorKind, ToolError};
use crane_core::{
    Attempt, Event, Json, Round, RunId, RunStatus, Seq, ShardId, StepIndex, Timestamp,
};

use crate::rows::RowData;
use crate::{Receipt, RowWrite, Summary, Table, codec};

const GOLDEN: &str = include_str!("../../tests/golden/stored.txt");

/// The samples whose forms have gained fields since. They are decoded, but not compared after encoding.
const GROWN: &[&str] = &[
    "model_settled",
    "child_requested",
    "run_remembered",
    "run_reopened",
    "run_accepted",
    "run_accepted_bare",
    "run_accepted_with_parent",
    "step_taken",
    "steps_added",
];

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn unhex(text: &str) -> Vec<u8> {
    text.as_bytes()
        .chunks(2)
        .map(|pair| u8::from_str_radix(str::from_utf8(pair).unwrap(), 16).unwrap())
        .collect()
}

/// Lines that the file does not have yet.
#[derive(Default)]
struct Missing(String);

impl Drop for Missing {
    fn drop(&mut self) {
        if !self.0.is_empty() && !std::thread::panicking() {
            panic!("tests/golden/stored.txt has no lines for\n{}", self.0);
        }
    }
}

/// Checks that a sample encodes to its line, and that the line decodes to the sample.
#[track_caller]
fn check<T: PartialEq + Debug>(
    missing: &mut Missing,
    name: &str,
    value: &T,
    encode: impl Fn(&T) -> Vec<u8>,
    decode: impl Fn(&[u8]) -> T,
) {
    let line = GOLDEN
        .lines()
        .filter_map(|line| line.split_once(' '))
        .find(|(line, _)| *line == name);
    let Some((_, golden)) = line else {
        missing.0 += &format!("{name} {}\n", hex(&encode(value)));
        return;
    };
    assert_eq!(&decode(&unhex(golden)), value, "{name} decodes otherwise");
    if !GROWN.contains(&name) && !name.starts_with("run_failed") {
        assert_eq!(hex(&encode(value)), golden, "{name} is encoded otherwise");
    }
}

fn json(text: &str) -> Json {
    Json::from_trusted(text)
}

fn labels() -> Labels {
    let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
    [pair("env", "prod"), pair("team", "größe")].into()
}

fn error(kind: ErrorKind, retry_after: Option<Duration>) -> ToolError {
    ToolError {
        kind,
        message: "no answer".into(),
        retry_after,
    }
}

/// Every event, and every variant of what is in it.
#[allow(clippy::too_many_lines, reason = "one plain sample for each event")]
fn events() -> Vec<(String, Fact)> {
    let of = |event: Event| event.of(StepIndex(300), Attempt(2));
    let facts: Vec<Fact> = vec![
        Event::RunAccepted(Box::new(Accepted {
            prompt: Some("add 1 and 2".into()),
            plan: Some(json("{\"steps\":[]}")),
            input: json("{\"n\":1}"),
            labels: labels(),
            request_hash: Some(0x0123_4567_89ab_cdef_0123_4567_89ab_cdef),
            trace_id: Some("4bf92f3577b34da6a3ce929d0e0e4736".into()),
            parent_span: None,
            scheduled_at: None,
            claims: Vec::new(),
            worker_group: None,
            tenant: None,
            priority: crane_core::tenant::Priority::Normal,
        }))
        .into(),
        Event::RunPlanned {
            plan: json("{\"steps\":[1]}"),
        }
        .into(),
        Event::RunStarted.into(),
        of(Event::StepStarted {
            input: json("{\"a\":\"b\"}"),
        }),
        of(Event::StepAttemptFailed {
            error: error(ErrorKind::Transient, Some(Duration::new(3, 500_000_000))),
            retry_at: Timestamp(1_700_000_000_000_001),
            duration_us: 70_000,
        }),
        of(Event::StepAttemptLost { suspected: true }),
        of(Event::StepCompleted {
            output: json("30.0"),
            duration_us: 12,
        }),
        of(Event::StepFailed {
            error: error(ErrorKind::InvalidInput, None),
            duration_us: u64::MAX,
        }),
        Event::StepSkipped.of(StepIndex(300), Attempt(0)),
        of(Event::StepCancelled {
            late: Some(json("1")),
            withdrawn: false,
        }),
        Event::RunCancelRequested.into(),
        Event::RunReopened {
            undo: false,
            round: Round(2),
            restart: None,
        }
        .into(),
        Event::RunCompleted {
            result: json("30.0"),
        }
        .into(),
        Event::run_failed(FailureReason::Step, "step_1: no answer".into()).into(),
        Event::RunCancelled.into(),
        of(Event::StepTaken {
            until: Timestamp(1_700_000_000_000_001),
            worker: None,
            lease: None,
            code_version: None,
        }),
        of(Event::StepsAdded {
            numbers: Numbers {
                first: 300,
                count: 2,
            },
            calls: Vec::new(),
        }),
        of(Event::StepWaiting {
            kind: WaitKind::Approval,
            text: Some("Pay 80?".into()),
            until: Some(Timestamp(1_700_000_000_000_001)),
        }),
        of(Event::StepRepeats {
            at: Timestamp(1_700_000_000_000_001),
        }),
        of(Event::SignalReceived {
            name: "paid".into(),
            data: json("{\"sum\":80}"),
            key: Some(7),
        })
        .by(Some("anna".into())),
    ];
    let facts: Vec<Fact> = facts
        .into_iter()
        .chain(agents::events().map(of))
        .chain(forks::events().map(of))
        .chain(children::events().map(of))
        .chain([Event::RunAdmitted { key: "ada".into() }.into()])
        .chain([of(Event::StepRetryRequested)])
        .chain(workflows::events().map(of))
        .chain(proxy::events().map(of))
        .chain([of(tenants::approvers())])
        .chain(replays::events().map(of))
        .chain(warnings::events().map(of))
        .chain(threads::events().into_iter().map(of))
        .collect();
    let names: Vec<&str> = facts.iter().map(|fact| fact.event.name()).collect();
    assert_eq!(names, Event::NAMES, "a sample for each event, in order");
    let mut named: Vec<(String, Fact)> = facts
        .into_iter()
        .map(|fact| (fact.event.name().to_owned(), fact))
        .collect();
    let bare = Accepted {
        prompt: None,
        plan: None,
        input: json("{}"),
        labels: Labels::new(),
        request_hash: None,
        trace_id: None,
        parent_span: None,
        scheduled_at: None,
        claims: Vec::new(),
        worker_group: None,
        tenant: None,
        priority: crane_core::tenant::Priority::Normal,
    };
    let traced = Accepted {
        parent_span: Some(*b"abcdefgh"),
        ..bare.clone()
    };
    named.push((
        "run_accepted_with_parent".into(),
        Event::RunAccepted(Box::new(traced)).into(),
    ));
    named.push(("run_accepted_scheduled".into(), scheduled(bare.clone())));
    let grouped = Accepted {
        worker_group: Some("app".into()),
        ..bare.clone()
    };
    named.push((
        "run_accepted_in_group".into(),
        Event::RunAccepted(Box::new(grouped)).into(),
    ));
    named.extend(tenants::accepted(&bare));
    named.extend(workflows::other_calls().map(|(name, event)| (name, of(event))));
    named.extend(warnings::grown().map(|(name, event)| (name.to_owned(), of(event))));
    named.push(("call_remembered_proxied".into(), proxy::remembered().into()));
    let bare = Event::RunAccepted(Box::new(bare));
    named.push(("run_accepted_bare".into(), bare.into()));
    let bare = Event::StepCancelled {
        late: None,
        withdrawn: false,
    }
    .of(StepIndex(0), Attempt(1));
    named.push(("step_cancelled_bare".into(), bare));
    for kind in ErrorKind::ALL {
        let event = Event::StepFailed {
            error: error(kind, None),
            duration_us: 0,
        };
        let fact = event.of(StepIndex(0), Attempt(0));
        named.push((format!("step_failed_{}", kind.as_str()), fact));
    }
    for reason in FailureReason::ALL {
        let event = Event::run_failed(reason, "why".into());
        named.push((format!("run_failed_{}", reason.as_str()), event.into()));
    }
    named.push(("step_taken_by_worker".into(), of(taken_by_worker(None))));
    named.push((
        "step_taken_by_version".into(),
        of(taken_by_worker(Some("v2"))),
    ));
    named.push(("steps_added_by_agent".into(), of(agents::calls())));
    named.extend(children::grown().map(|event| (format!("undone_{}", event.name()), event.into())));
    named.extend(forks::grown().map(|event| (format!("sliced_{}", event.name()), of(event))));
    named.push((
        "run_remembered_in_replay".into(),
        replays::remembered().into(),
    ));
    named
}

fn scheduled(mut accepted: Accepted) -> Fact {
    accepted.scheduled_at = Some(Timestamp(1_700_000_000_000_000));
    accepted.claims.push(crane_core::concurrency::Claim {
        key: "report".into(),
        of_schedule: true,
        limit: 1,
        max_queued: 300,
        cancels: false,
    });
    Event::RunAccepted(Box::new(accepted)).into()
}

fn taken_by_worker(version: Option<&str>) -> Event {
    let lease = crane_core::event::TaskLease {
        session: Some("shop/7f3a".into()),
        taken_at: Timestamp(1_700_000_000_000_000),
        length: Duration::from_secs(15),
        is_once: true,
    };
    Event::StepTaken {
        until: Timestamp(1_700_000_000_000_001),
        worker: Some("orders".into()),
        lease: Some(lease.into()),
        code_version: version.map(Into::into),
    }
}

fn summary(status: RunStatus) -> Summary {
    Summary {
        seq: Seq(70_000),
        status,
        round: Round(3),
        created_at: Timestamp(1_700_000_000_000_000),
        completed_at: status
            .is_ended()
            .then_some(Timestamp(1_700_000_000_500_000)),
        wake_at: (status == RunStatus::Waiting).then_some(Timestamp(-1)),
        waits: Box::default(),
        is_certain: false,
        usage: Default::default(),
        code_version: None,
    }
}

fn row_write(run: Option<RunId>) -> RowWrite {
    let rows = [
        ("a".to_owned(), Some(json("{\"text\":\"x\"}"))),
        ("b".to_owned(), None),
    ];
    RowWrite {
        receipt: Some(Receipt {
            key: "0199/step_1/1".into(),
            run,
            result: json("{\"deleted\":true}"),
        }),
        ..RowWrite::new(Table::shared("todo_store"), rows.into())
    }
}

fn row_write_of_shard() -> RowWrite {
    let rows = [("http".to_owned(), Some(json("1")))];
    RowWrite::new(Table::of(ShardId(300), "crane.breakers"), rows.into())
}

#[test]
fn every_event_has_the_bytes_it_always_had() {
    let missing = &mut Missing::default();
    let output = Payload::of(json("[1,2,3]")).reference();
    let apart = Event::StepCompleted {
        output,
        duration_us: 12,
    }
    .of(StepIndex(300), Attempt(2));
    let apart = ("step_completed_reference".to_owned(), apart);
    let receipt = agents::receipt().of(StepIndex(300), Attempt(2));
    let receipt = ("model_settled_receipt".to_owned(), receipt);
    for (name, fact) in events().into_iter().chain([apart, receipt]) {
        let mut record = fact.record(Seq(258), Timestamp(1_700_000_000_000_000));
        record.by = (name == "run_cancel_requested").then(|| "ops".into());
        check(
            missing,
            &name,
            &record,
            |record| codec::encode(std::slice::from_ref(record)).bytes,
            |bytes| {
                let mut records = codec::records(bytes);
                let record = records.next().unwrap().unwrap();
                assert!(records.next().is_none());
                record
            },
        );
    }
}

#[test]
fn summaries_labels_and_writes_have_the_bytes_they_always_had() {
    let missing = &mut Missing::default();
    let named = |status: RunStatus| (format!("summary_{}", status.as_str()), summary(status));
    let mut asking = summary(RunStatus::Waiting);
    asking.waits = Box::new([OpenWaits {
        kind: WaitKind::Approval,
        count: 2,
        since: asking.created_at,
    }]);
    let asking = ("summary_asking".to_owned(), asking);
    let mut certain = summary(RunStatus::Running);
    certain.is_certain = true;
    let certain = ("summary_certain".to_owned(), certain);
    let mut spending = summary(RunStatus::Completed);
    let spent = crane_core::usage::Consumption {
        tokens: 300,
        input_tokens: 200,
        output_tokens: 100,
        cost: 5_000_000,
    };
    spending.usage.plan = Some("support".into());
    spending.usage.models = Box::new([(Some("smart".into()), spent), (None, spent)]);
    let mut versioned = summary(RunStatus::Running);
    versioned.code_version = Some("v1".into());
    let versioned = ("summary_version".to_owned(), versioned);
    let spending = ("summary_usage".to_owned(), spending);
    for (name, summary) in RunStatus::ALL
        .map(named)
        .into_iter()
        .chain([asking, certain, spending, versioned])
    {
        check(
            missing,
            &name,
            &summary,
            |summary| appended(|out| codec::encode_summary(summary, out)),
            |bytes| codec::decode_summary(bytes).unwrap(),
        );
    }
    for (name, labels) in [("labels", labels()), ("labels_none", Labels::new())] {
        check(
            missing,
            name,
            &labels,
            |labels| appended(|out| codec::encode_labels(labels, out)),
            |bytes| codec::decode_labels(bytes).unwrap(),
        );
    }
    let run = RunId::from_bytes(*b"0123456789abcdef");
    for (name, write) in [
        ("row_write", row_write(Some(run))),
        ("row_write_loose", row_write(None)),
        ("row_write_of_shard", row_write_of_shard()),
    ] {
        check(
            missing,
            name,
            &write,
            |write| appended(|out| codec::encode_row_write(write, out)),
            |bytes| codec::decode_row_write(bytes).unwrap(),
        );
    }
}

#[test]
fn the_head_of_a_finished_run_has_the_bytes_it_always_had() {
    let head = (
        RunId::from_bytes(*b"0123456789abcdef"),
        summary(RunStatus::Failed),
        labels(),
        77,
    );
    check(
        &mut Missing::default(),
        "finished_head",
        &head,
        |(run, summary, labels, count)| {
            appended(|out| codec::encode_finished(*run, summary, labels, *count, out))
        },
        |bytes| {
            let head = codec::decode_finished(bytes).unwrap();
            (head.run, head.summary, head.labels, head.count)
        },
    );
}

#[test]
fn stored_rows_have_the_bytes_they_always_had() {
    let mut data = RowData::default();
    data.apply(&row_write(Some(RunId::from_bytes(*b"0123456789abcdef"))));
    data.apply(&row_write_of_shard());
    let stored = all_dirty(&mut data);
    assert_eq!(stored.len(), 3);
    let missing = &mut Missing::default();
    for (name, index) in [("receipt", 0), ("row_of_shard", 1), ("row", 2)] {
        let (key, value) = &stored[index];
        let both = |text: &[u8]| {
            let at = usize::from(text[0]);
            (text[1..=at].to_vec(), text[at + 1..].to_vec())
        };
        check(
            missing,
            name,
            &(key.clone(), value.clone()),
            |(key, value)| [&[u8::try_from(key.len()).unwrap()], &key[..], value].concat(),
            both,
        );
    }
    let mut loaded = RowData::default();
    for (key, value) in &stored {
        loaded.load(key, value).unwrap();
    }
    loaded.mark_dirty(stored.iter().map(|(key, _)| &key[..]));
    assert_eq!(all_dirty(&mut loaded), stored);
}

/// What would be written, by key; removed rows are left out.
fn all_dirty(data: &mut RowData) -> Vec<(Vec<u8>, Vec<u8>)> {
    let dirty = data.take_dirty().into_iter();
    let mut stored: Vec<_> = dirty
        .filter_map(|(key, value)| Some((key, value?)))
        .collect();
    stored.sort_unstable();
    stored
}

fn appended(put: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut bytes = Vec::new();
    put(&mut bytes);
    bytes
}
