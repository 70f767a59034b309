//! The warning about a PostgreSQL whose failover can lose commits: in the log, in health and in `crane check`.

use rustix::process::{Pid, Signal, kill_process};

use super::postgres::Server;
use super::shared::alone;
use super::*;

/// A program of PostgreSQL that streams from the server.
struct Receiver(Child);

impl Receiver {
    /// Starts it, and waits until the server lists it under this name.
    fn start(server: &Server, name: &str, program: &str, arguments: &str) -> Self {
        let mut command = server.command(program);
        command.args(arguments.split(' ')).current_dir(server.dir());
        let receiver = Self(command.stderr(Stdio::null()).spawn().unwrap());
        let listed =
            format!("SELECT state FROM pg_stat_replication WHERE application_name = '{name}'");
        eventually(name, || server.psql("postgres", &listed) == "streaming");
        receiver
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        // A server ends its own processes on this signal.
        let _ = kill_process(Pid::from_child(&self.0), Signal::INT);
        let _ = self.0.wait();
    }
}

fn set(server: &Server, name: &str, value: &str) {
    let change = format!("ALTER SYSTEM SET {name} = '{value}'; SELECT pg_reload_conf()");
    server.psql("postgres", &change);
    let show = format!("SHOW {name}");
    eventually(name, || server.psql("postgres", &show) == value);
}

/// Waits until health has this warning, or none, and expects the same of `crane check`.
#[track_caller]
fn expect(home: &Home, node: &Serving, url: &str, warning: Option<&str>) {
    let is_expected = |said: &Value| match (said.as_str(), warning) {
        (Some(said), Some(warning)) => said.contains(warning) && said.contains("at-most-once"),
        (said, warning) => said.is_none() && warning.is_none(),
    };
    let status = warning.map_or("healthy", |_| "degraded");
    eventually(warning.unwrap_or("no warning"), || {
        let storage = &node.get("/health").json()["checks"]["storage"];
        storage["status"] == status && is_expected(&storage["detail"])
    });
    let server = format!("http://{}", node.address);
    let checked = home.json(&format!("check -o json --server {server}"));
    assert!(is_expected(&checked["warnings"][0]), "{checked}");
    let ended = home.run(["check", "--store", url]);
    assert_eq!(ended.code, Some(0), "{ended:?}");
    let is_silent = ended.stdout.contains("nothing is wrong");
    assert_eq!(is_silent, warning.is_none(), "{ended:?}");
    assert!(ended.stderr.contains(warning.unwrap_or("")), "{ended:?}");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn local_commits_and_asynchronous_standbys_cause_a_warning() {
    let server = Server::start("-c wal_level=logical");
    // Such a user sees only some columns of pg_stat_replication.
    let owner = "CREATE USER app; CREATE SCHEMA crane AUTHORIZATION app";
    server.psql("postgres", owner);
    let socket = server.dir().display();
    let url = format!("host={socket} user=app dbname=postgres");
    let from = format!("-h {socket} -U crane");
    let mut copy = server.command("pg_basebackup");
    let arguments = format!("{from} -D standby -R -N -c fast");
    copy.args(arguments.split(' ')).current_dir(server.dir());
    assert!(copy.status().unwrap().success());

    // Logical replication does not count as a standby.
    let arguments = format!("{from} -d postgres -S feed --create-slot --start -n -f /dev/null");
    let _feed = Receiver::start(&server, "pg_recvlogical", "pg_recvlogical", &arguments);
    assert_eq!(server.psql("postgres", "SHOW synchronous_commit"), "on");
    let home = Home::new();
    let node = alone(&home, &url);
    expect(&home, &node, &url, None);
    assert!(!node.said().contains("failover"), "{}", node.said());

    let arguments = format!(
        "-D standby -k {socket} -p 5433 -c listen_addresses= -c max_connections=200 -c cluster_name=second"
    );
    let _standby = Receiver::start(&server, "second", "postgres", &arguments);
    expect(&home, &node, &url, Some("are asynchronous"));
    eventually("the log", || node.said().contains("are asynchronous"));

    set(&server, "synchronous_standby_names", "second");
    expect(&home, &node, &url, None);

    node.terminate();
    node.end();
    set(&server, "synchronous_commit", "local");
    let node = alone(&home, &url);
    let said = node.said();
    assert!(said.contains("synchronous_commit = local"), "{said}");
    expect(&home, &node, &url, Some("synchronous_commit = local"));
}
