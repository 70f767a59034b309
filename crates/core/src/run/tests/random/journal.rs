//! Properties of a finished run that are checked by its events and addresses.

use super::super::*;
use crate::plan::Repeat;

impl Bench {
    /// A wait gets one answer and has one end, and no more waits end by an answer than answers came.
    pub(super) fn check_answers(&self) {
        let (mut open, mut answered) = (BTreeSet::new(), BTreeSet::new());
        let mut unused = 0_usize;
        for record in &self.records {
            match (&record.event, record.step) {
                (Event::StepWaiting { .. }, Some(wait)) => {
                    assert!(open.insert(wait), "{wait:?} asks twice")
                }
                (Event::SignalReceived { .. }, wait) => {
                    let is_first =
                        wait.is_none_or(|wait| open.contains(&wait) && answered.insert(wait));
                    assert!(is_first, "{wait:?} is answered twice");
                    unused += 1;
                }
                (Event::StepCompleted { .. } | Event::StepFailed { .. }, Some(wait))
                    if record.by.is_some() =>
                {
                    assert!(open.remove(&wait), "{wait:?} ends twice");
                    unused = unused.checked_sub(1).expect("an answer ends one wait");
                }
                (_, Some(wait)) => _ = open.remove(&wait),
                (_, None) => {}
            }
        }
    }

    /// Place N in the output of a loop has what the last step of item N has returned, or null if the item failed.
    pub(super) fn check_order_of_outputs(&self) {
        let run = &self.run;
        let output = |step| {
            run.output(step)
                .map(|output| self.store.read(output).to_value())
        };
        for step in run.facts.groups.keys().copied() {
            let repeat = run.definition(step).unwrap().repeat.as_deref();
            let (Some(Repeat::Each { .. }), Some(Value::Array(outputs))) = (repeat, output(step))
            else {
                continue;
            };
            for (index, found) in outputs.into_iter().enumerate() {
                let item = format!("{}.{index}", run.address(step).unwrap());
                let last = run
                    .find(&format!("{item}.s1"))
                    .or_else(|| run.find(&item))
                    .unwrap();
                let expected = output(last).filter(|_| run.part_of(last).failed.is_none());
                assert_eq!(found, expected.unwrap_or_default(), "{item}");
            }
        }
    }
}
