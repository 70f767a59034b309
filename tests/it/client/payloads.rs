//! Commands print large results and outputs as a whole, and a lost payload is reported.

use serde_json::{Value, json};

use crate::program::Home;
use crate::program::targets::on_both;

#[test]
#[ignore = "slow"]
fn commands_print_values_that_responses_leave_out() {
    on_both(|home| {
        let texts = ["a", "b"].map(|letter| letter.repeat(1_100_000));
        home.file("input.json", json!({ "texts": texts }).to_string());
        let step = json!({ "id": "each", "for_each": "${input.texts}", "tool": "echo", "input": { "t": "${item}" } });
        home.file("plan.json", json!({ "steps": [step] }).to_string());
        let result: Value = texts.iter().map(|text| json!({ "t": text })).collect();
        let printed = |line: &str| home.json(line);
        let run = printed("run plan.json --input-file input.json -o json");
        assert!(run["result"] == result);
        assert_eq!(run["execution_log"][0]["parts"]["total"], 2);
        assert!(printed("runs result last") == result);
        assert!(printed("runs show last --step each") == result);
        assert!(printed("runs show last -o json")["result"] == result);
        let second = printed("runs show last --step each.1 -o json");
        assert!(second["tool_input"] == result[1] && second["output"] == result[1]);
    });
}

#[test]
fn a_run_fails_without_its_payload_and_continues_with_it() {
    let home = Home::new();
    // The journal would have a copy of a smaller one.
    let steps = json!([
        { "id": "large", "tool": "echo", "input": { "t": "${'x' * 1100000}" } },
        { "id": "flaky", "depends_on": ["large"], "tool": "fail", "input": { "times": 1 },
          "retry": { "max_attempts": 1 } },
    ]);
    let plan =
        json!({ "steps": steps, "output": "${steps.large.output.t | default('') | length}" });
    home.file("plan.json", plan.to_string());
    assert_eq!(home.crane("run plan.json --data d").code, Some(1));
    let (payloads, backup) = (home.path("d/payloads"), home.path("backup"));
    std::fs::rename(&payloads, &backup).unwrap();
    assert_eq!(home.crane("check --data d").code, Some(1));
    let failed = home.crane("runs retry last --data d");
    assert!(
        failed.stderr.contains("is missing or damaged"),
        "{failed:?}"
    );
    // The store may have made a new one.
    let _ = std::fs::remove_dir_all(&payloads);
    std::fs::rename(&backup, &payloads).unwrap();
    assert_eq!(home.json("runs retry last --data d"), 1_100_000);
    assert_eq!(home.crane("check --data d").code, Some(0));
}
