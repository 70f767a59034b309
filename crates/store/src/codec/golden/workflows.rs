//! Samples of the events of workflows.

use std::sync::Arc;

use crane_core::event::{
    CallKind, Divergence, ErrorDetail, Guard, RecordedCall, RememberedCall, Resolution, ShownCall,
};
use crane_core::{Address, Event, Json, Seq, StepIndex, ToolName};

pub(super) fn call(kind: CallKind, guard: Guard) -> RecordedCall {
    RecordedCall {
        id: "9f2c.1".into(),
        parent: Some("77ab.1".into()),
        kind,
        target: ToolName::new("charge"),
        name: Some("deposit".into()),
        step: "pack.1.deposit.1".into(),
        form: 300,
        guard,
        input: Json::from_trusted(r#"{"cents":80}"#),
        undo: Some(Json::from_trusted(r#"{"tool":"refund"}"#)),
        replaces: Some("51e0.1".into()),
        after: Seq(3),
    }
}

pub(super) fn events() -> [Event; 11] {
    let detail = ErrorDetail {
        r#type: Some("shop.Declined".into()),
        data: Some(Json::from_trusted("[1]")),
    };
    let shown = |step| ShownCall {
        step,
        target: ToolName::new("charge"),
        name: None,
        input: Json::from_trusted("{}"),
    };
    let divergence = Divergence {
        reason: "changed".into(),
        call: Some(shown(None)),
        error: Some("no".into()),
        recorded: vec![shown(Some(Address::new("order.charge.1")))],
        replaced: vec![StepIndex(2)],
        passed: vec![StepIndex(300)],
        may_keep: true,
        unmet: None,
    };
    let remembered = RememberedCall {
        key: Some(7),
        call: call(CallKind::Tool, Guard::Repeatable),
        is_value: false,
        detail: Some(detail.clone()),
        terms: None,
        matches: Vec::new(),
    };
    [
        Event::FormAdded {
            form: Json::from_trusted(r#"{"steps":[1]}"#),
        },
        Event::CallAdded(Arc::new(call(CallKind::Step, Guard::AtMostOnce))),
        Event::CallRepeated { after: Seq(3) },
        Event::ValueRecorded {
            id: "c01d.1".into(),
            parent: Some("77ab.1".into()),
            value: Json::from_trusted("0.5"),
        },
        Event::ErrorRaised(Box::new(detail)),
        Event::CodeSuspended {
            ignored: vec!["9f2c.1".into()],
            resumes: true,
        },
        Event::CodeDiverged(Arc::new(divergence)),
        Event::DivergenceResolved {
            answer: Resolution::Repeat,
        },
        Event::CallsUnmatched {
            steps: vec![Address::new("order.charge.1")],
            quiet: false,
        },
        Event::CallRemembered(Box::new(remembered)),
        Event::RecordInherited { source: Seq(3) },
    ]
}

/// One call of each kind that [`events`] does not cover.
pub(super) fn other_calls() -> impl Iterator<Item = (String, Event)> {
    let kinds = [
        ("workflow", CallKind::Workflow),
        ("plan", CallKind::Plan),
        ("wait", CallKind::Wait),
        ("invalid", CallKind::Invalid),
    ];
    kinds.into_iter().map(|(name, kind)| {
        (
            format!("call_added_{name}"),
            Event::CallAdded(Arc::new(call(kind, Guard::Ignored))),
        )
    })
}
