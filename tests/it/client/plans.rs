//! Stored plans, at a server and in a data directory: put, listed, shown, deleted.

use serde_json::json;

use super::Node;
use crate::program::Home;
use crate::program::targets::on_both;

const PLAN: &str =
    "name: own\ninput: {n: 1}\nsteps: [{id: a, tool: echo, input: {v: '${input.n}'}}]\n";

#[test]
#[ignore = "slow"]
fn plans_of_a_server_are_those_of_a_data_directory() {
    let [here, there] = on_both(|home| {
        let plan = home.file("p.yaml", PLAN);
        let bad = home.file("bad.yaml", "steps: [{id: a, tool: ecko}]\n");
        let run = |line: &str| home.crane(&format!("plans {line}"));
        let mut stored = home.json(&format!("plans put sum {plan} -o json"));
        let mut shown = home.json("plans show sum -o json");
        assert_eq!(stored["stored_at"].take(), shown["stored_at"].take());
        let texts = [
            format!("put sum {plan}"),
            "list -o ids".to_owned(),
            "show smu".to_owned(),
            "delete smu".to_owned(),
            format!("put sum {bad}"),
            format!("put 1 {plan}"),
            "delete sum".to_owned(),
            "list".to_owned(),
        ];
        let texts = texts.map(|line| {
            let ended = run(&line);
            // How to declare a tool differs with a server.
            let error = ended.stderr.split("hint: a tool of your own").next();
            (ended.code, ended.stdout, error.unwrap().to_owned())
        });
        (stored, shown, texts)
    });
    assert_eq!(there, here);
    let (stored, shown, texts) = there;
    assert_eq!(
        (&stored["name"], &stored["steps"]),
        (&json!("sum"), &json!(1))
    );
    assert_eq!(shown["plan"]["name"], "own");
    let texts = texts.map(|(code, stdout, stderr)| (code.unwrap(), stdout + &stderr));
    let unknown = "error: unknown plan \"smu\"; did you mean \"sum\"?\n";
    assert_eq!(texts[0], (0, "stored plan sum, 1 step\n".to_owned()));
    assert_eq!(texts[1], (0, "sum\n".to_owned()));
    assert_eq!(texts[2], (1, unknown.to_owned()));
    assert_eq!(texts[3], (1, unknown.to_owned()));
    assert_eq!(texts[4].0, 2);
    assert!(
        texts[4].1.starts_with("error: bad.yaml:1:"),
        "{}",
        texts[4].1
    );
    assert_eq!(texts[5].0, 2);
    assert!(texts[5].1.contains("invalid name \"1\""), "{}", texts[5].1);
    assert_eq!(texts[6], (0, "deleted plan sum\n".to_owned()));
    assert_eq!(texts[7], (0, "no plans found\n".to_owned()));
}

#[test]
fn a_stored_plan_survives_a_killed_server() {
    let home = Home::new();
    let node = Node::start(&home);
    let plan = home.file("p.yaml", PLAN);
    let put = home.json(&format!(
        "plans put sum {plan} -o json --server {}",
        node.url
    ));
    let node = node.restart(&home);
    let list = home.json(&format!("plans list -o json --server {}", node.url));
    assert_eq!(list, json!([put]));
    let table = home.crane(&format!("plans list --server {}", node.url));
    assert!(table.stdout.starts_with("PLAN"), "{table:?}");
    assert_eq!(table.stdout.lines().count(), 2);
    let shown = home.crane(&format!("plans show sum --server {}", node.url));
    assert!(shown.stdout.contains("\"${input.n}\""), "{shown:?}");
}

#[test]
#[ignore = "slow"]
fn a_plan_can_use_stored_plans_of_its_place() {
    on_both(|home| {
        let own = home.file("own.yaml", PLAN);
        let uses = "steps: [{id: s, plan: sum, input: {n: 7}}]\n";
        let uses = home.file("uses.yaml", uses);
        let bad = home.file(
            "bad.yaml",
            "steps:\n  - {id: s, plan: sum}\n  - {id: t, tool: ecko}\n",
        );
        for line in ["plan check", "run", "plans put twice"] {
            let unknown = home.crane(&format!("{line} {uses}"));
            assert_eq!(unknown.code, Some(2), "{unknown:?}");
            let problem = "uses.yaml:1:17: steps[0].plan: unknown plan \"sum\"";
            assert!(unknown.stderr.contains(problem), "{line}: {unknown:?}");
        }
        home.json(&format!("plans put sum {own} -o json"));
        for line in ["plan check", "run", "plans put twice"] {
            let wrong = home.crane(&format!("{line} {bad}"));
            assert_eq!(wrong.code, Some(2), "{wrong:?}");
            let problem = "bad.yaml:3:13: steps[1].tool: unknown tool";
            assert!(wrong.stderr.contains(problem), "{line}: {wrong:?}");
        }
        let valid = home.crane(&format!("plan check {uses}"));
        assert_eq!(valid.stdout, "uses.yaml is valid, 1 step\n");
        let run = home.json(&format!("run {uses} -o json"));
        assert_eq!(run["result"], json!({ "v": 7 }));
        assert_eq!(run["plan"]["plans"]["sum"]["name"], "own");
        // It is stored as it was written, and may itself be used.
        home.json(&format!("plans put twice {uses} -o json"));
        let shown = home.json("plans show twice -o json");
        assert_eq!(shown["plan"].get("plans"), None);
        let again = home.file("again.yaml", "steps: [{id: s, plan: twice}]\n");
        assert_eq!(home.json(&format!("run {again}")), json!({ "v": 7 }));
    });
}

#[test]
#[ignore = "slow"]
fn runs_a_stored_plan_by_its_name() {
    on_both(|home| {
        let plan = home.file("p.yaml", PLAN);
        let detached = if home.is_served() { 0 } else { 2 };
        let run = |line: &str| home.crane(&format!("plans run {line}"));
        home.json(&format!("plans put sum {plan} -o json"));
        let result = home.json("plans run sum --input n=7");
        assert_eq!(result, json!({ "v": 7 }));
        let whole = home.json("plans run sum --label a=b -o json");
        assert_eq!(whole["labels"], json!({ "a": "b" }));
        assert_eq!(run("sum --detach").code, Some(detached));
        let unknown = run("smu");
        assert_eq!(unknown.code, Some(2), "{unknown:?}");
        assert!(unknown.stderr.contains("did you mean"), "{unknown:?}");
    });
}

#[test]
#[ignore = "slow"]
fn lists_a_run_with_the_name_of_its_stored_plan() {
    on_both(|home| {
        let nameless = home.file("nameless.yaml", "steps: [{id: a, tool: echo}]\n");
        let named = home.file("named.yaml", PLAN);
        for (plan, goal) in [(nameless, "nightly"), (named, "own")] {
            home.json(&format!("plans put nightly {plan} -o json"));
            home.json("plans run nightly -o json");
            let list = home.crane("runs list --limit 1");
            let (head, row) = list.stdout.split_once('\n').unwrap();
            let mut words = row[head.find("GOAL").unwrap()..].split_whitespace();
            assert_eq!(words.next(), Some(goal), "{list:?}");
        }
    });
}
