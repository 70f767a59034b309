//! Checks whether a call or a child run fits into the budgets around it. `run/budget.rs` decides what happens if it
//! does not.
//!
//! The run can have a budget, and so can any step around the call. That step is the budget's *owner*, and `None`
//! stands for the run. The cost of a model call is known only afterward, so the call reserves an estimate when it
//! starts, and *settles* the real cost when it ends. For example, with a limit of $1.00, $0.60 spent and $0.30
//! reserved, a call that needs $0.20 does not fit now. It may still fit once the other calls have settled.

use crate::budget::{Amounts, Budget, BudgetKind, OnExhausted};
use crate::event::{Event, Fact, Settlement};
use crate::ids::StepIndex;
use crate::limits::Limits;
use crate::model::{StopReason, entry_of};
use crate::money::Usd;
use crate::run::Run;
use crate::run::state::ledger::BudgetOwner;
use crate::time::Timestamp;
use crate::warning::{Warning, WarningKind};

/// A budget limit that a call would exceed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::run) struct Shortfall {
    pub(in crate::run) owner: BudgetOwner,
    pub(in crate::run) kind: BudgetKind,
    /// The amount of this kind that the call needs.
    pub(in crate::run) need: u64,
    /// Whether the shortfall may go away: calls in progress have reserved a part of the limit, and may cost less in the
    /// end.
    pub(in crate::run) may_pass: bool,
}

impl Run {
    /// The innermost limit around a step that has no room for `need`.
    pub(in crate::run) fn shortfall(
        &self,
        step: StepIndex,
        need: Amounts,
        now: Timestamp,
    ) -> Option<Shortfall> {
        self.budget_owners(step).find_map(|owner| {
            let (budget, account) = (self.budget(owner)?, self.facts.ledger.account(owner));
            let mut total = account
                .spent_at(self.budget_time(now))
                .plus(account.reserved)
                .plus(need);
            // With `finish`, each agent sets an amount aside (`kept`) for a last answer. The shares of other agents
            // are not available to this step, but that of its own agent is.
            if budget.on_exhausted() == OnExhausted::Finish {
                let own = self
                    .added_by(step)
                    .and_then(|around| self.facts.ledger.kept.get(&around));
                total = total.plus(account.kept.minus(own.copied().unwrap_or_default()));
            }
            // A limit does not stop a call that needs nothing of its kind, even if it is exceeded already.
            let is_short = |kind: &BudgetKind| {
                need[*kind] > 0
                    && budget
                        .limit(*kind)
                        .is_some_and(|limit| total[*kind] > limit)
            };
            let kind = BudgetKind::ALL.into_iter().find(is_short)?;
            Some(Shortfall {
                owner,
                kind,
                need: need[kind],
                may_pass: account.reserved[kind] > 0,
            })
        })
    }

    /// Says which limit is reached and how much was spent, for an error or a question.
    pub(in crate::run) fn describe_shortfall(
        &self,
        Shortfall {
            owner, kind, need, ..
        }: Shortfall,
        now: Timestamp,
    ) -> String {
        let whose = owner.map_or_else(
            || "the run".to_owned(),
            |step| format!("step {}", self.name_of(step)),
        );
        let limit = self
            .budget(owner)
            .and_then(|budget| budget.limit(kind))
            .unwrap_or_default();
        let spent = self
            .facts
            .ledger
            .account(owner)
            .spent_at(self.budget_time(now))[kind];
        // A map with no money left asks for the smallest amount that there is, which is not the price of any call.
        let is_least = kind == BudgetKind::Usd && need == 1;
        let [limit, spent, need] = [limit, spent, need].map(|amount| kind.describe(amount));
        let next = match kind {
            _ if is_least => String::new(),
            BudgetKind::Usd | BudgetKind::Tokens => format!(", and the next call needs {need}"),
            BudgetKind::ModelCalls | BudgetKind::ToolCalls | BudgetKind::Time => String::new(),
        };
        crate::codec::causes::exhaustion(format_args!(
            "{whose} has spent {spent} of {limit} ({}){next}",
            kind.as_str()
        ))
    }

    /// The warnings for a model call that is about to settle: that its answer was cut off, or that it exceeded a
    /// budget. `limit` is the maximum length of the answer in tokens, if Crane has chosen it.
    pub(in crate::run) fn warnings_of_answer(
        &self,
        step: StepIndex,
        end: &Settlement,
        limit: Option<u64>,
    ) -> Option<Fact> {
        let request = self.facts.models.request(step)?;
        let model = entry_of(&request.model);
        // Blame Crane's limit only if the answer came near it. A much shorter one met another limit, such as the size
        // of the context. The margin is wide because not all providers count the tokens of reasoning.
        let is_near = |limit: u64| end.usage.is_none_or(|usage| usage.output >= limit / 2);
        let cut = (end.stop == Some(StopReason::Length) && limit.is_some_and(is_near)).then(|| {
            let length = end.usage.map(|usage| format!(" after {} tokens, reasoning included", usage.output));
            let message = format!(
                "an answer of model {model} was cut off by Crane's limit{}; set a higher max_output for that model in \
                 crane.toml, or a limit in the request",
                length.unwrap_or_default()
            );
            Warning::new(WarningKind::AnswerCut, &message)
        });
        let over = self.overrun(step, end.cost(request.amounts())).map(|overrun| {
            let message = format!(
                "a call of model {model} took the run to {overrun}. The provider billed more than Crane had reserved, \
                 for example for its own web search. Limit such tools in the request, or leave room for them in the \
                 budget"
            );
            Warning::new(WarningKind::OverBudget, &message)
        });
        self.warnings_of(step, &Vec::from_iter(cut.into_iter().chain(over)), None)
    }

    /// Describes the innermost limit of tokens or money around a step that `cost` exceeds. A limit that was exceeded
    /// before does not count.
    fn overrun(&self, step: StepIndex, cost: Amounts) -> Option<String> {
        self.budget_owners(step).find_map(|owner| {
            let (budget, before) = (self.budget(owner)?, self.facts.ledger.account(owner).spent);
            let passed = |kind: BudgetKind| {
                let (limit, after) = (budget.limit(kind)?, before.plus(cost)[kind]);
                (before[kind] <= limit && limit < after).then_some((after, limit))
            };
            let tokens = passed(BudgetKind::Tokens)
                .map(|(after, limit)| format!("{after} tokens, past a budget of {limit}"));
            let usd = || {
                passed(BudgetKind::Usd).map(|(after, limit)| {
                    format!("{}, past a budget of {}", Usd(after), Usd(limit))
                })
            };
            tokens.or_else(usd)
        })
    }

    /// What happens when this budget is used up.
    pub(in crate::run) fn on_exhausted(&self, owner: BudgetOwner) -> OnExhausted {
        self.budget(owner).unwrap_or_default().on_exhausted()
    }

    /// The event that says that a step has reached the limit of a budget.
    pub(in crate::run) fn exhaustion(
        &self,
        step: StepIndex,
        owner: BudgetOwner,
        kind: BudgetKind,
        action: OnExhausted,
    ) -> Fact {
        // The event names the owner by its distance from the step, and the run by `None`.
        let levels_up = self
            .outward_steps(step)
            .position(|step| Some(step) == owner);
        self.about(
            step,
            Event::BudgetExhausted {
                kind,
                action,
                levels_up,
            },
        )
    }

    /// The event that gives a step or the run a new budget.
    pub(in crate::run) fn budget_set(
        &self,
        owner: BudgetOwner,
        budget: Budget,
        limits: &Limits,
    ) -> Fact {
        let event = Event::BudgetSet {
            budget: Box::new(budget),
            max_time_us: limits.max_budget.limit(BudgetKind::Time),
        };
        match owner {
            Some(step) => self.about(step, event),
            None => event.into(),
        }
    }
}
