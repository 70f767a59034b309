//! The files of the web console. `tests/e2e/browser` tests what they do in a browser.

use crate::program::Home;
use crate::program::serving::Serving;

#[test]
fn serves_files_without_a_token_and_with_a_strict_policy() {
    let home = Home::new();
    let node = Serving::with(&home, &[("CRANE__API__TOKENS", "a-token-of-this-test")]);
    assert_eq!(node.get("/runs").status, 401);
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
