//! Client methods for *caps*: limits on calls that hold for the whole cluster, or for each tenant.

use crane_api_types::{Cap, CapSettings};

use super::{Client, Error};

impl Client {
    /// Stores a cap under a name, replacing any cap with that name.
    ///
    /// # Errors
    /// The server's refusal with its findings; or no response.
    pub async fn put_cap(&self, name: &str, settings: &CapSettings) -> Result<Cap, Error> {
        let request = self.0.http.put(self.route(&["caps", name]));
        self.read(&self.repeat(request.json(settings)).await?.body)
    }

    /// All caps, by name.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn caps(&self) -> Result<Vec<Cap>, Error> {
        self.get(self.route(&["caps"])).await
    }

    /// One cap.
    ///
    /// # Errors
    /// As [`Client::run`]; `not_found` for an unknown name.
    pub async fn cap(&self, name: &str) -> Result<Cap, Error> {
        self.get(self.route(&["caps", name])).await
    }

    /// Deletes a cap. The calls that wait for it go on.
    ///
    /// # Errors
    /// As [`Client::cap`].
    pub async fn delete_cap(&self, name: &str) -> Result<(), Error> {
        let request = self.0.http.delete(self.route(&["caps", name]));
        self.repeat(request).await.map(drop)
    }
}
