//! Links under which a browser follows one run without a token.

use crane_api_types::{FollowLink, NewFollowLink};
use crane_core::RunId;

use super::{Client, Error};

impl Client {
    /// Makes a follow link to a run.
    ///
    /// # Errors
    /// As [`Client::run`]; the server's findings about the options.
    pub async fn follow_link(&self, id: RunId, link: &NewFollowLink) -> Result<FollowLink, Error> {
        let url = self.route(&["runs", &id.to_string(), "follow"]);
        self.read(&self.repeat(self.0.http.post(url).json(link)).await?.body)
    }
}
