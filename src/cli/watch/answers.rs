//! The commands that end an ordinary wait: an approval, a question or a wait for a signal.

use crane_core::{Address, RunId};

use crate::cli::place::{exact_word, quoted_word, sender_option};

/// The command that approves or rejects.
pub(in crate::cli) fn how_to_decide(id: RunId, step: &Address, option: &str) -> String {
    let step = quoted_word(step);
    format!(
        "to answer {step}: crane runs approve {id} {step}{option}   (or reject, in place of approve)"
    )
}

/// The command that answers a question.
pub(in crate::cli) fn how_to_answer(id: RunId, step: &Address, option: &str) -> String {
    let (step, sending) = (quoted_word(step), sender_option(option));
    format!("to answer {step}: crane runs answer {id} {step}{sending} --data JSON")
}

/// The command that sends the signal `name`, for which `step` waits.
pub(in crate::cli) fn how_to_signal(id: RunId, step: &Address, name: &str, option: &str) -> String {
    let (step, word) = (quoted_word(step), exact_word(name));
    let sending = format!("{} --data JSON", sender_option(option));
    match name.starts_with('-') {
        true => format!("to continue {step}: crane runs signal {id}{sending} -- {word}"),
        false => format!("to continue {step}: crane runs signal {id} {word}{sending}"),
    }
}
