//! Look-ups that go on while the question is open.

use super::*;
use crate::event::AddedEvent;
use crate::run::Rest;

const DAY: u64 = 24 * 3_600;

impl Flow {
    /// Lets the time pass until the next look-up, and returns how long that took; `None` if the run needs no waking.
    fn next_look_up(&mut self) -> Option<u64> {
        let pause = self.bench.run.wake_at()?.since(self.bench.now).as_secs();
        self.pass(pause);
        Some(pause)
    }

    pub(super) fn is_asked(&self) -> bool {
        self.bench.run.outcome_questions().count() == 1
    }

    /// Lets look-ups fail until a person is asked.
    pub(super) fn until_asked(mut self) -> Self {
        for pause in [2, 8, 20, 30, 0] {
            assert!(!self.is_asked());
            self.finds(json!({"unclear": "the search is down"}));
            self.pass(pause);
        }
        assert!(self.is_asked());
        self
    }
}

#[test]
fn a_look_up_settles_a_call_whose_question_is_open() {
    let mut flow = in_doubt("look_up").until_asked();
    flow.say(json!({"suspend": true}));
    flow.crash();
    assert!(matches!(flow.bench.run.rest(), Rest::Until(_)));
    assert!(flow.view()["waiting_for"]["until"].is_null());
    assert_eq!(flow.next_look_up(), Some(60));
    flow.finds(json!({"nothing": ""}));
    assert_eq!(flow.next_look_up(), Some(120));
    flow.finds(json!({"found": 7}));
    assert_eq!(flow.item("p")["output"], 7);
}

#[test]
fn a_month_of_look_ups_asks_once_and_takes_none_of_the_runs_bytes() {
    let mut flow = in_doubt("look_up").until_asked();
    flow.say(json!({"suspend": true}));
    flow.is_checked = false;
    let (bytes, mut pauses) = (flow.bench.run.bytes(), Vec::new());
    while let Some(pause) = flow.next_look_up() {
        pauses.push(pause);
        flow.finds(json!({"unclear": "x".repeat(1_000)}));
        assert_eq!(names(&flow.last), ["look_up_ended"]);
    }
    assert_eq!(pauses.iter().max(), Some(&3_600));
    assert!((30 * DAY - 3_660..30 * DAY).contains(&pauses.iter().sum()));
    assert!(flow.is_asked() && flow.bench.run.bytes() == bytes);
    assert_eq!(flow.bench.replayed(), flow.bench.run);
}

#[test]
fn a_run_whose_look_ups_have_filled_their_room_only_asks() {
    let mut flow = in_doubt("look_up");
    flow.is_checked = false;
    *flow.bench.run.facts.calls.doubts.look_up_bytes_mut() = crate::limits::RUN_LOOK_UP_BYTES;
    let mut flow = flow.until_asked();
    flow.say(json!({"suspend": true}));
    assert_eq!(flow.next_look_up(), None);
}

#[test]
fn a_question_of_an_earlier_release_gets_only_the_look_ups_that_are_requested() {
    let mut flow = in_doubt("look_up").until_asked();
    flow.say(json!({"suspend": true}));
    for record in &mut flow.bench.records {
        if let Some(AddedEvent::LookUpEnded { problem, .. }) = record.event.added_event() {
            record.event = crate::event::Addition::LookUpEnded { problem }.into();
        }
    }
    flow.crash();
    assert_eq!(flow.next_look_up(), None);
    flow.turn([Input::TryNow(Address::new(PAY))]);
    flow.finds(json!({"nothing": ""}));
    assert!(flow.is_asked() && flow.next_look_up().is_none());
}
