//! What must hold after any number of crashes, as sentences about what does not.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::Path;
use std::sync::Arc;

use crane_core::event::Event;
use crane_core::payload::{PayloadHash, PayloadRef};
use crane_core::plan::{Action, Delivery, Repeat};
use crane_core::{Json, Record, Run, RunId, RunStatus, StepIndex};
use crane_store::embedded::EmbeddedStore;
use crane_store::{RowQuery, RunStore, codec};
use serde_json::Value;

use super::child::{accepted, store_options};
use super::{Notes, signals};

/// Effects by idempotency key.
type Effects = HashMap<String, Vec<Made>>;

/// An effect that was made.
struct Made {
    /// The generation of the process.
    by: u32,
    /// The result of a pure step that it was made with; `-` without one.
    seen: String,
}

/// Everything that is wrong with the data directory, given what was acknowledged.
pub(crate) fn check(data: &Path, notes: &Notes) -> Vec<String> {
    let mut wrong: Vec<String> = match crane_store::embedded::verify(data) {
        Ok(report) => report.findings.iter().map(|f| format!("{f:?}")).collect(),
        Err(error) => vec![format!("verify: {error}")],
    };
    let store = match EmbeddedStore::open(store_options(data)) {
        Ok(store) => Arc::new(store),
        Err(error) => {
            wrong.push(format!("the store does not open: {error}"));
            return wrong;
        }
    };
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let effects = effects(notes);
    let (told, sent) = (told(notes), signals::sent(notes));
    let (mut todos, mut begun) = (0, HashSet::new());
    let accepted = accepted(&notes.path(""));
    for id in accepted.iter().copied() {
        let image = runtime.block_on(store.load(id));
        let Ok(Some(image)) = image else {
            wrong.push(format!("accepted run {id} is gone: {image:?}"));
            continue;
        };
        let mut records = codec::decode(&image.events).expect("events decode");
        if let Err(problem) = runtime.block_on(read_payloads(&store, &mut records)) {
            wrong.push(format!("run {id}: {problem}"));
            continue;
        }
        let run = Run::fold(id, &records, |_| None).expect("events fold");
        check_run(&run, &records, &effects, &mut wrong);
        check_pure(&run, &effects, told.get(&id), &mut wrong);
        signals::check(&run, &records, sent.get(&id), &mut wrong);
        begun.extend(calls(&run, "effect").flat_map(|step| keys(&run, step)));
        todos += records
            .iter()
            .filter(|record| is_todo_added(&run, record))
            .count();
    }
    for key in effects.keys().filter(|key| !begun.contains(*key)) {
        let run = key.split('/').next();
        let run = run.and_then(|run| run.parse::<RunId>().ok());
        if run.is_some_and(|run| accepted.contains(&run)) {
            wrong.push(format!("{key} was made by a step that has never begun"));
        }
    }
    check_todos(&runtime, store.as_ref(), todos, &mut wrong);
    runtime.block_on(store.close()).expect("the store closes");
    wrong
}

/// Replaces each reference by its payload, which must be there and have its hash.
async fn read_payloads(store: &EmbeddedStore, records: &mut [Record]) -> Result<(), String> {
    for value in records
        .iter_mut()
        .filter_map(|record| record.event.value_mut())
    {
        let Some(&PayloadRef { hash, bytes, .. }) = value.reference() else {
            continue;
        };
        let text = store.payload(hash, 0..bytes).await.ok().flatten();
        let text = text.filter(|text| PayloadHash::of(text) == hash);
        let text = text.ok_or_else(|| format!("payload {hash} is lost"))?;
        *value = Json::from_trusted(String::from_utf8_lossy(&text));
    }
    Ok(())
}

fn effects(notes: &Notes) -> Effects {
    let mut effects = Effects::new();
    for line in notes.lines("effects") {
        if let [key, by, seen] = line.split(' ').collect::<Vec<_>>()[..] {
            let by = by.parse().expect("a generation");
            let seen = seen.to_owned();
            let made = effects.entry(key.to_owned()).or_default();
            made.push(Made { by, seen });
        }
    }
    effects
}

/// Results of pure steps that followers received, by run: the place of the step and the result.
fn told(notes: &Notes) -> HashMap<RunId, Vec<(usize, String)>> {
    let mut told: HashMap<RunId, Vec<(usize, String)>> = HashMap::new();
    for line in notes.lines("told") {
        if let [run, step, drawn] = line.split(' ').collect::<Vec<_>>()[..] {
            let run = told.entry(run.parse().expect("a run")).or_default();
            run.push((step.parse().expect("a place"), drawn.to_owned()));
        }
    }
    told
}

/// No result of a pure step was taken back after an effect was made with it, or a follower received it.
fn check_pure(
    run: &Run,
    effects: &Effects,
    told: Option<&Vec<(usize, String)>>,
    wrong: &mut Vec<String>,
) {
    let id = run.id;
    let drawn = |place: usize| {
        let output = run.steps.get(place)?.output.as_ref()?.to_value();
        output["drawn"].as_str().map(str::to_owned)
    };
    for (place, told) in told.into_iter().flatten() {
        if drawn(*place).as_ref() != Some(told) {
            wrong.push(format!(
                "{id}: somebody was told of {told} by step {place}, stored is {:?}",
                drawn(*place)
            ));
        }
    }
    for step in calls(run, "effect") {
        for key in keys(run, step) {
            for made in effects.get(&key).into_iter().flatten() {
                // It is made with what the step before it has drawn.
                let source = step.position().checked_sub(1);
                if made.seen != "-" && source.and_then(drawn).as_ref() != Some(&made.seen) {
                    wrong.push(format!(
                        "{key} was made with {}, which was taken back",
                        made.seen
                    ));
                }
            }
        }
    }
}

/// The steps of a run that have called this tool, also those that came into it later.
fn calls(run: &Run, tool: &str) -> impl Iterator<Item = StepIndex> {
    let steps = run.steps.iter().enumerate();
    let begun = steps.filter(|(_, state)| state.attempt.0 > 0);
    let begun = begun.map(|(position, _)| StepIndex::from_position(position));
    begun.filter(move |step| is_call(run, *step, tool))
}

/// Whether a step calls this tool.
fn is_call(run: &Run, step: StepIndex, tool: &str) -> bool {
    let action = run.definition(step).map(|step| &step.action);
    matches!(action, Some(Action::Call(called)) if called.as_str() == tool)
}

/// The idempotency keys that a step has used: one, or one for each look of a poll.
fn keys(run: &Run, step: StepIndex) -> Vec<String> {
    let address = run.address(step).expect("a plan");
    let key = |call: String| format!("{}/{call}/{}", run.id, run.round);
    let definition = run.definition(step).expect("a plan");
    match definition.repeat {
        None => vec![key(address.to_string())],
        Some(_) => {
            let looks = run.steps[step.position()].turns + 1;
            let looks = (1..=looks).map(|look| key(format!("{address}.{look}")));
            looks.collect()
        }
    }
}

fn check_run(run: &Run, records: &[Record], effects: &Effects, wrong: &mut Vec<String>) {
    let id = run.id;
    if run.status() != RunStatus::Completed {
        wrong.push(format!(
            "run {id} is {}: {:?}",
            run.status().as_str(),
            run.error
        ));
    }
    for (place, record) in records.iter().enumerate() {
        if record.seq.0 != place as u64 + 1 {
            wrong.push(format!("run {id} has a gap before event {}", record.seq));
        }
    }
    let terminal = records.iter().filter(|r| r.event.is_terminal()).count();
    if terminal != 1 {
        wrong.push(format!("run {id} has {terminal} terminal events"));
    }
    for record in records {
        if let (Event::StepCompleted { output, .. }, Some((step, _))) = (&record.event, record.step)
            && is_call(run, step, "effect")
        {
            let generation = output.to_value()["generation"].as_u64();
            // That of a poll's last look.
            let key = keys(run, step).pop().expect("a key");
            check_effect(&key, generation, effects.get(&key), wrong);
        }
    }
    for step in calls(run, "effect") {
        check_calls(run, step, effects, wrong);
    }
    for position in 0..run.steps.len() {
        check_loop(run, StepIndex::from_position(position), wrong);
    }
}

/// A completed step: its effect was made by the process whose completion is journaled, exactly
/// once; earlier processes may have made it once each (they were killed before they could journal
/// it), later ones never.
fn check_effect(
    key: &str,
    generation: Option<u64>,
    made_by: Option<&Vec<Made>>,
    wrong: &mut Vec<String>,
) {
    let mut counts: BTreeMap<u64, usize> = BTreeMap::new();
    for maker in made_by.into_iter().flatten() {
        *counts.entry(u64::from(maker.by)).or_default() += 1;
    }
    let Some(generation) = generation else {
        wrong.push(format!("{key} is completed without a generation"));
        return;
    };
    if counts.get(&generation) != Some(&1) {
        wrong.push(format!(
            "{key} is completed by {generation}, effects: {counts:?}"
        ));
    }
    for (maker, count) in &counts {
        if *maker > generation {
            wrong.push(format!(
                "{key} ran again after it was completed: {counts:?}"
            ));
        } else if *count > 1 {
            wrong.push(format!("{key} was repeated without a kill: {counts:?}"));
        }
    }
}

/// A call that may not be repeated was made once, and no look of a poll after the next had begun.
fn check_calls(run: &Run, step: StepIndex, effects: &Effects, wrong: &mut Vec<String>) {
    let delivery = run.definition(step).map(|step| step.delivery);
    let (keys, mut last) = (keys(run, step), 0);
    for (number, key) in keys.iter().enumerate() {
        let made = effects.get(key).map_or(&[][..], Vec::as_slice);
        if made.is_empty() && number + 1 < keys.len() {
            wrong.push(format!("{key} is over and was never made"));
        }
        if delivery == Some(Delivery::AtMostOnce) && made.len() > 1 {
            wrong.push(format!(
                "{key} is at most once and was made {} times",
                made.len()
            ));
        }
        let mut makers: Vec<u32> = made.iter().map(|made| made.by).collect();
        if makers.first().is_some_and(|first| *first < last) {
            wrong.push(format!("{key} began before the look before it was over"));
        }
        last = makers.last().copied().unwrap_or(last);
        makers.dedup();
        if makers.len() < made.len() {
            wrong.push(format!("{key} was repeated without a kill: {makers:?}"));
        }
    }
}

/// The output of a loop has the order of its items; one is missing only where that is tolerated.
fn check_loop(run: &Run, step: StepIndex, wrong: &mut Vec<String>) {
    let definition = run.definition(step).expect("a plan");
    let (Some(Repeat::Each { tolerate, .. }), Some(output)) =
        (definition.repeat.as_deref(), run.output(step))
    else {
        return;
    };
    let items = run.steps[step.position()]
        .input
        .as_ref()
        .map(Json::to_value);
    let (items, outputs) = (items.unwrap_or_default(), output.to_value());
    let fits = |(item, output): (&Value, &Value)| {
        output["of"] == *item || (output.is_null() && tolerate.of(1) > 0)
    };
    let both = items.as_array().zip(outputs.as_array());
    let has_all = both.is_some_and(|(items, outputs)| {
        items.len() == outputs.len() && items.iter().zip(outputs).all(fits)
    });
    if !has_all {
        let name = run.address(step).expect("a plan");
        wrong.push(format!(
            "{}: {name} has the outputs {outputs} for {items}",
            run.id
        ));
    }
}

fn is_todo_added(run: &Run, record: &Record) -> bool {
    let step = record.step.map(|(step, _)| step);
    matches!(record.event, Event::StepCompleted { .. })
        && step.is_some_and(|step| is_call(run, step, "todo_store"))
}

/// As many todos as completed steps that add one, and no text twice.
fn check_todos(
    runtime: &tokio::runtime::Runtime,
    store: &EmbeddedStore,
    completed: usize,
    wrong: &mut Vec<String>,
) {
    let rows = runtime
        .block_on(store.rows(RowQuery::shared("todo_store")))
        .expect("rows read");
    let mut texts: Vec<String> = rows
        .iter()
        .filter_map(|row| Some(row.value.to_value()["text"].as_str()?.to_owned()))
        .collect();
    let all = texts.len();
    texts.sort_unstable();
    texts.dedup();
    if texts.len() != all {
        wrong.push(format!("{} todos were added twice", all - texts.len()));
    }
    if all < completed {
        wrong.push(format!(
            "{completed} todos were acknowledged, {all} are stored"
        ));
    }
}

/// Accepted runs that are not stored, and runs that had ended and have not: for images of a disk
/// whose power was cut, where runs need not have ended.
pub(crate) fn lost(data: &Path, accepted: &[RunId], ended: &[RunId]) -> Vec<String> {
    let store = match EmbeddedStore::open(store_options(data)) {
        Ok(store) => Arc::new(store),
        Err(error) => return vec![format!("the store does not open: {error}")],
    };
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let mut wrong = Vec::new();
    let summary = |id: RunId| runtime.block_on(store.summary(id)).expect("readable");
    for id in accepted {
        if summary(*id).is_none() {
            wrong.push(format!("accepted run {id} is gone"));
        }
    }
    for id in ended {
        if summary(*id).is_none_or(|summary| !summary.status.is_ended()) {
            wrong.push(format!("run {id} had ended and has not"));
        }
    }
    runtime.block_on(store.close()).expect("the store closes");
    wrong
}
