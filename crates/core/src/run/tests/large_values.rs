//! The items of a loop pay for the part of a large value that they read, and not for all of it.

use super::*;
use crate::expr::SCANNED;
use crate::payload::{Payload, PayloadHash};

/// Runs a loop over rows of 1 KB whose items evaluate `each`. Returns the bytes that were scanned, parsed or loaded,
/// and the input of the last item.
fn work(count: usize, list: &str, each: &str) -> (usize, Value) {
    let rows = |fill: &str| -> Vec<String> {
        (0..count)
            .map(|n| format!("{n:04}{}", fill.repeat(996)))
            .collect()
    };
    let by_name: serde_json::Map<_, _> = rows("n")
        .into_iter()
        .enumerate()
        .map(|(n, row)| (format!("k{n}"), row.into()))
        .collect();
    let plan = load(&json!({"output": 0, "steps": [
        {"id": "rows", "tool": "echo"},
        {"id": "names", "tool": "echo"},
        {"id": "each", "for_each": list, "max_parallel": 1, "depends_on": ["rows", "names"], "tool": "echo", "input": {"v": each}},
    ]}));
    let mut outputs = vec![json!(by_name), json!({ "rows": rows("s") })];
    let submission = Submission {
        inheritance: None,
        accepted: Accepted {
            input: Json::from_value(&json!({"rows": rows("i"), "question": "why"})),
            ..accepted(None, Some(&plan))
        },
        plan: Some(plan),
    };
    let mut run = Run::empty(RunId::from_time(1, [1; 10]));
    let mut store = BTreeMap::<PayloadHash, String>::new();
    let mut inputs = vec![Input::Submit(Box::new(submission)), Input::Start];
    let (before, mut loaded, mut last) = (SCANNED.get(), 0, Json::null());
    while !inputs.is_empty() {
        let (turn, _) = run.turn(
            std::mem::take(&mut inputs),
            Timestamp(1),
            &Limits::default(),
        );
        store.extend(
            run.new_payloads(&turn.records)
                .into_iter()
                .map(|new| (new.hash, new.value.to_string())),
        );
        run.saved(run.seq);
        for effect in &turn.effects {
            if let Effect::Load(references) = effect {
                let read = |reference: &Json| {
                    loaded += reference.size();
                    let hash = reference.reference().unwrap().hash;
                    let value = Json::from_trusted(store[&hash].as_str());
                    Payload { hash, value }
                };
                inputs.push(Input::Loaded(references.iter().map(read).collect()));
            }
        }
        for start in starts(&turn) {
            last = start.input.clone();
            inputs.push(Input::StepReported {
                step: start.step,
                attempt: start.attempt,
                outcome: ok(&outputs.pop().unwrap_or_default()),
                duration_us: 1,
            });
        }
    }
    assert_eq!(run.status(), RunStatus::Completed, "{:?}", run.error);
    (SCANNED.get() - before + loaded, last.to_value()["v"].take())
}

const ROWS: &str = "${input.rows}";
const NUMBERS: &str = "${range(input.rows | length)}";

#[test]
fn ten_times_the_rows_cost_ten_times_the_work() {
    for (list, each, wanted) in [
        (
            ROWS,
            "${item | length} ${input.question}",
            json!("1000 why"),
        ),
        (
            NUMBERS,
            "${steps.rows.output.rows[item][:5]}",
            json!("0199s"),
        ),
        (
            NUMBERS,
            "${steps.names.output['k' ~ item][:5]}",
            json!("0199n"),
        ),
        (ROWS, "${input.absent | default(index)}", json!(199)),
        (
            NUMBERS,
            "${(input.rows | default([]))[item][:5]}",
            json!("0199i"),
        ),
        (
            NUMBERS,
            "${steps[['rows'][0]].output.rows | length}",
            json!(200),
        ),
    ] {
        let ((few, _), (many, last)) = (work(20, list, each), work(200, list, each));
        assert_eq!(last, wanted, "{each}");
        assert!(many <= 13 * few, "{each}: {few} and {many} bytes");
    }
}

#[test]
fn items_that_read_all_rows_are_counted_as_quadratic() {
    let each = "${input.rows | map('length') | sum}";
    assert!(work(50, ROWS, each).0 > 30 * work(5, ROWS, each).0);
}

#[test]
fn a_loop_that_reads_several_large_values_keeps_them_all() {
    let each =
        "${item[4]}${input.question}${steps.rows.output.rows[index][4]}${steps.names.output.k0[4]}";
    let (bytes, last) = work(600, ROWS, each);
    assert_eq!(last, "iwhysn");
    assert!(bytes < 50 * 600_000, "{bytes}");
}

#[test]
fn a_turn_makes_only_a_few_large_inputs() {
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "a", "tool": "echo"},
        {"id": "each", "for_each": "${range(9)}", "tool": "echo", "input": {"v": "${steps.a.output}"}},
    ]}));
    let turn = bench.turn([bench.report("a", ok(&json!("x".repeat(2 << 20))))]);
    assert!(turn.is_full());
    assert_eq!(starts(&turn).count(), 2);
}
