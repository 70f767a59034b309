//! Samples of the events of pauses, undos and child runs.

use crane_core::budget::Budget;
use crane_core::event::{
    ChildEnd, Command, FailedItem, FailureReason, ParentOrder, Restart, Restarts,
};
use crane_core::tool::ErrorKind;
use crane_core::{Address, Attempt, Event, Round, RunId, Seq};

pub(super) fn events() -> [Event; 8] {
    let budget = Budget::read(&serde_json::json!({"tokens": 7})).unwrap();
    let run = RunId::from_bytes(*b"0123456789abcdef");
    [
        Event::RunPaused,
        Event::RunResumed,
        Event::RunUndoing {
            reason: Some(FailureReason::Step),
            error: Some("pay: no".into()),
        },
        Event::StepUndoing,
        Event::ChildRequested {
            child_run: run,
            source: None,
            items: Box::default(),
            budget: Box::new(budget),
        },
        Event::ChildAccepted,
        Event::ChildEnded(Box::new(ChildEnd {
            is_done: true,
            not_undone: 1,
            spent: budget,
            failed_items: 2,
            failures: vec![FailedItem {
                index: 7,
                kind: ErrorKind::Permanent,
                message: "no".into(),
            }],
        })),
        Event::ParentOrdered(Box::new(ParentOrder {
            parent: run,
            step: Address::new("page.3"),
            attempt: Attempt(2),
            seq: Seq(9),
            command: Command::Stop,
            restarts: Restarts {
                total: 2,
                undone: 1,
            },
            budget,
            is_planned: true,
            is_at_most_once: false,
            held_lines: Vec::new(),
        })),
    ]
}

/// Events that predate undos, with the fields that undos added.
pub(super) fn grown() -> [Event; 2] {
    [
        Event::RunReopened {
            round: Round(2),
            undo: true,
            restart: Some(Box::new(Restart {
                input: crane_core::Json::null(),
                is_undone: true,
            })),
        },
        Event::RunFailed {
            reason: FailureReason::Step,
            error: "pay: no".into(),
            undone: 2,
            not_undone: 1,
        },
    ]
}
