//! The text of a model reaches readers at every node.

use crane_models::Wire;
use crane_models::testing::Hold;

use super::*;
use crate::streaming::{check_readers, cut_once};

mod long {
    use super::*;

    #[test]
    #[ignore = "long: the simulation has the short form"]
    fn streams_text_through_nodes_with_a_replicated_store() {
        let hold = Hold::default();
        let provider = cut_once(&hold);
        let (model, seed) = (provider.toml("m", Wire::Anthropic), free_port());
        let nodes = [("a", seed), ("b", free_port())]
            .map(|(name, port)| Node::start(name, port, seed, &model));
        settle(&nodes);
        check_readers(&[&nodes[0].serving, &nodes[1].serving], &hold);
    }

    #[test]
    #[ignore = "long: the simulation has the short form"]
    fn streams_text_through_nodes_that_are_not_the_owner() {
        let hold = Hold::default();
        let provider = cut_once(&hold);
        let nodes = shared::three_with(&provider.toml("m", Wire::Gemini));
        check_readers(
            &nodes.iter().map(|node| &node.serving).collect::<Vec<_>>(),
            &hold,
        );
    }
}
