//! The daily budget of a label holds over two nodes on one PostgreSQL.

use crane_models::Wire;
use crane_models::testing::{FakeProvider, Scripted};

use super::*;

mod long {
    use super::*;

    #[test]
    #[ignore = "long: the simulation has the short form"]
    fn parallel_runs_on_two_nodes_stay_within_a_daily_budget() {
        let store = shared::store();
        // A call reserves $0.10 and costs $0.04, so 23 of them fit.
        let provider = FakeProvider::start(|_| Scripted::text("ok").tokens(10, 400));
        let model = provider.toml("m", Wire::OpenAi);
        let settings = format!(
            "{store}{model}max_output = 1000\nprice = {{ input = 0, output = 100 }}\n\
             [budgets.labels.customer]\nusd_per_day = 1\n"
        );
        let seed = free_port();
        let nodes = [("a", seed), ("b", free_port())]
            .map(|(name, port)| Node::start(name, port, seed, &settings));
        eventually("each node owns half of the shards", || {
            let cluster = nodes[0].cluster();
            let members = cluster["members"].as_array().unwrap().iter();
            members
                .filter(|member| member["shards"].as_u64() > Some(200))
                .count()
                == 2
        });
        shared::rest(&nodes);
        let step = json!({"id": "a", "tool": "llm", "input": {"prompt": "Hello"}});
        let body = json!({"plan": {"steps": [step]}, "labels": {"customer": "acme"}});
        let runs: Vec<Value> = thread::scope(|scope| {
            let submitted = nodes
                .iter()
                .cycle()
                .take(60)
                .map(|node| scope.spawn(|| node.serving.post("/runs?wait=60s", &body).json()));
            let submitted: Vec<_> = submitted.collect();
            submitted
                .into_iter()
                .map(|run| run.join().unwrap())
                .collect()
        });
        let day = |time: &Value| time.as_str().unwrap()[..10].to_owned();
        let first = day(&runs[0]["created_at"]);
        if runs
            .iter()
            .any(|run| day(&run["created_at"]) != first || day(&run["completed_at"]) != first)
        {
            // Midnight has brought a second budget.
            return;
        }
        let count = |key: &str, value: &str| runs.iter().filter(|run| run[key] == value).count();
        assert!(count("node", "a") > 0 && count("node", "b") > 0);
        assert_eq!((count("status", "completed"), provider.count()), (23, 23));
        assert_eq!(count("reason", "budget_exhausted"), 37);
    }
}
