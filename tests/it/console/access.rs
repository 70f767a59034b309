//! Files need no token, data does, and a role sees only its own buttons.

use super::*;

/// Settings with a token `ROLE-secret` for each of two roles.
fn tokens() -> String {
    let home = Home::new();
    let token = |role: &str| {
        let mut command = assert_cmd::Command::from(home.command(["config", "token", "--stdin"]));
        command.write_stdin(format!("{role}-secret"));
        let printed = crate::program::end(command).stdout;
        let hash = &printed[printed.find("blake3:").unwrap()..][.."blake3:".len() + 64];
        format!("[api.tokens.may-{role}]\nhash = \"{hash}\"\nrole = \"{role}\"\n")
    };
    ["read", "operate"].map(token).concat()
}

#[test]
fn serves_files_without_a_token_and_with_a_strict_policy() {
    let home = Home::new();
    home.file("crane.toml", tokens());
    let node = Serving::start(&home);
    for (path, media_type) in [
        ("/", "text/html"),
        ("/console/js/pages/run.js", "text/javascript"),
    ] {
        let file = node.ask("GET", path, "", b"");
        assert_eq!(file.status, 200);
        assert!(file.header("content-type").starts_with(media_type));
        let policy = file.header("content-security-policy");
        assert!(policy.starts_with("default-src 'none'") && !policy.contains("unsafe"));
        let status = |tag: &str| {
            node.ask("GET", path, &format!("if-none-match: {tag}\r\n"), b"")
                .status
        };
        assert_eq!(
            (status(file.header("etag")), status("W/\"older\"")),
            (304, 200)
        );
    }
    assert_eq!(
        node.ask("GET", "/console/../api/v1/runs", "", b"").status,
        404
    );
}

#[test]
#[ignore = "needs Chromium"]
fn asks_for_a_token_and_offers_what_its_role_allows() {
    let console = Console::start(&tokens());
    let plan = json!({"plan": {"steps": approval("Pay?")}});
    console
        .node
        .post_with("/runs", "authorization: Bearer operate-secret\r\n", &plan);
    let sign_in = |token: &str| {
        console.fill("[type=password]", token);
        console.press("\n");
    };
    console.visit("/waiting");
    sign_in("wrong");
    console.see("[role=alert]", "does not know this token");
    sign_in("read-secret");
    console.see("article", "the role operate");
    assert!(!console.has("button", "Approve") && !console.has("a", "New run"));

    console.click("button", "Sign out");
    sign_in("operate-secret");
    console.click("button", "Approve");
    console.see("article", "Approved by may-operate");
    assert_eq!(
        console.run("return document.cookie + localStorage.length + location.hash"),
        "0#/waiting"
    );
    console.assert_no_errors();
}
