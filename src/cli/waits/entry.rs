//! Formats one wait of `crane waits`: where it is, its whole question, and the command that answers it.
//!
//! ```text
//!   run 0199d3a0-…  approval by finance  since 2027-01-04T08:00:00Z
//!   pay asks: Pay this claim?
//!     claim: 7
//!   to answer pay: crane runs approve 0199d3a0-… pay   (or reject, in place of approve)
//! ```
//!
//! No line begins with a user's text or is broken by it, so that text cannot pass for a command or for another wait.

use crane_client::{ListedWait, OpenWait};
use crane_core::event::WaitKind;
use crane_core::run::OpenWaits;

use super::spoken;
use crate::cli::watch;
use crate::live::{calls, names};
use crate::output::{COLORS, one_line, seconds};

/// The lines of a wait. `option` leads its command to the same server or data directory.
pub(super) fn text(listed: &ListedWait, option: &str) -> String {
    let wait = &listed.wait;
    let (heading, question) = (COLORS.bold(heading(wait)), question(wait));
    let (details, command) = (details(listed, option), command(listed, option));
    format!("{heading}\n{question}{details}\n{command}")
}

/// The run, the kind with the groups that may decide it, and the times.
fn heading(wait: &OpenWait) -> String {
    let mut text = format!(
        "run {}  {}",
        wait.run_id,
        spoken(OpenWaits::name(wait.kind))
    );
    if let Some(approvers) = wait.approvers.as_ref().filter(|it| !it.groups.is_empty()) {
        text += &format!(" by {}", approvers.groups.join(" or "));
    }
    text += &format!("  since {}", seconds(wait.since));
    text.extend((wait.expires_at).map(|at| format!("  expires {}", seconds(at))));
    one_line(&text, usize::MAX)
}

fn question(wait: &OpenWait) -> String {
    let verb = match wait.kind {
        WaitKind::Diverged => "is held",
        WaitKind::Signal => "waits for the signal",
        _ => "asks",
    };
    let reason = wait.divergence.as_ref().map(|held| held.reason.as_str());
    let text = wait.text.as_deref().or(reason).unwrap_or_default();
    let step = names::of_address(wait.step.as_str());
    one_line(&format!("{step} {verb}: {text}"), usize::MAX)
}

/// The lines below a question: the call that it is about, and who may not decide it.
fn details(listed: &ListedWait, option: &str) -> String {
    let mut text = String::new();
    if let Some(call) = &listed.call {
        text += &calls::arguments(&call.arguments);
        if !call.cut.is_empty() {
            let id = listed.wait.run_id;
            text += &format!(
                "\nLong arguments are cut; to see them whole: crane runs show {id}{option}"
            );
        }
    }
    text.extend(listed.outcome.iter().map(calls::outcome));
    if let Some(warning) = listed.json["warning"].as_str() {
        text += &format!("\nwarning: {}", one_line(warning, usize::MAX));
    }
    if !listed.excluded.is_empty() {
        let people = one_line(&listed.excluded.join(", "), usize::MAX);
        text += &format!("\nIt cannot be decided by {people}.");
    }
    text
}

fn command(listed: &ListedWait, option: &str) -> String {
    let wait = &listed.wait;
    let (id, step) = (wait.run_id, &wait.step);
    match (&listed.outcome, wait.kind) {
        (Some(call), _) if call.ended => watch::how_to_settle_ended(id, step, None, option),
        // `--repeat` is refused for a later attempt that it does not name.
        (Some(call), _) if call.attempt > 1 => {
            watch::how_to_settle(id, step, &format!("{option} --attempt {}", call.attempt))
        }
        (Some(_), _) => watch::how_to_settle(id, step, option),
        // Whoever answers has to compare the calls first.
        (None, WaitKind::Diverged) => {
            format!("to compare its calls, and see how it can go on: crane runs show {id}{option}")
        }
        (None, WaitKind::Approval) => watch::how_to_decide(id, step, option),
        (None, WaitKind::Signal) => {
            watch::how_to_signal(id, step, wait.text.as_deref().unwrap_or_default(), option)
        }
        (None, _) => watch::how_to_answer(id, step, option),
    }
}
