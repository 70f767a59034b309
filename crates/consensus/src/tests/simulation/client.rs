//! The owner of shards on one node: it acquires shards, writes to them, and repeats what is late.
//!
//! It knows only its own node's state, which may be outdated. So it also writes with old epochs.

use super::reader::{READ_IDS, Read};
use crate::random::Random;
use crate::tests::model::{Action, Command, Model, SHARDS};

/// Rounds after which a command is proposed again. Each later attempt waits twice as long.
const TIMEOUT: usize = 10;

#[derive(Debug, Default)]
pub(super) struct Client {
    /// For each shard, the command in progress, the round of its last attempt, and its timeout.
    waiting: [Option<(Command, usize, usize)>; SHARDS],
    /// The reads in progress, by id.
    pub(super) reads: [Option<Read>; READ_IDS],
}

impl Client {
    /// The command to propose now, if any. A new one gets `id`.
    pub(super) fn next_command(
        &mut self,
        (node, id): (usize, u64),
        model: &Model,
        now: usize,
        random: &mut Random,
    ) -> Option<Command> {
        let shard = random.below(SHARDS);
        let owns = model.owners[shard] == node as u64 + 1;
        let timeout = self.waiting[shard].map_or(TIMEOUT, |(.., timeout)| 2 * timeout);
        let command = match self.waiting[shard] {
            Some((_, since, timeout)) if now < since + timeout => return None,
            Some((command, ..)) => command,
            None if owns || random.one_in(12) => Command {
                id,
                action: if owns { Action::Write } else { Action::Acquire },
                node,
                shard,
                epoch: model.epochs[shard],
                sequence: model.sequences[node][shard],
            },
            None => return None,
        };
        self.waiting[shard] = Some((command, now, timeout));
        Some(command)
    }

    /// Ends the wait for a command that has been applied. Returns whether there was one.
    pub(super) fn complete(&mut self, command: Command) -> bool {
        let waiting = &mut self.waiting[command.shard];
        waiting.take_if(|(own, ..)| *own == command).is_some()
    }
}
