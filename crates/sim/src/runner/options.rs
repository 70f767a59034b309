//! Reads the simulation's options from the `CRANE_SIM_*` environment variables.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;

use strum::VariantArray;

use crate::faults::Fault;
use crate::scenario::profiles::Profile;
use crate::scripts::{SCRIPTS, Script};
use crate::workloads::Workload;

const PREFIX: &str = "CRANE_SIM_";
/// The variables that change what a seed does.
const NARROWING: [&str; 5] = ["PROFILE", "FAULTS", "WORKLOADS", "SCRIPT", "UNFENCED"];

#[derive(Default)]
pub(super) struct Options {
    pub(super) seed: Option<u64>,
    pub(super) seeds: Option<RangeInclusive<u64>>,
    pub(super) profile: Option<Profile>,
    pub(super) faults: Option<Vec<Fault>>,
    pub(super) workloads: Option<Vec<Workload>>,
    pub(super) script: Option<&'static Script>,
    pub(super) is_unfenced: bool,
    pub(super) is_verbose: bool,
    pub(super) keeps_going: bool,
    /// The variables in `NARROWING` and `REVERSE_*` that are set, as assignments for a shell command.
    pub(super) narrowing: String,
}

impl Options {
    pub(super) fn read() -> Result<Self, String> {
        let mut options = Self::default();
        for (variable, value) in std::env::vars_os() {
            let (variable, value) = (variable.to_string_lossy(), value.to_string_lossy());
            if let Some(name) = variable.strip_prefix(PREFIX) {
                options
                    .set(name, &value)
                    .map_err(|problem| format!("{variable}={value:?}: {problem}"))?;
            } else if variable.starts_with("REVERSE_") && value == "1" {
                options.narrowing += &format!("{variable}=1 ");
            }
        }
        if options.script.is_some() {
            if options.profile.is_some() || options.faults.is_some() || options.workloads.is_some()
            {
                return Err(
                    "a script has its own faults and workloads; set CRANE_SIM_SCRIPT alone".into(),
                );
            }
            options.seed = options.seed.or(options.seeds.is_none().then_some(1));
        }
        match (options.seed, &options.seeds) {
            (Some(_), Some(_)) => Err("set either CRANE_SIM_SEED or CRANE_SIM_SEEDS".into()),
            (None, None) if options.narrowing.contains(PREFIX) => Err(format!(
                "{}needs seeds; add CRANE_SIM_SEED=7 or CRANE_SIM_SEEDS=1-200",
                options.narrowing
            )),
            _ => Ok(options),
        }
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        match name {
            "SEED" => self.seed = Some(value.parse().map_err(|_| "use a whole number, such as 7")?),
            "SEEDS" => {
                self.seeds =
                    Some(range(value).ok_or("name the first and the last seed, such as 1-200")?)
            }
            "PROFILE" => self.profile = Some(variant(value)?),
            "FAULTS" => self.faults = Some(variants(value)?),
            "WORKLOADS" => self.workloads = Some(variants(value)?),
            "SCRIPT" => {
                let script = SCRIPTS.iter().find(|script| script.name == value);
                self.script = Some(
                    script
                        .ok_or("there is no such script; crates/sim/src/scripts.rs lists them")?,
                );
            }
            "UNFENCED" => self.is_unfenced = flag(value)?,
            "LOG" => self.is_verbose = flag(value)?,
            "KEEP_GOING" => self.keeps_going = flag(value)?,
            _ => return Err("unknown variable; docs/internals/simulation.md lists them".into()),
        }
        if NARROWING.contains(&name) && (name != "UNFENCED" || self.is_unfenced) {
            self.narrowing += &format!("{PREFIX}{name}={value} ");
        }
        Ok(())
    }

    /// The command that runs one seed with these options.
    pub(super) fn command(&self, seed: u64) -> String {
        let build = if cfg!(debug_assertions) {
            ""
        } else {
            " --release"
        };
        format!(
            "{}{PREFIX}SEED={seed} cargo test{build} --workspace --test sim",
            self.narrowing
        )
    }
}

fn range(text: &str) -> Option<RangeInclusive<u64>> {
    let (first, last) = text.split_once('-')?;
    Some(first.parse().ok()?..=last.parse().ok()?).filter(|seeds| !seeds.is_empty())
}

fn flag(text: &str) -> Result<bool, String> {
    match text {
        "1" => Ok(true),
        "0" | "" => Ok(false),
        _ => Err("use 1 or 0".into()),
    }
}

fn variant<T: FromStr + VariantArray + Display>(name: &str) -> Result<T, String> {
    let known = || Vec::from_iter(T::VARIANTS.iter().map(T::to_string)).join(", ");
    name.parse()
        .map_err(|_| format!("unknown name {name:?}; choose among {}", known()))
}

fn variants<T: FromStr + VariantArray + Display>(names: &str) -> Result<Vec<T>, String> {
    let mut seen = std::collections::BTreeSet::new();
    names
        .split_terminator(',')
        .filter(|name| seen.insert(*name))
        .map(variant)
        .collect()
}
