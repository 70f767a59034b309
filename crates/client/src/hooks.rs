//! Client methods for incoming webhooks (*hooks*): trying one with a sample, and listing the requests that the server
//! has refused.

use crane_api_types::{HookResponse, HookSample, RefusedHook};

use super::{Client, Error};

impl Client {
    /// Has the server sign a sample, and handle it as a webhook for this stored plan or workflow. The request is sent
    /// once.
    ///
    /// # Errors
    /// The refusal that the sender of the webhook would get; or no response.
    pub async fn try_hook(&self, name: &str, sample: &HookSample) -> Result<HookResponse, Error> {
        let url = self.route(&["plans", name, "try-hook"]);
        self.read(&self.once(self.0.http.post(url).json(sample)).await?.body)
    }

    /// The last `limit` (1 to 100) webhooks that were refused, newest first: all of them, or those for one hook.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn refused_hooks(
        &self,
        hook: Option<&str>,
        limit: usize,
    ) -> Result<Vec<RefusedHook>, Error> {
        let mut url = self.route(&["refused-hooks"]);
        url.query_pairs_mut()
            .append_pair("limit", &limit.to_string())
            .extend_pairs(hook.map(|name| ("hook", name)));
        self.get(url).await
    }
}
