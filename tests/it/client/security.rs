//! Servers with tokens and certificates.

use rcgen::{CertifiedKey, generate_simple_self_signed};
use serde_json::json;

use super::Node;
use crate::program::terminal::Terminal;
use crate::program::{Ended, Home};

const TOKEN: &str = "open-sesame-4711";

/// A node with a token and a certificate; the token is in the file `token`, the certificate in
/// `cert.pem`.
fn secure(home: &Home) -> Node {
    let CertifiedKey { cert, signing_key } =
        generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    home.file("cert.pem", cert.pem());
    home.file("key.pem", signing_key.serialize_pem());
    home.file("token", format!("{TOKEN}\n"));
    let config =
        format!("[api]\ntokens = [\"{TOKEN}\"]\ntls_cert = \"cert.pem\"\ntls_key = \"key.pem\"\n");
    home.file("server.toml", config);
    Node::spawn(
        home,
        &["--config", "server.toml", "--listen", "127.0.0.1:0"],
    )
}

#[test]
fn a_secured_server_is_used_like_any_other() {
    let home = Home::new();
    let node = secure(&home);
    // The certificate is for the name and not for the address.
    let url = node.url.replace("127.0.0.1", "localhost");
    let options = format!("--server {url} --ca-cert cert.pem --token-file token");
    let plan = home.file("p.yaml", "steps: [{id: a, tool: echo, input: {v: 1}}]");
    let ran = home.crane(&format!("run {plan} {options}"));
    assert_eq!((ran.code, ran.stdout.contains("\"v\": 1")), (Some(0), true));
    assert!(ran.stderr.contains("a: completed"), "{ran:?}");
    let bench = home.json(&format!(
        "bench --shape diamond --runs 20 --concurrency 2 -o json {options}"
    ));
    assert_eq!((&bench["runs"], &bench["errors"]), (&json!(20), &json!(0)));
    assert!(
        bench["rss_bytes"].as_u64().unwrap() > 1 << 20,
        "the node reports how much memory it uses: {bench}"
    );

    let mut command = home.command(["runs", "list", "-o", "ids", "--ca-cert", "cert.pem"]);
    command.env("CRANE_SERVER", &url).env("CRANE_TOKEN", TOKEN);
    let listed = crate::program::end(assert_cmd::Command::from_std(command));
    assert_eq!(listed.code, Some(0), "{listed:?}");
    assert_eq!(listed.stdout.lines().count(), 20, "a page of them");
}

#[test]
#[ignore = "slow"]
fn reports_why_access_failed_and_never_prints_the_token() {
    let home = Home::new();
    let node = secure(&home);
    let url = node.url.replace("127.0.0.1", "localhost");
    home.file("wrong", "close-sesame");
    let refused = |options: &str| -> Ended {
        let ended = home.crane(&format!("runs list --log trace {options}"));
        assert_eq!(ended.code, Some(1), "{ended:?}");
        assert!(!ended.stderr.contains("sesame"), "{}", ended.stderr);
        ended
    };
    let ended = refused(&format!("--server {url} --ca-cert cert.pem"));
    assert!(ended.stderr.contains("CRANE_TOKEN"), "{ended:?}");
    let ended = refused(&format!(
        "--server {url} --ca-cert cert.pem --token-file wrong"
    ));
    assert!(ended.stderr.contains("401"), "{ended:?}");
    let by_address = &node.url;
    let ended = refused(&format!(
        "--server {by_address} --ca-cert cert.pem --token-file token"
    ));
    assert!(ended.stderr.contains("is not trusted"), "{ended:?}");
    let plain = url.replace("https://", "http://");
    let ended = refused(&format!("--server {plain} --token-file token"));
    assert!(ended.stderr.contains("https"), "{ended:?}");
}

/// A node whose only token has this role, and the options that lead to it.
fn node_with_role(home: &Home, role: &str) -> (Node, String) {
    let made = home.json("config token -o json");
    home.file("token", made["token"].as_str().unwrap());
    let table = format!(
        "[api.tokens.dashboard]\nhash = {}\nrole = \"{role}\"\n",
        made["hash"]
    );
    home.file("server.toml", table);
    let node = Node::spawn(
        home,
        &["--config", "server.toml", "--listen", "127.0.0.1:0"],
    );
    let options = format!("--server {} --token-file token", node.url);
    (node, options)
}

#[test]
fn prints_the_command_when_the_token_may_not_approve() {
    let home = Home::new();
    let (_node, options) = node_with_role(&home, "submit");
    home.file("p.yaml", "steps: [{id: pay, wait: {approval: 'Pay?'}}]");
    let line = format!("run p.yaml {options}");
    let (terminal, mut child) = Terminal::start(home.command(line.split_whitespace()));
    terminal.wait_for("pay asks: Pay?");
    terminal.wait_for("crane runs approve");
    child.kill().unwrap();
    child.wait().unwrap();
}

#[test]
fn reports_which_role_a_command_needs() {
    let home = Home::new();
    let (_node, options) = node_with_role(&home, "read");
    let listed = home.crane(&format!("runs list {options}"));
    assert_eq!(listed.code, Some(0), "{listed:?}");
    let ended = home.crane(&format!("run --prompt sing {options}"));
    assert_eq!(ended.code, Some(1), "{ended:?}");
    let reason =
        "this request needs the role submit, and the token \"dashboard\" has the role read";
    assert!(ended.stderr.contains(reason), "{ended:?}");
}
