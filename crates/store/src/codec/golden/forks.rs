//! Samples of the events of forks.

use crane_core::budget::Budget;
use crane_core::event::{Remembered, RememberedItems, TakenItems};
use crane_core::tool::ToolError;
use crane_core::{Event, Json, RunId, Seq};

pub(super) fn events() -> [Event; 3] {
    let remembered = Remembered {
        source_step: "solve.1.2".into(),
        key: Some(7),
        output: Json::null(),
        error: Some(ToolError::permanent("no")),
        is_summary: true,
        child_end: None,
        child: None,
        items: None,
        from: Vec::new(),
        call: None,
        edited: Some(Json::from_trusted("{}")),
    };
    [
        Event::RunForked {
            source: RunId::from_bytes([7; 16]),
        },
        Event::RunRemembered(Box::new(remembered)),
        Event::StepKept {
            input: Json::from_trusted("{}"),
            source: Seq(3),
        },
    ]
}

/// Older kinds of events, with the fields that were added later for the items of loops.
pub(super) fn grown() -> [Event; 2] {
    let run = RunId::from_bytes(*b"0123456789abcdef");
    let items = RememberedItems {
        first: 2,
        digests: vec![5, 300],
    };
    let remembered = Remembered {
        source_step: "page.1".into(),
        key: None,
        output: Json::null(),
        error: None,
        is_summary: false,
        edited: None,
        child_end: None,
        child: Some((run, 7)),
        items: Some(items.into()),
        from: vec!["page.3".into()],
        call: None,
    };
    [
        Event::RunRemembered(Box::new(remembered)),
        Event::ChildRequested {
            child_run: run,
            budget: Box::new(Budget::read(&serde_json::json!({"tokens": 7})).unwrap()),
            source: None,
            items: Box::new([TakenItems {
                event: Seq(4),
                indexes: [2, 3].into(),
            }]),
        },
    ]
}
