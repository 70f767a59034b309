//! Warns of the scripts that a move of the store interrupts. On the embedded node, a script that was killed gets its
//! earlier runs when it starts again. With any other node it makes new runs, and so repeats their steps.

use std::collections::{BTreeMap, BTreeSet};

use crane_core::RunId;

use crate::cli::folder;
use crate::cli::place::exact_word;
use crate::output::{counted, one_line};

/// The most runs that are listed for one script.
const NAMED: usize = 20;

/// The open runs of each script that has not finished, by its worker group.
#[derive(Debug, Default)]
pub(super) struct UnfinishedScripts(BTreeMap<String, BTreeSet<RunId>>);

impl UnfinishedScripts {
    /// Begins with the groups of the scripts that were killed, whose runs may all have ended.
    pub(super) fn killed(groups: impl IntoIterator<Item = String>) -> Self {
        Self(BTreeMap::from_iter(
            groups.into_iter().map(|group| (group, BTreeSet::new())),
        ))
    }

    /// Takes note of an open run, if its worker group is that of a script.
    pub(super) fn add(&mut self, run: RunId, group: &str) {
        if folder::is_of_script(group) {
            self.0.entry(group.to_owned()).or_default().insert(run);
        }
    }

    /// A warning for each script.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(group, runs)| warning(group, runs))
    }
}

fn warning(group: &str, runs: &BTreeSet<RunId>) -> String {
    let name = one_line(folder::script_name(group), usize::MAX);
    let mut text = format!(
        "warning: the script {name:?} has not finished. If you start it again as before, it makes new runs, and \
         repeats the steps of its earlier ones."
    );
    if runs.is_empty() {
        return text + "\nto see what those have done: crane runs list";
    }
    text += &format!(" It has {}:", counted(runs.len(), "open run"));
    text.extend(runs.iter().take(NAMED).map(|run| format!("\n  {run}")));
    if runs.len() > NAMED {
        text += &format!("\n  and {} more", runs.len() - NAMED);
    }
    let group = exact_word(group);
    text + &format!(
        "\nto finish them: set CRANE_SERVER to a new node, and let the script serve them until they have ended:\n  \
         CRANE_WORK=1 CRANE_WORKER_GROUP={group} COMMAND   (the script's command, such as python app.py)"
    )
}
