//! Samples of the events of models and budgets.

use crane_core::budget::{Budget, BudgetKind, OnExhausted};
use crane_core::event::{AgentCall, Numbers, Purpose, Reservation, Settlement};
use crane_core::model::{StopReason, TokenUsage};
use crane_core::money::Usd;
use crane_core::plan::Delivery;
use crane_core::tool::ErrorKind;
use crane_core::{Event, Json, Timestamp, ToolName};

pub(super) fn events() -> [Event; 6] {
    let budget = serde_json::json!({"usd": 0.5, "tokens": 7, "time": "15m", "on_exhausted": "ask"});
    [
        Event::ModelCalled(Box::new(Reservation {
            model: "smart".into(),
            purpose: Purpose::Summary,
            request_bytes: 300,
            stubs_before: 3,
            is_shortened: true,
            reserved_tokens: 400,
            reserved_usd: Some(Usd(5)),
            kept_tokens: Some(7),
            kept_usd: Some(Usd(8)),
            history_lost: false,
        })),
        Event::ModelSettled(Box::new(Settlement {
            is_billed: true,
            usage: Some(TokenUsage {
                input: 4,
                cached: 3,
                output: 2,
                reasoning: 1,
            }),
            cost_usd: Some(Usd(6)),
            stop: Some(StopReason::Length),
            failure: Some(ErrorKind::InvalidAnswer),
            not_before: Some(Timestamp(9)),
            rejected: Some(Json::from_trusted("{}")),
            ..Settlement::default()
        })),
        Event::BudgetSet {
            budget: Box::new(Budget::read(&budget).unwrap()),
            max_time_us: Some(9),
        },
        Event::BudgetExhausted {
            kind: BudgetKind::Time,
            action: OnExhausted::Finish,
            levels_up: Some(2),
        },
        Event::StepReleased {
            input: Some(Json::from_trusted("{}")),
        },
        Event::DeliverySet {
            delivery: Delivery::AtMostOnce,
        },
    ]
}

pub(super) fn receipt() -> Event {
    Event::ModelSettled(Box::new(Settlement {
        response_id: Some("r".to_owned()),
        response_model: Some("m".to_owned()),
        cache_write_tokens: 5,
        has_calls: true,
        ..Settlement::default()
    }))
}

pub(super) fn calls() -> Event {
    Event::StepsAdded {
        numbers: Numbers { first: 2, count: 1 },
        calls: vec![AgentCall {
            name: ToolName::new("orders.find"),
            is_plan: false,
            timeout_ms: Some(5),
        }],
    }
}
