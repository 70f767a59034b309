//! The text of a model reaches readers at every node.

use crane_models::Wire;
use crane_models::testing::Hold;

use super::*;
use crate::streaming::{check_readers, cut_once};

#[test]
fn streams_text_through_a_node_that_is_not_the_home() {
    let hold = Hold::default();
    let provider = cut_once(&hold);
    let (model, seed) = (provider.toml("m", Wire::Anthropic), free_port());
    let (a, b) = (
        Node::start("a", seed, seed, &model),
        Node::start("b", free_port(), seed, &model),
    );
    eventually("both are connected", || {
        a.company() == 1 && b.company() == 1
    });
    check_readers(&[&a.serving, &b.serving], &hold);
}

#[test]
fn streams_text_through_nodes_that_are_not_the_owner() {
    let hold = Hold::default();
    let provider = cut_once(&hold);
    if let Some(nodes) = shared::three_with(&provider.toml("m", Wire::Gemini)) {
        check_readers(
            &nodes.iter().map(|node| &node.serving).collect::<Vec<_>>(),
            &hold,
        );
    }
}
