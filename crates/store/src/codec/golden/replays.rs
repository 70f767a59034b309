//! Sample events for the golden tests of the stored format: those of replays, which run again from the recorded calls
//! of a source run. The *terms* of a replay are its options and what it needs to know about its source.

use crane_core::event::{ErrorDetail, ReplayTerms, SourceCall};
use crane_core::money::Usd;
use crane_core::replay::{CallKind, Miss, MissedCall, OnMiss, Options};
use crane_core::{Address, Event, Json, RunId};

pub(super) fn events() -> [Event; 4] {
    let terms = ReplayTerms {
        options: Options {
            models: [("smart".to_owned(), "cheap".to_owned())].into(),
            ask_again: true,
            on_miss: OnMiss::Next,
            usd: Some(Usd(300)),
            evaluation: Some(RunId::from_bytes([8; 16])),
        },
        run_id: RunId::from_bytes([7; 16]),
        scheduled_at: Some("2027-01-31T09:00:00Z".into()),
        cut_short: vec![("page".into(), true)],
        end_orders: vec![("order".into(), vec!["9f2c.1".into()])],
    };
    let miss = Miss {
        step: "pay".to_owned(),
        text: "why".to_owned(),
        call: Some(MissedCall {
            step: "pay".to_owned(),
            tool: "http".into(),
            input: Json::from_trusted("{}"),
        }),
        nearest: None,
    };
    [
        Event::RunReplayed(terms.into()),
        Event::StepApproximated,
        Event::CallsReused {
            steps: vec![Address::new("order.pay.1")],
        },
        Event::ReplayDiverged(miss.into()),
    ]
}

/// The event that gives a replay the outcome and details of one call of its source.
pub(super) fn remembered() -> Event {
    let call = SourceCall {
        tool: "pay".into(),
        kind: CallKind::Wait,
        position: 300,
        digests: vec![7],
        input: Json::from_trusted("{}"),
        has_models: true,
        is_assumed: false,
        detail: ErrorDetail::new(Some("Declined".into()), None),
        model: Some("smart".into()),
        turns: 2,
        cost: Some(Usd(5)),
    };
    let [_, mut event, _] = super::forks::events();
    if let Event::RunRemembered(remembered) = &mut event {
        remembered.call = Some(call.into());
    }
    event
}

/// The event of a *rehearsal*, a replay of an unfinished workflow function that calls nothing at all.
pub(super) fn rehearsed() -> Event {
    Event::RunRehearsed {
        function: Address::new("order:code"),
        key: "k".into(),
    }
}
