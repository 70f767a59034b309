//! Prints the report of a *rehearsal*, which replays the open runs against new code before a deployment. Each run gets
//! a *verdict* on whether it would continue, and a *forecast* gives the reason.

use std::collections::BTreeMap;

use crane_client::{Client, Error};
use crane_core::event::ShownCall;
use crane_core::replay::rehearsal::{Forecast, Rehearsed, Report, Verdict};
use crane_core::{RunId, limits};
use futures_util::{StreamExt as _, stream};
use serde_json::{Value, json};

use super::show::{line, money};
use crate::output::{COLORS, Table, counted, one_line};

const REASON_CHARS: usize = 1_000;

/// A rehearsal's report, with the reasons for the verdicts that are shown.
pub(super) struct Verdicts {
    id: RunId,
    pub(super) report: Report,
    /// The forecasts by the id of the open run that was replayed.
    forecasts: BTreeMap<RunId, Forecast>,
}

/// The runs that would not continue, at most `most` for each verdict.
fn troubled(report: &Report, most: usize) -> impl Iterator<Item = &Rehearsed> {
    let groups = report
        .cases
        .chunk_by(|one, other| one.verdict == other.verdict);
    let first = groups.flat_map(move |group| group.iter().take(most));
    first.filter(|case| case.verdict != Verdict::Continues)
}

impl Verdicts {
    /// Reads the report of a rehearsal that has completed, and the forecasts that are needed to print it.
    pub(super) async fn read(client: &Client, id: RunId, is_json: bool) -> Result<Self, Error> {
        let report = client.rehearsal_report(id).await?;
        let most = if is_json {
            usize::MAX
        } else {
            limits::SHOWN_CASES
        };
        let replays = Vec::from_iter(
            troubled(&report, most).filter_map(|case| Some((case.source, case.replay?))),
        );
        // The verdict stands even if a run has been erased since.
        let forecasts = stream::iter(replays).map(|(source, replay)| async move {
            Some((source, client.forecast(replay).await.ok()?))
        });
        let forecasts = forecasts.buffered(limits::PARALLEL_READS);
        let forecasts = forecasts.filter_map(std::future::ready).collect().await;
        Ok(Self {
            id,
            report,
            forecasts,
        })
    }

    /// The report as JSON, with the id of its run and the reason for each verdict.
    pub(super) fn to_json(&self) -> Value {
        let mut report = json!(self.report);
        report["run_id"] = json!(self.id);
        for (place, case) in self.report.cases.iter().enumerate() {
            if let Some(forecast) = self.forecasts.get(&case.source) {
                let shown = &mut report["cases"][place];
                shown["reason"] = json!(forecast.reason);
                shown["call"] = json!(forecast.call);
                shown["recorded"] = json!(forecast.recorded);
            }
        }
        report
    }

    /// The report as text: the runs first and the summary last, where a reader of a log will see it.
    pub(super) fn to_text(&self) -> String {
        let report = &self.report;
        if report.cases.is_empty() {
            return format!("no open run matches\n{}", COLORS.good("passed"));
        }
        let mut parts =
            Vec::from_iter(troubled(report, limits::SHOWN_CASES).map(|case| self.lines(case)));
        let more = troubled(report, usize::MAX).count() - parts.len();
        parts
            .extend((more > 0).then(|| COLORS.dim(format!("and {more} more, which --json lists"))));
        let mut table = Table::new(["VERDICT", "RUNS", "ESTIMATED COST"]);
        for (verdict, count) in &report.verdicts {
            let cost = || {
                money(
                    report.cost_usd.unwrap_or_default(),
                    report.cost_usd.is_some(),
                )
            };
            let cost = (*verdict == Verdict::PaysAgain).then(cost);
            table.row([
                verdict.to_string(),
                count.to_string(),
                cost.unwrap_or_default(),
            ]);
        }
        table.remove_if_empty("ESTIMATED COST");
        let continuing = report.verdicts.get(&Verdict::Continues).unwrap_or(&0);
        let passed = match report.passed {
            true => COLORS.good("passed"),
            false => COLORS.bad("not passed"),
        };
        parts.push(table.render().trim_end().to_owned());
        parts.push(format!(
            "{passed}: {continuing} of {} would continue",
            counted(report.cases.len(), "open run")
        ));
        parts.join("\n\n")
    }

    fn lines(&self, case: &Rehearsed) -> String {
        let workflow = case.workflow.as_ref().map_or("", |name| name.as_str());
        let mut lines = vec![format!(
            "{}  {}  {}",
            case.source,
            COLORS.warn(case.verdict),
            line(workflow)
        )];
        let mut add = |name: &str, text: String| {
            lines.push(format!("  {}{text}", COLORS.dim(format!("{name:10}"))))
        };
        let call = |call: &ShownCall| line(&format!("{} {}", call.target, call.input.as_str()));
        match self.forecasts.get(&case.source) {
            Some(forecast) => {
                forecast
                    .call
                    .iter()
                    .for_each(|new| add("called", call(new)));
                forecast
                    .recorded
                    .iter()
                    .for_each(|old| add("recorded", call(old)));
                // The reason ends with what differs or what may follow, so it gets a generous length.
                add("because", one_line(&forecast.reason, REASON_CHARS));
            }
            None => case
                .reason
                .iter()
                .for_each(|reason| add("because", line(reason))),
        }
        lines.join("\n")
    }
}
