//! Nothing escapes before it is durable: nodes that are killed again and again on a store whose writes
//! take their time, while every call of a pure tool returns another value. Each value that a step with
//! effects has seen, each completion that was sent to a follower, each run that was acknowledged and each
//! end that its caller has waited for must be in the journal at the end.

use std::sync::Mutex;
use std::time::Duration;

use super::*;

/// Completions that followers received: the run, the step and its output.
type Told = Arc<Mutex<Vec<(RunId, usize, Value)>>>;

/// Runs whose callers wait for the end: acknowledged ones, and the results of those that ended.
type Ends = Arc<Mutex<Vec<(RunId, Option<Value>)>>>;

/// The seeds of both tests: what the second shows holds for the first.
const SEEDS: std::ops::RangeInclusive<u64> = 1..=6;

/// A small generator (xorshift64*).
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        (self.0.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 33) % bound
    }
}

/// A graph of pure steps and steps with effects; each gets the values of some before it. When `lying`,
/// those with effects claim to be pure, which takes the barrier before them away.
fn plan(random: &mut Random, lying: bool) -> Value {
    let steps: Vec<Value> = (0..3 + random.below(8))
        .map(|step| {
            let mut input = serde_json::Map::new();
            for earlier in 0..step {
                if earlier + 1 == step || random.below(4) == 0 {
                    let value = format!("${{steps.s{earlier}.output.n}}");
                    input.insert(format!("s{earlier}"), json!(value));
                }
            }
            let effect = random.below(3) == 0;
            let tool = if effect { "effect" } else { "draw" };
            let mut step = json!({ "id": format!("s{step}"), "tool": tool, "input": input });
            if effect && lying {
                step["pure"] = json!(true);
            }
            step
        })
        .collect();
    json!({ "steps": steps })
}

/// Lets writes wait for a millisecond or two, again and again.
async fn delay_writes(store: Arc<MemoryStore>, seed: u64) {
    let mut random = Random(seed);
    loop {
        let held = store.hold_writes();
        tokio::time::sleep(Duration::from_micros(500 + random.below(2_000))).await;
        drop(held);
        tokio::task::yield_now().await;
    }
}

/// Notes the completions that a follower receives.
async fn note_told(runtime: Runtime, run: RunId, told: Told) {
    let Ok(Some(mut follower)) = runtime.follow(run, Seq(0)).await else {
        return;
    };
    while let Ok(Some(record)) = follower.next().await {
        if let (Event::StepCompleted { output, .. }, Some((step, _))) = (&record.event, record.step)
        {
            let output = output.to_value();
            told.lock().unwrap().push((run, step.position(), output));
        }
    }
}

/// Submits a run and waits for its end.
async fn note_end(runtime: Runtime, plan: Value, ends: Ends) {
    let Ok(submitted) = runtime.submit(request(plan), true).await else {
        return;
    };
    ends.lock().unwrap().push((submitted.run.id, None));
    if let Some(end) = submitted.end
        && let Ok(run) = end.await
    {
        let result = run.result.as_ref().map(crane_core::Json::to_value);
        ends.lock().unwrap().push((run.id, result));
    }
}

/// Runs and kills; returns what escaped and was taken back.
async fn taken_back(seed: u64, lying: bool) -> Vec<String> {
    let mut random = Random(seed);
    let mut node = Node::start().await;
    let (told, ends) = (Told::default(), Ends::default());
    let mut runs = Vec::new();
    for _ in 0..30 {
        runs.push(node.submit(plan(&mut random, lying)).await);
    }
    for _ in 0..8 {
        let delay = tokio::spawn(delay_writes(node.store.clone(), 1 + random.below(1_000)));
        for run in &runs {
            tokio::spawn(note_told(node.runtime.clone(), *run, told.clone()));
        }
        for _ in 0..6 {
            runs.push(node.submit(plan(&mut random, lying)).await);
            let watched = plan(&mut random, lying);
            tokio::spawn(note_end(node.runtime.clone(), watched, ends.clone()));
        }
        tokio::time::sleep(Duration::from_micros(random.below(6_000))).await;
        delay.abort();
        node = node.crash().await;
    }
    let ends = std::mem::take(&mut *ends.lock().unwrap());
    runs.extend(ends.iter().map(|(run, _)| *run));
    let mut wrong = Vec::new();
    for (run, step, _) in node.world.effects() {
        match node.runtime.load(run).await.unwrap() {
            Some(_) => runs.push(run),
            None => wrong.push(format!("{step} was called, and its run is gone")),
        }
    }
    runs.sort_unstable();
    runs.dedup();
    let mut ended = BTreeMap::new();
    for run in runs {
        ended.insert(run, node.ended(run).await);
    }
    let output = |run: &RunId, step: usize| {
        let output = ended[run].steps[step].output.as_ref();
        output.map(crane_core::Json::to_value)
    };
    for (run, seen) in &ends {
        let stored = ended[run].result.as_ref().map(crane_core::Json::to_value);
        if seen.is_some() && *seen != stored {
            wrong.push(format!("the caller got {seen:?}, stored is {stored:?}"));
        }
    }
    let effects = node.world.effects().into_iter();
    for (run, step, input) in effects.filter(|(run, ..)| ended.contains_key(run)) {
        for (from, seen) in input.as_object().unwrap() {
            let from: usize = from[1..].parse().unwrap();
            let stored = output(&run, from);
            if stored.as_ref().map(|output| &output["n"]) != Some(seen) {
                wrong.push(format!(
                    "{step} saw {seen} of s{from}, stored is {stored:?}"
                ));
            }
        }
    }
    for (run, step, seen) in told.lock().unwrap().iter() {
        let stored = output(run, *step);
        if stored.as_ref() != Some(seen) {
            wrong.push(format!("told was {seen} of s{step}, stored is {stored:?}"));
        }
    }
    wrong
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn nothing_that_escaped_is_taken_back_by_a_kill() {
    for seed in SEEDS {
        let wrong = taken_back(seed, false).await;
        assert!(wrong.is_empty(), "seed {seed}: {wrong:#?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_the_barrier_something_is_taken_back() {
    for seed in SEEDS {
        if !taken_back(seed, true).await.is_empty() {
            return;
        }
    }
    panic!("the test above would notice nothing");
}
