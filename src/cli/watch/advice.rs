//! Prints advice to standard error after a run ends: how to continue it if it failed or was cancelled, and which of its
//! calls have an unknown outcome. A call is *in doubt* until it is *settled* whether it had its effect. A run is
//! *checked* once a person has marked its unknown outcomes and failed undos as dealt with.

use crane_core::budget::BudgetKind;
use crane_core::cause::ErrorCause;
use crane_core::event::FailureReason;
use crane_core::plan::{OnError, WaitFor};
use crane_core::run::view::input_for_logs;
use crane_core::tool::ErrorKind;
use crane_core::{Address, Run, RunStatus, StepIndex, StepStatus};

use super::{ChildrenInDoubt, has_failed_undos, repeats};
use crate::cli::place::quoted_word;
use crate::output;

/// Longest input of a call in a warning, in characters.
const INPUT_CHARS: usize = 200;

/// Prints what to do about the undos of an ended run that have failed or are kept back.
pub(super) fn print_undos_left(run: &Run, children: &ChildrenInDoubt, option: &str) {
    let (id, undone) = (run.id, super::undone(run));
    if run.has_undos_left() && run.outcomes_checked().is_some() {
        output::note(&format!(
            "Not all steps were {undone}, but the run is marked as checked."
        ));
    } else if run.has_kept_undos() {
        let mut runs = children.runs().chain([run]);
        let is_waiting = runs.any(|run| {
            let mut calls = run.ended_doubts().into_iter();
            calls.any(|step| run.reconcile(step).is_some())
        });
        output::note(&match is_waiting {
            true => {
                "warning: the undos are kept back (not run yet), since the outcome of some calls is unknown; say \
                 whether each had its effect, with `crane runs answer`".to_owned()
            }
            false => format!(
                "warning: the undos are kept back (not run yet); to run them: crane runs undo {id}{option}"
            ),
        });
    } else if let Some(advice) = undos_left_in_doubt(run, option) {
        output::note(&format!("warning: {advice}"));
    } else if has_failed_undos(run) {
        output::note(&format!(
            "warning: not all steps were {undone}; to try again: crane runs undo {id}{option}"
        ));
        print_withheld_undos(run, children, option);
        for step in run
            .overtaken_steps()
            .into_iter()
            .filter_map(|it| run.address(it))
        {
            output::note(&format!(
                "{step} succeeded after its undo had begun. Check first that its effect is still there, since the undo \
                 runs again with a new idempotency key."
            ));
        }
        if unknown_undos(run).next().is_some() {
            output::note(
                "That also repeats the undos whose outcome is unknown, so check first that they had no effect.",
            );
        }
        if run.has_children() {
            output::note(&format!(
                "Child runs show their own undos: crane runs list --parent {id}{option}"
            ));
        }
    }
}

/// What to do about the undos that a retry has left in doubt, if the run has any.
fn undos_left_in_doubt(run: &Run, option: &str) -> Option<String> {
    let undos = run.undos_left_in_doubt();
    let undos = Vec::from_iter(undos.filter_map(|step| Some(run.address(step)?.to_string())));
    (!undos.is_empty()).then(|| {
        format!(
            "the run has completed, but {} may have undone a step before the retry. Check whether it did, and then: \
             crane runs mark-checked {}{option}",
            undos.join(", "),
            run.id
        )
    })
}

/// Says which undos of a run and its children were not made because their calls are still in doubt.
pub(in crate::cli) fn print_withheld_undos(run: &Run, children: &ChildrenInDoubt, option: &str) {
    let withheld = [run].into_iter().chain(children.runs()).filter_map(|run| {
        let calls = run.ended_doubts().into_iter();
        repeats::names(run, calls.filter(|step| run.is_undo_withheld(*step)))
    });
    let withheld = Vec::from_iter(withheld).join(", ");
    if !withheld.is_empty() {
        output::note(&format!(
            "to undo {withheld} although in doubt: crane runs undo {}{option} --anyway",
            run.id
        ));
    }
}

/// Prints how to continue a run that has failed or was cancelled, and what a retry may do twice. `follows_doubts` says that
/// the commands for its calls in doubt were printed. `option` holds the command-line options with which a suggested
/// command reaches the same server or data directory.
pub(super) fn print(run: &Run, follows_doubts: bool, option: &str) {
    for warning in repeats::warnings(run) {
        output::note(&format!("warning: {warning}"));
    }
    let is_repeatable =
        |step: &Address| (run.find(step.as_str())).is_some_and(|it| !run.has_ended_in_doubt(it));
    let unanswered = Vec::from_iter(
        run.unanswered()
            .filter(is_repeatable)
            .map(|step| step.to_string()),
    );
    if !unanswered.is_empty() {
        output::note(&format!(
            "warning: the last call of {} got no answer and may have had its effect; a retry sends it \
             again with the same idempotency key",
            unanswered.join(", ")
        ));
    }
    if follows_doubts {
        output::note("Settle the calls in doubt before you go on.");
    }
    output::note(&next_command(run, option));
    if let Some(order) = run.parent() {
        output::note(&format!(
            "That changes only this child run, and its parent does not go on. To redo it from the parent: crane runs show {}{option}",
            order.parent
        ));
    }
    if run.thread().is_some() && run.joined().is_none() {
        output::note("A turn can be retried only until a later turn of its thread has begun.");
    }
}

/// Warns of each call whose outcome is unknown. A run can complete with such calls.
/// It leaves out those for which `is_wanted` is false.
pub(in crate::cli) fn print_unknown_calls(run: &Run, is_wanted: impl Fn(StepIndex) -> bool) {
    let calls = run.unchecked_calls().filter(|step| is_wanted(*step));
    let warnings = calls.filter_map(|step| {
        let address = run.address(step)?;
        if !run.is_outcome_unknown(step) {
            return Some(format!(
                "warning: step {address} was settled as having had no effect, but later reported a success; check in \
                 the service that it called whether the effect happened, perhaps twice{}",
                input_line(run, step).unwrap_or_default()
            ));
        }
        let tool = output::one_line(run.tool(step)?.as_str(), usize::MAX);
        Some(format!(
            "warning: the outcome of step {address} is unknown: the call of {tool} may have had its \
             effect; check that before you repeat it{}",
            input_line(run, step).unwrap_or_default()
        ))
    });
    for warning in warnings {
        output::note(&warning);
    }
    print_late_results(run);
}

/// Prints the results that calls reported after their attempts had already ended, and what look-ups have found since.
pub(in crate::cli) fn print_late_results(run: &Run) {
    print_results(run, "");
}

/// As [`print_late_results`], for the runs below a run.
pub(in crate::cli) fn print_late_results_below(children: &ChildrenInDoubt) {
    for child in children.runs() {
        print_results(child, &format!(" of the child run {}", child.id));
    }
}

/// `place` follows the name of each step.
fn print_results(run: &Run, place: &str) {
    for late in run.late_results() {
        let end = match (&late.output, &late.error) {
            (Some(output), _) => format!("returned {}", output.as_str()),
            (None, Some(error)) => format!("raised an error, perhaps after its effect: {error}"),
            (None, None) => format!(
                "returned an output of {} bytes",
                late.output_bytes.unwrap_or(0)
            ),
        };
        let (step, attempt, end) = (
            &late.step,
            late.attempt,
            output::one_line(&end, INPUT_CHARS),
        );
        output::note(&format!(
            "late result: attempt {attempt} of step {step}{place} has {end}"
        ));
    }
    for found in run.found_results() {
        output::note(&format!(
            "note: the look-up of step {}{place} has found {}, which may be the effect of another run",
            found.step,
            output::one_line(found.output.as_str(), INPUT_CHARS)
        ));
    }
}

/// The late output of a step's last attempt, if it has one. The inner value is `None` if that is too long, or cannot be
/// printed as it is.
pub(super) fn late_output(run: &Run, step: StepIndex) -> Option<Option<&str>> {
    let (address, attempt) = (run.address(step)?, run.step(step)?.attempt);
    let mut results = run.late_results().iter().filter(|it| it.error.is_none());
    let late = results.find(|late| late.step == address && late.attempt == attempt)?;
    let text = late.output.as_ref().map(|output| output.as_str());
    Some(text.filter(|text| output::one_line(text, INPUT_CHARS) == **text))
}

/// The option of a retry that takes the late output of a step, if it has one.
fn assume_late(run: &Run, step: &str) -> Option<String> {
    let text = late_output(run, run.find(step)?)?;
    Some(format!(
        "--assume {}={}",
        quoted_word(step),
        quoted_word(text.unwrap_or("OUTPUT"))
    ))
}

fn unknown_undos(run: &Run) -> impl Iterator<Item = Address> {
    let steps = run.unknown_calls().filter_map(|step| run.address(step));
    steps.filter(|step| step.as_str().ends_with(":undo"))
}

/// An undo that counts as failed, although its call has returned after the end of its attempt.
pub(in crate::cli) fn returned_undo(run: &Run) -> Option<Address> {
    unknown_undos(run).find(|step| assume_late(run, step.as_str()).is_some())
}

/// A further line with the input of a call, by which a person finds its effect.
pub(super) fn input_line(run: &Run, step: StepIndex) -> Option<String> {
    let input = input_for_logs(run, step)?;
    let input = output::one_line(input.as_str(), INPUT_CHARS);
    Some(format!("\nThe input of {}: {input}", run.address(step)?))
}

/// The command that suits the cause of the failure.
fn next_command(run: &Run, option: &str) -> String {
    if let Some(turn) = run.joined() {
        return format!(
            "The run has ended as the turn that it had joined: crane runs show {turn}{option}"
        );
    }
    let retry = format!("crane runs retry {}{option}", run.id);
    if run.cause_of_failure() == Some(ErrorCause::DailyBudget) {
        return format!("Completed steps are saved. When the daily budget has room again: {retry}");
    }
    if run.failure == Some(FailureReason::Budget) {
        return format!(
            "Completed steps are saved. To add to the budget and continue: {retry} --budget {}",
            same_budget(run)
        );
    }
    if let Some(step) = run.rejected_step().and_then(|step| run.address(step)) {
        let again = match run.undo_counts() {
            Some(_) => "run the undone steps and ask again",
            None => "ask again",
        };
        return format!("The run ended because step {step} was rejected. To {again}: {retry}");
    }
    let has_raised = repeats::with_status(run, StepStatus::Failed)
        .any(|step| run.executor(step).sends_entries());
    if has_raised && run.status() == RunStatus::Failed {
        let kept = match run.undo_counts() {
            Some(_) => "Calls that were not undone",
            None => "Finished calls",
        };
        return format!("{kept} are saved. When the code or what it calls is fixed: {retry}");
    }
    if run.traits().carries_message {
        return format!("When the receiver or the subscription is fixed: {retry}");
    }
    if !run.fails_again() {
        return match run.undo_counts() {
            Some(_) => format!("To run the undone and unfinished steps again: {retry}"),
            None => format!("Completed steps are saved. To run the others again: {retry}"),
        };
    }
    let fork = fork(run, option);
    match failed_in_tool(run) {
        Some(step) => format!(
            "The tool of step {step} reported a permanent error. When the tool or its service is fixed: {retry}\n\
             If the cause is in the plan or its input: {fork}"
        ),
        None => format!("Correct the plan or its input. To keep what is done: {fork}"),
    }
}

/// The command for a fork, and what it means for the approvals of the run.
fn fork(run: &Run, option: &str) -> String {
    let mut completed = repeats::with_status(run, StepStatus::Completed);
    let has_approval = completed.any(|step| {
        run.wait(step)
            .is_some_and(|wait| matches!(wait.on, WaitFor::Approval(_)))
    });
    let approvals = match has_approval {
        true => "\nA fork keeps an approval whose text is the same, and does not ask again.",
        false => "",
    };
    let id = run.id;
    format!("crane runs fork {id}{option} --plan FILE (or --input){approvals}")
}

/// The call whose tool failed the run with a permanent error, for which the plan may not be at fault.
fn failed_in_tool(run: &Run) -> Option<Address> {
    let step = repeats::failed_calls(run).find(|(step, kind)| {
        let definition = run.definition(*step);
        *kind == ErrorKind::Permanent
            && definition.is_some_and(|step| step.on_error == OnError::Fail)
    });
    run.address(step?.0)
}

/// The refusal of a retry, with the options of `crane runs retry` in place of the fields of the request.
pub(in crate::cli) fn with_flags(refusal: &str) -> String {
    refusal
        .replace(
            r#"in "repeat" if it had none"#,
            "in `crane runs retry` with --repeat if it had none",
        )
        .replace(
            r#"add each to "assume" with its output, or to "repeat""#,
            "name each in `crane runs retry` with --assume STEP=OUTPUT or --repeat STEP",
        )
        .replace(r#" in "from""#, " in --from")
        .replace(
            r#"is in "assume" and in "repeat""#,
            "is named by both --assume and --repeat; keep one of them",
        )
}

/// The value of `--budget` that doubles the budget of the run.
fn same_budget(run: &Run) -> String {
    let limit = |kind: BudgetKind| {
        Some(format!(
            "{}={}",
            kind.as_str(),
            kind.write(run.budget(None)?.limit(kind)?)
        ))
    };
    let limits: Vec<String> = BudgetKind::ALL.into_iter().filter_map(limit).collect();
    match limits.is_empty() {
        true => "NAME=AMOUNT".to_owned(),
        false => limits.join(",").replace('"', ""),
    }
}

/// What a refused retry has to name, if it would repeat calls whose outcome is unknown.
pub(in crate::cli) fn unknown_outcomes(run: &Run, option: &str) -> Option<String> {
    // `Run::unknown_outcomes` needs the leases of workers, which the events of the API leave out.
    let unknown = Vec::from_iter(run.unknown_calls());
    let is_unknown = |step: StepIndex| run.is_outcome_unknown(step) || unknown.contains(&step);
    let steps: Vec<String> = run
        .unanswered()
        .filter(|step| run.find(step.as_str()).is_some_and(is_unknown))
        .map(|step| step.to_string())
        .collect();
    let (id, step) = (run.id, quoted_word(steps.first()?));
    let inputs: String = steps
        .iter()
        .filter_map(|step| input_line(run, run.find(step)?))
        .collect();
    let assumed = Vec::from_iter(steps.iter().filter_map(|step| assume_late(run, step)));
    if !assumed.is_empty() {
        let others = steps.iter().filter(|step| assume_late(run, step).is_none());
        let others = String::from_iter(others.map(|step| {
            format!(
                "\nAdd {step} yourself: it has sent no output, but may have its effect even now."
            )
        }));
        return Some(format!(
            "the outcome of {} is unknown, but there are late results. Check each call, then continue with\n  \
             crane runs retry {id}{option} {}{others}\nName a call that had its effect in --assume, and one that had \
             none, or stopped before it, in --repeat.{inputs}",
            steps.join(", "),
            assumed.join(" ")
        ));
    }
    if steps.len() > 1 {
        return Some(format!(
            "the steps {} may have had their effect. Find out, then name all of \
             them:\n  crane runs retry {id}{option} --repeat {}\nFor a step that had its effect, write --assume \
             STEP=OUTPUT instead.{inputs}",
            steps.join(", "),
            Vec::from_iter(steps.iter().map(quoted_word)).join(" --repeat ")
        ));
    }
    Some(format!(
        "step {step} may have had its effect. Find out, then continue with\n  \
         crane runs retry {id}{option} --assume {step}=OUTPUT   if it had; OUTPUT becomes its output\n  \
         crane runs retry {id}{option} --repeat {step}          if it had not{inputs}"
    ))
}

#[cfg(test)]
mod tests {
    use crane_core::run::Rejected;

    use super::*;

    #[test]
    fn names_flags_when_the_node_names_fields() {
        let refusal = Rejected::OutcomeUnknown(vec![Address::new("pay")]).to_string();
        let text = with_flags(&refusal);
        assert!(
            text.ends_with("--assume STEP=OUTPUT or --repeat STEP"),
            "{text}"
        );
    }
}
