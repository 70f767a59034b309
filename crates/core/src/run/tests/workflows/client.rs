//! The model client of a function in the random test, and its provider. Each request has the time in it, and each answer
//! is worded differently.

use super::proxy::{body, digest, error, opening, reply_with};
use super::random::{World, Wrong};
use super::*;
use crate::budget::BudgetKind;
use crate::model::StopReason;
use crate::proxy::{
    Opening, ProxiedCall, ProxyAnswer, ProxyInput, Refusal, RequestDigest, StoredAnswer,
};

/// Tokens of an answer that no limit cuts off.
const ANSWER_TOKENS: u64 = 300;

/// The rules for the requests of a program.
#[derive(Clone, Copy, Debug)]
pub(super) struct ModelRules {
    pub(super) has_clock_rule: bool,
    /// Whether the provider keeps to the limit of an answer.
    pub(super) obeys_limit: bool,
    /// Set if each attempt has another code version and another prompt: whether requests are matched by conversation.
    pub(super) edits: Option<bool>,
    /// Whether a second model is asked after an error of the first.
    pub(super) has_fallback: bool,
}

/// Where the request of a branch stands.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Asking {
    Unsent,
    Sent(u64),
    Following(ProxiedCall),
    /// It has got an error, from the provider or from the record.
    Failed,
    Refused,
}

/// The second at which an attempt starts, by the clock of its worker.
fn second(attempt: Attempt) -> i64 {
    i64::from(attempt.0) * 3_600
}

pub(super) fn opening_of(attempt: Attempt, rules: ModelRules) -> Opening {
    Opening {
        exact: !rules.has_clock_rule,
        conversation: rules.edits != Some(false),
        ..opening(&attempt.to_string(), second(attempt))
    }
}

impl World {
    /// Sends requests of a function until each of its branches waits. Returns whether there were any.
    pub(super) fn send_requests(&mut self, task: (StepIndex, Attempt)) -> bool {
        let before = self.flow.n;
        while let Some(function) = self.functions.get_mut(&task)
            && let Some((label, parent, is_fallback)) = function.next_request(self.flow.n + 1)
        {
            self.flow.n += 1;
            let version = self.has_edits().then_some(task.1);
            let head = format!("It is @{} in {version:?}", second(task.1));
            self.labels.insert(self.flow.n, label.clone());
            let model = if is_fallback { "backup" } else { "smart" };
            let request = RequestDigest {
                model: model.into(),
                ..digest(&head, &["Hi", &label])
            };
            self.turn([Input::Proxy(Box::new(ProxyInput {
                ticket: self.flow.n,
                step: task.0,
                attempt: task.1,
                key_sha256: task.1.to_string().into(),
                parent,
                request_id: Some(format!("{label} {model}").into()),
                is_retry: false,
                model: model.into(),
                digest: Some(Arc::new(request)),
            }))]);
        }
        if let Some(function) = self.functions.get_mut(&task) {
            function.stop_deferring();
        }
        self.flow.n > before
    }

    /// Hands the answers of the last turn to the branches that wait for them, and checks the budget.
    pub(super) fn follow_requests(&mut self) {
        let run = &self.flow.bench.run;
        let is_error = |answer| {
            StoredAnswer::read(&self.flow.bench.store.read(answer))
                .unwrap()
                .status
                >= 400
        };
        for function in self.functions.values_mut() {
            for (ticket, answer) in &self.flow.last.proxied {
                function.take_proxied(
                    *ticket,
                    match answer {
                        ProxyAnswer::Recorded { answer, .. } if is_error(answer) => {
                            Err(Asking::Failed)
                        }
                        ProxyAnswer::Recorded { answer, .. } => Ok(body(&self.flow, answer)),
                        ProxyAnswer::Running(call) => Err(Asking::Following(call.clone())),
                        ProxyAnswer::Refused(Refusal::Budget | Refusal::Ended) => {
                            Err(Asking::Refused)
                        }
                        other => panic!("{other:?}"),
                    },
                );
            }
            function.fall_back(|asking| match asking {
                Asking::Following(call) => run.status_of(call.step) == Some(StepStatus::Failed),
                other => *other == Asking::Failed,
            });
            function.repeat_requests(|asking| {
                matches!(asking, Asking::Following(call) if run.check_current(call.step, call.attempt).is_err())
            });
        }
        let account = run.facts.ledger.account(None);
        let limit = run
            .budget(None)
            .and_then(|budget| budget.limit(BudgetKind::Tokens));
        if limit
            .is_some_and(|limit| account.spent.plus(account.reserved)[BudgetKind::Tokens] > limit)
        {
            self.wrong.get_or_insert(Wrong::Overshoot);
        }
    }

    /// The provider responds to a call.
    pub(super) fn provide(&mut self, task: &StartStep, rules: ModelRules) -> Outcome {
        let forwarding = task.proxied.unwrap();
        let limit = forwarding.limit.filter(|_| rules.obeys_limit);
        if self.has_fault(if rules.has_fallback { 3 } else { 6 }) {
            return error(429);
        } else if let Some(limit) = limit.filter(|limit| *limit < ANSWER_TOKENS) {
            return reply_with("cut", limit, |answer| answer.stop = StopReason::Length);
        }
        if !self.paid.insert(self.labels[&forwarding.ticket].clone()) {
            self.wrong.get_or_insert(Wrong::PaidTwice);
        }
        reply_with(&forwarding.ticket.to_string(), ANSWER_TOKENS, |_| ())
    }
}
