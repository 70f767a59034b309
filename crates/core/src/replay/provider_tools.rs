//! Recognizes the tools that a provider executes itself, such as its web search or its client for MCP servers. A replay
//! cannot answer those from a record.

use serde_json::Value;

use crate::json::Json;

/// The prefixes of the tool types that the client executes. A tool of any other type counts as the provider's.
const OF_CLIENT: [&str; 9] = [
    "function",
    "custom",
    "namespace",
    "apply_patch",
    "local_shell",
    "bash_",
    "computer",
    "memory_",
    "text_editor_",
];
/// The members of a request that switch a provider's tools on.
const SWITCHES: [&str; 4] = [
    "mcp_servers",
    "plugins",
    "search_parameters",
    "web_search_options",
];

/// Why a model request cannot be replayed, if it uses a tool that the provider executes. `head` is the request without
/// its messages.
pub(crate) fn provider_tool(head: &Json) -> Option<String> {
    let head = head.to_value();
    let is_on = |name: &&str| !head[*name].is_null() && head[*name] != Value::Array(Vec::new());
    let mut tools = head["tools"].as_array().into_iter().flatten();
    let name = SWITCHES
        .into_iter()
        .find(is_on)
        .or_else(|| tools.find_map(of_provider))?;
    Some(format!(
        "the request has the tool {name:.100}, which the provider executes, so no record can answer for it"
    ))
}

fn of_provider(tool: &Value) -> Option<&str> {
    match tool["type"].as_str() {
        Some(kind) => (!OF_CLIENT.iter().any(|own| kind.starts_with(own))).then_some(kind),
        None if tool.get("name").is_some() => None,
        // Gemini names each kind of tool by a member.
        None => {
            let mut members = tool
                .as_object()?
                .iter()
                .filter(|(_, value)| !value.is_null());
            let (name, _) = members.find(|(name, _)| !name.starts_with("function"))?;
            Some(name)
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn tells_the_tools_of_providers_from_those_of_clients() {
        let found = |head| provider_tool(&Json::from_value(&head));
        for own in [
            json!({}),
            json!({"tools": [{"type": "function", "function": {"name": "web_search"}}], "plugins": []}),
            json!({"tools": [{"name": "search", "input_schema": {}}, {"type": "bash_20250124", "name": "bash"}]}),
            json!({"tools": [{"functionDeclarations": [], "googleSearch": null}]}),
        ] {
            assert_eq!(found(own), None);
        }
        for (head, name) in [
            (
                json!({"tools": [{"type": "function"}, {"type": "mcp"}]}),
                "mcp",
            ),
            (
                json!({"tools": [{"type": "web_fetch_20250910", "name": "web_fetch"}]}),
                "web_fetch",
            ),
            (json!({"tools": [{"googleSearch": {}}]}), "googleSearch"),
            (json!({"web_search_options": {}}), "web_search_options"),
        ] {
            assert!(
                found(head).is_some_and(|text| text.contains(name)),
                "{name}"
            );
        }
    }
}
