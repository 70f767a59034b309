//! Files as editors, shells and other programs write them.

use serde_json::json;

use crate::program::serving::Serving;
use crate::program::targets::on_both;
use crate::program::{Home, Server, end};

/// What `>` of Windows PowerShell makes of a text.
fn utf16(text: &str) -> Vec<u8> {
    let text = format!("\u{feff}{}\r\n", text.replace('\n', "\r\n"));
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

const ECHO: &str = "input: {n: x}\nsteps: [{id: a, tool: echo, input: {n: '${input.n}'}}]";

#[test]
fn reads_plans_inputs_and_the_configuration_in_utf16() {
    let home = Home::new();
    home.file("crane.toml", utf16("[node]\ndata = 'dätä'"));
    home.file("p.yaml", utf16(ECHO));
    home.file("in.json", utf16(r#"{"n": "grüß 😀"}"#));
    let run = home.json("run p.yaml --input-file in.json -o json");
    assert_eq!(run["result"], json!({ "n": "grüß 😀" }));
    assert!(home.path("dätä").is_dir());
    home.file("p.yaml", &utf16(ECHO)[..9]);
    let ended = home.crane("plan check p.yaml");
    assert!(
        ended.stderr.contains("damaged UTF-16; save it as UTF-8"),
        "{ended:?}"
    );
}

#[test]
fn reads_half_an_emoji_in_an_input() {
    on_both(|home| {
        home.file("p.yaml", ECHO);
        home.file("in.json", r#"{"n": "ok\ud83d"}"#);
        for input in ["--input-file in.json", r#"--input n="ok\ud83d""#] {
            let run = home.json(&format!("run p.yaml {input} -o json"));
            assert_eq!(run["result"], json!({ "n": "ok\u{fffd}" }));
        }
    });
}

#[test]
fn reads_a_token_in_utf16_or_behind_a_mark() {
    let (home, token) = (Home::new(), "0123456789abcdef0123456789abcdef");
    let hash = format!("blake3:{}", blake3::hash(token.as_bytes()));
    home.file("crane.toml", format!("api.tokens = ['{hash}']"));
    let node = Serving::start(&home);
    for bytes in [utf16(token), format!("\u{feff}{token}\n").into_bytes()] {
        home.file("token", &bytes);
        let listed = home.crane(&format!(
            "runs list --server http://{} --token-file token",
            node.address
        ));
        assert_eq!(listed.code, Some(0), "{listed:?}");
        let mut command =
            assert_cmd::Command::from_std(home.command(["config", "token", "--stdin"]));
        command.write_stdin(bytes);
        assert!(end(command).stdout.contains(&hash));
    }
}

#[test]
fn reads_certificates_and_keys_in_utf16_or_behind_a_mark() {
    let home = Home::new();
    let signed = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    home.file("cert.pem", format!("\u{feff}{}", signed.cert.pem()));
    home.file("key.pem", utf16(&signed.signing_key.serialize_pem()));
    home.file(
        "crane.toml",
        "[api]\ntls_cert = 'cert.pem'\ntls_key = 'key.pem'",
    );
    let checked = home.crane("config check");
    assert_eq!(checked.code, Some(0), "{checked:?}");
}

fn home_with_secret(server: &Server, input: &str) -> Home {
    let (home, url) = (Home::new(), &server.url);
    home.file(
        "crane.toml",
        "[secrets.KEY]\nfile = 'key'\ntools = ['http']",
    );
    home.file(
        "p.yaml",
        format!("steps: [{{id: a, tool: http, input: {{method: POST, url: '{url}', {input}}}}}]"),
    );
    home
}

#[test]
#[ignore = "slow"]
fn sends_a_secret_without_what_the_editor_has_added() {
    let server = Server::start();
    let home = home_with_secret(&server, "body: '<secret://KEY>'");
    for (bytes, sent) in [
        ("\u{feff}s3 cret".into(), "<s3 cret>"),
        (b"s3cret \n".to_vec(), "<s3cret>"),
        (b"\ns3cret\r\n\r\n".to_vec(), "<s3cret>"),
        (utf16("s3cret"), "<s3cret>"),
        (b" two\nlines\n\n".to_vec(), "< two\nlines\n>"),
    ] {
        home.file("key", bytes);
        let run = home.start("run p.yaml");
        let request = server.request();
        assert_eq!(request.body, sent);
        request.answer_json(&json!(sent));
        assert!(run.end().stdout.contains("<***>"));
    }
}

#[test]
fn names_a_secret_whose_file_cannot_be_used() {
    let home = home_with_secret(&Server::start(), "headers: {x-key: 'secret://KEY'}");
    home.file("key", "s3cret\n# for the shop\n");
    let said = home.crane("run p.yaml").stderr;
    assert!(
        said.contains("secret \"KEY\" is one line") && !said.contains("s3cret"),
        "{said}"
    );
    assert!(!home.crane("config check").stderr.contains("secrets.KEY"));
    home.file("key", b"s3cr\xe9t");
    let said = home.crane("config check").stderr;
    assert!(
        said.contains("secrets.KEY") && said.contains("save it as UTF-8"),
        "{said}"
    );
}

#[test]
fn warns_of_a_cron_step_beyond_its_field_and_stores_the_plan() {
    on_both(|home| {
        home.file(
            "p.yaml",
            format!("schedule:\n  cron: '*/90 * * * *'\n{ECHO}"),
        );
        for line in [
            "plan check p.yaml",
            "plans put p p.yaml",
            "schedules show p",
        ] {
            let ended = home.crane(line);
            assert_eq!(ended.code, Some(0), "{ended:?}");
            assert!(ended.stderr.contains("write every: 90m"), "{ended:?}");
        }
    });
}

#[test]
fn asks_for_quotes_around_a_cron_pattern() {
    let home = Home::new();
    for schedule in [
        "\n  cron: */5 * * * *",
        "\n  cron: * * * * *",
        "\n  cron: @daily",
        " { cron: */5 * * * * }",
    ] {
        home.file("p.yaml", format!("schedule:{schedule}\n{ECHO}"));
        let said = home.crane("plan check p.yaml").stderr;
        assert!(said.contains("put it in quotes"), "{said}");
    }
}

#[test]
fn says_to_leave_out_an_optional_null() {
    let home = Home::new();
    home.file(
        "p.yaml",
        "steps: [{id: a, tool: http, input: {url: 'http://a.example', headers: null}}]",
    );
    let said = home.crane("plan check p.yaml").stderr;
    assert!(
        said.contains("headers must be an object, not null; leave it out"),
        "{said}"
    );
}

#[test]
fn a_run_with_large_values_is_printed_as_runs_show_prints_it() {
    let home = Home::new();
    let step =
        json!({"id": "a", "for_each": [1, 2], "tool": "echo", "input": {"text": "${input.text}"}});
    home.file("p.json", json!({"steps": [step], "output": 1}).to_string());
    home.file(
        "input.json",
        json!({"text": "x".repeat(1_200_000)}).to_string(),
    );
    let ran = home.json("run p.json --input-file input.json -o json");
    assert!(
        ran["execution_log"][0]["output"]["$payload"].is_object(),
        "{}",
        ran["execution_log"][0]["output"]
    );
    assert!(ran == home.json("runs show last -o json"));
    assert!(ran == home.json("runs watch last -o json"));
}
