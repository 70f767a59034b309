//! The tiers of a model's price.

use crane_core::model::TieredPrice;

use super::*;

const MODEL: &str =
    "[models.a]\nwire = \"gemini\"\nurl = \"http://127.0.0.1:1/v1\"\nmodel = \"m\"\n";
const VARIABLE: &str = "CRANE__MODELS__A__PRICE__TIERS";
const TIERS: &str = "[{ above = 900, input = 2, output = 7.5 }, \
    { above = 200_000, input = 4, cached = 0.4, cache_write = 5, output = 9 }]";

/// The threshold and the rates of each tier of the only model, as a node gets them.
fn tiers(loaded: &Loaded) -> serde_json::Value {
    let options = loaded.config.models.options();
    assert_eq!(options.models.len(), 1);
    assert_eq!(options.default.join(","), "a");
    let (settings, model) = &options.models["a"];
    let price = TieredPrice::new(settings.spec.price.unwrap(), model.price_tiers());
    assert_eq!(price.base().output.dollars(), 5.0);
    let tiers = price.tiers().iter().map(|tier| {
        let price = tier.price;
        let rates = [price.input, price.cached, price.output].map(|rate| rate.dollars());
        let written = price.cache_write.map(|rate| rate.dollars());
        json!([tier.above, rates, written])
    });
    tiers.collect()
}

fn priced(tiers: &str) -> String {
    format!("{MODEL}price = {{ input = 1, output = 5, tiers = {tiers} }}")
}

#[test]
fn tiers_come_from_the_file_or_the_environment_and_read_back_as_they_are_shown() {
    let expected = json!([
        [900, [2.0, 2.0, 7.5], null],
        [200_000, [4.0, 0.4, 9.0], 5.0]
    ]);
    let loaded = read(&priced(TIERS), &[], &[]).unwrap();
    assert_eq!(tiers(&loaded), expected);
    assert_eq!(tiers(&read(&loaded.text(), &[], &[]).unwrap()), expected);
    let other = priced("[{ above = 1, input = 1, output = 1 }]");
    let replaced = read(&other, &[(VARIABLE, TIERS)], &[]).unwrap();
    assert_eq!(tiers(&replaced), expected);
    let removed = read(&other, &[(VARIABLE, "[]")], &[]).unwrap();
    assert_eq!(tiers(&removed), json!([]));
    let sections = "[models.a.price]\ninput = 1\noutput = 5\n\
        [[models.a.price.tiers]]\nabove = 900\ninput = 2\noutput = 7.5";
    let loaded = read(&format!("{MODEL}{sections}"), &[], &[]).unwrap();
    assert_eq!(tiers(&loaded), json!([expected[0]]));
}

#[test]
fn refuses_invalid_tiers_in_the_file_and_in_the_environment() {
    let one = |members: &str| format!("[{{ {members} }}]");
    let tier = |above: &str| format!("{{ above = {above}, input = 2, output = 3 }}");
    let two = |second: &str| format!("[{}, {}]", tier("10"), tier(second));
    for (tiers, problem) in [
        (two("9"), "got 9; list the tiers in ascending order"),
        (two("10"), "got 10; remove one of them"),
        (two("0"), "tier 2: above must be a whole number from 1 to"),
        (two("-5"), "got -5"),
        (two("20.5"), "got a number with a fraction"),
        (two("\"200k\""), "got \"200k\""),
        (one("input = 2, output = 3"), "tier 1: missing above"),
        (one("above = 1, output = 3"), "tier 1: missing input"),
        (one("above = 1, input = 2"), "tier 1: missing output"),
        (one("above = 1, input = -2"), "input must be from 0 to"),
        (one("above = 1, input = nan"), "input must be a number"),
        (one("above = 1, ouput = 3"), "unknown key \"ouput\""),
        ("[1]".to_owned(), "tier 1 must be a table such as"),
        (tier("1"), "must be a list such as"),
    ] {
        let in_file = read(&priced(&tiers), &[], &[]).unwrap_err().to_string();
        assert!(in_file.contains("crane.toml:5: models.a.price.tiers: "));
        assert!(in_file.contains(problem), "{in_file}");
        let refused = read(&priced("[]"), &[(VARIABLE, &tiers)], &[]).unwrap_err();
        let refused = refused.to_string();
        assert!(refused.contains(VARIABLE), "{refused}");
        assert!(refused.contains(problem), "{refused}");
    }
}

#[test]
fn a_tier_needs_base_rates_and_each_of_them() {
    for (base, problem) in [
        ("", "tiers: requires input and output"),
        ("input = 1,", "missing output"),
        ("input = 1, output = 5, cached = 0,", "1: missing cached"),
        (
            "input = 1, output = 5, cache_write = 2,",
            "1: missing cache_write",
        ),
    ] {
        let text = format!("{MODEL}price = {{ {base} tiers = {TIERS} }}");
        let refused = read(&text, &[], &[]).unwrap_err().to_string();
        assert!(refused.contains(problem), "{refused}");
    }
}
