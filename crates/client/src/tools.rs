//! Tools of a server.

use crane_api_types::{Breaker, BreakerOrder, OrderedState, Tool, ToolDeclaration, ToolTrial};
use serde_json::Value;

use super::{Client, Error};

impl Client {
    /// The tools, by name.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn tools(&self) -> Result<Vec<Tool>, Error> {
        self.get(self.route(&["tools"])).await
    }

    /// A tool.
    ///
    /// # Errors
    /// As [`Client::run`]; `tool_not_found` for an unknown tool.
    pub async fn tool(&self, name: &str) -> Result<Tool, Error> {
        self.get(self.route(&["tools", name])).await
    }

    /// The tools as the server has sent them, with the members that [`Tool`] lacks.
    ///
    /// # Errors
    /// As [`Client::tools`].
    #[doc(hidden)]
    pub async fn tools_json(&self) -> Result<Value, Error> {
        self.get(self.route(&["tools"])).await
    }

    /// A tool, and its JSON with the members that [`Tool`] lacks.
    ///
    /// # Errors
    /// As [`Client::tool`].
    #[doc(hidden)]
    pub async fn tool_with_json(&self, name: &str) -> Result<(Tool, Value), Error> {
        let request = self.0.http.get(self.route(&["tools", name]));
        let answer = self.repeat(request).await?;
        Ok((self.read(&answer.body)?, self.read(&answer.body)?))
    }

    /// Declares a tool, as its worker would.
    ///
    /// # Errors
    /// As [`Client::run`]; the declaration is invalid, or the name is that of a built-in tool.
    pub async fn declare_tool(&self, name: &str, tool: &ToolDeclaration) -> Result<Tool, Error> {
        let request = self.0.http.put(self.route(&["tools", name])).json(tool);
        self.read(&self.repeat(request).await?.body)
    }

    /// Calls a tool once, outside any run. The call is not repeated when its response was lost.
    ///
    /// # Errors
    /// As [`Client::tool`].
    pub async fn try_tool(&self, name: &str, input: &Value) -> Result<ToolTrial, Error> {
        let url = self.route(&["tools", name, "test"]);
        let answer = self.once(self.0.http.post(url).json(input)).await?;
        self.read(&answer.body)
    }

    /// Forces a tool's breaker open or closed, or lets it follow its own rules again.
    ///
    /// # Errors
    /// As [`Client::tool`].
    pub async fn force_breaker(&self, name: &str, state: OrderedState) -> Result<Breaker, Error> {
        let url = self.route(&["tools", name, "breaker"]);
        let request = self.0.http.post(url).json(&BreakerOrder { state });
        let answer = self.repeat(request).await?;
        self.read(&answer.body)
    }
}
