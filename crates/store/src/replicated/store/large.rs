//! Checks that all members support a newer feature before it enters the Raft log. The features are the *large table*,
//! which holds the rows of threads, and *additions*, the events that were added after the released ones.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::future::join_all;

use super::ReplicatedStore;
use crate::Error;
use crate::embedded::lock;
use crate::replicated::inbox::Input;
use crate::replicated::protocol::Hello;
use crate::replicated::session::Job;
use crate::replicated::shared::Shared;
use crate::replicated::{MemberStatus, links};
use crate::rows::needs_upgrade;

impl ReplicatedStore {
    /// Whether all members know the large table. Cheap once it is true.
    pub(super) async fn is_upgraded(&self) -> Result<bool, Error> {
        if self.shared.is_known_upgraded() {
            return Ok(true);
        }
        let asked = self
            .shared
            .engine
            .spawn(ask_members(Arc::clone(&self.shared)));
        asked
            .await
            .unwrap_or_else(|_| Err(self.shared.unavailable()))
    }

    /// Whether all members support additions. Cheap while it is true.
    pub(super) async fn members_keep_additions(&self) -> Result<bool, Error> {
        if self.shared.keeps_additions.load(Ordering::Relaxed) {
            return Ok(true);
        }
        let asking = keep_additions(Arc::clone(&self.shared));
        let asked = self.shared.engine.spawn(asking).await;
        asked.map_err(|_| self.shared.unavailable())?
    }

    /// Whether all members have said that they have this level of features, or a higher one. Cheap while it is true.
    pub(super) async fn members_have_level(&self, level: u16) -> Result<bool, Error> {
        if self.shared.feature_level.load(Ordering::Relaxed) >= level {
            return Ok(true);
        }
        let asked = self
            .shared
            .engine
            .spawn(hellos(Arc::clone(&self.shared)))
            .await;
        let hellos = asked.map_err(|_| self.shared.unavailable())?;
        // A silent member counts with the level that it had last, or a failover would take the features away from open
        // runs. If this node has started since, it takes the word of a member that has heard all the others.
        let vouched = hellos.iter().flatten().map(|it| it.common_level).max();
        let members = lock(&self.shared.status).members.clone();
        let heard = lock(&self.shared.heard_levels).clone();
        let others = members
            .iter()
            .filter(|it| it.node != self.shared.options.node);
        let mut levels = others.map(|it| heard.get(it.node.as_str()).copied().or(vouched));
        let have_it = hellos.iter().flatten().all(|it| it.feature_level >= level)
            && levels.all(|known| known >= Some(level));
        if have_it {
            self.shared
                .feature_level
                .fetch_max(level, Ordering::Relaxed);
        }
        Ok(have_it)
    }

    /// Queues a write to the large table once the members have been asked.
    pub(super) fn submit_if_upgraded(&self, job: Job) {
        let shared = Arc::clone(&self.shared);
        drop(self.shared.engine.spawn(async move {
            match ask_members(Arc::clone(&shared)).await {
                Ok(true) => {
                    if let Some(Input::Job(job)) = shared.inbox.push(Input::Job(job)) {
                        job.refuse(shared.unavailable());
                    }
                }
                Ok(false) => job.refuse(needs_upgrade()),
                Err(error) => job.refuse(error),
            }
        }));
    }
}

/// Whether all members support the large table. As with files, a member that is down does not count: if it returns with
/// an older version, it stops at the first such command and loses nothing.
async fn ask_members(shared: Arc<Shared>) -> Result<bool, Error> {
    let knows = all_members(Arc::clone(&shared), |hello| hello.keeps_large_tables).await?;
    shared.is_upgraded.fetch_or(knows, Ordering::Relaxed);
    Ok(knows)
}

/// Asks whether all members keep additions, and notes the answer.
pub(in crate::replicated) async fn keep_additions(shared: Arc<Shared>) -> Result<bool, Error> {
    let keep = all_members(Arc::clone(&shared), |hello| hello.keeps_additions).await?;
    shared.keeps_additions.store(keep, Ordering::Relaxed);
    Ok(keep)
}

/// The hello of each other member; `None` for one that does not respond.
async fn hellos(shared: Arc<Shared>) -> Vec<Option<Arc<Hello>>> {
    let mut members = lock(&shared.status).members.clone();
    members.retain(|member| member.node != shared.options.node);
    let ask = |member: MemberStatus| {
        let shared = Arc::clone(&shared);
        async move {
            let greeted = links::dial(&shared, &member.address).await;
            greeted.ok().map(|(_, hello)| hello)
        }
    };
    join_all(members.into_iter().map(ask)).await
}

/// Whether every member that responds has a feature, according to its hello.
async fn all_members(shared: Arc<Shared>, has: fn(&Hello) -> bool) -> Result<bool, Error> {
    let hellos = hellos(Arc::clone(&shared)).await;
    let answers = Vec::from_iter(hellos.iter().map(|hello| hello.as_deref().map(has)));
    if answers.contains(&Some(false)) {
        return Ok(false);
    }
    // If most members did not answer, this node may be the only upgraded one.
    if 2 * (answers.iter().flatten().count() + 1) < answers.len() + 1 {
        return Err(shared.unavailable());
    }
    Ok(true)
}
