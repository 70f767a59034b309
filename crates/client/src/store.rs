//! Client methods that manage the store: the members of a replicated store, backups, and rewinds. A *rewind* is the
//! record that the store was, or may have been, set back to an earlier state, for example by restoring a backup. If the
//! rewind is certain, the affected runs hold back their deadlines and undos until an operator *clears* it.

use crane_api_types::{Backup, ChangedMember, NEXT, NewBackup, NewMember, RunSummary, StoreRewind};
use crane_core::RunId;

use super::{Client, Error};

impl Client {
    /// Adds the node that waits at `address` (`host:port`) to the cluster, and returns its name. The node
    /// may still be copying the store. The call is not repeated.
    ///
    /// # Errors
    /// As [`Client::run`]; `conflict` explains a refusal, `unavailable` means that a majority is missing.
    pub async fn add_member(&self, address: &str) -> Result<String, Error> {
        let address = address.to_owned();
        let request = self.0.http.post(self.route(&["cluster", "members"]));
        let answer = self.once(request.json(&NewMember { address })).await?;
        Ok(self.read::<ChangedMember>(&answer.body)?.node)
    }

    /// Removes a node from the cluster. The call is not repeated.
    ///
    /// # Errors
    /// As [`Client::add_member`]; `not_found` for an unknown node.
    pub async fn remove_member(&self, node: &str) -> Result<(), Error> {
        let url = self.route(&["cluster", "members", node]);
        self.once(self.0.http.delete(url)).await.map(drop)
    }

    /// Starts a backup into `path`, an absolute path on the machine of the server. [`Client::backups`] has
    /// its outcome. The call is not repeated.
    ///
    /// # Errors
    /// As [`Client::run`]; `conflict` while another backup is running, or with PostgreSQL.
    pub async fn start_backup(&self, path: &str) -> Result<Backup, Error> {
        let path = path.to_owned();
        let request = self.0.http.post(self.route(&["admin", "backups"]));
        let answer = self.once(request.json(&NewBackup { path })).await?;
        self.read(&answer.body)
    }

    /// The last backups of the server since its start, newest first.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn backups(&self) -> Result<Vec<Backup>, Error> {
        self.get(self.route(&["admin", "backups"])).await
    }

    /// The rewinds of the server's store.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn rewind(&self) -> Result<StoreRewind, Error> {
        self.get(self.route(&["rewind"])).await
    }

    /// A page of at most 100 open runs whose rewind is not cleared, and the `before` of the next page. A page may be
    /// empty although more follow.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn rewound_runs(
        &self,
        limit: usize,
        before: Option<&str>,
    ) -> Result<(Vec<RunSummary>, Option<String>), Error> {
        let mut url = self.route(&["rewind", "runs"]);
        url.query_pairs_mut()
            .append_pair("limit", &limit.to_string())
            .extend_pairs(before.map(|before| ("before", before)));
        let answer = self.repeat(self.0.http.get(url)).await?;
        let next = answer.headers.get(NEXT).and_then(|it| it.to_str().ok());
        Ok((self.read(&answer.body)?, next.map(str::to_owned)))
    }

    /// Clears the rewind for all runs. The call is not repeated, since an outage may end with another rewind.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn clear_rewind(&self) -> Result<StoreRewind, Error> {
        let url = self.route(&["rewind", "clear"]);
        self.read(&self.once(self.0.http.post(url)).await?.body)
    }

    /// Clears the rewind for one run. The call is not repeated, since an outage may end with another rewind.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn clear_run_rewind(&self, id: RunId) -> Result<RunSummary, Error> {
        let url = self.route(&["runs", &id.to_string(), "clear-rewind"]);
        self.read(&self.once(self.0.http.post(url)).await?.body)
    }
}
