//! What the random programs publish: each function how many of its calls have ended, and each body its address.

use super::*;

/// No value is missing, and those of a function are in order. It repeats one only behind a call that is made anew,
/// after a retry or a change of its code.
pub(super) fn check(flow: &Flow, rules: Rules) {
    let run = &flow.bench.run;
    let (mut counts, mut bodies) = (BTreeMap::new(), BTreeSet::new());
    for it in run.publications_after(Seq(0)) {
        // A kept call has the publications of all attempts and calls inside it.
        let is_in_order = if run.is_code(it.step) {
            let (seq, number) = counts
                .insert(it.step, (it.seq, it.number))
                .unwrap_or_default();
            let is_retry = |record: &Record| {
                matches!(record.event, Event::RunReopened { .. })
                    && (seq..it.seq).contains(&record.seq)
            };
            let has_changed = rules.has_nonces || rules.has_versions;
            let may_repeat = || has_changed || flow.bench.records.iter().any(is_retry);
            it.number == number + 1 || it.number <= number && may_repeat()
        } else {
            bodies.insert((it.step, it.attempt)) || it.attempt == Attempt(0)
        };
        assert!(is_in_order, "{it:?} of {rules:?}:\n{}", flow.story());
    }
    let Some(result) = run.result.as_ref().filter(|_| !run.is_replay()) else {
        return;
    };
    let ended = flow.bench.store.read(result).to_value();
    let ended = ended.as_array().or(ended["order"].as_array()).unwrap();
    let (_, count) = counts[&flow.bench.index("order:code")];
    assert!(count >= ended.len() as u64, "{rules:?}:\n{}", flow.story());
    // A fork shows the values of the kept calls whose ends its function has read, and of those inside them.
    // If it has taken another path, the end that it has read may be that of a new call with the same label.
    let was_read = |step: StepIndex| {
        let address = run.address(step).unwrap();
        let outermost = address.as_str().split('.').nth(1).unwrap();
        let calls = (1..).map_while(|number| run.find(&format!("order.{outermost}.{number}")));
        let was_replaced = calls.skip(1).last().is_some_and(|it| !run.is_kept(it));
        ended.iter().any(|label| label == outermost) && !was_replaced
    };
    for record in &flow.bench.records {
        let Some((step, attempt)) = record.step.filter(|(step, _)| run.is_local(*step)) else {
            continue;
        };
        let has_body = match record.event {
            Event::StepCompleted { .. } => run.joined_call(step).is_none(),
            Event::StepKept { .. } => run.output(step).is_some() && was_read(step),
            _ => false,
        };
        let has_value = bodies.contains(&(step, attempt));
        assert!(
            has_value || !has_body,
            "{record:?} of {rules:?}:\n{}",
            flow.story()
        );
    }
}
