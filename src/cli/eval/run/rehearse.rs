//! `crane rehearse`: the evaluation that tells what new code would do to the open runs.

use std::path::{Path, PathBuf};

use clap::{Arg, Args};

use super::Arguments;
use crate::cli::eval::selection::Selection;
use crate::cli::failure::Failure;
use crate::cli::format::Shape;
use crate::cli::runs::Filters;
use crate::cli::target::Place;
use crate::config::WorkerConfig;

#[derive(Debug, Args)]
#[command(mut_args(shortened))]
#[command(after_help = "Examples:\n  crane rehearse -- python app.py\n  \
    crane rehearse --workflow payout --server http://127.0.0.1:8080 -- node app.ts\n\n\
    The new code replays each open run up to the end of its record. No step and no model is called, and no run changes.\n\
    The other filters of `crane eval run` work here too. On a server, the token needs the roles operate and work.\n\n\
    Exit codes: 0 all runs would continue, 1 a run would not, 2 invalid or incomplete, 130 interrupted")]
pub(crate) struct Rehearse {
    /// The command that serves the new code, such as `python app.py`
    #[arg(value_name = "COMMAND", last = true, required = true)]
    command: Vec<String>,

    /// File with a token for COMMAND, if your own token lacks the role work
    #[arg(long, value_name = "FILE")]
    work_token_file: Option<PathBuf>,

    /// `json` prints the report with all runs
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    /// Short for `--output json`
    #[arg(long, conflicts_with = "output")]
    json: bool,

    #[command(flatten)]
    place: Place,

    #[command(flatten)]
    selection: Selection,
}

/// Leaves the rare filters out of the help.
fn shortened(argument: Arg) -> Arg {
    match argument.get_id().as_str() {
        "last" => argument.help("Only so many of the newest open runs [default: all]"),
        "label" => argument,
        id if Filters::is_declared(id) => argument.hide(true),
        _ => argument,
    }
}

impl Rehearse {
    /// Executes the command.
    pub(in crate::cli) async fn run(self) -> Result<u8, Failure> {
        let arguments = Arguments {
            work: Some(worker(&self.command)?),
            open: true,
            needs_work_role: true,
            work_token_file: self.work_token_file,
            output: self.output,
            json: self.json,
            place: self.place,
            selection: self.selection,
            new_plan: None,
            models: Vec::new(),
            scorers: Vec::new(),
            usd: None,
            min: Vec::new(),
            max_cost_ratio: None,
            max_diverged: None,
            on_miss: None,
            baseline: false,
            cases: None,
        };
        Box::pin(arguments.run()).await
    }
}

/// The worker with exactly these words, which the user's shell has split already.
fn worker(words: &[String]) -> Result<WorkerConfig, Failure> {
    if let [line] = words
        && line.contains(' ')
        && !Path::new(line).exists()
    {
        return Err(Failure::usage(format!(
            "there is no program {line:?}; write the command without quotes: crane rehearse -- {line}"
        )));
    }
    let quoted = words
        .iter()
        .map(|word| format!("'{}'", word.replace('\'', "'\"'\"'")));
    WorkerConfig::of_line(&Vec::from_iter(quoted).join(" ")).map_err(Failure::usage)
}
