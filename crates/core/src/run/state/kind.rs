//! The kinds of run (a user's work, a notification's delivery, a replay and so on), and the one table of their
//! properties, `Traits`. Code that treats kinds differently asks for a property, and never for the kind.
//!
//! The kind is not stored. It follows from the id of a run, from its first events, or from the tool that its plan
//! calls, so runs of earlier releases have a kind too.

use crate::notify::{EVENT_LABEL, RUN_LABEL, SUBSCRIPTION_LABEL};
use crate::replay::{self, EVALUATION_LABEL};
use crate::run::Run;
use crate::{Plan, RunId, notify};

/// What a run is there for. A child run has the kind of its parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RunKind {
    /// The work of a user.
    Ordinary,
    /// It brings a message to a subscription.
    Delivery,
    /// It repeats a run without its effects.
    Replay,
    /// It scores a run for an evaluation.
    Scorer,
    /// It applies an action to many runs.
    Bulk,
    /// It erases a run or a tenant.
    Erasure,
    /// It starts replays and scorers, and compares them.
    Evaluation,
}

/// How a new run gets one of the node's slots for active runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SlotRule {
    /// It waits for a free slot, and for the cluster-wide limits (caps) on `runs`.
    Capped,
    /// It bypasses those caps, which are meant for the runs that it reports on, and gives its slot up at every pause.
    Spare,
    /// It gets a slot beyond the node's limit, since it must not queue behind the runs that it works on.
    Extra,
}

/// How a run that ordinary lists hide can still be found, by filtering for a label.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Unlisted {
    /// The label that the run is stored with, which also keeps it out of the statistics.
    pub stored: &'static str,
    /// A list that filters by one of these labels finds it anyway.
    pub found_by: &'static [&'static str],
    /// The stored label that such a list searches for; `None` if it has to ask for child runs too.
    pub index: Option<&'static str>,
}

/// The properties that all runs of one kind share. In the comments of the fields, "it" is such a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Traits {
    /// Set if lists hide the run and statistics do not count it.
    pub unlisted: Option<Unlisted>,
    /// The labels that Crane gives it, beyond the limit for those of users.
    pub own_labels: &'static [&'static str],
    /// The one among `own_labels` that names the run whose data this run holds. It is erased with that run.
    pub origin_label: Option<&'static str>,
    /// Whether it belongs to the tenant that its labels name, whose cost it adds to.
    pub has_tenant: bool,
    /// Whether daily budgets pay for its model calls.
    pub is_charged: bool,
    /// Whether it calls tools, and so needs their secrets.
    pub calls_tools: bool,
    /// Whether subscriptions are told of it.
    pub notifies: bool,
    /// Whether its input is the message for a subscription. That may have a link, and is sent again if its run is refused.
    pub carries_message: bool,
    /// Whether its input has plans, whose credentials are hidden as those of its own plan are.
    pub has_plans_in_input: bool,
    /// Whether `limits.steps` applies to it.
    pub has_step_limit: bool,
    /// Whether an evaluation can select it.
    pub is_case: bool,
    /// The message that refuses a fork or a replay of it; `None` if those are allowed.
    pub no_forks: Option<&'static str>,
    /// How it gets its slot.
    pub slot: SlotRule,
}

const ORDINARY: Traits = Traits {
    unlisted: None,
    own_labels: &[],
    origin_label: None,
    has_tenant: true,
    is_charged: true,
    calls_tools: true,
    notifies: true,
    carries_message: false,
    has_plans_in_input: false,
    has_step_limit: true,
    is_case: true,
    no_forks: None,
    slot: SlotRule::Capped,
};

const DELIVERY: Traits = Traits {
    unlisted: Some(Unlisted {
        stored: notify::STORED_LABEL,
        found_by: &[SUBSCRIPTION_LABEL, EVENT_LABEL, RUN_LABEL],
        index: Some(notify::STORED_LABEL),
    }),
    own_labels: &[SUBSCRIPTION_LABEL, EVENT_LABEL, RUN_LABEL],
    origin_label: Some(RUN_LABEL),
    notifies: false,
    carries_message: true,
    is_case: false,
    no_forks: Some("a delivery cannot be forked or replayed; to send it again, retry it"),
    slot: SlotRule::Spare,
    ..ORDINARY
};

const TRIAL: Unlisted = Unlisted {
    stored: replay::STORED_LABEL,
    found_by: &[EVALUATION_LABEL],
    index: Some(replay::LISTED_LABEL),
};

const REPLAY: Traits = Traits {
    unlisted: Some(TRIAL),
    own_labels: &[EVALUATION_LABEL],
    is_charged: false,
    calls_tools: false,
    notifies: false,
    is_case: false,
    no_forks: Some("a replay has made none of its calls; fork or replay its source instead"),
    ..ORDINARY
};

const SCORER: Traits = Traits {
    unlisted: Some(Unlisted {
        index: None,
        ..TRIAL
    }),
    own_labels: &[EVALUATION_LABEL, RunKind::SCORED_LABEL],
    origin_label: Some(RunKind::SCORED_LABEL),
    calls_tools: true,
    no_forks: None,
    ..REPLAY
};

/// The properties of a *job*, a run with which Crane itself works on other runs.
const JOB: Traits = Traits {
    has_tenant: false,
    is_case: false,
    no_forks: Some("this run is a job of Crane itself, and cannot be forked or replayed"),
    slot: SlotRule::Extra,
    ..ORDINARY
};

const EVALUATION: Traits = Traits {
    unlisted: Some(Unlisted {
        found_by: &[RunKind::EVALUATION_KEY],
        ..TRIAL
    }),
    has_plans_in_input: true,
    // It has a step for each case, and a limit of its own on those.
    has_step_limit: false,
    ..JOB
};

impl RunKind {
    /// All kinds.
    pub const ALL: [Self; 7] = [
        Self::Ordinary,
        Self::Delivery,
        Self::Replay,
        Self::Scorer,
        Self::Bulk,
        Self::Erasure,
        Self::Evaluation,
    ];
    /// The tool of the steps of a bulk action. No plan of a user can call the tool of a job.
    pub const BULK_TOOL: &str = "crane:bulk";
    /// The tool of the steps of an erasure.
    pub const ERASURE_TOOL: &str = "crane:erase";
    pub(crate) const EVALUATION_TOOL: &str = "crane:eval";
    /// The key of the label that the run of an evaluation has.
    pub(crate) const EVALUATION_KEY: &str = "eval";
    pub(crate) const SCORED_LABEL: &str = "scored_run";

    /// The properties of this kind.
    pub const fn traits(self) -> &'static Traits {
        match self {
            Self::Ordinary => &ORDINARY,
            Self::Delivery => &DELIVERY,
            Self::Replay => &REPLAY,
            Self::Scorer => &SCORER,
            Self::Bulk | Self::Erasure => &JOB,
            Self::Evaluation => &EVALUATION,
        }
    }

    /// The kind of a run that is no replay. Without its plan, a job passes for an ordinary run.
    pub fn of(id: RunId, plan: Option<&Plan>) -> Self {
        if id.is_delivery() {
            return Self::Delivery;
        } else if id.is_scorer() {
            return Self::Scorer;
        }
        // The first step of an erasure is the loop around its call.
        let tool = plan.and_then(|plan| plan.steps().take(2).find_map(|step| plan.tool(step)));
        match tool.map(|tool| tool.as_str()) {
            Some(Self::BULK_TOOL) => Self::Bulk,
            Some(Self::ERASURE_TOOL) => Self::Erasure,
            Some(Self::EVALUATION_TOOL) => Self::Evaluation,
            _ => Self::Ordinary,
        }
    }

    /// Encodes this kind in the derived id of a child run, for the kinds that are read from the id.
    pub(crate) fn mark(self, child: RunId) -> RunId {
        match self {
            Self::Delivery => child.as_delivery(),
            Self::Scorer => child.as_scorer(),
            Self::Ordinary | Self::Replay | Self::Bulk | Self::Erasure | Self::Evaluation => child,
        }
    }

    /// The stored label of the unlisted runs that a filter by this label finds.
    pub fn index_of(label: &str) -> Option<&'static str> {
        let all = Self::ALL.iter().filter_map(|kind| kind.traits().unlisted);
        let mut found = all.filter(|unlisted| unlisted.found_by.contains(&label));
        found.find_map(|unlisted| unlisted.index)
    }
}

impl Run {
    /// What the run is there for.
    pub fn kind(&self) -> RunKind {
        match self.is_replay() {
            true => RunKind::Replay,
            false => RunKind::of(self.id, self.plan.as_deref()),
        }
    }

    /// The properties of the run's kind.
    pub fn traits(&self) -> &'static Traits {
        self.kind().traits()
    }

    /// Whether it is the run of an evaluation.
    pub fn is_evaluation(&self) -> bool {
        self.kind() == RunKind::Evaluation
    }

    /// Whether it does no real work: it is a replay, or the run of a scorer.
    pub fn is_trial(&self) -> bool {
        matches!(self.kind(), RunKind::Replay | RunKind::Scorer)
    }
}
