//! Linearizable reads with Raft's read index: they see all acknowledged commands and write nothing (Ongaro's
//! dissertation, section 6.4).
//!
//! ```text
//!   member ── request ──> leader: notes its commit index ── heartbeat ──> a majority
//!   member <── index ──── leader <───────────────────────── responses ────────'
//!   member: applies up to the index, then returns the ids
//! ```
//!
//! Ids never leave their member. It numbers its requests, and the response to one confirms all
//! reads that began before that request was sent.
//!
//! raft-rs recognizes a request by its context alone, and a confirmed one confirms all before it in
//! its queue. If a repeated request entered the queue with its old context, an old response to a
//! heartbeat would confirm newer reads. So the leader adds a number that it never uses again.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use raft::eraftpb::{Message, MessageType};
use raft::{INVALID_ID, ReadState};

use super::Replica;
use crate::random::Random;
use crate::wire::ReadContext;
use crate::{Disk, StateMachine, codec, limits};

/// Most requests that wait at the leader for a majority.
const UNCONFIRMED_REQUESTS: usize = 1024;

/// The reads of one member, and at the leader the requests of all.
#[derive(Debug, Default)]
pub(super) struct Reads {
    /// A random number that distinguishes the requests of this process from those sent before a restart.
    start: u64,
    /// The number of the last request.
    request: u64,
    /// The term of the last request, unless a read has begun or was repeated since.
    requested_in: Option<u64>,
    /// The ids of `unconfirmed` and `confirmed`.
    ids: BTreeSet<u64>,
    /// The ids of unconfirmed reads, each with the number of the first request sent after the read began.
    unconfirmed: VecDeque<(u64, u64)>,
    /// The ids of confirmed reads, each with the index that must be applied before it is served.
    confirmed: Vec<(u64, u64)>,
    /// At the leader: the newest request of each member that raft-rs has not accepted yet.
    received: BTreeMap<u64, ReadContext>,
    /// At the leader: how many requests raft-rs has accepted. The count may restart with the process, since a member
    /// never leads the same term again after a restart.
    round: u64,
}

impl Reads {
    pub(super) fn new(seed: u64) -> Self {
        // A single output of the generator would show the seed.
        let mut random = Random(seed.rotate_left(32));
        Self {
            start: random.next() ^ random.next(),
            ..Self::default()
        }
    }

    /// Takes a response of the leader.
    pub(super) fn confirm(&mut self, state: &ReadState) {
        let Some(context) = ReadContext::parse(&state.request_ctx) else {
            return;
        };
        if context.start != self.start || context.request > self.request {
            return;
        }
        while let Some(&(id, request)) = self.unconfirmed.front()
            && request <= context.request
        {
            self.unconfirmed.pop_front();
            self.confirmed.push((id, state.index));
        }
    }

    fn receive(&mut self, member: u64, context: ReadContext) {
        let newest = self.received.entry(member).or_insert(context);
        if newest.start != context.start || newest.request < context.request {
            *newest = context;
        }
    }
}

impl<D: Disk, M: StateMachine> Replica<D, M> {
    /// Begins a read, on any member. When [`take_reads`](Self::take_reads) returns `id`, the state
    /// machine includes each command that any member had applied before the first call with `id`.
    /// After that, the same id begins a new read.
    ///
    /// The next flush sends one request for all reads, and so does each change of the leader. A
    /// request may be lost, and reads beyond [`limits::READS`] are dropped, so the caller repeats
    /// the call after a timeout.
    pub fn read_index(&mut self, id: u64) {
        let reads = &mut self.reads;
        reads.requested_in = None;
        if reads.ids.len() < limits::READS && reads.ids.insert(id) {
            reads.unconfirmed.push_back((id, reads.request + 1));
        }
    }

    /// Returns the ids of the reads that the state machine can serve now. Call it after a flush.
    pub fn take_reads(&mut self) -> Vec<u64> {
        if self.has_failed {
            return Vec::new();
        }
        let (applied, reads) = (self.node.raft.raft_log.applied, &mut self.reads);
        let done = (reads.confirmed).extract_if(.., |(_, index)| *index <= applied);
        let ids: Vec<u64> = done.map(|(id, _)| id).collect();
        for id in &ids {
            reads.ids.remove(id);
        }
        ids
    }

    /// Keeps the request of another member for the next flush. Only the leader takes one.
    pub(super) fn receive_read(&mut self, message: &Message) {
        if self.is_leader()
            && self.node.raft.prs().get(message.from).is_some()
            && let Some(context) = ReadContext::of(message)
        {
            self.reads.receive(message.from, context);
        }
    }

    /// Passes this member's request to raft-rs, and at the leader those of the others.
    pub(super) fn submit_reads(&mut self) {
        self.request_reads();
        if !self.is_leader() {
            self.reads.received.clear();
        }
        // raft-rs drops requests until the leader has committed an entry of its own term.
        while !self.reads.received.is_empty()
            && self.node.raft.commit_to_current_term()
            && self.node.raft.pending_read_count() < UNCONFIRMED_REQUESTS
            && let Some((from, mut context)) = self.reads.received.pop_first()
        {
            self.reads.round += 1;
            context.round = self.reads.round;
            // raft-rs returns no error for this kind of message.
            let _ = self.node.step(Message {
                msg_type: MessageType::MsgReadIndex,
                from,
                entries: vec![codec::entry(0, 0, false, context.to_bytes())].into(),
                ..Message::default()
            });
        }
    }

    fn request_reads(&mut self) {
        let (raft, reads) = (&self.node.raft, &mut self.reads);
        if reads.unconfirmed.is_empty()
            || raft.leader_id == INVALID_ID
            || reads.requested_in == Some(raft.term)
        {
            return;
        }
        reads.requested_in = Some(raft.term);
        reads.request += 1;
        let context = ReadContext {
            start: reads.start,
            request: reads.request,
            round: 0,
        };
        if raft.leader_id == raft.id {
            reads.receive(raft.id, context);
        } else {
            self.node.read_index(context.to_bytes().into());
        }
    }
}
