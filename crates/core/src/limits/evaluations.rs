//! Bounds of evaluations.

use std::time::Duration;

/// Limit: cases of one evaluation.
pub const EVALUATION_CASES: usize = 10_000;
/// Cases that are in progress at a time.
pub const PARALLEL_CASES: usize = 32;
/// Open runs that a rehearsal works on at a time. Each of them is idle for a second or two.
pub const PARALLEL_REHEARSALS: usize = 200;
/// How long after its last request to a model a rehearsed function counts as stuck, if one has no answer.
pub const REHEARSAL_SETTLING: Duration = Duration::from_millis(1_500);
/// Longest time of the replay of one function in a rehearsal, with its wait for a worker.
pub const REHEARSAL_TIMEOUT: Duration = Duration::from_secs(180);
/// Cases that get their shares of the budget together.
pub const WAVE_CASES: usize = 500;
/// Limit: scorers of one evaluation.
pub const SCORERS: usize = 8;
/// Limit: scores that all scorers together give to one run.
pub const CASE_SCORES: usize = 16;
/// Longest name of such a score, in bytes.
pub const CASE_SCORE_NAME_BYTES: usize = 64;
/// Longest reason of a case, in characters.
pub const CASE_REASON_CHARS: usize = 300;
/// Different problems of cases that the report of an evaluation names.
pub const REPORTED_PROBLEMS: usize = 5;
/// Attempts of a step of an evaluation.
pub const EVALUATION_ATTEMPTS: u32 = 20;
/// How long a replay or a scorer may wait for a missing worker before the evaluation fails.
pub const EVALUATION_WORKER_WAIT: Duration = Duration::from_secs(60);
/// How long a cancelled evaluation waits for requests that are still on their way to other nodes.
pub const EVALUATION_SETTLING: Duration = Duration::from_secs(1);
/// Limit: an exported case, with its children.
pub const EXPORTED_CASE_BYTES: usize = 128 << 20;
/// Longest line of a file of cases, in bytes.
pub const CASE_LINE_BYTES: usize = 4 * EXPORTED_CASE_BYTES;
/// Cases of each kind that `crane eval run` prints.
pub const SHOWN_CASES: usize = 20;
/// How often it asks how far an evaluation is.
pub const EVALUATION_POLL: Duration = Duration::from_millis(250);
