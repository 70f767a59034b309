//! Accounts for a run's large values in the node's [memory](crate::support::memory) budget. A *hold* is a reservation
//! in that budget.
//!
//! A turn cannot wait, so a run that has large values in memory also reserves room for one copy of the largest. It
//! waits for room before it loads values, and takes other inputs meanwhile. While other work waits, it drops its values
//! after [`limits::MEMORY_TURN`] and queues again.

use crane_core::{Json, limits};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{RunState, Waiting};
use crate::mail::queued::Queued;
use crate::mail::run::RunMsg;
use crate::observe::mailbox::Mail;
use crate::support::background::background;
use crate::support::memory::{COPIES, Hold, is_large};

/// The memory reservation of a run with large values.
#[derive(Debug)]
pub(super) struct RunMemory {
    pub(super) hold: Hold,
    /// When it first had room.
    since: Option<Instant>,
    wait: Option<Wait>,
}

/// The wait of a run for room.
#[derive(Debug)]
struct Wait {
    /// Dropping it ends the wait.
    _wanted: oneshot::Sender<()>,
    /// Inputs that cannot be decided without the values, the last one first.
    parked: Vec<Queued>,
}

impl RunState {
    fn share(&mut self) -> &mut RunMemory {
        self.memory.get_or_insert_with(|| {
            Box::new(RunMemory {
                hold: self.services.memory.hold(),
                since: None,
                wait: None,
            })
        })
    }

    /// Whether there is room to load these values. Otherwise [`RunMsg::Room`] will come.
    pub(super) fn has_room_for(&mut self, references: &[Json]) -> bool {
        let bytes = references.iter().map(Json::size).sum();
        if !is_large(bytes) {
            return true;
        }
        let hold = self.share().hold.clone();
        let needed = hold.bytes() + COPIES * bytes;
        if hold.try_cover(needed) {
            return true;
        }
        let (wanted, unwanted) = oneshot::channel();
        self.share().wait = Some(Wait {
            _wanted: wanted,
            parked: Vec::new(),
        });
        let (me, references) = (self.me.clone(), references.to_vec());
        background(async move {
            tokio::select! {
                _ = unwanted => {}
                () = hold.cover(needed) => me.send(RunMsg::Room(references)),
            }
        });
        false
    }

    /// The wait is over: the parked inputs come first again.
    pub(super) fn end_wait_for_room(&mut self) {
        let wait = self.memory.as_mut().and_then(|memory| memory.wait.take());
        for queued in wait.into_iter().flat_map(|wait| wait.parked) {
            self.queue.push_front(queued);
        }
    }

    /// Keeps inputs, the last one first, to decide them again when their payloads are loaded.
    pub(super) fn decide_again(&mut self, inputs: Vec<Queued>) {
        match self.memory.as_mut().and_then(|memory| memory.wait.as_mut()) {
            Some(wait) => drop(wait.parked.splice(..0, inputs)),
            None => inputs
                .into_iter()
                .for_each(|queued| self.queue.push_front(queued)),
        }
    }

    /// Whether the actor has to stay because it waits for room.
    pub(super) fn waits_for_room(&self) -> bool {
        let wait = self.memory.as_ref().and_then(|memory| memory.wait.as_ref());
        wait.is_some_and(|wait| !self.term.is_closing() || !wait.parked.is_empty())
    }

    /// Brings its share up to date with the values that it has.
    pub(super) fn count_memory(&mut self) {
        if self.run.payload_bytes() == 0 || self.stopping {
            return;
        }
        let values = self.run.large_payloads();
        let largest = values
            .inspect(|value| self.services.memory.count(value))
            .map(Json::size)
            .max();
        if self.run.is_loading() && self.memory.is_some() {
            return;
        }
        let Some(largest) = largest else {
            self.memory = None;
            return;
        };
        let share = self.share();
        share.hold.set(largest);
        share.since.get_or_insert_with(Instant::now);
        if !std::mem::replace(&mut self.has_memory_alarm, true) {
            let alarm = || Mail::uncounted(RunMsg::MemoryTurn);
            self.me.actor().send_after(limits::MEMORY_TURN, alarm);
        }
    }

    /// Drops the run's large values if its time with them is up and other work waits for memory. The run's events must
    /// be durable for that.
    pub(super) fn give_way(&mut self) {
        let since = self.memory.as_ref().and_then(|memory| memory.since);
        if since.is_none_or(|since| since.elapsed() < limits::MEMORY_TURN)
            || self.run.is_loading()
            || self.is_waiting()
            || self.stopping
            || self.term.is_over()
            || self.services.memory.in_use().waiters == 0
        {
            return;
        }
        if self.is_saved() {
            self.run.drop_large_payloads();
            self.memory = None;
        } else {
            self.wait_for_disk(Waiting::default());
        }
    }
}
