//! Samples of the events of warnings, changes and passed signals, and of the fields that came with them.

use crane_core::event::{Divergence, Unmet};
use crane_core::warning::{Warning, WarningKind};
use crane_core::{Address, Event, Json, Seq, StepIndex};

pub(super) fn events() -> [Event; 5] {
    let mut warning = Warning::new(WarningKind::ChangedValue, "why");
    (warning.step, warning.count) = (Some(Address::new("order.pay.1")), 300);
    let paths = || vec!["history".into()];
    let changes = || Json::from_trusted(r#"[{"path":"history"}]"#);
    [
        Event::WarningsGiven {
            warnings: vec![warning],
            entry: Some(7),
        },
        Event::ChangesRecorded {
            paths: paths(),
            changes: changes(),
        },
        Event::ChangesRemembered {
            paths: paths(),
            changes: changes(),
        },
        Event::SignalPassed { signal: Seq(300) },
        super::replays::rehearsed(),
    ]
}

/// Older kinds of events, with a new last field that is stored only if it is set.
pub(super) fn grown() -> [(&'static str, Event); 5] {
    let held = |unmet| {
        let divergence = Divergence {
            reason: "why".into(),
            call: None,
            error: None,
            recorded: Vec::new(),
            replaced: Vec::new(),
            passed: Vec::new(),
            may_keep: false,
            unmet: Some(unmet),
        };
        Event::CodeDiverged(divergence.into())
    };
    let (late, names) = (None, vec!["refund".into()]);
    let steps = vec![Address::new("order.pay.1")];
    [
        (
            "step_cancelled_withdrawn",
            Event::StepCancelled {
                late,
                withdrawn: true,
            },
        ),
        (
            "tools_unrecorded_quiet",
            Event::ToolsUnrecorded { names, quiet: true },
        ),
        (
            "calls_unmatched_quiet",
            Event::CallsUnmatched { steps, quiet: true },
        ),
        (
            "code_diverged_questions",
            held(Unmet::Questions(vec![StepIndex(300)])),
        ),
        (
            "code_diverged_missed",
            held(Unmet::Missed("timer.1".into())),
        ),
    ]
}
