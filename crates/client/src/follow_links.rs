//! What a browser gets in place of a token: links that follow one run, and passes that chat with one thread.

use crane_api_types::{ChatPass, FollowLink, NewChatPass, NewFollowLink};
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

    /// Makes a chat pass.
    ///
    /// # Errors
    /// The server is not reached, or has findings about the pass.
    pub async fn chat_pass(&self, pass: &NewChatPass) -> Result<ChatPass, Error> {
        let url = self.route(&["passes"]);
        self.read(&self.repeat(self.0.http.post(url).json(pass)).await?.body)
    }
}
