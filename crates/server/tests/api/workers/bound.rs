//! Only an operator of the installation can repeat, settle or hide an effect.

use std::collections::BTreeSet;

use crane_core::{Round, RunCommand};

use super::super::customers::{Customers, for_acme, with_tenants};
use super::super::documents::document;
use super::*;

/// Each change that a bound caller, or a pass or a link that it has made, can ask for, and why it keeps the rule.
#[rustfmt::skip]
const DECIDED: &[(&str, &str)] = &[
    ("post /runs/{id}/retry", "is refused while a call of the run or a child is uncertain"),
    ("post /runs/{id}/undo", "the same"),
    ("post /runs/{id}/mark-checked", "the same"),
    ("post /runs/{id}/skip-timer", "is refused while a call is in doubt, whose look-up it would start"),
    ("post /runs/{id}/steps/{address}/try-now", "the same"),
    ("post /runs/{id}/steps/{address}/answer", "reaches neither a call in doubt nor a held function"),
    ("post /runs/{id}/steps/{address}/approve", "a yes or no is no answer about an outcome"),
    ("post /runs/{id}/steps/{address}/reject", "the same"),
    ("post /runs/{id}/signals/{name}", "no name leads to such a question"),
    ("post /runs/{id}/signals", "the same"),
    ("delete /runs/{id}", "a cancel is always allowed, and leaves the call listed"),
    ("post /threads/{name}/stop", "is a cancel"),
    ("post /chat/stop", "is a cancel"),
    ("post /runs/{id}/pause", "look-ups and questions go on during a pause"),
    ("post /runs/{id}/resume", "the same"),
    ("post /runs", "starts a new run"),
    ("post /plans/{name}/run", "starts a new run"),
    ("put /threads/{name}/state", "starts a new run"),
    ("post /chat/ai-sdk", "answers only waits, and replaces no turn that has begun an at-most-once call"),
    ("post /chat/ag-ui", "the same"),
    ("post /answer/{token}", "no link leads to such a question"),
    ("post /runs/{id}/follow", "changes no run"),
    ("post /passes", "changes no run"),
    ("post /files", "changes no run"),
    ("put /runs/{id}/scores/{name}", "changes no call"),
    ("post /hooks/{name}", "needs the secret of the hook"),
    ("post /sign-in/{name}", "changes no run"),
    ("post /proxy/{token}/{parent}/{route}", "needs the address that a worker has got for its task"),
];

const COMMANDS: [&str; 3] = ["retry", "undo", "mark-checked"];

fn once(tool: &str, input: &Value) -> Value {
    json!({ "tool": tool, "input": input, "delivery": "at_most_once", "timeout": "1s", "retry": { "max_attempts": 1 } })
}

fn unanswered() -> Value {
    once("sleep", &json!({ "milliseconds": 600_000 }))
}

fn failing(kind: &str) -> Value {
    once("fail", &json!({ "kind": kind, "times": 100 }))
}

fn plan_of(call: Value) -> Value {
    json!({ "steps": [merged(json!({ "id": "a" }), call)] })
}

/// A plan that fails after its first step, and undoes that with this call.
fn undone_by(undo: &Value) -> Value {
    let last = merged(
        json!({ "id": "b", "depends_on": ["a"] }),
        failing("permanent"),
    );
    json!({ "steps": [{ "id": "a", "tool": "echo", "undo": undo }, last] })
}

impl Shop {
    async fn with_customers(declaration: Value) -> (Self, Customers) {
        let shop = Self::configured(with_tenants(), declaration).await;
        let customers = Customers::of(&shop);
        (shop, customers)
    }

    /// Stores `plan`, and returns one that runs it as its grandchild.
    async fn nested(&self, plan: &Value) -> Value {
        let calling = |name| plan_of(json!({ "plan": name, "child_runs": true }));
        for (name, plan) in [("inner", plan), ("middle", &calling("inner"))] {
            let stored = self.put_plan(name, plan).await;
            assert!(stored.status.is_success(), "{stored:?}");
        }
        calling("middle")
    }

    async fn failed(&self, plan: &Value) -> String {
        let run = self.submit(&for_acme(plan)).await;
        self.until(&run, "run_failed").await;
        run
    }

    async fn order(&self, run: &str, command: &str) {
        let path = format!("/runs/{run}/{command}");
        let answer = self.post(&path, &json!({})).await;
        assert!(answer.status.is_success(), "{answer:?}");
    }

    async fn end_of(&self, run: &str) {
        let runtime = self.api.node.runtime();
        runtime.ended(run.parse().unwrap()).await.unwrap();
    }

    async fn child_of(&self, run: &str) -> String {
        let children = self.get(&format!("/runs?parent={run}")).await.json();
        children[0]["run_id"].as_str().unwrap().to_owned()
    }
}

impl Customers {
    /// Holds that each of these commands is refused for this reason, with advice.
    async fn cannot(&self, run: &str, commands: &[&str], reason: &str) {
        for command in commands {
            let refused = self.order(run, command).await;
            assert_eq!(refused.refused(403, "forbidden")["tenant"], "acme");
            let says = |words| refused.text.contains(words);
            assert!(says(reason) && says("ask an operator"), "{refused:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn every_change_that_is_open_to_a_bound_caller_has_its_reason() {
    let (shop, customers) = Shop::with_customers(json!({})).await;
    let mut open = BTreeSet::new();
    for (path, item) in document(&shop).await["paths"].as_object().unwrap() {
        let methods = item.as_object().unwrap().keys();
        for method in methods.filter(|it| ["post", "put", "patch", "delete"].contains(&it.as_str()))
        {
            let mut request = Request::builder().method(method.to_uppercase().as_str());
            request = request.uri(path.replace("{name}", "t").replace(['{', '}'], ""));
            let request = request.header("authorization", "Bearer acme");
            let answer = customers.0.call(request.body(Body::empty()).unwrap()).await;
            if answer.status != 403 {
                open.insert(format!("{method} {}", path.trim_start_matches(BASE)));
            }
        }
    }
    let decided = BTreeSet::from_iter(DECIDED.iter().map(|(route, _)| (*route).to_owned()));
    assert_eq!(
        open, decided,
        "decide whether the route can repeat, settle or hide an effect, and add the reason to DECIDED"
    );
}

#[tokio::test(start_paused = true)]
async fn an_uncertain_call_or_undo_at_any_depth_is_left_to_operators() {
    let (shop, customers) = Shop::with_customers(json!({})).await;
    let reason = "is in doubt";
    for call in [unanswered(), failing("transient")] {
        for plan in [undone_by(&call), plan_of(call)] {
            for plan in [shop.nested(&plan).await, plan] {
                let run = shop.failed(&plan).await;
                let before = shop.run(&run).await;
                customers.cannot(&run, &COMMANDS, reason).await;
                assert_eq!(shop.run(&run).await, before);
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_mark_of_an_operator_opens_nothing_and_is_not_withdrawn() {
    let (shop, customers) = Shop::with_customers(json!({})).await;
    let run = shop.failed(&undone_by(&unanswered())).await;
    shop.order(&run, "mark-checked").await;
    customers.cannot(&run, &COMMANDS, "is in doubt").await;
    let (path, withdraw) = (
        format!("/runs/{run}/mark-checked"),
        json!({ "withdraw": true }),
    );
    assert_eq!(customers.ask("POST", &path, &withdraw).await.status, 403);
    shop.order(&run, "undo").await;
}

#[tokio::test(start_paused = true)]
async fn the_late_result_of_an_undo_counts_also_after_its_repeat_has_completed() {
    let (shop, customers) = Shop::with_customers(json!({})).await;
    let run = shop
        .submit(&for_acme(&undone_by(&once("t", &json!({})))))
        .await;
    let first = shop.take("slow").await;
    shop.end_of(&run).await;
    shop.order(&run, "undo").await;
    assert!(shop.complete(&shop.take("quick").await).await);
    shop.end_of(&run).await;
    assert!(!shop.complete(&first).await);
    customers.cannot(&run, &COMMANDS, "answered too late").await;
}

#[tokio::test(start_paused = true)]
async fn a_customer_can_only_cancel_a_run_with_a_call_in_doubt() {
    let (shop, customers) = Shop::with_customers(json!({ "reconcile": "look_up" })).await;
    let call = json!({ "tool": "t", "timeout": "1s" });
    let run = shop.submit(&for_acme(&plan_of(call))).await;
    shop.take("s").await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(shop.run(&run).await["calls_in_doubt"], json!(["a"]));
    customers.cannot(&run, &COMMANDS, "is in doubt").await;
    let hastening = ["skip-timer", "steps/a/try-now"];
    customers.cannot(&run, &hastening, "is in doubt").await;
    for route in [
        "steps/a/answer",
        "steps/a/approve",
        "steps/a/reject",
        "signals/a",
    ] {
        for body in [
            json!({ "outcome": "repeat" }),
            json!({ "outcome": "assume", "output": 1 }),
            json!({ "outcome": "fail", "approved": true }),
            json!({}),
        ] {
            let answer = customers
                .ask("POST", &format!("/runs/{run}/{route}"), &body)
                .await;
            assert!(answer.status.is_client_error(), "{route} {body} {answer:?}");
        }
    }
    assert_eq!(shop.run(&run).await["calls_in_doubt"], json!(["a"]));

    let cancelled = customers
        .ask("DELETE", &format!("/runs/{run}"), &json!({}))
        .await;
    assert_eq!(cancelled.status, 202, "{cancelled:?}");
    shop.end_of(&run).await;
    customers.cannot(&run, &COMMANDS, "is in doubt").await;
    let listed = shop.get("/runs?unknown_outcomes=true").await.json();
    assert_eq!(each(&listed, "run_id"), json!([run]));
}

#[tokio::test(start_paused = true)]
async fn a_customer_retries_after_a_clean_cancel_and_undo() {
    let (shop, customers) = Shop::with_customers(json!({})).await;
    let charge = json!({ "id": "a", "tool": "t", "delivery": "at_most_once", "undo": once("t", &json!({})) });
    let plan = json!({ "steps": [charge, { "id": "b", "wait": { "signal": "go" }, "depends_on": ["a"] }] });
    for plan in [shop.nested(&plan).await, plan] {
        let run = shop.submit(&for_acme(&plan)).await;
        assert!(shop.complete(&shop.take("s").await).await);
        customers
            .ask("DELETE", &format!("/runs/{run}"), &json!({}))
            .await;
        assert!(shop.complete(&shop.take("s").await).await);
        shop.end_of(&run).await;
        assert_eq!(customers.order(&run, "retry").await.status, 202);
        assert!(shop.complete(&shop.take("s").await).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_cancel_in_the_middle_of_a_call_is_not_clean_although_its_undo_completes() {
    let (shop, customers) = Shop::with_customers(json!({})).await;
    for delivery in ["at_most_once", "at_least_once"] {
        let charge = json!({ "tool": "t", "delivery": delivery, "undo": once("t", &json!({})) });
        let run = shop.submit(&for_acme(&plan_of(charge))).await;
        let charging = shop.take("slow").await;
        let path = format!("/runs/{run}");
        customers.ask("DELETE", &path, &json!({})).await;
        assert!(shop.complete(&shop.take("quick").await).await);
        shop.end_of(&run).await;
        customers.cannot(&run, &COMMANDS, "after its undo").await;
        assert!(!shop.complete(&charging).await);
        customers.cannot(&run, &COMMANDS, "after its undo").await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_customer_repeats_and_marks_an_undo_that_had_no_effect() {
    let (shop, customers) = Shop::with_customers(json!({})).await;
    let run = shop.failed(&undone_by(&failing("permanent"))).await;
    for command in COMMANDS {
        let answer = customers.order(&run, command).await;
        assert!(answer.status.is_success(), "{command}: {answer:?}");
        shop.end_of(&run).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_command_or_a_mark_counts_only_for_the_round_that_was_checked() {
    let (shop, _) = Shop::with_customers(json!({})).await;
    let run = shop.failed(&undone_by(&failing("permanent"))).await;
    let (id, runtime) = (run.parse().unwrap(), shop.api.node.runtime());
    let checked = Some(shop.api.node.router().check_certain(id).await.unwrap());
    let undo = || runtime.command_if(id, checked, RunCommand::Undo, None);
    let at_once = futures_util::future::join_all([undo(), undo(), undo()]).await;
    assert_eq!(at_once.iter().flatten().count(), 1);
    shop.end_of(&run).await;
    assert!(undo().await.is_err());
    let marked = runtime
        .mark_checked_if(id, checked, None, false, None)
        .await;
    assert!(marked.is_err());
    assert_eq!(runtime.load(id).await.unwrap().unwrap().round, Round(2));
}

#[tokio::test(start_paused = true)]
async fn a_parent_and_its_descendant_do_not_repeat_their_undos_at_the_same_time() {
    let (shop, customers) = Shop::with_customers(json!({})).await;
    let refuse = async |task: Value| {
        let error = json!({ "kind": "permanent", "message": "declined" });
        shop.work(json!({ "results": [{ "task": task["task"], "error": error }] }))
            .await;
    };
    let plan = shop
        .nested(&undone_by(
            &json!({ "tool": "t", "delivery": "at_most_once" }),
        ))
        .await;
    let top = shop.submit(&for_acme(&plan)).await;
    refuse(shop.take("s").await).await;
    shop.end_of(&top).await;
    let inner = shop.child_of(&shop.child_of(&top).await).await;

    assert_eq!(customers.order(&inner, "undo").await.status, 202);
    customers.order(&top, "undo").await.refused(409, "conflict");
    refuse(shop.take("s").await).await;
    shop.end_of(&inner).await;

    // The last undo of the parent comes first, and keeps it from its child.
    let mut plan = plan;
    let own = json!({ "id": "own", "tool": "echo", "undo": { "tool": "t" } });
    let wait = json!({ "id": "wait", "wait": "1m" });
    plan["steps"][0]["on_error"] = json!("continue");
    let own = merged(own, json!({ "depends_on": ["wait"] }));
    let last = merged(
        json!({ "id": "last", "depends_on": ["own"] }),
        failing("permanent"),
    );
    plan["steps"]
        .as_array_mut()
        .unwrap()
        .extend([wait, own, last]);
    let top = shop.submit(&for_acme(&plan)).await;
    refuse(shop.take("s").await).await;
    tokio::time::sleep(Duration::from_secs(61)).await;
    refuse(shop.take("s").await).await;
    shop.end_of(&top).await;
    let inner = shop.child_of(&shop.child_of(&top).await).await;
    assert_eq!(customers.order(&top, "undo").await.status, 202);
    customers
        .order(&inner, "undo")
        .await
        .refused(409, "conflict");
}
