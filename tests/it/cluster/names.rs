//! Names of nodes with a replicated store: each belongs to a single living node.

use super::*;

#[test]
#[ignore = "slow"]
fn the_name_of_a_living_node_is_refused_and_of_a_killed_one_not() {
    let ports = [free_port(), free_port()];
    let nodes = [("a", ports[0]), ("b", ports[1])]
        .map(|(name, port)| Node::start(name, port, ports[0], ""));
    settle(&nodes);
    // By way of another node, and at the very node whose name it is.
    for seed in ports {
        let home = Home::new();
        let file = Node::config(&home, "b", [free_port(), seed], "", "");
        Waiting::start(&home, &file).prints("node.name");
        replicated::run_on_each(&nodes);
    }
    let [a, b] = nodes;
    b.serving.kill();
    let serving = Node::serve(&b.home, "b", ports[1], ports[0], "");
    settle(&[a, Node { serving, ..b }]);
}
