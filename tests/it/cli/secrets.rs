//! Secrets: a tool gets them, and nothing that is stored or printed has them.

use std::path::Path;

use crate::program::Home;
use crate::program::targets::on_both_with;

const VALUE: &str = "s3cret-value";

/// Whether a file below `directory` contains the secret.
fn is_stored(directory: &Path) -> bool {
    std::fs::read_dir(directory).unwrap().any(|entry| {
        let path = entry.unwrap().path();
        if path.is_dir() {
            return is_stored(&path);
        }
        let bytes = std::fs::read(&path).unwrap();
        bytes.windows(VALUE.len()).any(|at| at == VALUE.as_bytes())
    })
}

#[test]
#[ignore = "slow"]
fn a_secret_is_neither_stored_nor_printed() {
    let elsewhere = Home::new();
    let file = elsewhere.path(&elsewhere.file("key", format!("{VALUE}\n")));
    let config = format!("[secrets.KEY]\nfile = {file:?}\ntools = ['echo', 'fail']\n");
    on_both_with(&config, |home| {
        home.file(
        "p.yaml",
        "input: {x: none}\n\
         steps:\n\
         - {id: a, tool: echo, input: {key: \"Bearer secret://KEY\", text: \"${input.x}\"}}\n\
         - {id: b, tool: fail, input: {kind: permanent, message: \"no secret://KEY\"}, on_error: continue}\n\
         output: \"${steps.a.output}\"\n",
    );
        let run = home.json("run p.yaml -o json --input x=secret://KEY");
        let wanted = serde_json::json!({"key": "Bearer ***", "text": "secret://KEY"});
        assert_eq!(run["result"], wanted, "{run}");
        let log = &run["execution_log"];
        assert_eq!(log[0]["tool_input"]["key"], "Bearer secret://KEY");
        assert!(
            log[1]["error"].as_str().unwrap().contains("no ***"),
            "{run}"
        );
        let id = run["run_id"].as_str().unwrap();
        let events = home.crane(&format!("runs events {id} -o json"));
        assert_eq!(events.code, Some(0), "{events:?}");
        assert!(!events.stdout.contains(VALUE) && !run.to_string().contains(VALUE));
        assert!(!is_stored(&home.path("")));
        // Only the text of a plan refers to secrets, and a dry run has none.
        let output = home.json(r#"tools call echo --input {"key":"secret://KEY"}"#);
        assert_eq!(output, serde_json::json!({"key": "secret://KEY"}));
    });
}

#[test]
fn refuses_a_plan_whose_secret_its_tool_may_not_have() {
    on_both_with("[secrets.KEY]\nfile = 'key'\n", |home| {
        home.file(
            "p.yaml",
            "steps: [{id: a, tool: echo, input: {key: \"secret://KEY\"}}]\n",
        );
        for line in ["plan check p.yaml", "run p.yaml"] {
            let ended = home.crane(line);
            let problem = "secret \"KEY\" is not for the tool echo";
            let printed = format!("{}{}", ended.stdout, ended.stderr);
            assert!(printed.contains(problem), "{line}: {ended:?}");
            assert_eq!(ended.code, Some(2), "{line}: {ended:?}");
        }
    });
}
