//! Reads: when they are confirmed, and which old messages must not confirm them.

use bytes::Bytes;
use raft::eraftpb::MessageType;

use super::group::{Group, write};
use crate::{Role, limits, wire};

const NONE: [u64; 0] = [];

/// Completes a read at a node and returns the messages that this has caused.
fn read_at(group: &mut Group, node: usize, id: u64) -> Vec<Bytes> {
    group.delivered.clear();
    group.nodes[node].read_index(id);
    group.settle();
    assert_eq!(group.nodes[node].take_reads(), [id]);
    std::mem::take(&mut group.delivered)
}

/// Delivers the messages of one kind again.
fn replay(group: &mut Group, messages: &[Bytes], kind: MessageType) {
    for bytes in messages {
        let (_, message) = wire::decode(bytes).unwrap();
        if message.msg_type == kind {
            let to = message.to as usize - 1;
            group.nodes[to].receive(bytes).unwrap();
            group.flush(to);
        }
    }
}

/// Lets nodes 1 and 2 acknowledge a write while node 0 still takes itself for the leader.
fn depose_first(group: &mut Group) {
    group.isolated = vec![0];
    for _ in 0..40 {
        group.nodes[1..].iter_mut().for_each(|node| node.tick());
        group.settle();
    }
    group.write_at(1, 0..1);
    assert_eq!(group.written(), [0, 1, 1]);
    assert_eq!(group.role(0), Role::Leader);
}

#[test]
fn writes_nothing_when_any_member_reads() {
    let mut group = Group::new(3);
    group.add_learner();
    let syncs = group.syncs();
    (0..4).for_each(|node| drop(read_at(&mut group, node, 7)));
    assert_eq!(group.syncs(), syncs);
}

#[test]
fn sends_one_request_when_reads_begin_together() {
    let mut group = Group::new(3);
    group.delivered.clear();
    for id in [1, 2, 2, 3] {
        group.nodes[1].read_index(id);
    }
    group.settle();
    assert_eq!(group.nodes[1].take_reads(), [1, 2, 3]);
    // The request, two heartbeats with their responses, and the index.
    assert_eq!(group.delivered.len(), 6);
}

#[test]
fn reads_in_one_flush_when_it_is_the_only_voter() {
    let mut group = Group::new(1);
    for sequence in 0..2 {
        group.write_at(0, sequence..sequence + 1);
        group.restart(0);
        for id in 0..2 {
            group.nodes[0].read_index(id);
            group.flush(0);
            assert_eq!(group.nodes[0].take_reads(), [id]);
            assert_eq!(group.written()[0], sequence + 1);
        }
        group.isolated = vec![group.add_learner()];
    }
}

#[test]
fn returns_a_read_only_when_its_index_is_applied() {
    let mut group = Group::new(3);
    group.isolated = vec![2];
    group.write_at(0, 0..1);
    group.isolated.clear();
    group.nodes[2].read_index(1);
    group.flush(2);
    group.flush(0);
    group.flush(1);
    group.flush(0);
    group.flush(2);
    assert_eq!(group.written()[2], 0);
    assert_eq!(group.nodes[2].take_reads(), NONE);
    group.settle();
    assert_eq!(group.written()[2], 1);
    assert_eq!(group.nodes[2].take_reads(), [1]);
}

#[test]
fn reads_from_the_next_leader_when_it_is_deposed() {
    let mut group = Group::new(3);
    depose_first(&mut group);
    group.nodes[0].read_index(1);
    group.settle();
    assert_eq!(group.nodes[0].take_reads(), NONE);
    group.isolated.clear();
    group.run(3);
    assert_eq!(group.nodes[0].take_reads(), [1]);
    assert_eq!(group.written(), [1, 1, 1]);
}

#[test]
fn confirms_no_read_when_an_old_exchange_is_repeated() {
    let mut group = Group::new(3);
    let old = read_at(&mut group, 1, 1);
    depose_first(&mut group);
    group.nodes[0].read_index(1);
    group.flush(0);
    replay(&mut group, &old, MessageType::MsgReadIndex);
    replay(&mut group, &old, MessageType::MsgHeartbeatResponse);
    assert_eq!(group.nodes[0].take_reads(), NONE);
}

#[test]
fn ignores_a_response_when_it_is_for_an_earlier_read() {
    for restarts in [false, true] {
        let mut group = Group::new(3);
        let old = read_at(&mut group, 2, 1);
        if restarts {
            group.restart(2);
            group.run(1);
        }
        group.isolated = vec![2];
        group.nodes[0].propose(write(0)).unwrap();
        group.settle();
        group.nodes[2].read_index(1);
        group.flush(2);
        replay(&mut group, &old, MessageType::MsgReadIndexResp);
        assert_eq!(group.nodes[2].take_reads(), NONE);
        group.isolated.clear();
        read_at(&mut group, 2, 1);
        assert_eq!(group.written()[2], 1);
    }
}

#[test]
fn drops_reads_when_too_many_wait() {
    let mut group = Group::new(3);
    group.isolated = vec![0];
    for id in 0..limits::READS as u64 + 5 {
        group.nodes[0].read_index(id);
        if id < 2000 {
            group.flush(0);
        }
    }
    group.isolated.clear();
    group.run(1);
    assert_eq!(group.nodes[0].take_reads().len(), limits::READS);
    read_at(&mut group, 0, 0);
}
