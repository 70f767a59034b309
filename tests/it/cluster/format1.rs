//! Clusters of the first release, upgraded by the steps of `docs/upgrade.md`.

use std::process::Command;

use super::postgres::Server;
use super::replicated::Ports;
use super::*;
use crate::program::repository;
use crate::upgrade::format1::{RETENTION, assert_whole, kept};

fn serve(home: &Home, arguments: &[&str]) -> Serving {
    let mut command = home.command(["serve"].into_iter().chain(arguments.iter().copied()));
    command.envs([RETENTION]);
    Serving::spawn(home, command)
}

/// Starts nodes at the same time, each with the `crane.toml` in its home, and waits until they own all shards.
fn start_all<const N: usize>(homes: [(&'static str, Home); N]) -> [Node; N] {
    let start = |(name, home)| Node {
        name,
        serving: serve(&home, &["--config", "crane.toml"]),
        home,
    };
    let nodes = thread::scope(|scope| {
        let starting = homes.map(|home| scope.spawn(move || start(home)));
        starting.map(|node| node.join().unwrap())
    });
    settle(&nodes);
    nodes
}

#[test]
#[ignore = "slow"]
fn nodes_that_kept_their_own_runs_become_a_replicated_cluster() {
    let (ports, homes) = (Ports::new(), ["a", "b", "c"].map(|name| (name, kept())));
    for (name, home) in &homes {
        let (data, generation) = (home.path("crane-data"), home.path("crane-data/generation"));
        std::fs::write(&generation, "1\n").unwrap();
        let (code, printed) = Waiting::start(home, &ports.config(name, home)).end();
        assert!(code == Some(1) && printed.contains("rm "), "{printed}");
        match *name {
            "b" => std::fs::remove_file(generation).unwrap(),
            _ => std::fs::rename(data, home.path("crane-data.old")).unwrap(),
        }
    }
    let alone = Home::new();
    let aside = homes[0].1.path("crane-data.old");
    let single = serve(
        &alone,
        &["--listen", "127.0.0.1:0", "--data", aside.to_str().unwrap()],
    );
    let nodes = start_all(homes);
    assert_whole(&nodes[2].serving, "format-1");
    assert_whole(&single, "format-1");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn nodes_that_start_together_migrate_their_database() {
    let server = Server::shared();
    let database = server.database();
    let dump = repository("tests/stores/format-1-postgresql.sql.gz");
    let sql = Command::new("gzip").arg("-dc").arg(dump).output().unwrap();
    server.restore(&database, &sql.stdout);
    server.psql(
        &database,
        "UPDATE crane.nodes SET lease_until = now() + interval '1 s'",
    );
    let (store, ports) = (
        shared::store_in(server, &database),
        [free_port(), free_port()],
    );
    let nodes = start_all([("a", ports[0]), ("b", ports[1])].map(|(name, port)| {
        let home = Home::new();
        Node::config(&home, name, [port, ports[0]], &store, "");
        (name, home)
    }));
    assert_whole(&nodes[1].serving, "format-1-postgresql");
    let checked = nodes[0].home.crane("check --config crane.toml");
    assert_eq!(checked.code, Some(0), "{checked:?}");
}
