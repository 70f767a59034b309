//! A workflow whose step has an undo or a clean-up, and whose body goes on after its call has been cut short.

use serde_json::{Value, json};
use strum::{Display, EnumString, VariantArray};

use super::{any_sdk, millis, pause, undo, work};
use crate::checks::{Situation, drops};
use crate::cluster::client::text;
use crate::cluster::tools::EFFECT;
use crate::workers::{End, Racer, Sdk, WORK};
use crate::workloads::steps::{cancel, ended_as, submit};
use crate::world::{Millis, below, ensure, one_in, pick, sleep};

/// How long the step has until it is cut short.
const PATIENCE: Millis = 700;

/// What cuts the step short.
#[derive(Clone, Copy, PartialEq, Eq, Display, EnumString, VariantArray)]
pub(crate) enum Cut {
    CancelOfRun,
    Timeout,
    Drop,
    /// A drop of a step that is interruptible.
    Interruption,
}

pub(super) async fn booking(racer: &mut Racer, input: &Value) -> Option<End> {
    let mut calls = vec![work("hold", millis(&input["time"]))];
    let cleans_up = input["cleans_up"] == true && racer.has_drops();
    calls[0]["options"][if cleans_up { "clean_up" } else { "undo" }] = undo();
    match text(&input["cut"]).parse().expect("it is a cut") {
        Cut::CancelOfRun => {}
        Cut::Timeout => {
            calls[0]["options"]["timeout"] = json!(format!("{PATIENCE}ms"));
            calls[0]["options"]["retry"] = json!({ "max_attempts": 1 });
        }
        cut @ (Cut::Drop | Cut::Interruption) => {
            if cut == Cut::Interruption && racer.has_drops() {
                calls[0]["options"]["interruptible"] = json!(true);
            }
            calls.push(pause("patience", PATIENCE));
        }
    }
    _ = racer.race(&calls).await?;
    Some(match input["raises"] == true {
        true => Err(json!({ "message": "on purpose" })),
        false => Ok(json!("booked")),
    })
}

pub(crate) struct Case {
    pub(crate) sdk: Sdk,
    pub(crate) cut: Cut,
    /// How long the body takes.
    pub(crate) time: Millis,
    pub(crate) cleans_up: bool,
    pub(crate) raises: bool,
}

impl Case {
    pub(super) fn draw() -> Self {
        Self {
            sdk: any_sdk(),
            cut: pick(Cut::VARIANTS),
            time: below(pick(&[1_500, 6_000, 20_000])),
            cleans_up: one_in(2),
            raises: one_in(2),
        }
    }

    /// A body that has begun is undone if its run does not complete, and is cleaned up in any case.
    pub(crate) async fn play(self, number: usize) {
        let input = json!({ "sdk": self.sdk.to_string(), "cut": self.cut.to_string(), "time": self.time, "cleans_up": self.cleans_up, "raises": self.raises });
        let request = json!({ "workflow": "booking", "input": input });
        let run = submit(&format!("bookings{number}"), &request).await;
        let mut ends = vec![if self.raises { "failed" } else { "completed" }];
        if self.cut == Cut::CancelOfRun {
            sleep(PATIENCE).await;
            cancel(run).await;
            ends.push("cancelled");
        }
        let is_completed = ended_as(run, &ends).await["status"] == "completed";
        let (has_begun, is_undone) = (WORK.count(run) > 0, EFFECT.count(run) > 0);
        let cleans_up = self.cleans_up && !drops::had_earlier_rules(run);
        if is_completed && !self.cleans_up {
            ensure!(!is_undone, run, "has completed, and undone its step");
        } else if has_begun && (cleans_up || !is_completed) {
            ensure!(is_undone, run, "has ended without undoing its step");
            Situation::StepCleanedUp.count_if(is_completed);
        }
    }
}
