//! Reads the `price` of a model: its base rates, and its *tiers*. A tier is a set of rates that replaces the base rates
//! for requests whose input exceeds a number of tokens.

use crane_core::model::{Price, PriceTier};
use serde_json::{Map, Value as Json, json};

use super::super::file::parse_json;
use super::super::reader::Reader;
use super::super::value::Value;
use super::{COUNTS, dollars, require};

const RATES: [&str; 4] = ["input", "cached", "cache_write", "output"];
const EXAMPLE: &str = "{ above = 200000, input = 2.00, output = 7.50 }";

/// Reads the base rates of the price at `place`.
pub(super) fn base(reader: &mut Reader, place: &str) -> Option<Price> {
    let mut section = reader.section(place);
    let input = dollars(&mut section, "input", None);
    let cached = dollars(&mut section, "cached", input);
    let output = dollars(&mut section, "output", None);
    let cache_write = dollars(&mut section, "cache_write", None);
    if cached.or(output).or(cache_write).is_some() {
        require(reader, place, "input", "0.25");
        require(reader, place, "output", "2.00");
    }
    Some(Price {
        input: input?,
        cached: cached?,
        output: output?,
        cache_write,
    })
}

/// Reads the tiers of a model's price, after its base rates.
pub(super) fn tiers(reader: &mut Reader, name: &str) -> Vec<PriceTier> {
    let place = format!("models.{name}.price");
    let in_file = reader.json(&["models", name, "price", "tiers"]);
    let mut base_rates = RATES.to_vec();
    base_rates.retain(|rate| reader.is_set(&format!("{place}.{rate}")));
    let tiers = reader.section(&place).read(
        "tiers",
        Vec::new(),
        |value| match value {
            Value::Words(words) => list(&parse_json(words).unwrap_or_default(), &base_rates),
            _ => list(&in_file, &base_rates),
        },
        |tiers: &Vec<PriceTier>| match tiers.is_empty() {
            true => Json::Null,
            false => tiers.iter().map(shown).collect(),
        },
    );
    if !tiers.is_empty() && base_rates.is_empty() {
        let problem = "requires input and output beside it, the rates below the first tier";
        reader.complain(&format!("{place}.tiers"), problem);
    }
    tiers
}

fn list(written: &Json, base_rates: &[&str]) -> Result<Vec<PriceTier>, String> {
    let members = written.as_array();
    let members = members.ok_or_else(|| format!("must be a list such as [{EXAMPLE}]"))?;
    let mut tiers: Vec<PriceTier> = Vec::new();
    for (member, number) in members.iter().zip(1_usize..) {
        let table = member.as_object();
        let table = table.ok_or_else(|| format!("tier {number} must be a table such as {EXAMPLE}"));
        let next =
            tier(table?, base_rates).map_err(|problem| format!("tier {number}: {problem}"))?;
        if let Some(last) = tiers.last().filter(|last| last.above >= next.above) {
            let advice = match last.above == next.above {
                true => "remove one of them",
                false => "list the tiers in ascending order",
            };
            return Err(format!(
                "tier {number}: above must be more than the {} of the tier before it, got {}; {advice}",
                last.above, next.above
            ));
        }
        tiers.push(next);
    }
    Ok(tiers)
}

fn tier(table: &Map<String, Json>, base_rates: &[&str]) -> Result<PriceTier, String> {
    let is_unknown = |key: &&String| *key != "above" && !RATES.contains(&key.as_str());
    if let Some(key) = table.keys().find(is_unknown) {
        let known = RATES.join(", ");
        return Err(format!("unknown key {key:?}; the keys are above, {known}"));
    }
    let missing = |key: &str| format!("missing {key}; add it, as in {EXAMPLE}");
    let rate = |key: &str| {
        let rate = table.get(key).map(|rate| Value::of_json(rate).dollars());
        rate.transpose()
            .map_err(|problem| format!("{key} {problem}"))
    };
    let above = Value::of_json(table.get("above").ok_or_else(|| missing("above"))?);
    let above = above
        .count(&COUNTS)
        .map_err(|problem| format!("above {problem}"))?;
    let input = rate("input")?.ok_or_else(|| missing("input"))?;
    let price = Price {
        input,
        cached: rate("cached")?.unwrap_or(input),
        output: rate("output")?.ok_or_else(|| missing("output"))?,
        cache_write: rate("cache_write")?,
    };
    // A missing rate has no safe default: neither the base rate nor the tier's input rate would be what the provider
    // charges.
    match base_rates.iter().find(|rate| !table.contains_key(**rate)) {
        Some(rate) => Err(format!(
            "missing {rate}; a tier needs each rate that the price itself has"
        )),
        None => Ok(PriceTier::new(above, price)),
    }
}

fn shown(tier: &PriceTier) -> Json {
    let PriceTier { above, price, .. } = *tier;
    let mut shown = json!({
        "above": above,
        "input": price.input.dollars(),
        "cached": price.cached.dollars(),
        "output": price.output.dollars(),
    });
    if let Some(rate) = price.cache_write {
        shown["cache_write"] = rate.dollars().into();
    }
    shown
}
