//! A member that must copy its state from elsewhere before it can restore a snapshot.

use bytes::Bytes;
use raft::eraftpb::MessageType;

use super::group::{Group, identity};
use super::{member, small_options};
use crate::codec::Snapshot;
use crate::{MemberChange, MessageError, wire};

/// The snapshots that were sent, each with its message.
fn snapshots(group: &Group) -> Vec<(Snapshot, Bytes)> {
    let snapshot = |bytes: &Bytes| {
        let (_, message) = wire::decode(bytes).unwrap();
        let is_snapshot = message.msg_type == MessageType::MsgSnapshot;
        let snapshot = is_snapshot.then(|| Snapshot::from_raft(message.get_snapshot()))?;
        Some((snapshot.unwrap(), bytes.clone()))
    };
    group.delivered.iter().filter_map(snapshot).collect()
}

/// Three voters with five writes, and a new learner, node 3, that refuses snapshots.
fn group_with_copying_learner() -> Group {
    let mut group = Group::new(3);
    group.write_at(0, 0..5);
    group.isolated = vec![3];
    group.add_learner();
    group.nodes[3].machine_mut().lacks_files = true;
    group.isolated.clear();
    group.run(3);
    assert_eq!(group.errors, [MessageError::StateMissing]);
    group
}

/// Ends the copy and passes the first snapshot again. It must be the last one that is needed.
fn finish_copy(group: &mut Group, written: u64) {
    let (_, first) = snapshots(group).remove(0);
    group.delivered.clear();
    group.nodes[3].machine_mut().lacks_files = false;
    group.nodes[3].receive(&first).unwrap();
    group.flush(3);
    assert_eq!(group.written()[3], 5);
    group.run(1);
    assert_eq!(group.written(), [written; 4]);
    assert!(snapshots(group).is_empty());
}

#[test]
fn repeats_the_same_snapshot_until_the_state_is_copied() {
    let mut group = group_with_copying_learner();
    group.write_at(0, 5..8);
    let syncs = group.syncs();
    group.run(50);
    assert_eq!(group.syncs(), syncs);
    let sent = snapshots(&group);
    assert!(sent.len() > 4 && sent.iter().all(|again| *again == sent[0]));
    assert!(sent[0].0.members.get(member(4)).is_some());
    // The member may also close its log while it copies.
    group.restart(3);
    finish_copy(&mut group, 8);
}

#[test]
fn continues_from_the_log_when_a_newer_snapshot_was_sent() {
    let mut group = group_with_copying_learner();
    group.write_at(0, 5..8);
    let add = MemberChange::AddLearner(member(5), "new".into());
    group.nodes[0].change_members(&add).unwrap();
    group.join();
    // Node 4 causes a new snapshot, which the leader then sends to node 3 as well.
    group.run(small_options(0).snapshot_retry_ticks);
    let sent = snapshots(&group);
    assert_eq!(group.errors.len(), 2);
    assert!(sent[0].0.index < sent[1].0.index && sent[1].0 == sent[2].0);
    group.nodes.pop();
    finish_copy(&mut group, 8);
}

#[test]
fn asks_for_no_state_when_it_has_the_snapshots_entries() {
    let mut group = group_with_copying_learner();
    let (_, first) = snapshots(&group).remove(0);
    finish_copy(&mut group, 5);
    group.nodes[3].machine_mut().lacks_files = true;
    assert_eq!(group.nodes[3].receive(&first), Ok(()));
}

#[test]
fn inspects_the_newest_members_when_they_are_uncommitted() {
    let mut group = Group::new(3);
    group.write_at(0, 0..30);
    group.isolated = vec![0];
    let remove = MemberChange::Remove(member(3));
    group.nodes[0].change_members(&remove).unwrap();
    group.settle();
    let info = crate::inspect(group.disks[0].clone(), &small_options(0)).unwrap();
    assert_eq!(info.identity, identity(0));
    assert!(info.members.voters().eq([member(1), member(2)]));
    assert_eq!((info.last_term, info.last_index), (2, 33));
    group.join();
    let info = crate::inspect(group.disks[3].clone(), &small_options(0)).unwrap();
    assert_eq!((info.last_term, info.last_index), (0, 0));
}
