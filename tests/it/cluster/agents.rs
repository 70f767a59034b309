//! Conversations whose runs are on different nodes.

use crane_models::Wire;
use crane_models::testing::{FakeProvider, Scripted};

use super::*;

mod long {
    use super::*;

    #[test]
    #[ignore = "long: the simulation has the short form"]
    fn a_chat_continues_on_another_node() {
        let provider = FakeProvider::start(|asked| Scripted::text(asked.turn()));
        let (model, seed) = (provider.toml("any", Wire::OpenAi), free_port());
        let nodes = [("a", seed), ("b", free_port())]
            .map(|(name, port)| Node::start(name, port, seed, &model));
        settle(&nodes);
        let (mut last, mut owners) = (Value::Null, std::collections::BTreeSet::new());
        for turn in 0..30 {
            let step = json!({"id": "chat", "tool": "agent", "input": {"prompt": "And?", "continue": last}});
            let run = nodes[turn % 2]
                .serving
                .post("/runs?wait=30s", &json!({"plan": {"steps": [step]}}))
                .json();
            assert_eq!(run["result"]["text"], turn.to_string(), "{run}");
            owners.insert(run["node"].to_string());
            last = json!({"run": run["run_id"], "step": "chat"});
        }
        assert_eq!(owners.len(), 2);
    }
}
