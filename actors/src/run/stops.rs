//! The live text that a run records when a page stops it.

use crane_core::Seq;
use crane_core::run::Command;

use super::RunState;

impl RunState {
    /// Gives the stops among the first `count` inputs the live texts, which end there. So no reader has more of a text
    /// than the record.
    pub(super) fn complete_stops(&mut self, count: usize) {
        let (run, texts) = (&self.run, &self.services.texts);
        if run.sent().is_none() {
            return;
        }
        for queued in self.queue.iter_mut().take(count) {
            if let Command::StopTurn { streamed, .. } = &mut queued.input {
                *streamed = run.streamed(|step, channel, attempt| {
                    let text = texts.find(run.id, step, channel, Seq(0)..=run.seq);
                    text.filter(|text| text.attempt == attempt)?.stop()
                });
            }
        }
    }
}
