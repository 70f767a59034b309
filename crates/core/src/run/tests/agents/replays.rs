//! Replays of runs with agents.

use super::forks::solved;
use super::*;
use crate::event::FailureReason;
use crate::replay::Options;

#[test]
fn an_unchanged_agent_asks_nobody_and_counts_at_its_recorded_cost() {
    let plan = agent(json!({}));
    let mut source = solved(&plan);
    let mut replay = source.silent_replay(&plan, &Options::default());
    assert_eq!(replay.outcomes(), source.outcomes());
    let (before, after) = (source.case_record(), replay.case_record());
    assert_eq!(
        (&after.result, after.turns, after.cost_usd),
        (&before.result, 3, before.spent_usd)
    );
    assert_eq!(
        (before.cost_usd, after.spent_usd),
        (before.spent_usd, Some(Usd(0)))
    );
}

#[test]
fn another_prompt_asks_the_model_and_nothing_else() {
    let mut source = solved(&agent(json!({})));
    let (mut replay, turn) =
        source.replay(&agent(json!({"prompt": "be brief"})), &Options::default());
    assert_eq!(addresses(&turn), ["a.1"]);
    // The refund needs an approval, and the mail has failed.
    let turn = replay.reply(
        "a.1",
        "",
        &[("orders__refund", r#"{"id":2}"#), MAIL, FIND, FIND],
    );
    assert_eq!(addresses(&turn), ["a.2"]);
    let texts = results(&turn);
    assert!(
        texts[0].contains("a.2.1") && texts[1].contains("no luck") && texts[2] == texts[3],
        "{texts:?}"
    );
    let turn = replay.reply("a.2", "", &[("orders__refund", r#"{"id":3}"#)]);
    assert_eq!(
        (addresses(&turn), replay.run.failure),
        (vec![], Some(FailureReason::Diverged))
    );
    assert_eq!(
        json!(replay.run.miss())["nearest"]["input"],
        json!({"id": 2})
    );
}

#[test]
fn asks_a_swapped_model_or_the_same_one_again() {
    let plan = agent(json!({}));
    let swap = |from: &str| Options {
        models: [(from.to_owned(), "backup".to_owned())].into(),
        ..Options::default()
    };
    let again = Options {
        ask_again: true,
        ..Options::default()
    };
    let mut source = solved(&plan);
    assert_eq!(
        &*asked(&source.replay(&plan, &swap("smart")).1).model,
        "backup"
    );
    assert_eq!(&*asked(&source.replay(&plan, &again).1).model, "smart");
    source.silent_replay(&plan, &swap("small"));
}

#[test]
fn fails_when_its_evaluation_cannot_afford_a_call() {
    let mut plan = agent(json!({}));
    plan["budget"] = json!({"usd": 5, "on_exhausted": "ask"});
    let options = Options {
        ask_again: true,
        usd: Some(Usd(10)),
        ..Options::default()
    };
    let record = solved(&plan).silent_replay(&plan, &options).case_record();
    assert_eq!(record.reason, Some(FailureReason::Budget));
}
