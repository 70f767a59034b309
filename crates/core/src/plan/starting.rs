//! Parses the fields that control when a plan's runs start (`schedule`, `concurrency` and `priority`), and provides
//! their JSON Schemas.

use std::str::FromStr;

use jiff::tz::{TimeZone, TimeZoneDatabase};
use serde_json::{Map, Value, json};
use strum::VariantNames;

use super::Finding;
use super::fields::{duration, given, must_be, object, short_text, unknown_fields};
use super::findings::{Findings, Place};
use crate::concurrency::{Concurrency, Overflow};
use crate::event::Labels;
use crate::expr::{Compiler, Uses};
use crate::limits;
use crate::schedule::{CatchUp, Overlap, Pattern, Schedule};
use crate::tenant::Priority;

type Fields = Map<String, Value>;

const SCHEDULE: &[&str] = &[
    "cron",
    "every",
    "timezone",
    "overlap",
    "catch_up",
    "catch_up_window",
    "jitter",
    "labels",
];

impl Schedule {
    /// Reads the `schedule` of a plan.
    ///
    /// # Errors
    /// Everything that is wrong with it.
    pub fn read(written: &Value) -> Result<Self, Vec<Finding>> {
        let mut findings = Findings::default();
        let read = schedule(written, &Place::ROOT.key("schedule"), &mut findings);
        read.filter(|_| findings.count() == 0)
            .ok_or_else(|| findings.into_list())
    }
}

/// The schedule and the concurrency of the plan at `place`.
pub(super) fn read(
    plan: &Fields,
    place: &Place<'_>,
    compiler: &mut Compiler<'_>,
    findings: &mut Findings,
) -> (Option<Box<Schedule>>, Option<Box<Concurrency>>) {
    let schedule = given(plan, "schedule")
        .and_then(|written| schedule(written, &place.key("schedule"), findings));
    let concurrency = given(plan, "concurrency")
        .and_then(|written| concurrency(written, &place.key("concurrency"), compiler, findings));
    (schedule.map(Box::new), concurrency.map(Box::new))
}

/// The priority of the plan at `place`.
pub(super) fn priority(
    plan: &Fields,
    place: &Place<'_>,
    findings: &mut Findings,
) -> Option<Priority> {
    let written = given(plan, "priority")?;
    let priority = written.as_str().and_then(|word| word.parse().ok());
    if priority.is_none() {
        findings.add(&place.key("priority"), "must be one of high, normal, low");
    }
    priority
}

fn schedule(written: &Value, place: &Place<'_>, findings: &mut Findings) -> Option<Schedule> {
    let Some(fields) = written.as_object() else {
        findings.add(
            place,
            must_be("an object with \"cron\" or \"every\"", written),
        );
        return None;
    };
    unknown_fields(fields, SCHEDULE, place, findings);
    Some(Schedule {
        written: written.clone(),
        zone: zone(fields, place, findings).unwrap_or(TimeZone::UTC),
        overlap: choice(fields, "overlap", place, findings),
        catch_up: choice(fields, "catch_up", place, findings),
        catch_up_window: duration(fields, "catch_up_window", place, findings)
            .unwrap_or(limits::CATCH_UP_WINDOW),
        jitter: duration(fields, "jitter", place, findings).unwrap_or_default(),
        labels: labels(fields, place, findings),
        pattern: pattern(fields, place, findings)?,
    })
}

fn pattern(fields: &Fields, place: &Place<'_>, findings: &mut Findings) -> Option<Pattern> {
    if given(fields, "cron").is_some() == given(fields, "every").is_some() {
        findings.add(place, "needs either \"cron\" or \"every\"");
        return None;
    }
    if let Some(interval) = duration(fields, "every", place, findings) {
        if interval < limits::SHORTEST_INTERVAL {
            findings.add(&place.key("every"), "must be at least 1s");
        }
        return Some(Pattern::Every(interval));
    }
    let text = short_text(fields, "cron", limits::CRON_CHARS, place, findings)?;
    let pattern = (text.chars().count() <= limits::CRON_CHARS).then(|| Pattern::cron(&text))?;
    pattern
        .map_err(|problem| findings.add(&place.key("cron"), problem))
        .ok()
}

/// The zone comes from the data in the program, so that all nodes agree.
fn zone(fields: &Fields, place: &Place<'_>, findings: &mut Findings) -> Option<TimeZone> {
    let name = short_text(fields, "timezone", limits::CRON_CHARS, place, findings)?;
    let zone = TimeZoneDatabase::bundled().get(&name).ok();
    if zone.is_none() {
        let problem =
            format!("unknown time zone \"{name:.64}\"; use a name such as Europe/Berlin or UTC");
        findings.add(&place.key("timezone"), problem);
    }
    zone
}

fn labels(fields: &Fields, place: &Place<'_>, findings: &mut Findings) -> Labels {
    serde_json::from_value(object(fields, "labels", place, findings)).unwrap_or_else(|_| {
        findings.add(&place.key("labels"), "must be an object of strings");
        Labels::new()
    })
}

fn concurrency(
    written: &Value,
    place: &Place<'_>,
    compiler: &mut Compiler<'_>,
    findings: &mut Findings,
) -> Option<Concurrency> {
    let Some(fields) = written.as_object() else {
        findings.add(place, must_be("an object with \"key\"", written));
        return None;
    };
    unknown_fields(fields, &["key", "limit", "overflow"], place, findings);
    let overflow = choice(fields, "overflow", place, findings);
    let most = limits::CONCURRENCY_LIMIT;
    let limit =
        given(fields, "limit").map_or(Some(1), |limit| usize::try_from(limit.as_u64()?).ok());
    let limit = limit.filter(|limit| (1..=most).contains(limit));
    if limit.is_none() {
        findings.add(
            &place.key("limit"),
            format!("must be a whole number from 1 to {most}"),
        );
    }
    let place = place.key("key");
    let Some(key) = given(fields, "key").filter(|key| key.is_string()) else {
        findings.add(&place, "must be a string, such as \"${input.customer}\"");
        return None;
    };
    let key = compiler.template(key, &place, &mut Uses::default(), findings);
    if !key.uses_only_request() {
        findings.add(
            &place,
            "may use only \"input\" and \"run.tenant\": the key is needed before the run starts",
        );
    }
    Some(Concurrency {
        written: written.clone(),
        key,
        limit: limit?,
        overflow,
    })
}

/// One of a few words.
fn choice<T: Default + FromStr + VariantNames>(
    fields: &Fields,
    key: &str,
    place: &Place<'_>,
    findings: &mut Findings,
) -> T {
    let chosen =
        given(fields, key).map_or_else(|| Some(T::default()), |word| word.as_str()?.parse().ok());
    chosen.unwrap_or_else(|| {
        findings.add(
            &place.key(key),
            format!("must be one of {}", T::VARIANTS.join(", ")),
        );
        T::default()
    })
}

fn choice_schema<T: VariantNames>(description: &str) -> Value {
    let words = Vec::from_iter(T::VARIANTS.iter().map(Some).chain([None]));
    json!({ "description": description, "enum": words })
}

pub(super) fn priority_schema() -> Value {
    let words = Priority::ALL.map(Some).into_iter().chain([None]);
    json!({
        "description": "The turns of a run while others of its tenant wait too; normal by default.",
        "enum": Vec::from_iter(words),
    })
}

pub(super) fn schedule_schema() -> Value {
    let text = |description| json!({ "description": description, "type": ["string", "null"], "maxLength": limits::CRON_CHARS });
    let duration = |description| json!({ "description": description, "$ref": "#/$defs/duration" });
    json!({
        "description": "When the plan starts, once it is stored. It needs either cron or every.",
        "type": ["object", "null"],
        "additionalProperties": false,
        "properties": {
            "cron": text("Minute, hour, day, month and weekday."),
            "every": duration("An interval from 1s, aligned to the clock."),
            "timezone": text("A name such as Europe/Berlin; UTC by default."),
            "overlap": choice_schema::<Overlap>("What happens to a tick while the previous run is active."),
            "catch_up": choice_schema::<CatchUp>("Which ticks run that were due while no node was up."),
            "catch_up_window": duration("Older ticks are not caught up; 24h by default."),
            "jitter": duration("Each run starts up to this much later."),
            "labels": { "$ref": "#/$defs/labels" }
        }
    })
}

pub(super) fn concurrency_schema() -> Value {
    json!({
        "description": "Limits the active runs that have the same key.",
        "type": ["object", "null"],
        "additionalProperties": false,
        "required": ["key"],
        "properties": {
            "key": { "description": "The key, with ${input...} and ${run.tenant}.", "type": "string" },
            "limit": { "description": "1 by default.", "type": ["integer", "null"], "minimum": 1, "maximum": limits::CONCURRENCY_LIMIT },
            "overflow": choice_schema::<Overflow>("What happens when the key has no free place.")
        }
    })
}
