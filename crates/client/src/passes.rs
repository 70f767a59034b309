//! Passes with which a page chats with one thread without a token.

use crane_api_types::{ChatPass, NewChatPass};

use super::{Client, Error};

impl Client {
    /// Makes a chat pass.
    ///
    /// # Errors
    /// The server is not reached, or has findings about the pass.
    pub async fn chat_pass(&self, pass: &NewChatPass) -> Result<ChatPass, Error> {
        let url = self.route(&["passes"]);
        self.read(&self.repeat(self.0.http.post(url).json(pass)).await?.body)
    }
}
