//! Erasing runs in a replicated store: a command of the log, which every member applies.

use std::sync::Arc;

use crane_core::{RunId, limits};

use super::ReplicatedStore;
use crate::Error;
use crate::embedded::lock;
use crate::replicated::command::Change;
use crate::replicated::links;
use crate::replicated::shared::Shared;

impl ReplicatedStore {
    /// As [`RunStore::erase`](crate::RunStore::erase). The other members remove their payloads a moment later.
    pub(super) async fn erase_runs(&self, runs: Vec<RunId>) -> Result<(), Error> {
        let asked = require_upgrade(Arc::clone(&self.shared));
        let asked = self.shared.engine.spawn(asked).await;
        asked.unwrap_or_else(|_| Err(self.shared.unavailable()))?;
        for some in runs.chunks(limits::ERASED_RUNS) {
            let (runs, at) = (some.to_vec(), (self.shared.options.local.now)().0);
            self.change(Change::Erase { runs, at }).await?;
        }
        self.shared.local()?.until_released().await
    }
}

/// Fails if a reachable member has an older version, which would stop at the unknown command.
async fn require_upgrade(shared: Arc<Shared>) -> Result<(), Error> {
    let members = lock(&shared.status).members.clone();
    for member in members {
        if member.is_reachable
            && member.node != shared.options.node
            && let Ok((_, hello)) = links::dial(&shared, &member.address).await
            && !hello.erases_runs
        {
            let problem = format!(
                "node {} has a version of crane that cannot erase runs; upgrade all nodes first",
                member.node
            );
            return Err(Error::Unsuitable(problem.into()));
        }
    }
    Ok(())
}
