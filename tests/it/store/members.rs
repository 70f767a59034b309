//! Clusters with a replicated store: nodes are added, removed and lost.

use std::fs::File;

use std::process::{Child, Stdio};

use serde_json::{Value, json};

use super::{complete_run, crane, has_run};
use crate::program::Home;
use crate::program::process::eventually;

/// A node whose `crane.toml` is in its own directory. Its process is not awaited, since it may wait
/// for its cluster.
struct Node {
    home: Home,
    /// Its `cluster.listen`.
    address: String,
    url: String,
    process: Option<Child>,
}

fn free_address() -> String {
    format!("127.0.0.1:{}", crate::cluster::free_port())
}

impl Node {
    fn new(name: &str, address: &str, seeds: &[String]) -> Self {
        let (home, api) = (Home::new(), free_address());
        let config = format!(
            "[node]\nname = {name:?}\ndrain_timeout = \"2s\"\n[api]\nlisten = {api:?}\n\
             [cluster]\nlisten = {address:?}\nseeds = {seeds:?}\n"
        );
        home.file("crane.toml", config);
        let mut node = Self {
            home,
            address: address.to_owned(),
            url: format!("http://{api}"),
            process: None,
        };
        node.start("serve");
        node
    }

    fn start(&mut self, line: &str) {
        let mut command = self.home.command(line.split_whitespace());
        let log = File::create(self.home.path("log")).unwrap();
        self.process = Some(command.stdout(Stdio::null()).stderr(log).spawn().unwrap());
    }

    fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }

    #[track_caller]
    fn wait_for_exit(&mut self) {
        let process = self.process.as_mut().unwrap();
        eventually("the node exits", || process.try_wait().unwrap().is_some());
    }

    fn server(&self) -> String {
        format!("--server {}", self.url)
    }

    /// The cluster as it sees it; null while it does not serve.
    fn cluster(&self) -> Value {
        let line = format!("cluster status -o json {}", self.server());
        serde_json::from_str(&self.home.crane(&line).stdout).unwrap_or_default()
    }

    #[track_caller]
    fn wait_for_voters(&self, count: usize) {
        eventually("all are voters, and own the shards", || {
            let cluster = self.cluster();
            let members = cluster["replication"]["members"].as_array();
            let is_ready = |one: &Value| one["voter"] == true && one["reachable"] == true;
            members.is_some_and(|all| all.len() == count && all.iter().all(is_ready))
                && cluster["unowned"] == 0
        });
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            let log = std::fs::read_to_string(self.home.path("log")).unwrap_or_default();
            eprintln!("log of the node at {}:\n{log}", self.address);
        }
    }
}

/// The first line of `text` that is a command and begins with `start`, without the word `crane`.
#[track_caller]
fn printed<'a>(text: &'a str, start: &str) -> &'a str {
    let mut lines = text.lines().map(str::trim);
    let line = lines.find(|line| line.starts_with(start));
    let line = line.unwrap_or_else(|| panic!("`{start}` is missing in: {text}"));
    line.trim_start_matches("crane ")
}

#[test]
#[ignore = "slow"]
fn adds_a_waiting_node_and_removes_it() {
    let a = Node::new("a", &free_address(), &[]);
    a.wait_for_voters(1);
    let (home, server) = (&a.home, a.server());
    let id = complete_run(home, &server);
    // Its only seed never responds, so it waits.
    let mut b = Node::new("b", &free_address(), &[free_address()]);
    eventually("b listens", || {
        std::net::TcpStream::connect(&b.address).is_ok()
    });
    let added = crane(home, &format!("cluster add {} {server}", b.address), 0);
    assert_eq!(
        added.stdout,
        "node b is a voter; the cluster has 2 voters\n"
    );
    assert!(added.stderr.contains("two voters"), "{added:?}");
    b.wait_for_voters(2);
    has_run(home, &id, &b.server());
    let status = crane(home, &format!("cluster status {server}"), 0).stdout;
    assert!(status.contains("replication: leader a"), "{status}");
    assert!(
        status.contains("follower") && status.contains("two voters"),
        "{status}"
    );

    crane(home, &format!("cluster add {} {server}", b.url), 2);
    crane(home, &format!("cluster add {} {server}", free_address()), 1);
    let unknown = crane(home, &format!("cluster remove x {server}"), 1);
    assert!(unknown.stderr.contains("unknown node x"), "{unknown:?}");
    let unknown = crane(home, &format!("node remove x {server}"), 1);
    assert!(unknown.stderr.contains("unknown node x"), "{unknown:?}");
    crane(home, &format!("cluster remove b {server}"), 0);
    b.wait_for_exit();
    a.wait_for_voters(1);
    crane(home, &format!("cluster remove a {server}"), 1);
    complete_run(home, &server);
}

#[test]
#[ignore = "slow"]
fn restores_the_backup_of_a_cluster_on_a_single_node() {
    let mut a = Node::new("a", &free_address(), &[]);
    a.wait_for_voters(1);
    let id = complete_run(&a.home, &a.server());
    crane(&a.home, "store backup saved", 0);
    crane(&a.home, &format!("node drain {}", a.server()), 0);
    a.wait_for_exit();
    let stopped = crane(&a.home, "store backup stopped", 0);
    assert!(stopped.stderr.contains("may lack"), "{stopped:?}");
    for name in ["saved", "stopped"] {
        let other = Home::new();
        let backup = a.home.path(name);
        crane(
            &other,
            &format!("store restore {} --data d", backup.display()),
            0,
        );
        has_run(&other, &id, "--data d");
    }
}

#[test]
#[ignore = "slow"]
fn the_printed_commands_recover_from_the_loss_of_two_nodes() {
    let seeds = [free_address(), free_address(), free_address()];
    let node = |name, index: usize| Node::new(name, &seeds[index], &seeds);
    let (mut a, mut b, mut c) = (node("a", 0), node("b", 1), node("c", 2));
    c.wait_for_voters(3);
    let id = complete_run(&c.home, &c.server());
    has_run(&c.home, &id, &c.server());
    a.kill();
    eventually("the health of c names the lost voter", || {
        let health = c.home.crane(&format!("health {}", c.server()));
        (health.stdout + &health.stderr).contains("Only 2 of 3 voters")
    });
    crane(&a.home, "check", 0);
    let segment = a.home.path("crane-data/replica/000000000001.log");
    let file = std::fs::OpenOptions::new()
        .write(true)
        .open(segment)
        .unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, b"damage", 50).unwrap();
    let findings = crane(&a.home, "check", 1).stdout;
    assert!(findings.contains("000000000001.log"), "{findings}");
    b.kill();
    eventually("c misses the majority and the others", || {
        let cluster = c.cluster();
        let members = cluster["members"].as_array().unwrap().iter();
        cluster["replication"]["leader"] == json!(null)
            && members.filter(|one| one["state"] != "down").count() == 1
    });
    let in_use = crane(&c.home, "store recover --accept-loss", 1);
    assert!(in_use.stderr.contains("stop that node"), "{in_use:?}");

    let status = crane(&c.home, &format!("cluster status {}", c.server()), 0).stdout;
    assert!(status.contains("even acknowledged runs"), "{status}");
    crane(&c.home, printed(&status, "crane node drain"), 0);
    c.wait_for_exit();
    let preview = crane(&c.home, printed(&status, "crane store recover"), 2).stdout;
    assert!(preview.starts_with("node c: term "), "{preview}");
    assert!(preview.contains("members: a, b, c"), "{preview}");
    let steps = crane(&c.home, printed(&preview, "crane store recover"), 0).stdout;
    assert!(steps.contains("effects may repeat"), "{steps}");
    c.start(printed(&steps, "crane serve"));
    c.wait_for_voters(1);
    for other in [&mut a, &mut b] {
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", printed(&steps, "mv ")]);
        assert!(
            shell
                .current_dir(other.home.path(""))
                .status()
                .unwrap()
                .success()
        );
        other.start("serve");
    }
    crane(
        &c.home,
        &printed(&steps, "crane cluster").replace("URL", &c.url),
        0,
    );

    for node in [&a, &b, &c] {
        node.wait_for_voters(3);
        has_run(&node.home, &id, &node.server());
    }
    complete_run(&a.home, &a.server());
}
