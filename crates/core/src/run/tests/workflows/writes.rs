//! What a safeguard costs a call that is never in doubt. Each turn with records is one write, and so one sync.

use super::*;

/// Makes three equal calls in a row, and returns how many attempts begin or end in the turn of each entry. An attempt that
/// is missing there would need a further turn.
fn attempts_by_turn(call: impl Fn(&str) -> Value, result: impl Fn(&str) -> Value) -> Vec<usize> {
    let mut flow = Flow::dropping();
    let mut results = Vec::new();
    let entries = ["claim7.1", "claim7.2", "claim7.3"].map(|id| {
        let mut call = call(id);
        call["input"] = json!({"claim": 7});
        json!({"results": std::mem::replace(&mut results, vec![result(id)]), "calls": [call]})
    });
    Vec::from_iter(entries.map(|entry| {
        flow.say(entry);
        let events = flow.last.records.iter().map(|it| it.event.name());
        (events.filter(|name| ["step_started", "step_completed"].contains(name))).count()
    }))
}

#[test]
fn a_call_that_is_never_in_doubt_takes_the_writes_of_an_ordinary_one() {
    let reconciled = |id: &str| option(once(id, "pay"), "reconcile", json!("ask"));
    let undo = json!({"tool": "orders.refund", "input": {}});
    let undoable = |id: &str| option(reconciled(id), "undo", undo.clone());

    assert_eq!(attempts_by_turn(|id| local(id, "pay"), done), [1, 2, 2]);
    assert_eq!(attempts_by_turn(|id| once(id, "pay"), done), [1, 2, 2]);
    assert_eq!(attempts_by_turn(reconciled, done), [1, 2, 2]);
    assert_eq!(attempts_by_turn(undoable, done), [1, 2, 2]);

    let in_doubt = attempts_by_turn(reconciled, |id| raised(id, "transient"));
    assert_eq!(in_doubt, [1, 0, 0], "the later calls wait for the first");
}
