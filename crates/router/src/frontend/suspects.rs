//! Tells the other nodes about this node's *suspects*, the tasks that were lost with their workers, so that no worker
//! gets the suspects of two nodes at once. A node without suspects sends nothing.

use crane_core::limits;

use super::WorkerFrontend;
use super::calls::WorkCall;

impl WorkerFrontend {
    /// Sends each change of the report, and repeats it while there are suspects, since calls may be lost. Runs until it
    /// is dropped.
    #[doc(hidden)]
    pub async fn report_suspects(&self) {
        let (mut reports, mut had_suspects) = (self.service.suspect_report(), false);
        loop {
            let report = reports.borrow_and_update().clone();
            let has_suspects = !report.is_empty();
            if std::mem::replace(&mut had_suspects, has_suspects) || has_suspects {
                // A node that does not respond must not delay the reports to the others.
                for node in self.peers() {
                    self.notify(node, WorkCall::Suspects(self.me().clone(), report.clone()));
                }
            }
            tokio::select! {
                biased;
                // The service keeps the sender, so the channel never closes.
                _ = reports.changed() => {}
                () = tokio::time::sleep(limits::RELAY_PERIOD), if has_suspects => {}
            }
        }
    }
}
