//! The examples with models, and the plans of the manual's pages about agents.

use super::*;
use crate::program::repository;

fn home_with(provider: &FakeProvider) -> Home {
    let home = Home::new();
    home.file("crane.toml", provider.toml("any", Wire::OpenAi));
    home
}

fn run(example: &str) -> String {
    format!("run {}", repository("examples").join(example).display())
}

#[test]
fn an_agent_answers_once_it_has_a_model() {
    let without = Home::new().crane(&run("agent.yaml"));
    assert!(
        without.stderr.contains("no model is configured"),
        "{without:?}"
    );
    let provider = FakeProvider::start(|asked| {
        asked
            .results()
            .first()
            .map_or_else(sum, |result| Scripted::text(&result.text))
    });
    assert_eq!(
        home_with(&provider).json(&run("agent.yaml")),
        json!({"text": "391.0"})
    );
}

#[test]
fn research_sums_up_the_notes_of_its_pages() {
    let (provider, pages) = (
        FakeProvider::start(|asked| Scripted::text(asked.prompt())),
        Server::start(),
    );
    let home = home_with(&provider);
    let running = home.start(&format!(
        "{} --input urls={}",
        run("research.yaml"),
        json!([pages.url, pages.url])
    ));
    for page in ["cranes fly", "cranes lift"] {
        pages.request().answer_json(&json!(page));
    }
    let ended = running.end();
    assert!(
        ended.stdout.contains("cranes fly") && ended.stdout.contains("cranes lift"),
        "{ended:?}"
    );
}

#[test]
fn support_refunds_after_an_approval() {
    let provider = FakeProvider::start(|asked| match asked.results()[..] {
        [] => Scripted::call("find_order", json!({"order": "A-17"})),
        [_] => Scripted::call("refund", json!({"order": "A-17", "amount": 41})),
        [order, .., refund] => Scripted::text(format!("{} {}", order.text, refund.text)),
    });
    let home = home_with(&provider);
    let mut running = home.start(&run("support.yaml"));
    running.wait_for("crane runs approve");
    let id = home.crane("runs list -o ids").stdout;
    let slip = home.crane(&format!(
        "runs approve {id} --input {}",
        json!({"amout": 20})
    ));
    assert!(slip.stderr.contains("amout"), "{slip:?}");
    assert_eq!(home.crane(&format!("runs approve {id}")).code, Some(0));
    let ended = running.end();
    assert!(
        ended.stdout.contains("teapot") && ended.stdout.contains("refunded"),
        "{ended:?}"
    );
}

#[test]
fn every_plan_of_the_document_is_valid() {
    let home = Home::new();
    let document = [
        "docs/agent-reference.md",
        "docs/budgets.md",
        "docs/models.md",
        "docs/plans.md",
    ]
    .map(|page| std::fs::read_to_string(repository(page)).unwrap())
    .concat();
    for block in document.split("```yaml\n").skip(1) {
        home.file("plan.yaml", block.split("```").next().unwrap());
        let checked = home.crane("plan check plan.yaml");
        assert_eq!(checked.code, Some(0), "{checked:?}");
    }
}
