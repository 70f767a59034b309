//! Runs a batch of the simulation's seeds, and counts how many of them reach each rare situation, such as a lost
//! attempt. A seed *holds* if it violates no invariant.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use strum::VariantNames;

use super::Options;
use super::seed::{self, Report};
use crate::checks::Situation;
use crate::world::libc;

/// A batch in which at least this many seeds hold must reach every rare situation, unless its options
/// restrict what the seeds do (`narrowing`).
const THOROUGH: u64 = 200;

#[derive(Default)]
pub(super) struct Tally {
    held: u64,
    failed: u64,
    runs: u64,
    seconds: u64,
    /// In how many seeds each situation has occurred.
    situations: BTreeMap<String, u64>,
}

impl Tally {
    pub(super) fn add(&mut self, report: &Report) {
        let number = |name: &str| report.field(name).parse().unwrap_or(0);
        self.held += u64::from(report.holds);
        self.failed += u64::from(!report.holds);
        self.runs += number("runs");
        self.seconds += number("seconds");
        for (name, _) in report
            .field("situations")
            .split(' ')
            .filter_map(|pair| pair.split_once('='))
        {
            *self.situations.entry(name.to_owned()).or_default() += 1;
        }
    }

    /// The situations that a batch of this size should have reached, but did not.
    pub(super) fn missing(&self) -> Vec<&'static str> {
        let is_missing =
            |name: &&str| self.held >= THOROUGH && !self.situations.contains_key(*name);
        Situation::VARIANTS
            .iter()
            .copied()
            .filter(is_missing)
            .collect()
    }
}

pub(super) fn run(seeds: RangeInclusive<u64>, options: &Options) -> bool {
    let mut tally = Tally::default();
    seed::run_all(seeds.map(seed::command), |report| {
        tally.add(&report);
        if !report.holds {
            println!("{}", report.text);
        } else if tally.held % 100 == 0 {
            println!("{} seeds hold", tally.held);
        }
        report.holds || options.keeps_going
    });
    let Tally {
        held,
        failed,
        runs,
        seconds,
        situations,
    } = &tally;
    if *failed == 0 || options.keeps_going {
        for name in Situation::VARIANTS {
            println!(
                "{name:>24} in {} seeds",
                situations.get(*name).unwrap_or(&0)
            );
        }
        let speed = *seconds as f64 / libc::seconds_of_children();
        println!(
            "{runs} runs in {seconds} simulated seconds, {speed:.0} for each processor second"
        );
    }
    println!("{held} seeds hold, {failed} fail");
    let missing = if options.narrowing.is_empty() {
        tally.missing()
    } else {
        Vec::new()
    };
    for name in &missing {
        println!("FAILED: no seed has met the situation {name}; make a profile that leads to it");
    }
    *failed == 0 && missing.is_empty()
}
