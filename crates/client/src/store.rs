//! Members of the replicated store, and backups.

use crane_api_types::{Backup, ChangedMember, NewBackup, NewMember};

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
}
