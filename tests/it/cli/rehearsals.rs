//! How `crane rehearse` starts the new code. The tests of the SDKs have its verdicts.

use super::*;
use crate::program::serving::Serving;
use crate::program::workflow::Function;

fn with_open_run(home: &Home) -> Serving {
    let node = Serving::spawn(home, home.command(["serve", "--listen", "127.0.0.1:0"]));
    Function::declare(&node);
    home.crane("run --workflow order --detach");
    Function::take(&node).wait_for("go");
    node
}

#[test]
fn passes_the_words_of_the_command_on_unchanged() {
    let home = Home::new();
    let _node = with_open_run(&home);
    let ended = home.run([
        "rehearse",
        "--",
        "printf",
        "[%s]",
        "it's $a \\",
        "",
        "--json",
    ]);
    assert_eq!(ended.code, Some(2), "{ended:?}");
    for part in ["[it's $a \\][][--json]", "crane.serve()"] {
        assert!(ended.stderr.contains(part), "{ended:?}");
    }
}

#[test]
fn names_the_role_that_the_new_code_would_lack() {
    let home = Home::new();
    let entries = ["operate", "admin"].map(|role| {
        let made = home.json("config token -o json");
        home.file(role, made["token"].as_str().unwrap());
        format!(
            "[api.tokens.{role}]\nhash = {}\nrole = '{role}'\n",
            made["hash"]
        )
    });
    home.file("crane.toml", entries.concat());
    let node = Serving::start(&home);
    for (tokens, code) in [
        ("operate", 2),
        ("admin", 0),
        ("operate --work-token-file admin", 0),
    ] {
        let url = node.url();
        let ended = home.crane(&format!(
            "rehearse --server {url} --token-file {tokens} -- sleep 600"
        ));
        assert_eq!(ended.code, Some(code), "{ended:?}");
        assert_eq!(ended.stderr.contains("lacks the role work"), code == 2);
    }
}

#[test]
fn explains_a_command_in_quotes() {
    let ended = Home::new().run(["rehearse", "--", "python ok.py"]);
    let advice = "without quotes: crane rehearse -- python ok.py";
    assert!(
        ended.code == Some(2) && ended.stderr.contains(advice),
        "{ended:?}"
    );
}

#[test]
#[ignore = "slow"]
fn says_that_it_waits_for_code_that_does_not_serve_the_workflow() {
    let home = Home::new();
    let _node = with_open_run(&home);
    let mut rehearsal = home.start("rehearse -- sleep 600");
    rehearsal.wait_for("waiting for the new code to replay 1 run;");
    rehearsal.wait_for("under the old name");
}
