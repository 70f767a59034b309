//! The errors with which a run refuses a command, such as a cancel of a run that has ended, or a second answer to a
//! question. A refused command records no event. The released API calls a command an *input*, and so do these errors.

use std::sync::Arc;

use crate::approvers::Approvers;
use crate::ids::{Address, Attempt, StepIndex};
use crate::plan::Finding;
use crate::run::RunStatus;
use crate::time::Timestamp;

/// Why an input was refused; the run is as it was.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejected {
    /// The run has ended (or not ended, for a retry).
    #[error("run is {status}: {input} is not possible", status = status.as_str())]
    WrongStatus {
        /// What was asked.
        input: &'static str,
        /// The run's status.
        status: RunStatus,
    },
    /// A report of an attempt that is not the current one, or of no such step.
    #[error("report of step {step} attempt {attempt} is stale")]
    Stale {
        /// The step.
        step: StepIndex,
        /// The attempt.
        attempt: Attempt,
    },
    /// These steps may have had their effect and must not be repeated automatically; a retry has to
    /// name each of them.
    #[error(
        "the retry must name the steps whose outcome is unknown: {steps}. They are at_most_once, so check whether \
         each had its effect; add each to \"assume\" with its output, or to \"repeat\"",
        steps = listed(.0)
    )]
    OutcomeUnknown(Vec<Address>),
    /// The input needs a payload that is not in memory; it is to be repeated after `Input::Loaded`.
    #[error("a payload of the run is not loaded yet")]
    NotLoaded,
    /// The run has no undo to repeat.
    #[error("the run has nothing left to undo, so nothing needs doing")]
    NothingToUndo,
    /// The run has neither a call in doubt nor undos left.
    #[error(
        "the run has no call with an unknown outcome and no undo left to mark as checked, so nothing needs doing"
    )]
    NothingToCheck,
    /// The run can still get more calls whose outcome is unknown.
    #[error("the run has not ended; mark it as checked after its end")]
    CheckBeforeEnd,
    /// The run was already marked as checked this many times, which is the limit.
    #[error("the run has {0} marks and can have no more; this one is not saved")]
    TooManyChecks(usize),
    /// No step has this address.
    #[error("the run has no step {0:?}; `crane runs show` lists its steps")]
    NoSuchStep(String),
    /// The step is not between two attempts of a call.
    #[error("step {0} does not wait for another attempt; `crane runs show` tells what it is doing")]
    NoNextAttempt(String),
    /// No step sleeps, waits with a timeout, or is between two attempts.
    #[error("the run has no timer to skip; `crane runs show` tells what it waits for")]
    NoTimer,
    /// The run is a message to a thread, and the run with this id (a *turn* of that thread) has taken the message over.
    #[error(
        "the run has joined turn {0}, another run of its thread that took its message over; cancel, pause or retry \
         that run instead"
    )]
    Joined(crate::RunId),
    /// Nothing starts in a paused run.
    #[error("the run is paused; resume it first, with `crane runs resume`")]
    Paused,
    /// The options of a retry do not fit the run.
    #[error("{0}")]
    RetryOptions(String),
    /// Nothing in the run can be answered under this name.
    #[error("nothing waits for {name:?}{}; `crane runs show` tells what the run waits for", or_nothing(.known))]
    NoSuchWait {
        /// The name.
        name: String,
        /// The names that are known.
        known: Vec<String>,
    },
    /// The wait has another answer already.
    #[error(
        "step {step} was answered by {} at {at}, so this answer was not used; nothing needs doing",
        .by.as_deref().unwrap_or("somebody")
    )]
    Answered {
        /// The step.
        step: String,
        /// Who answered.
        by: Option<Arc<str>>,
        /// When.
        at: Timestamp,
    },
    /// The step does not wait yet, and another one could take the answer.
    #[error("step {0} has not asked yet; send the answer when it waits")]
    NotAsked(String),
    /// The wait has ended without an answer.
    #[error(
        "step {0} does not wait any more, so this answer was not used; `crane runs show` tells what became of the step"
    )]
    WaitIsOver(String),
    /// The answer is for an earlier question of the step.
    #[error(
        "step {0} asked a new question meanwhile, or never asked the one that the answer names; read its current \
         question and answer that"
    )]
    AsksAgain(String),
    /// Several steps of that name wait.
    #[error("several steps wait under that name: answer one of {}", .0.join(", "))]
    SeveralWait(Vec<String>),
    /// The step asks for approval, and the sender may not give it.
    #[error(
        "step {0} waits for an approval, which the sender may not give; approve or reject it with a token that may \
         decide approvals"
    )]
    MayNotApprove(String),
    /// The approval has approvers, and the sender is not one of them.
    #[error("only its approvers may decide step {step}: {reason}")]
    NotApprover {
        /// The step.
        step: String,
        /// Why the sender may not approve, and what to do.
        reason: String,
        /// Who may approve.
        approvers: Box<Approvers>,
    },
    /// The step asks for something else than approval.
    #[error(
        "step {0} does not wait for an approval, but for an answer: send that instead, with `crane runs answer`"
    )]
    NoApproval(String),
    /// The answer does not fit the question in a way that no schema shows.
    #[error("{0}")]
    UnfitAnswer(String),
    /// What was sent is larger than a limit.
    #[error("{0}")]
    TooLarge(Arc<str>),
    /// The budget of the run has no room for a call of its planner.
    #[error("{}", crate::codec::causes::exhaustion(.0))]
    OverBudget(Arc<str>),
    /// The run keeps as many signals as it may.
    #[error(
        "the run has {} signals that no step has taken yet, so this one was refused; send it again when the run has \
         read some",
        crate::limits::KEPT_SIGNALS
    )]
    TooManySignals,
    /// The submitted plan does not load; a caller that checked it first never sees this.
    #[error("plan does not load: {}", first_finding(.findings))]
    Plan {
        /// What is wrong with it.
        findings: Vec<Finding>,
    },
}

fn listed(steps: &[Address]) -> String {
    let names: Vec<&str> = steps.iter().map(Address::as_str).collect();
    names.join(", ")
}

fn or_nothing(known: &[String]) -> String {
    match known {
        [] => String::new(),
        known => format!(" (known are {})", known.join(", ")),
    }
}

/// Formats the first problem that was found in a plan, for an error message. Programs can read the others from the
/// list.
pub(crate) fn first_finding(findings: &[Finding]) -> String {
    findings.first().map_or_else(
        || "no finding was given".to_owned(),
        |finding| format!("{}: {}", finding.path, finding.message),
    )
}
