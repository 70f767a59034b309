//! What runs wait for, at a server and in a data directory.

use serde_json::json;

use crate::program::Home;
use crate::program::serving::Serving;
use crate::program::targets::on_server_then_its_data;

#[test]
#[ignore = "slow"]
fn waits_of_a_server_are_those_of_its_data_directory() {
    let home = Home::new();
    let node = Serving::start(&home);
    let server = format!("--server {}", node.url());
    let none = home.crane(&format!("waits {server}"));
    assert_eq!((none.code, &*none.stderr), (Some(0), "no waits found\n"));
    let approval = json!({ "id": "ok", "wait": { "approval": "Page ${item}?" } });
    let steps = json!([
        { "id": "page", "for_each": [1, 2], "steps": [approval] },
        { "id": "who", "wait": { "ask": "Who?" }, "timeout": "1d" },
    ]);
    let run = json!({ "plan": { "steps": steps }, "labels": { "team": "red" } });
    let run = node.post("/runs", &run).json();
    let id = run["run_id"].as_str().unwrap();
    let lines = |place: &str| {
        let verbs = [
            "waits",
            "waits -o json --label team=red",
            "waits -o ids --kind approval,signal",
            "waits -o ids --limit 1",
            "waits --label team=blue",
            "waits --kind time",
            "waits --before x",
        ];
        verbs.map(|verb| {
            let ended = home.crane(&format!("{verb} {place}"));
            (ended.code, ended.stdout, ended.stderr)
        })
    };
    let [there, here] = on_server_then_its_data(node, lines);
    // The commands beside the questions lead to the same place.
    assert_eq!(there[1..], here[1..]);
    assert_eq!(
        there[0].1.replace(&server, "PLACE"),
        (here[0].1.replace("--data d", "PLACE")).replace("--data-dir d", "PLACE")
    );
    let [table, list, ids, first, none, kind, before] = here;
    assert!(
        table.1.starts_with(&format!("run {id}  ask  ")),
        "{table:?}"
    );
    assert_eq!(table.1.split("\n\n").count(), 3);
    let list: serde_json::Value = serde_json::from_str(&list.1).unwrap();
    assert_eq!(list[0]["step"], "who");
    assert_eq!(list[2]["labels"], json!({ "team": "red" }));
    assert_eq!(ids.1, format!("{id} page.0.ok\n{id} page.1.ok\n"));
    assert_eq!(first.1, format!("{id} who\n"));
    let (_, next) = first.2.trim().split_once("--before ").unwrap();
    let rest = home.crane(&format!("waits -o ids --before {next} --data d"));
    assert_eq!(rest.stdout, ids.1);
    assert_eq!(none.2, "no waits found\n");
    assert!(kind.2.contains("signal, approval, ask"), "{kind:?}");
    assert_eq!(before.0, Some(2));
}
