//! Client methods for subscriptions, which send notifications about runs to a URL or start a plan with them. A
//! *delivery* is the run that sends one notification.

use crane_api_types::{NewSubscription, Run, Subscription};

use super::{Client, Error};

const PATH: &str = "subscriptions";

impl Client {
    /// Stores a subscription in place of the one with its name. The request is sent once, since only the response that
    /// creates a secret has it.
    ///
    /// # Errors
    /// The server's refusal with its findings; or no response.
    pub async fn put_subscription(
        &self,
        name: &str,
        subscription: &NewSubscription,
    ) -> Result<Subscription, Error> {
        let request = self.0.http.put(self.route(&[PATH, name]));
        self.read(&self.once(request.json(subscription)).await?.body)
    }

    /// All subscriptions, by name.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn subscriptions(&self) -> Result<Vec<Subscription>, Error> {
        self.all_pages(PATH).await
    }

    /// A subscription.
    ///
    /// # Errors
    /// As [`Client::run`]; `not_found` for an unknown name.
    pub async fn subscription(&self, name: &str) -> Result<Subscription, Error> {
        self.get(self.route(&[PATH, name])).await
    }

    /// Gives a subscription a new secret, which the result has. The request is sent once.
    ///
    /// # Errors
    /// As [`Client::subscription`]; `conflict` if its receiver is a plan.
    pub async fn rotate_subscription(&self, name: &str) -> Result<Subscription, Error> {
        let url = self.route(&[PATH, name, "rotate"]);
        self.read(&self.once(self.0.http.post(url)).await?.body)
    }

    /// Sends a test message, and returns its delivery without waiting for it. The request is sent once.
    ///
    /// # Errors
    /// As [`Client::subscription`].
    pub async fn test_subscription(&self, name: &str) -> Result<Run, Error> {
        let url = self.route(&[PATH, name, "test"]);
        self.read(&self.once(self.0.http.post(url)).await?.body)
    }

    /// Deletes a subscription and returns what it was.
    ///
    /// # Errors
    /// As [`Client::subscription`].
    pub async fn delete_subscription(&self, name: &str) -> Result<Subscription, Error> {
        let url = self.route(&[PATH, name]);
        self.read(&self.repeat(self.0.http.delete(url)).await?.body)
    }
}
