//! Samples of the events of delays and threads.

use crane_core::concurrency::thread::{Sent, Thread};
use crane_core::{Event, Json, RunId, Timestamp};

pub(super) fn events() -> Vec<Event> {
    let (run, state) = (RunId::from_bytes([7; 16]), Some(Json::from_trusted("[1]")));
    let mut thread = Thread::named("support", "c-7", Some("acme"));
    thread.confirm.push("refund".into());
    vec![
        Event::RunDelayed {
            until: Timestamp(300_000),
        },
        Event::RunDue,
        Event::RunAddressed(thread.into()),
        Event::TurnAdmitted {
            state: state.clone(),
        },
        Event::TurnInterrupted {
            messages: Json::from_trusted(r#"[{"input":{}}]"#),
            runs: vec![run],
        },
        Event::StateSet { state },
        Event::RunJoined { turn: run },
        Event::RunReleased,
        Event::MessagesTaken {
            runs: vec![run],
            latest: Timestamp(300_000),
        },
        Event::MessagesReturned,
        Event::MessageSent(Sent::new("m-1", "p-1", 1 << 100, Some(run)).into()),
    ]
}
