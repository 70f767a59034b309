//! Bytes that no replica would send. They may stop a cluster, but never cause a panic or a log that
//! cannot be opened.

use bytes::Bytes;
use raft::eraftpb::{Entry, Message, MessageType};

use super::group::{Group, write};
use super::member;
use super::model::Model;
use crate::codec::{self, Snapshot};
use crate::random::Random;
use crate::wire::ReadContext;
use crate::{ClusterId, MemberChange, Members, StateMachine as _, limits, wire};

/// A cluster that has sent every kind of message. Node 0 leads it again.
fn experienced_group() -> Group {
    let mut group = Group::new(3);
    group.write_at(1, 0..2);
    group.nodes[1].read_index(1);
    group.add_learner();
    for (from, to) in [(0, 2), (1, 1)] {
        group.nodes[from].transfer_leadership(member(to)).unwrap();
        group.settle();
    }
    group
}

fn forge_entry(term: u64, random: &mut Random) -> Entry {
    let id = member(1 + random.below(5) as u64);
    let change = match random.below(6) {
        0 => MemberChange::AddLearner(id, String::new()),
        1 => MemberChange::Promote(id),
        2 => MemberChange::Remove(id),
        3 => return codec::entry(0, term, false, Bytes::new()),
        _ => return codec::entry(0, term, false, write(0)),
    };
    codec::entry(0, term, true, codec::encode_change(&change).into())
}

/// The context of a recent read, or a made-up one.
fn forge_context(group: &Group, random: &mut Random) -> Bytes {
    let recent = group.delivered.iter().rev().take(random.below(8));
    let mut contexts = recent.filter_map(|bytes| ReadContext::of(&wire::decode(bytes).ok()?.1));
    let context = contexts.next().unwrap_or(ReadContext {
        start: 0,
        request: random.pick(&[0, 1, u64::MAX]),
        round: random.pick(&[0, 1, u64::MAX]),
    });
    context.to_bytes()
}

/// A message with a valid format and with numbers near those that its recipient expects.
fn forge(group: &Group, to: usize, random: &mut Random) -> Message {
    let status = group.nodes[to].status();
    let near = |random: &mut Random, number: u64| match random.below(40) {
        0 => random.pick(&[0, 1, limits::COUNTER - 1]),
        1..=24 => number,
        _ => (number + random.below(6) as u64).saturating_sub(4),
    };
    let mut message = Message {
        msg_type: random.pick(&wire::KINDS),
        from: 1 + random.below(5) as u64,
        to: to as u64 + 1,
        term: near(random, status.term),
        log_term: near(random, status.term),
        index: near(random, status.last_index),
        commit: near(random, status.last_index),
        commit_term: near(random, status.term),
        reject_hint: near(random, status.last_index),
        reject: random.one_in(3),
        ..Message::default()
    };
    if [MessageType::MsgPropose, MessageType::MsgReadIndex].contains(&message.msg_type) {
        message.term = 0;
    }
    if [MessageType::MsgReadIndex, MessageType::MsgReadIndexResp].contains(&message.msg_type) {
        let context = forge_context(group, random);
        message.entries.push(codec::entry(0, 0, false, context));
    } else if random.one_in(2) {
        message.context = forge_context(group, random);
    }
    if [MessageType::MsgPropose, MessageType::MsgAppend].contains(&message.msg_type) {
        for _ in 0..random.below(4) {
            message.entries.push(forge_entry(message.term, random));
        }
        message.commit += random.below(4) as u64;
    }
    let voters = (1..=5).filter(|_| random.one_in(2));
    let snapshot = Snapshot {
        members: Members::of_voters(voters.map(|id| (member(id), String::new()))).unwrap(),
        index: near(random, status.last_index + 1),
        term: near(random, status.term),
        state: Model::default()
            .snapshot()
            .unwrap()
            .slice(random.pick(&[0, 0, 1])..),
    };
    message.set_snapshot(snapshot.to_raft());
    message
}

#[test]
#[ignore = "slow"]
fn does_not_panic_when_messages_are_forged() {
    let mut accepted = 0;
    for seed in super::seeds(0..60) {
        let (mut group, mut random) = (experienced_group(), Random(seed));
        for _ in 0..200 {
            let to = random.below(4);
            for _ in 0..random.below(5) {
                let bytes = wire::encode(ClusterId(1), &forge(&group, to, &mut random)).unwrap();
                accepted += usize::from(group.nodes[to].receive(&bytes).is_ok());
            }
            match random.below(16) {
                0 => group.restart(to),
                1..=3 => (0..random.below(12)).for_each(|_| group.nodes[to].tick()),
                4 => drop(group.nodes[to].propose(write(0))),
                5..=10 => drop(group.flush(to)),
                11 => group.nodes[to].read_index(random.next()),
                12 => drop(group.nodes[to].take_reads()),
                _ => {}
            }
        }
        (0..4).for_each(|node| group.restart(node));
    }
    assert!(accepted > 100, "the messages reach raft-rs");
}

#[test]
fn does_not_panic_when_bytes_are_changed_or_cut_off() {
    let (mut group, mut random) = (experienced_group(), Random(0));
    let samples = std::mem::take(&mut group.delivered);
    for _ in 0..10_000 {
        let mut bytes = samples[random.below(samples.len())].to_vec();
        let (at, byte) = (random.below(bytes.len()), random.next() as u8);
        match random.below(4) {
            0 => bytes.truncate(at),
            1 => bytes.insert(at, byte),
            _ => bytes[at] = random.pick(&[0, 1, 0xFF, byte]),
        }
        wire::seal(&mut bytes);
        let (bytes, to) = (Bytes::from(bytes), random.below(4));
        if group.nodes[to].receive(&bytes).is_ok() {
            group.flush(to);
        }
    }
}

#[test]
fn starts_no_election_when_entries_are_not_on_disk() {
    let mut group = Group::new(1);
    let leader = &mut group.nodes[0];
    let mut forge = |msg_type, term, entries: Vec<Entry>| {
        let message = Message {
            msg_type,
            from: 2,
            to: 1,
            term,
            entries: entries.into(),
            ..Message::default()
        };
        leader.receive(&wire::encode(ClusterId(1), &message).unwrap())
    };
    let entry = codec::entry(0, 0, false, write(0));
    assert_eq!(forge(MessageType::MsgPropose, 0, vec![entry]), Ok(()));
    assert_eq!(forge(MessageType::MsgTimeoutNow, 9, Vec::new()), Ok(()));
    assert_eq!(forge(MessageType::MsgHeartbeat, 9, Vec::new()), Ok(()));
    (0..20).for_each(|_| leader.tick());
    group.settle();
    assert_eq!(group.written(), [1]);
}

#[test]
fn decodes_each_kind_and_refuses_a_changed_bit() {
    let mut kinds = wire::KINDS.to_vec();
    for bytes in experienced_group().delivered {
        let (recipient, message) = wire::decode(&bytes).unwrap();
        kinds.retain(|kind| *kind != message.msg_type);
        assert_eq!(wire::encode(recipient.cluster, &message).unwrap(), bytes);
        let mut changed = bytes.to_vec();
        changed[bytes.len() / 2] ^= 1;
        assert_eq!(wire::decode(&changed.into()), Err("wrong checksum"));
    }
    assert_eq!(kinds, []);
}

#[test]
fn gives_the_protobuf_parser_no_bytes() {
    let change = codec::encode_change(&MemberChange::Remove(member(3)));
    let mut message = Message {
        msg_type: MessageType::MsgAppend,
        from: 1,
        to: 2,
        term: 1,
        log_term: 1,
        entries: vec![codec::entry(1, 1, true, change.into())].into(),
        ..Message::default()
    };
    let decode = |message: &Message| wire::decode(&wire::encode(ClusterId(1), message).unwrap());
    assert!(decode(&message).unwrap().1.entries[0].data.is_empty());
    (message.msg_type, message.term) = (MessageType::MsgPropose, 0);
    assert_eq!(decode(&message), Err("invalid proposal"));
}
