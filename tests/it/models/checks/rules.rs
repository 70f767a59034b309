//! The checks name the cause for every rule of the fake providers. A new rule needs a row here, and a cause in
//! `crates/models/src/advice/causes.rs`.

use crane_models::testing::{FakeProvider, Rule};
use serde_json::Value;

use super::{SECRETS, checked, checks, entry, home_with, numbered, obey, refusal};
use crate::program::Home;
use crate::program::serving::Serving;
use Breach::{Adapted, Never, Setting};

/// How the requests of the checks come to break a rule, on the first of its wires.
#[derive(Clone, Copy)]
enum Breach {
    /// With this line in the entry. The advice names that setting.
    Setting(&'static str, &'static str),
    /// With this line, if any. All checks pass, and a change with these words is reported.
    Adapted(&'static str, &'static str),
    /// Only the content of a call can break it.
    Never,
}

/// Each rule, with words of the cause that its refusal gets.
#[rustfmt::skip]
const ROWS: &[(&str, &str, Breach)] = &[
    ("thinking behind a changed beginning", "take back earlier reasoning", Adapted("", "stale reasoning")),
    ("a budget for thinking", "no budget for thinking",
        Setting("body = { thinking = { type = 'enabled', budget_tokens = 2000 } }", "body.thinking")),
    ("thinking switched off", "cannot be switched off",
        Setting("body = { thinking.type = 'disabled' }", "body.thinking")),
    ("thinking switched off other than between tools", "cannot be switched off",
        Setting("body = { thinking.type = 'disabled' }", "body.thinking")),
    ("the highest efforts without thinking", "need thinking",
        Setting("body = { thinking.type = 'disabled', output_config.effort = 'max' }", "body.output_config.effort")),
    ("adaptive thinking", "no adaptive thinking",
        Setting("body = { thinking.type = 'adaptive' }", "body.thinking")),
    ("a budget outside of its range", "no room for the answer",
        Setting("body = { thinking = { type = 'enabled', budget_tokens = 5000 } }", "body.thinking.budget_tokens")),
    ("a budget in a turn that began without thinking", "began without it", Never),
    ("block_binding without its beta", "beta header",
        Setting("body = { thinking = { type = 'adaptive', block_binding = {} } }", "body.thinking.block_binding")),
    ("any sampling setting", "for sampling", Setting("body = { top_k = 5 }", "body.top_k")),
    ("sampling while thinking", "for sampling",
        Setting("body = { thinking.type = 'adaptive', top_p = 0.5 }", "body.top_p")),
    ("temperature together with top_p", "only one of",
        Setting("body = { temperature = 1, top_p = 1 }", "body.top_p")),
    ("a forced tool", "cannot be forced", Setting("body = { tool_choice.type = 'any' }", "body.tool_choice")),
    ("a forced tool with a budget for thinking", "cannot be forced",
        Setting("body = { thinking = { type = 'enabled', budget_tokens = 2000 }, tool_choice.type = 'any' }", "body.tool_choice")),
    ("an answer to continue", "does not continue", Never),
    ("a system message among the others", "no system message", Never),
    ("more than 64,000 tokens of output", "above the model's maximum",
        Setting("max_output = 100000", "max_output")),
    ("more than 128,000 tokens of output", "above the model's maximum",
        Setting("max_output = 200000", "max_output")),
    ("more than 24 optional properties", "too complex", Never),
    ("more than 16 unions", "too complex", Never),
    ("images in HEIC, AVIF, BMP or TIFF", "format of images", Never),
    ("reasoning switched off", "cannot be switched off",
        Setting("body = { reasoning_effort = 'none' }", "body.reasoning_effort")),
    ("minimal reasoning", "this level of reasoning",
        Setting("body = { reasoning_effort = 'minimal' }", "body.reasoning_effort")),
    ("little reasoning", "this level of reasoning",
        Setting("body = { reasoning.effort = 'low' }", "body.reasoning.effort")),
    ("the highest effort on Chat Completions", "this level of reasoning",
        Setting("body = { reasoning_effort = 'max' }", "body.reasoning_effort")),
    ("a mode of reasoning", "no modes", Setting("body = { reasoning.mode = 'pro' }", "body.reasoning.mode")),
    ("tools on Chat Completions", "only on Responses", Adapted("", "Responses")),
    ("tools with a level of reasoning on Chat Completions", "only on Responses",
        Adapted("body = { reasoning_effort = 'high' }", "Responses")),
    ("sampling while reasoning", "for sampling", Setting("body = { temperature = 0.5 }", "body.temperature")),
    ("max_tokens", "in another field", Adapted("", "max_completion_tokens")),
    ("fewer than 16 tokens of output", "below the provider's minimum",
        Adapted("max_output = 10", "at least 16 tokens")),
    ("encrypted reasoning of another account", "take back earlier reasoning",
        Adapted("key = 'secret://KEY'", "stale reasoning")),
    ("reasoning without the item behind it", "separated from its reasoning", Never),
    ("the id of a call without its reasoning", "separated from its reasoning", Never),
    ("a signature of another service", "take back earlier reasoning",
        Adapted("key = 'secret://KEY'", "stale reasoning")),
    ("a signature without content", "take back earlier reasoning", Never),
    ("a call before any question", "follows no question", Never),
    ("a budget of 0", "cannot be switched off",
        Setting("body = { generationConfig.thinkingConfig.thinkingBudget = 0 }", "body.generationConfig.thinkingConfig.thinkingBudget")),
    ("a budget of 0, without a reason", "without naming it",
        Setting("body = { generationConfig.thinkingConfig.thinkingBudget = 0 }", "body.generationConfig.thinkingConfig")),
    ("any budget", "no budget for thinking",
        Setting("body = { generationConfig.thinkingConfig.thinkingBudget = 9 }", "body.generationConfig.thinkingConfig.thinkingBudget")),
    ("the level MINIMAL", "this level of reasoning",
        Setting("body = { generationConfig.thinkingConfig.thinkingLevel = 'MINIMAL' }", "body.generationConfig.thinkingConfig.thinkingLevel")),
    ("the level XHIGH", "this level of reasoning",
        Setting("body = { generationConfig.thinkingConfig.thinkingLevel = 'XHIGH' }", "body.generationConfig.thinkingConfig.thinkingLevel")),
    ("penalties", "for sampling",
        Setting("body = { generationConfig.presencePenalty = 1 }", "body.generationConfig.presencePenalty")),
];

fn row_of(rule: &Rule) -> (&'static str, Breach) {
    let row = ROWS.iter().find(|row| row.0 == rule.name);
    let (_, cause, breach) = row.unwrap_or_else(|| panic!("the rule {:?} has no row", rule.name));
    (cause, *breach)
}

/// The advice of the first refused check, which must quote the rule and name its cause.
#[track_caller]
fn advice<'r>(report: &'r Value, rule: &Rule) -> &'r Value {
    let refused = checks(report).iter().find(|it| it["outcome"] == "refused");
    let refused = refused.unwrap_or_else(|| panic!("{}: {report:#}", rule.name));
    let has = |text: &Value, part: &str| text.as_str().is_some_and(|text| text.contains(part));
    assert!(
        has(&refused["said"], rule.words().trim_end_matches('.'))
            && has(&refused["advice"]["cause"], row_of(rule).0),
        "{}: {refused:#}",
        rule.name
    );
    &refused["advice"]
}

#[test]
fn names_the_cause_of_every_rule_on_all_its_wires() {
    assert_eq!(ROWS.len(), Rule::all().len());
    // It repeats its refusal whatever Crane changes.
    let provider = FakeProvider::start(|asked| {
        let place: usize = asked.model.parse().unwrap();
        refusal(Rule::all()[place].words())
    });
    let (mut entries, mut rules) = (String::new(), Vec::new());
    for (place, rule) in Rule::all().iter().enumerate() {
        for wire in rule.wires {
            let name = format!("m{}", rules.len());
            entries += &entry(&provider, &name, *wire, &place.to_string());
            rules.push(rule);
        }
    }
    let home = home_with(&entries);
    let node = Serving::start(&home);
    for (report, rule) in checked(&node, numbered(rules.len())).iter().zip(rules) {
        advice(report, rule);
    }
}

#[test]
fn a_broken_rule_names_its_setting_or_what_crane_adapted() {
    let home = Home::new();
    home.file("key", "sk-first-key");
    let (mut config, mut providers) = (String::new(), Vec::new());
    for (place, rule) in Rule::all().iter().enumerate() {
        let (key, next) = (home.path("key"), home.path(&format!("key{place}")));
        let provider = FakeProvider::start(move |asked| {
            // Each request comes from another account.
            if asked.key().is_some() {
                std::fs::write(&next, format!("sk-key-{place}-{}", asked.number)).unwrap();
                std::fs::rename(&next, &key).unwrap();
            }
            obey(asked)
        });
        provider.enforce(rule);
        config += &provider.toml(&format!("m{place}"), rule.wires[0]);
        if let Setting(line, _) | Adapted(line, _) = row_of(rule).1 {
            config += line;
        }
        providers.push(provider);
    }
    home.file("crane.toml", config + SECRETS);
    let node = Serving::start(&home);
    let reports = checked(&node, numbered(providers.len()));
    for (place, report) in reports.into_iter().enumerate() {
        let rule = &Rule::all()[place];
        let breach = row_of(rule).1;
        let context = format!("{}: {report:#}", rule.name);
        let was_broken = providers[place].broken_rules().contains(&rule.name);
        assert_eq!(was_broken, !matches!(breach, Never), "{context}");
        assert_eq!(
            report["success"],
            !matches!(breach, Setting(..)),
            "{context}"
        );
        match breach {
            Setting(_, setting) => {
                assert_eq!(advice(&report, rule)["setting"], setting, "{context}")
            }
            Adapted(_, words) => {
                let is_named = |check: &Value| check["adapted"].to_string().contains(words);
                assert!(checks(&report).iter().any(is_named), "{context}");
            }
            Never => {}
        }
    }
}
