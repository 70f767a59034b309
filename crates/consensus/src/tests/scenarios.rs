//! What a replica does in particular situations, step by step.

use bytes::Bytes;

use super::disk::MemoryDisk;
use super::group::{Group, TestReplica, identity, write};
use super::model::{Command, Model, RECOVERY_EPOCHS};
use super::{member, small_options};
use crate::random::Random;
use crate::{
    ClusterId, Error, Identity, MemberChange, MessageError, Options, Refusal, Replica, Role, limits,
};

fn recover(disk: &MemoryDisk, cluster: u128) -> Result<TestReplica, Error> {
    let (disk, model, fence) = (disk.clone(), Model::default(), Command::FENCE.encode(0));
    let (options, address) = (small_options(0), "here".into());
    Replica::recover(disk, model, options, ClusterId(cluster), address, &fence)
}

#[test]
fn syncs_once_when_commands_arrive_together() {
    let mut group = Group::new(3);
    let (syncs, messages) = (group.syncs(), group.delivered.len());
    for sequence in 0..5 {
        group.nodes[1].propose(write(sequence)).unwrap();
    }
    group.settle();
    assert_eq!(group.written(), [5, 5, 5]);
    let once_more: Vec<_> = syncs.iter().map(|syncs| syncs + 1).collect();
    assert_eq!(group.syncs(), once_more);
    // One proposal; then entries and commit index to two followers, each with a response.
    assert_eq!(group.delivered.len() - messages, 9);
}

#[test]
fn writes_nothing_when_idle() {
    let mut group = Group::new(3);
    group.write_at(0, 0..3);
    let syncs = group.syncs();
    group.run(50);
    assert_eq!(group.syncs(), syncs);
}

#[test]
fn commits_without_a_tick_when_it_is_the_only_voter() {
    let mut group = Group::new(1);
    group.write_at(0, 0..2);
    group.restart(0);
    group.nodes[0].propose(write(2)).unwrap();
    group.flush(0);
    assert_eq!(group.written(), [3]);
}

#[test]
fn keeps_the_leader_when_an_isolated_member_returns() {
    let mut group = Group::new(3);
    let term = group.nodes[0].status().term;
    group.isolated = vec![2];
    group.run(40);
    group.isolated.clear();
    group.run(5);
    assert_eq!(group.role(0), Role::Leader);
    assert!(group.nodes.iter().all(|node| node.status().term == term));
}

#[test]
fn steps_down_when_it_reaches_no_majority() {
    let mut group = Group::new(3);
    group.isolated = vec![0];
    group.write_at(0, 0..1);
    group.run(11);
    assert_ne!(group.role(0), Role::Leader);
    assert_eq!(group.written(), [0, 0, 0]);
}

#[test]
fn keeps_its_commands_when_it_transfers_leadership() {
    let mut group = Group::new(3);
    group.nodes[0].transfer_leadership(member(3)).unwrap();
    group.write_at(0, 0..1);
    assert_eq!(group.role(2), Role::Leader);
    assert_eq!(group.written(), [1, 1, 1]);
}

#[test]
fn sends_a_snapshot_when_the_entries_are_compacted() {
    let mut group = Group::new(3);
    group.isolated = vec![2];
    group.write_at(0, 0..60);
    assert!(group.nodes[0].status().first_index > group.nodes[2].status().last_index + 1);
    assert_eq!(group.nodes[0].lag(member(3)), Some(60));
    group.isolated.clear();
    group.run(3);
    assert_eq!(group.written(), [60, 60, 60]);
}

#[test]
fn does_not_count_a_learner_until_it_is_promoted() {
    let mut group = Group::new(1);
    let learner = group.add_learner();
    let promote = MemberChange::Promote(member(2));
    group.isolated = vec![learner];
    group.write_at(0, 0..1);
    group.run(10);
    assert_eq!(group.written(), [1, 0]);
    let refusal = group.nodes[0].change_members(&promote);
    assert_eq!(refusal, Err(Refusal::Lagging(member(2))));
    group.isolated.clear();
    group.run(1);
    group.isolated = vec![learner];
    group.nodes[0].change_members(&promote).unwrap();
    group.settle();
    group.write_at(0, 1..2);
    assert_eq!(group.written(), [1, 1]);
    group.isolated.clear();
    group.run(2);
    assert_eq!(group.written(), [2, 2]);
}

#[test]
fn promotes_a_learner_when_no_entry_follows_its_snapshot() {
    let mut group = Group::new(1);
    group.add_learner();
    let promote = MemberChange::Promote(member(2));
    assert_eq!(group.nodes[0].change_members(&promote), Ok(()));
}

#[test]
fn refuses_a_change_when_it_is_unsafe_or_impossible() {
    let mut group = Group::new(3);
    let add = MemberChange::AddLearner(member(7), "absent".into());
    let promote = MemberChange::Promote(member(7));
    assert_eq!(group.nodes[1].change_members(&add), Err(Refusal::NotLeader));
    group.nodes[0].change_members(&add).unwrap();
    assert_eq!(group.nodes[0].change_members(&promote), Err(Refusal::Busy));
    group.settle();
    let leader = &mut group.nodes[0];
    assert_eq!(
        leader.change_members(&promote),
        Err(Refusal::Lagging(member(7)))
    );
    for change in [
        add,
        MemberChange::AddLearner(member(8), "x".repeat(limits::ADDRESS_BYTES + 1)),
        MemberChange::Promote(member(2)),
        MemberChange::Remove(member(1)),
        MemberChange::Remove(member(8)),
    ] {
        assert!(!leader.change_members(&change).unwrap_err().is_retryable());
    }
}

#[test]
fn steps_down_when_it_applies_its_own_removal() {
    let mut group = Group::new(3);
    let leader = &mut group.nodes[0];
    leader
        .change_members(&MemberChange::Remove(member(2)))
        .unwrap();
    group.isolated = vec![2];
    group.flush(0);
    // Only node 1 has the entry, and the leader never learns that.
    group.isolated = vec![0];
    group.restart(2);
    for _ in 0..10 {
        group.nodes[1].tick();
        group.settle();
    }
    assert!(!group.nodes[1].members().is_voter(member(2)));
    assert_eq!(group.role(1), Role::Follower);
    group.isolated.clear();
    group.run(40);
    group.write_at(0, 0..1);
    assert_eq!(group.written(), [1, 0, 1]);
}

#[test]
fn needs_no_removed_voter_when_it_restarts() {
    let mut group = Group::new(2);
    let remove = MemberChange::Remove(member(2));
    group.nodes[0].change_members(&remove).unwrap();
    group.settle();
    group.isolated = vec![1];
    group.restart(0);
    group.write_at(0, 0..1);
    assert_eq!(group.written(), [1, 0]);
}

#[test]
fn sends_no_entry_before_its_new_term_is_on_disk() {
    let mut group = Group::new(1);
    group.add_learner();
    group.restart(0);
    group.flush(0);
    group.restart(0);
    group.disks[0].drive().fails_after = Some(0);
    let flushed = group.nodes[0].flush(|_, _| panic!("the term could be used again"));
    assert!(matches!(flushed, Err(Error::Io(_))));
    group.disks[0].drive().fails_after = None;
    assert!(matches!(
        group.nodes[0].flush(|_, _| ()),
        Err(Error::Stopped)
    ));
}

#[test]
fn ignores_messages_for_the_member_whose_disk_it_lost() {
    let mut group = Group::new(3);
    group.write_at(0, 0..2);
    let new = Identity {
        member: member(9),
        ..identity(2)
    };
    let disk = MemoryDisk::default();
    let opened = Replica::open(disk.clone(), Model::default(), small_options(0));
    assert!(matches!(opened, Err(Error::Missing)));
    group.nodes[2] = Replica::join(disk, Model::default(), small_options(0), new).unwrap();
    group.run(1);
    assert_eq!(group.errors, [MessageError::OtherMember(member(3))]);
}

#[test]
fn reports_lost_entries_when_an_old_id_is_used_again() {
    let mut group = Group::new(3);
    let (disk, model) = (MemoryDisk::default(), Model::default());
    group.nodes[2] = Replica::join(disk, model, small_options(0), identity(2)).unwrap();
    group.run(1);
    assert_eq!(group.errors, [MessageError::LostEntry(2)]);
}

#[test]
fn refuses_to_create_when_a_log_exists() {
    let disk = Group::new(1).disks.remove(0);
    let joined = Replica::join(disk, Model::default(), small_options(0), identity(4));
    assert!(matches!(joined, Err(Error::Exists)));
}

#[test]
fn refuses_commands_when_too_large_or_too_many() {
    let options = Options {
        batch_bytes: 100,
        pending_bytes: 100,
        ..small_options(0)
    };
    let (disk, model) = (MemoryDisk::default(), Model::default());
    let mut replica = Replica::join(disk, model, options, identity(0)).unwrap();
    for size in [0, limits::COMMAND_BYTES + 1] {
        let command = Bytes::from(vec![0; size]);
        assert_eq!(replica.propose(command), Err(Refusal::Size(size)));
    }
    let results = [0, 1, 2].map(|sequence| replica.propose(write(sequence)));
    assert_eq!(results, [Ok(()), Ok(()), Err(Refusal::Busy)]);
}

#[test]
fn keeps_all_entries_and_shuts_others_out_when_recovered() {
    let mut group = Group::new(3);
    group.write_at(0, 0..2);
    // The leader acknowledges a third write. Node 1 has it, but not its commit.
    group.isolated = vec![2];
    group.nodes[0].propose(write(2)).unwrap();
    group.flush(0);
    group.flush(1);
    group.isolated = vec![1, 2];
    group.flush(0);
    assert_eq!(group.written(), [3, 2, 2]);
    assert!(matches!(
        recover(&group.disks[1], 1),
        Err(Error::Invalid(_))
    ));
    group.nodes[1] = recover(&group.disks[1], 2).unwrap();
    group.isolated.clear();
    group.run(1);
    assert_eq!(group.role(1), Role::Leader);
    assert_eq!(group.written()[1], 3);
    assert_eq!(group.nodes[1].machine().epochs[0], RECOVERY_EPOCHS);
    assert_eq!(group.errors, [MessageError::OtherCluster(ClusterId(1))]);
}

#[test]
fn recovers_fully_or_not_at_all_when_the_power_fails() {
    let mut clusters = Vec::new();
    for operations in 0..20 {
        let mut group = Group::new(3);
        group.write_at(0, 0..12);
        group.disks[1].drive().fails_after = Some(operations);
        let is_done = recover(&group.disks[1], 2).is_ok();
        group.disks[1].drive().fails_after = None;
        group.disks[1].lose_power(&mut Random(operations as u64));
        group.restart(1);
        let replica = &group.nodes[1];
        let is_new = replica.identity().cluster == ClusterId(2);
        assert!(is_new || !is_done);
        assert_eq!(replica.members().iter().len() == 1, is_new);
        assert_eq!(replica.machine().epochs[0] == RECOVERY_EPOCHS, is_new);
        clusters.push(replica.identity().cluster.0);
    }
    clusters.dedup();
    assert_eq!(clusters, [1, 2]);
}
