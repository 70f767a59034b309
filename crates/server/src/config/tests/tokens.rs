//! Tokens with a name and a role.

use crane_api_types::Role;

use super::*;
use crate::token::{Caller, TokenHash};

fn hash(token: &str) -> String {
    TokenHash::of(token.as_bytes()).line()
}

/// A file with two tokens, `one` and `two`.
fn table() -> String {
    let (one, two) = (hash("one"), hash("two"));
    format!(
        "[api.tokens.ci]\nhash = \"{one}\"\nrole = \"submit\"\n\
         [api.tokens.orders]\nhash = \"{two}\"\nrole = \"work\"\ntools = [\"charge\"]\n\
         [limits]\nsteps = 5\n"
    )
}

#[test]
fn a_table_gives_each_token_a_name_and_a_role() {
    let loaded = read(&table(), &[], &[]).unwrap();
    assert!(loaded.warnings.is_empty(), "{:?}", loaded.warnings);
    let tokens = &loaded.config.api.tokens;
    let ci = tokens.admit(b"one").unwrap();
    assert_eq!((ci.name.as_deref(), ci.role), (Some("ci"), Role::Submit));
    assert_eq!(ci.tools, None);
    let orders = tokens.admit(b"two").unwrap();
    assert_eq!(orders.role, Role::Work);
    assert_eq!(orders.tools.as_deref().map(<[_]>::len), Some(1));
    assert_eq!(tokens.admit(b"three"), None);
    for role in Role::ALL {
        let text = table().replace("\"submit\"", &format!("\"{}\"", role.as_str()));
        let config = read(&text, &[], &[]).unwrap().config;
        assert_eq!(config.api.tokens.admit(b"one").unwrap().role, role);
    }
}

#[test]
fn a_token_may_have_several_roles() {
    let with = |roles: &str| table().replace("\"work\"", roles);
    for (roles, widest, also_works) in [
        (r#"["work"]"#, Role::Work, false),
        (r#"["work", "submit"]"#, Role::Submit, true),
        (
            r#"["read", "operate", "work", "work"]"#,
            Role::Operate,
            true,
        ),
    ] {
        let tokens = read(&with(roles), &[], &[]).unwrap().config.api.tokens;
        let known = tokens.find(b"two").unwrap();
        assert_eq!(known.caller.role, widest.into());
        assert_eq!(known.caller.roles.also_works, also_works);
    }
    let variable = [("CRANE__API__TOKENS__CI__ROLE", "work,submit")];
    let loaded = read(&table(), &variable, &[]).unwrap();
    let known = loaded.config.api.tokens.find(b"one").unwrap();
    assert!(known.caller.roles.also_works);
    assert!(loaded.text().contains(r#"role = ["work", "submit"]"#));
    for (roles, problem) in [
        ("[]", "names no role"),
        (r#"["work", "root"]"#, "invalid role \\\"root"),
        (r#"["read", "submit"]"#, "has no effect"),
        (r#"["work", "admin"]"#, "admin may serve every tool"),
    ] {
        let error = format!("{:?}", read(&with(roles), &[], &[]).unwrap_err());
        assert!(error.contains(problem), "{error}");
    }
}

#[test]
fn a_table_of_tokens_is_shown_without_hashes() {
    let loaded = read(&table(), &[], &[]).unwrap();
    let shown = loaded.text();
    assert!(
        shown.contains("\n[api.tokens.ci]\nhash = \"***\""),
        "{shown}"
    );
    assert!(shown.contains("\ntools = [\"charge\"]"), "{shown}");
    assert!(!shown.contains("blake3"), "{shown}");
    assert!(File::parse("shown".into(), &shown).is_ok(), "{shown}");
    let tokens = &loaded.json()["api"]["tokens"];
    assert_eq!(tokens["ci"]["hash"]["value"], json!("***"));
    let role = json!({ "value": "submit", "origin": "crane.toml:3" });
    assert_eq!(tokens["ci"]["role"], role);
}

#[test]
fn the_environment_replaces_the_table_or_a_part_of_it() {
    let list = [("CRANE__API__TOKENS", "three,four")];
    let tokens = read(&table(), &list, &[]).unwrap().config.api.tokens;
    assert_eq!(tokens.len(), 2);
    assert_eq!(tokens.admit(b"three"), Some(&Caller::admin()));
    assert_eq!(tokens.admit(b"one"), None);
    let part = [("CRANE__API__TOKENS__CI__ROLE", "read")];
    let tokens = read(&table(), &part, &[]).unwrap().config.api.tokens;
    assert_eq!(tokens.admit(b"one").unwrap().role, Role::Read);
}

/// Lines of a file, the start of its only error, and a part of its text. `HASH` is a valid hash.
const REFUSED: &[(&str, &str, &str)] = &[
    (
        "[api.tokens]\nci = \"s3cret\"",
        "crane.toml:1: a token needs a section",
        "write [api.tokens.NAME] with hash and role",
    ),
    (
        "[api.tokens.ci]\nrole = \"read\"",
        "crane.toml:1: api.tokens.ci: missing hash",
        "`crane config token`",
    ),
    (
        "[api.tokens.ci]\nhash = \"HASH\"",
        "crane.toml:1: api.tokens.ci: missing role",
        "read, submit, operate, work, admin",
    ),
    (
        "[api.tokens.ci]\nhash = \"HASH\"\nrole = \"approve\"",
        "crane.toml:1: api.tokens.ci: the role approve sees only",
        "add groups",
    ),
    (
        "[api.tokens.ci]\nhash = \"s3cret\"\nrole = \"read\"",
        "crane.toml:2: api.tokens.ci.hash: must be blake3:",
        "--stdin",
    ),
    (
        "[api.tokens.ci]\nhash = \"HASH\"\nrole = \"root\"",
        "crane.toml:3: api.tokens.ci.role: invalid role \"root\"",
        "read, submit, operate, work, admin",
    ),
    (
        "[api.tokens.ci]\nhash = \"HASH\"\nrole = \"read\"\ntools = [\"charge\"]",
        "crane.toml:4: api.tokens.ci.tools: has no effect",
        "role = \"work\"",
    ),
    (
        "[api.tokens.ci]\nhash = \"HASH\"\nrole = \"work\"\ntools = []",
        "crane.toml:4: api.tokens.ci.tools: must have at least one",
        "leave it out",
    ),
    (
        "[api.tokens.ci]\nhash = \"HASH\"\nrole = \"read\"\nrolle = \"read\"",
        "crane.toml:4: unknown setting \"api.tokens.ci.rolle\"",
        "did you mean \"api.tokens.ci.role\"?",
    ),
    (
        "[api.tokens.\"a b\"]\nhash = \"HASH\"\nrole = \"read\"",
        "crane.toml:1: api.tokens.a b: invalid name",
        "letters, digits",
    ),
    (
        "[api.tokens.a]\nhash = \"HASH\"\nrole = \"read\"\n\
         [api.tokens.b]\nhash = \"HASH\"\nrole = \"admin\"",
        "crane.toml:5: api.tokens.b.hash",
        "another token",
    ),
    (
        "[api]\ninsecure_no_auth = true\n[api.tokens.a]\nhash = \"HASH\"\nrole = \"read\"",
        "crane.toml:2: api.insecure_no_auth",
        "has no effect together with api.tokens",
    ),
];

#[test]
fn a_bad_table_of_tokens_is_refused_with_its_line() {
    for (text, place, problem) in REFUSED {
        let refused = read(&text.replace("HASH", &hash("t")), &[], &[]).unwrap_err();
        let text = refused.to_string();
        assert_eq!(refused.findings.len(), 1, "{text}");
        assert!(text.starts_with(place), "{place}: {text}");
        assert!(text.contains(problem), "{problem}: {text}");
        assert!(!text.contains("s3cret"), "{text}");
    }
}

#[test]
fn all_errors_of_a_table_of_tokens_are_reported_together() {
    let text =
        "[api.tokens.a]\nhash = \"x\"\nrole = 3\n[api.tokens.b]\n[api.tokens.c]\nrole = \"x\"\n";
    let refused = read(text, &[], &[]).unwrap_err().to_string();
    let expected = [
        "crane.toml:2: api.tokens.a.hash: ",
        "crane.toml:3: api.tokens.a.role: ",
        "crane.toml:4: api.tokens.b: missing hash",
        "crane.toml:4: api.tokens.b: missing role",
        "crane.toml:5: api.tokens.c: missing hash",
        "crane.toml:6: api.tokens.c.role: ",
    ];
    let lines: Vec<&str> = refused.lines().collect();
    assert_eq!(lines.len(), expected.len(), "{refused}");
    for (line, start) in lines.iter().zip(expected) {
        assert!(line.starts_with(start), "{line} / {start}");
    }
}
