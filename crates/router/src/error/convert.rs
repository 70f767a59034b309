//! Turns errors of the runtime into errors for users.
//!
//! The text for a failing store is written here, because the store's own errors name files, and no
//! path of the server may reach a user. The cause goes to the log.

use crane_actors::runtime::{ChangeError, Occupied, ReadError, ThreadRefusal};
use crane_actors::submit::SubmitError;
use crane_core::plan::Finding;
use crane_core::run::Rejected;
use crane_core::{RunStatus, ShardId, limits};
use serde_json::{Value, json};

use super::{ErrorKind, RouteError};

/// The `Retry-After` for a shard that is moving, in seconds.
const MOVE_SECONDS: u64 = 1;
/// The `Retry-After` for a full disk, in seconds.
const SPACE_SECONDS: u64 = 10;

impl RouteError {
    /// The error for a well-formed but invalid request. It lists all problems, up to [`limits::FINDINGS`].
    pub fn invalid(findings: &[Finding]) -> Self {
        let detail = match findings {
            [] => "the request is not valid".to_owned(),
            [only] => format!("the request is not valid: {only}"),
            [first, rest @ ..] => {
                let more = rest.len();
                format!("the request is not valid: {first} (and {more} more in details.errors)")
            }
        };
        let (listed, unlisted) = findings.split_at(findings.len().min(limits::FINDINGS));
        let mut errors: Vec<Value> = listed.iter().map(|finding| json!(finding)).collect();
        if !unlisted.is_empty() {
            let message = format!("{} more findings are not listed", unlisted.len());
            errors.push(json!({ "path": "", "message": message }));
        }
        Self::new(ErrorKind::Invalid, detail).with(json!({ "errors": errors }))
    }

    /// A concurrency key or a schedule has no room for another run.
    fn occupied(occupied: &Occupied) -> Self {
        let claim = &occupied.claim;
        let holder = (!occupied.is_foreign).then_some(occupied.holder);
        let kind = if claim.max_queued == limits::QUEUED_RUNS {
            ErrorKind::TooMany
        } else {
            ErrorKind::Conflict
        };
        Self::new(kind, occupied.to_string())
            .with(json!({ "key": claim.key, "limit": claim.limit, "holder": holder }))
    }

    /// A thread does not take a message, or a retry.
    fn of_thread(refusal: &ThreadRefusal) -> Self {
        let error = |kind| Self::new(kind, refusal.to_string());
        match refusal {
            ThreadRefusal::Busy {
                key, holder, room, ..
            } => error(match room {
                0 => ErrorKind::Conflict,
                _ => ErrorKind::TooMany,
            })
            .with(json!({ "key": key, "limit": 1, "holder": holder })),
            ThreadRefusal::Overtaken { turn } => {
                error(ErrorKind::Conflict).with(json!({ "turn": turn }))
            }
            ThreadRefusal::TooManyMessages => {
                error(ErrorKind::TooMany).with(json!({ "limit": limits::WAITING_MESSAGES }))
            }
            ThreadRefusal::KnownMessage => {
                error(ErrorKind::Conflict).with(json!({ "is_known": true }))
            }
            _ => error(ErrorKind::Conflict),
        }
    }

    /// The node is on its way down.
    pub fn stopping() -> Self {
        Self::new(
            ErrorKind::Unavailable,
            "the node is shutting down; try another one, or this one again later",
        )
    }

    /// The run's shard is not this node's, or not any more.
    fn elsewhere(shard: ShardId) -> Self {
        let detail = format!("no node has shard {shard} at the moment; try again later");
        let mut refusal = Self::new(ErrorKind::Unavailable, detail);
        refusal.retry_after = Some(MOVE_SECONDS);
        refusal
    }

    /// The stored data is damaged; repeating the request does not help.
    fn damaged(cause: impl std::fmt::Display) -> Self {
        Self::new(
            ErrorKind::Damaged,
            "the stored data is damaged and cannot be read; run `crane check` to find the place",
        )
        .because(cause)
    }
}

impl From<SubmitError> for RouteError {
    fn from(error: SubmitError) -> Self {
        match error {
            SubmitError::Invalid(findings) => Self::invalid(&findings),
            SubmitError::NoSource(run) => Self::not_found(run),
            SubmitError::KeyReused(run) => Self::new(
                ErrorKind::Conflict,
                "the Idempotency-Key was used before with another request; use a new key",
            )
            .with(json!({ "run_id": run })),
            SubmitError::Exists(run) => {
                Self::new(ErrorKind::Conflict, format!("run {run} exists already"))
                    .with(json!({ "run_id": run }))
            }
            SubmitError::TooMany { limit } => {
                Self::new(ErrorKind::TooMany, error.to_string()).with(json!({ "limit": limit }))
            }
            SubmitError::Occupied(occupied) => Self::occupied(&occupied),
            SubmitError::Thread(refusal) => Self::of_thread(&refusal),
            SubmitError::UnknownOutcomes {
                ref all,
                ref unnamed,
            } => Self::new(ErrorKind::Conflict, error.to_string())
                .with(json!({ "steps": unnamed, "unknown_outcomes": all })),
            SubmitError::Erasing { ref tenant, job } => {
                Self::new(ErrorKind::Conflict, error.to_string())
                    .with(json!({ "tenant": tenant, "job": job }))
            }
            SubmitError::Stopping => Self::stopping(),
            SubmitError::NotOwner(shard) => Self::elsewhere(shard),
            SubmitError::Store(error) => error.into(),
            SubmitError::Lost => Self::new(
                ErrorKind::Unavailable,
                "no response; the run may or may not have been accepted. Send the request again if it had an \
                 Idempotency-Key, and otherwise look for the run with `crane runs list` first",
            ),
        }
    }
}

impl From<crane_store::Error> for RouteError {
    fn from(error: crane_store::Error) -> Self {
        match error {
            crane_store::Error::DiskReserve { free, reserve } => {
                let mut refusal = Self::new(
                    ErrorKind::Unavailable,
                    "the disk is nearly full: new runs are refused, accepted ones continue; free some space on the \
                     node's disk, and send this one again",
                )
                .with(json!({ "free_bytes": free, "reserve_bytes": reserve }));
                refusal.retry_after = Some(SPACE_SECONDS);
                refusal
            }
            crane_store::Error::Erased(run) => Self::new(
ErrorKind::Gone,
"the run of this key was erased, and is not started again; for a new run, use a new key",
).with(json!({ "run_id": run })),
crane_store::Error::Unavailable(_) => Self::new(
                ErrorKind::Unavailable,
                "the store is not available; accepted runs are kept, and new ones are accepted as \
                 soon as it is back",
            )
            .because(error),
            other => Self::new(
                ErrorKind::Unavailable,
                "the store failed; see the node's log, and try again later",
            )
            .because(other),
        }
    }
}

impl From<ReadError> for RouteError {
    fn from(error: ReadError) -> Self {
        match error {
            damage if damage.is_damage() => Self::damaged(damage),
            ReadError::Store(error) => error.into(),
            ReadError::Damaged(detail) => Self::damaged(detail),
            ReadError::NotOwner(shard) => Self::elsewhere(shard),
        }
    }
}

impl From<Rejected> for RouteError {
    fn from(rejected: Rejected) -> Self {
        let message = rejected.to_string();
        match rejected {
            Rejected::OutcomeUnknown(steps) => {
                Self::new(ErrorKind::Conflict, message).with(json!({ "steps": steps }))
            }
            Rejected::RetryOptions(_) | Rejected::TooLarge(_) | Rejected::UnfitAnswer(_) => {
                Self::invalid(&[Finding {
                    path: String::new(),
                    message,
                }])
            }
            Rejected::NothingToUndo
            | Rejected::NothingToCheck
            | Rejected::CheckBeforeEnd
            | Rejected::TooManyChecks(_)
            | Rejected::NoTimer
            | Rejected::Paused
            | Rejected::OverBudget(_) => Self::new(ErrorKind::Conflict, message),
            Rejected::WrongStatus { input, status } => {
                Self::new(ErrorKind::Conflict, wrong_status(input, status))
            }
            Rejected::NoSuchWait { name, known } => Self::new(ErrorKind::NotInRun, message)
                .with(json!({ "name": name, "known": known })),
            Rejected::NoSuchStep(step) => {
                Self::new(ErrorKind::NotInRun, message).with(json!({ "step": step }))
            }
            Rejected::SeveralWait(steps) => {
                Self::new(ErrorKind::Conflict, message).with(json!({ "steps": steps }))
            }
            Rejected::Answered { step, by, at } => Self::new(ErrorKind::Conflict, message)
                .with(json!({ "step": step, "by": by, "at": at })),
            Rejected::NotAsked(step)
            | Rejected::WaitIsOver(step)
            | Rejected::AsksAgain(step)
            | Rejected::NoNextAttempt(step)
            | Rejected::NoApproval(step) => {
                Self::new(ErrorKind::Conflict, message).with(json!({ "step": step }))
            }
            Rejected::MayNotApprove(step) => {
                Self::new(ErrorKind::Forbidden, message).with(json!({ "step": step }))
            }
            Rejected::NotApprover {
                step, approvers, ..
            } => Self::new(ErrorKind::Forbidden, message)
                .with(json!({ "step": step, "approvers": approvers })),
            Rejected::Joined(turn) => {
                Self::new(ErrorKind::Conflict, message).with(json!({ "turn": turn }))
            }
            Rejected::TooManySignals => Self::new(ErrorKind::Conflict, message),
            Rejected::Stale { .. } | Rejected::NotLoaded | Rejected::Plan { .. } => {
                Self::new(ErrorKind::Conflict, message)
            }
        }
    }
}

/// Why a run cannot be changed like this at the moment.
fn wrong_status(input: &str, status: RunStatus) -> String {
    let state = match status {
        RunStatus::Pending => "has not started yet",
        RunStatus::Running => "is running",
        RunStatus::Waiting => "is waiting",
        RunStatus::Completed => "already completed",
        RunStatus::Failed => "already failed",
        RunStatus::Cancelled => "was already cancelled",
    };
    let reason = match input {
        "cancel" if status.is_ended() => "there is nothing left to cancel",
        "cancel" => "it cannot be cancelled",
        "retry" => "only failed and cancelled runs can be retried",
        "undo" => "only failed and cancelled runs are undone",
        "pause" | "resume" if !status.is_ended() => "it is being cancelled",
        "signal" => "nothing in it waits any more",
        _ => "it cannot be changed",
    };
    format!("the run {state}; {reason}")
}

impl From<ChangeError> for RouteError {
    fn from(error: ChangeError) -> Self {
        match error {
            ChangeError::NotFound(run) => Self::not_found(run),
            ChangeError::Rejected(rejected) => rejected.into(),
            ChangeError::Lost(run) => Self::new(
                ErrorKind::Unavailable,
                format!(
                    "no response from run {run}, so this request may or may not have taken effect; look at the run \
                     with `crane runs show` before you send it again"
                ),
            )
            .with(json!({ "run_id": run })),
            ChangeError::Occupied(occupied) => Self::occupied(&occupied),
            ChangeError::Thread(refusal) => Self::of_thread(&refusal),
            ChangeError::Invalid(findings) => Self::invalid(&findings),
            ChangeError::TooMany { .. } => Self::new(ErrorKind::TooMany, error.to_string()),
            ChangeError::Elsewhere(shard) | ChangeError::NotOwner(shard) => Self::elsewhere(shard),
            ChangeError::Read(error) => error.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn a_refused_change_names_the_state_of_the_run() {
        for (input, status, wanted) in [
            (
                "cancel",
                RunStatus::Failed,
                "the run already failed; there is nothing left to cancel",
            ),
            (
                "retry",
                RunStatus::Running,
                "the run is running; only failed and cancelled runs can be retried",
            ),
        ] {
            let error = RouteError::from(Rejected::WrongStatus { input, status });
            assert_eq!(error.message, wanted);
        }
    }

    #[test]
    fn only_a_full_thread_tells_a_page_to_wait() {
        let unsafe_to_repeat = crane_actors::runtime::Irreplaceable::AtMostOnce;
        for (refusal, kind) in [
            (ThreadRefusal::TooManyMessages, ErrorKind::TooMany),
            (ThreadRefusal::KnownMessage, ErrorKind::Conflict),
            (ThreadRefusal::OtherThread, ErrorKind::Conflict),
            (unsafe_to_repeat.into(), ErrorKind::Conflict),
        ] {
            assert_eq!(RouteError::from(SubmitError::Thread(refusal)).kind, kind);
        }
    }

    /// What users see of an error whose cause names a path: not that.
    #[track_caller]
    fn seen(error: &RouteError) -> String {
        let cause = error.cause.as_deref();
        assert!(cause.is_some_and(|cause| cause.contains("/var")));
        let seen = format!("{error} {}", error.details);
        assert!(!seen.contains("/var"), "{seen}");
        seen
    }

    #[test]
    fn answers_unavailable_without_a_path_when_the_store_fails() {
        let source = Arc::new(std::io::Error::other("bad sector"));
        for error in [
            crane_store::Error::Io {
                context: "writing /var/lib/crane/journal/1".to_owned(),
                source,
            },
            crane_store::Error::Corrupt {
                file: "/var/lib/crane/history/7".to_owned(),
                offset: 1,
                detail: "a bad frame".to_owned(),
            },
            crane_store::Error::Fatal("fdatasync of /var/lib/crane failed".into()),
        ] {
            let error = RouteError::from(SubmitError::Store(error));
            seen(&error);
            assert_eq!(error.kind, ErrorKind::Unavailable);
            assert_eq!(error.retry_after, Some(1));
        }
    }

    #[test]
    fn a_damaged_run_is_no_reason_to_try_again() {
        let damage = crane_store::Error::Corrupt {
            file: "/var/lib/crane/history/7".to_owned(),
            offset: 1,
            detail: "a bad frame".to_owned(),
        };
        for error in [
            ReadError::Store(damage),
            ReadError::Damaged("/var".to_owned()),
        ] {
            let error = RouteError::from(error);
            let seen = seen(&error);
            assert!(seen.contains("crane check"), "{seen}");
            assert_eq!((error.kind, error.retry_after), (ErrorKind::Damaged, None));
        }
    }

    #[test]
    fn what_is_wrong_beyond_a_bound_is_counted() {
        let findings: Vec<Finding> = (0..limits::FINDINGS + 7)
            .map(|n| Finding {
                path: n.to_string(),
                message: "wrong".to_owned(),
            })
            .collect();
        let error = RouteError::invalid(&findings);
        let errors = error.details["errors"].as_array().unwrap();
        assert_eq!(errors.len(), limits::FINDINGS + 1);
        assert_eq!(
            errors[limits::FINDINGS]["message"],
            "7 more findings are not listed"
        );
    }

    #[test]
    fn a_full_disk_says_when_to_come_back() {
        let error = crane_store::Error::DiskReserve {
            free: 1,
            reserve: 2,
        };
        let error = RouteError::from(error);
        assert_eq!(error.kind, ErrorKind::Unavailable);
        assert_eq!(error.retry_after, Some(SPACE_SECONDS));
        assert_eq!(
            *error.details,
            json!({ "free_bytes": 1, "reserve_bytes": 2 })
        );
    }
}
