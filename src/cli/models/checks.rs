//! `crane models try NAME --all`: announces what the checks of a model may cost, runs them, and prints their outcome.

use std::time::Duration;

use crane_api_types::{ModelCheck, ModelCheckBudget, ModelCheckOutcome, ModelChecks};
use crane_core::money::Usd;

use super::{One, dollars};
use crate::cli::failure::{FAILED, Failure};
use crate::cli::format::Shape;
use crate::cli::session::Access;
use crate::output::{self, COLORS, Table, counted};

pub(super) async fn run(one: One) -> Result<u8, Failure> {
    let (name, target) = (&one.name, one.place.find()?);
    // Use a node in memory, so that an open breaker in the data directory cannot hide that a changed configuration
    // works.
    let checked = target.call(Access::Memory, async |client| {
        output::note(&announcement(name, &client.model_check_budget(name).await?));
        client.check_model(name).await
    });
    let report = checked.await?;
    match one.output {
        Shape::Json => output::print_json(&report)?,
        Shape::Text => {
            let problems = report.checks.iter().filter_map(|it| problem(name, it));
            let parts = Vec::from_iter([table(&report.checks)].into_iter().chain(problems));
            output::print(&parts.join("\n\n"))?;
            output::note(&summary(&report));
        }
    }
    Ok(if report.success { 0 } else { FAILED })
}

fn announcement(name: &str, budget: &ModelCheckBudget) -> String {
    let [expected, most] = [&budget.expected, &budget.most].map(|spending| {
        let tokens = || format!("{} tokens", spending.tokens);
        spending.cost_usd.map_or_else(tokens, rounded_up)
    });
    let requests = counted(budget.requests, "request");
    format!("checking {name} with {requests}, for about {expected} and at most {most}")
}

/// Dollars, rounded up to whole cents, or to two significant digits below a cent.
fn rounded_up(amount: f64) -> String {
    const CENT: u64 = 10_000_000;
    let Usd(exact) = Usd::from_dollars(amount).unwrap_or_default();
    let unit = match exact {
        CENT.. => CENT,
        _ => 10_u64.pow(exact.max(10).ilog10() - 1),
    };
    Usd(exact.div_ceil(unit).saturating_mul(unit)).to_string()
}

fn title(check: &ModelCheck) -> String {
    check.name.replace('_', " ")
}

fn table(checks: &[ModelCheck]) -> String {
    let mut table = Table::new(["CHECK", "RESULT", "TOOK", "DETAIL"]).optional(&["TOOK"]);
    for (place, check) in checks.iter().enumerate() {
        let result = check.outcome.as_str();
        let result = match check.outcome {
            ModelCheckOutcome::Passed => COLORS.good(result),
            ModelCheckOutcome::Missed => COLORS.warn(result),
            ModelCheckOutcome::Skipped => COLORS.dim(result),
            _ => COLORS.bad(result),
        };
        let took = Duration::try_from_secs_f64(check.duration_ms / 1e3).ok();
        let took = took.filter(|took| !took.is_zero()).map(output::duration);
        table.row([
            title(check),
            result,
            took.unwrap_or_default(),
            check.detail.clone(),
        ]);
        // An adaptation that the first and simplest request needed applies to all others too, so it is shown only once.
        let is_news = |change: &&String| place == 0 || !checks[0].adapted.contains(change);
        for change in check.adapted.iter().filter(is_news) {
            let detail = format!("Crane adapted: {change}");
            table.row([String::new(), String::new(), String::new(), detail]);
        }
    }
    table.render()
}

/// The provider's message and the advice for a check, which do not fit into a row of the table.
fn problem(model: &str, check: &ModelCheck) -> Option<String> {
    let mut lines = Vec::from_iter(check.said.iter().map(|said| format!("  said:   {said}")));
    if let Some(advice) = &check.advice {
        let setting = advice.setting.as_ref();
        let setting = setting.map(|setting| format!("models.{model}.{setting}: "));
        lines.push(format!("  cause:  {}", advice.cause));
        lines.push(format!(
            "  change: {}{}",
            setting.unwrap_or_default(),
            advice.change
        ));
    }
    let heading = format!("{}: {}", title(check), check.detail);
    (!lines.is_empty()).then(|| format!("{heading}\n{}", lines.join("\n")))
}

fn summary(report: &ModelChecks) -> String {
    let has_passed = |check: &&ModelCheck| check.outcome == ModelCheckOutcome::Passed;
    let (passed, all) = (
        report.checks.iter().filter(has_passed).count(),
        report.checks.len(),
    );
    let mut facts = vec![format!("{passed} of {all} checks passed")];
    let (input, output) = (report.usage.input, report.usage.output);
    facts.extend((input > 0 || output > 0).then(|| format!("{input} tokens in, {output} out")));
    facts.extend(report.cost_usd.map(dollars));
    facts.join(", ")
}
