//! Prints the report of an evaluation, as text or JSON. Each *case* compares a recorded run (the *source*) with its
//! replay.

use std::collections::{BTreeMap, BTreeSet};

use crane_api_types::{Comparison, MissCall, ReplayMiss};
use crane_client::{Client, Error};
use crane_core::evaluation::{Case, Outcome, Report, Side, Threshold};
use crane_core::money::Usd;
use crane_core::replay::CallKind;
use crane_core::{Json, RunId, limits};
use futures_util::{StreamExt as _, stream};
use serde_json::{Value, json};

use crate::output::{COLORS, Table, counted, one_line};

/// Characters of a value in a table, and of one on a line of its own.
const CELL_CHARS: usize = 70;
const LINE_CHARS: usize = 300;

/// An evaluation's report, with the details of the shown cases that the report itself lacks.
pub(super) struct Findings {
    id: RunId,
    pub(super) report: Report,
    /// The details by the id of the source run.
    details: BTreeMap<RunId, Detail>,
}

struct Detail {
    input: String,
    results: [String; 2],
    other_call: Option<[String; 2]>,
    error: Option<String>,
    miss: Option<ReplayMiss>,
}

/// The sections into which the report's cases are grouped.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Section {
    Worse,
    Better,
    /// Cases that have changed, though their scores have not.
    Changed,
    Diverged,
    /// Cases that have failed, or whose scorer has.
    Failed,
}

impl Section {
    const ALL: [Self; 5] = [
        Self::Worse,
        Self::Better,
        Self::Changed,
        Self::Diverged,
        Self::Failed,
    ];

    fn of(case: &Case) -> Option<Self> {
        let changes = || score_changes(case).map(|(_, before, after)| after - before);
        match case.outcome {
            Outcome::Diverged => Some(Self::Diverged),
            _ if case.reason.is_some() => Some(Self::Failed),
            _ if changes().any(|change| change < 0.0) => Some(Self::Worse),
            _ if changes().next().is_some() => Some(Self::Better),
            Outcome::Same => None,
            Outcome::Changed | Outcome::Approximate => Some(Self::Changed),
            Outcome::Failed => Some(Self::Failed),
        }
    }

    fn title(self) -> String {
        match self {
            Self::Worse => COLORS.bad("Worse"),
            Self::Better => COLORS.good("Better"),
            Self::Changed => COLORS.bold("Changed"),
            Self::Diverged => COLORS.warn("Diverged"),
            Self::Failed => COLORS.bad("Failed"),
        }
    }

    /// Its cases, those with the largest change first.
    fn cases(self, report: &Report) -> Vec<&Case> {
        let size = |case| -> f64 {
            let changes = score_changes(case);
            changes
                .map(|(_, before, after)| (after - before).abs())
                .sum()
        };
        let all = report.cases.iter();
        let mut cases = Vec::from_iter(all.filter(|case| Self::of(case) == Some(self)));
        cases.sort_by(|one, other| size(*other).total_cmp(&size(*one)));
        cases
    }
}

/// The scores of a case that differ, each with its name, before and after.
fn score_changes(case: &Case) -> impl Iterator<Item = (&str, f64, f64)> {
    let names = BTreeSet::from_iter(case.before.scores.keys().chain(case.after.scores.keys()));
    let both = names.into_iter();
    both.map(|name| {
        (
            name.as_str(),
            case.before.score(name),
            case.after.score(name),
        )
    })
    .filter(|(_, before, after)| before != after)
}

/// The first call, other than a model call, that differs between the source and the replay, as each of them made it.
fn other_call(both: &Comparison) -> Option<[String; 2]> {
    let [before, after] = [&both.source, &both.replay].map(|run| {
        let calls = run.calls.iter().filter(|call| call.kind != CallKind::Model);
        Vec::from_iter(calls.map(|call| (&call.tool, call.input.to_value())))
    });
    let mut places = 0..before.len().max(after.len());
    let place = places.find(|place| before.get(*place) != after.get(*place))?;
    Some([before, after].map(|calls| match calls.get(place) {
        Some((tool, input)) => format!("{tool} {input}"),
        None => "nothing".to_owned(),
    }))
}

impl Findings {
    /// Reads the report of an evaluation that has completed, and the comparisons that are needed to print it.
    pub(super) async fn read(client: &Client, id: RunId, is_json: bool) -> Result<Self, Error> {
        let report = client.evaluation_report(id).await?;
        let first = |section: Section| section.cases(&report).into_iter().take(limits::SHOWN_CASES);
        let shown = match is_json {
            true => Section::Diverged.cases(&report),
            false => Vec::from_iter(Section::ALL.into_iter().flat_map(first)),
        };
        let replays = Vec::from_iter(shown.iter().filter_map(|case| case.replay));
        // The verdict stands even if a run has been removed since.
        let details = stream::iter(replays).map(|replay| async move {
            let both = client.comparison(replay).await.ok()?;
            let short = |value: &Json| one_line(value.as_str(), LINE_CHARS);
            let results = [&both.source.result, &both.replay.result];
            let detail = Detail {
                input: short(&both.source.input),
                results: results.map(|result| result.as_ref().map_or("none".to_owned(), short)),
                other_call: other_call(&both),
                error: both.replay.error,
                miss: both.miss,
            };
            Some((both.source.run_id, detail))
        });
        let details = details.buffered(limits::PARALLEL_READS);
        let details = details.filter_map(std::future::ready).collect().await;
        Ok(Self {
            id,
            report,
            details,
        })
    }

    /// The report, with the id of its run and the `miss` of each case that has diverged.
    pub(super) fn to_json(&self) -> Value {
        let mut report = json!(self.report);
        report["run_id"] = json!(self.id);
        for (place, case) in self.report.cases.iter().enumerate() {
            let detail = self.details.get(&case.source);
            if let Some(miss) = detail.and_then(|detail| detail.miss.as_ref()) {
                report["cases"][place]["miss"] = json!(miss);
            }
        }
        report
    }

    /// The report as text: the cases first and the verdict last, where a reader of a log will see it.
    pub(super) fn to_text(&self) -> String {
        let lists = Section::ALL.map(|section| self.section(section));
        let parts = lists.into_iter().flatten().chain(scores(&self.report));
        Vec::from_iter(parts.chain([verdict(&self.report)])).join("\n\n")
    }

    fn section(&self, section: Section) -> Option<String> {
        let all = section.cases(&self.report);
        let shown = all.get(..limits::SHOWN_CASES).unwrap_or(&all);
        let mut lines = vec![format!(
            "{}: {}",
            section.title(),
            counted(all.len(), "case")
        )];
        match section {
            Section::Worse | Section::Better => lines.push(self.table(shown)),
            Section::Changed | Section::Diverged | Section::Failed => {
                lines.extend(shown.iter().flat_map(|case| self.lines(section, case)));
            }
        }
        if all.len() > shown.len() {
            let more = all.len() - shown.len();
            lines.push(COLORS.dim(format!("and {more} more, which --json lists")));
        }
        (!all.is_empty()).then(|| lines.join("\n"))
    }

    fn table(&self, cases: &[&Case]) -> String {
        let mut table = Table::new(["RUN", "SCORES", "INPUT"]).cut_at(CELL_CHARS);
        for case in cases {
            let changes = score_changes(case).map(|(name, before, after)| {
                format!("{} {} -> {}", line(name), figure(before), figure(after))
            });
            let input = self.details.get(&case.source).map(|it| it.input.clone());
            table.row([
                case.source.to_string(),
                Vec::from_iter(changes).join(", "),
                input.unwrap_or_default(),
            ]);
        }
        table.render().trim_end().to_owned()
    }

    fn lines(&self, section: Section, case: &Case) -> Vec<String> {
        let reason = case.reason.as_deref().unwrap_or(case.outcome.as_str());
        let mut lines = vec![format!("{}  {}", case.source, line(reason))];
        let Some(detail) = self.details.get(&case.source) else {
            return lines;
        };
        let mut add = |name: &str, text: &str| {
            lines.push(format!(
                "  {}{}",
                COLORS.dim(format!("{name:10}")),
                line(text)
            ));
        };
        add("input", &detail.input);
        let call = |call: &MissCall| format!("{} {}", call.tool, call.input.as_str());
        match (&detail.miss, &detail.error) {
            (Some(miss), _) => {
                if let Some(missed) = &miss.call {
                    add("called", &call(missed));
                }
                if let Some(nearest) = &miss.nearest {
                    add("recorded", &call(nearest));
                }
                add("because", &miss.text);
            }
            (None, Some(error)) => add("error", error),
            (None, None) if section == Section::Changed => {
                if let Some([recorded, called]) = &detail.other_call {
                    add("called", called);
                    add("recorded", recorded);
                }
                add("before", &detail.results[0]);
                add("after", &detail.results[1]);
            }
            (None, None) => {}
        }
        lines
    }
}

pub(super) fn line(text: &str) -> String {
    one_line(text, LINE_CHARS)
}

/// A number with at most four decimals.
fn figure(number: f64) -> String {
    let text = format!("{number:.4}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

pub(super) fn money(amount: Usd, is_known: bool) -> String {
    match is_known {
        true => Usd(amount.0.div_ceil(1_000).saturating_mul(1_000)).to_string(),
        false => "unknown".to_owned(),
    }
}

fn scores(report: &Report) -> Option<String> {
    let mut table = Table::new(["SCORE", "BEFORE", "BASELINE", "AFTER", "BETTER", "WORSE"]);
    for (name, change) in report.scores.iter().take(limits::PAGE_RUNS) {
        table.row([
            line(name),
            figure(change.before),
            change.baseline.map(figure).unwrap_or_default(),
            figure(change.after),
            change.better.to_string(),
            change.worse.to_string(),
        ]);
    }
    table.remove_if_empty("BASELINE");
    (!report.scores.is_empty()).then(|| table.render().trim_end().to_owned())
}

fn verdict(report: &Report) -> String {
    let count = |outcome: Outcome| {
        let count = report
            .cases
            .iter()
            .filter(|it| it.outcome == outcome)
            .count();
        (count > 0).then(|| format!("{count} {}", outcome.as_str()))
    };
    let counts = Vec::from_iter(Outcome::ALL.into_iter().filter_map(count)).join(", ");
    let mut lines = vec![format!(
        "{}: {counts}",
        counted(report.counts.cases, "case")
    )];
    let cost = report.cost;
    let before = report.cases.iter().all(|case| case.before.has_known_cost());
    let after = report.cases.iter().all(|case| case.after.has_known_cost());
    let mut baselines = report.cases.iter().flat_map(|case| &case.baseline);
    let spent = after && !cost.has_unpriced_scorer && baselines.all(Side::has_known_cost);
    if !(before && spent) || cost.before_usd.max(cost.after_usd).max(cost.spent_usd) > Usd(0) {
        let ratio = cost.ratio.map(|ratio| format!(" (x{})", figure(ratio)));
        lines.push(format!(
            "cost: {} -> {}{}; the evaluation spent {}",
            money(cost.before_usd, before),
            money(cost.after_usd, after),
            ratio.unwrap_or_default(),
            money(cost.spent_usd, spent)
        ));
    }
    lines.extend(report.thresholds.iter().map(threshold));
    lines.push(match (report.complete, report.passed) {
        (false, _) => COLORS.bad("incomplete"),
        (true, false) => COLORS.bad("not passed"),
        (true, true) if report.thresholds.is_empty() => "done; no threshold was set".to_owned(),
        (true, true) => COLORS.good("passed"),
    });
    lines.join("\n")
}

fn threshold(threshold: &Threshold) -> String {
    let option = match threshold.name.strip_prefix("min.") {
        Some(score) => format!("--min {}=", line(score)),
        None => format!("--{} ", threshold.name.replace('_', "-")),
    };
    let verdict = match threshold.passed {
        true => COLORS.good("met"),
        false => COLORS.bad("missed"),
    };
    let value = threshold.value.map_or("no value".to_owned(), figure);
    format!("{option}{}: {verdict} with {value}", threshold.limit)
}
