//! Negative controls: with each defect, the simulation must find the violation that it causes.

use super::checker::Violation;
use super::simulate;
use crate::tests::model::Defect;

/// Most seeds to try. The search starts at a seed that is known to fail, which only saves time.
const TRIES: u64 = 500;

#[track_caller]
fn finds(violation: Violation, defect: Defect, first_seed: u64) {
    let fails = |seed: &u64| simulate(*seed, Some(defect)).is_err_and(|f| f.0 == violation);
    let seed = (first_seed..first_seed + TRIES).find(fails);
    let seed = seed.unwrap_or_else(|| panic!("{defect:?} does not cause {violation:?}"));
    eprintln!("{defect:?} causes {violation:?} with seed {seed}");
    assert!(simulate(seed, None).is_ok(), "the seed fails anyway");
}

#[test]
fn finds_a_loss_when_acknowledged_before_commit() {
    finds(Violation::Lost, Defect::AcknowledgeBeforeCommit, 0);
}

#[test]
fn finds_a_loss_when_members_respond_before_sync() {
    finds(Violation::Lost, Defect::RespondBeforeSync, 21);
}

#[test]
fn finds_a_second_vote_when_votes_are_not_stored() {
    finds(Violation::VotedTwice, Defect::ForgetVote, 3);
}

#[test]
fn finds_a_loss_when_a_wiped_disk_keeps_its_id() {
    finds(Violation::Lost, Defect::ReuseMemberId, 44);
}

#[test]
fn finds_an_outdated_write_when_the_fence_is_off() {
    finds(Violation::FencedWriteCounted, Defect::NoFence, 0);
}

#[test]
fn finds_a_double_write_when_sequences_are_ignored() {
    finds(Violation::AppliedTwice, Defect::NoSequenceCheck, 0);
}

#[test]
fn finds_divergence_when_a_snapshot_lacks_a_command() {
    finds(Violation::Diverged, Defect::StaleSnapshot, 0);
}

#[test]
fn finds_no_progress_when_lost_members_stay() {
    finds(Violation::NoProgress, Defect::NoRepair, 0);
}

#[test]
fn finds_a_stale_read_when_the_leader_asks_nobody() {
    finds(Violation::StaleRead, Defect::LeaderReadsLocally, 3);
}

#[test]
fn finds_a_stale_read_when_a_restart_keeps_its_seed() {
    finds(Violation::StaleRead, Defect::ReuseSeed, 22);
}

#[test]
fn finds_two_leaders_when_a_term_has_them() {
    let mut checker = super::checker::Checker::default();
    assert!(checker.check_leader(2, 1).is_ok() && checker.check_leader(3, 2).is_ok());
    assert_eq!(
        checker.check_leader(2, 2).unwrap_err().0,
        Violation::TwoLeaders
    );
}
