//! A run actor's handling of requests to the model proxy. It keeps each request before a turn, and sends the run's
//! answers after it.

use crane_core::run::Turn;
use tokio::time::Instant;

use super::{Replies, RunState};
use crate::mail::queued::Reply;

impl RunState {
    /// Keeps the requests among the first `count` inputs, since the run may answer one in a later turn.
    pub(super) fn keep_requests(&mut self, count: usize) {
        let inputs = self.queue.iter_mut().take(count);
        for queued in inputs.filter(|queued| matches!(queued.reply, Reply::Proxy(_))) {
            if let Reply::Proxy(asking) = std::mem::replace(&mut queued.reply, Reply::None) {
                self.work.proxy.get_or_insert_default().keep(*asking);
                self.work.worked_at = Some(Instant::now());
            }
        }
    }

    /// Adds the replies to requests that a turn has answered. Returns whether readers wait for its events.
    pub(super) fn follow_requests(&mut self, turn: &mut Turn, replies: &mut Replies) -> bool {
        let Some(calls) = &mut self.work.proxy else {
            return false;
        };
        (self.services.proxy.fallbacks).follow(&mut self.run, &mut turn.effects);
        let decided = calls.decided(&turn.effects, std::mem::take(&mut turn.proxied));
        for (sender, decided) in decided {
            replies.push((Reply::Proxied(sender, Box::new(decided)), Ok(())));
        }
        calls.awaits(&turn.records)
    }
}
