//! Saves the text that was streamed so far when a chat page stops a run.

use crane_core::Seq;
use crane_core::run::Command;

use super::RunState;

impl RunState {
    /// Ends the run's streamed texts, and attaches them to the stop commands among the first `count` inputs. No reader
    /// can therefore have more of a text than the run records.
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
