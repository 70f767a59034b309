//! A server and a data directory describe their tools alike.

use serde_json::json;

use crate::program::targets::on_both;

#[test]
#[ignore = "slow"]
fn tools_of_a_server_are_those_of_a_data_directory() {
    let [here, there] = on_both(|home| {
        let list = home.json("tools list -o json");
        let show = home.json("tools show calculator -o json");
        let mut tried = home.json(r#"tools call calculator --input {"expression":"6*7"} -o json"#);
        assert!(tried["duration_ms"].take().is_number());
        let texts: Vec<String> = ["list", "list -o ids", "show todo_store"]
            .iter()
            .map(|verb| home.crane(&format!("tools {verb}")).stdout)
            .collect();
        (list, show, tried, texts)
    });
    assert_eq!(there, here);
    assert_eq!(there.2["output"], json!(42.0));
}
