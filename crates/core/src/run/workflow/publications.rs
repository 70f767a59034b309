//! Decides what becomes of the values that a function and its steps publish. `state/publications.rs` has their fold.
//!
//! A publication is no call: it has no step, the guard ignores it, and no limit fails the run for it. One that cannot be
//! recorded is dropped with a warning.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::entry::{CutShort, Deciding};
use super::request::check_depth;
use crate::event::{AddedEvent, Fact, PublishedValue};
use crate::ids::StepIndex;
use crate::json::Json;
use crate::limits::{
    KEPT_PUBLICATION_BYTES, PUBLISHED_NAMES, PUBLISHED_VALUE_BYTES, WRITTEN_PUBLICATION_BYTES,
};
use crate::run::Run;
use crate::run::state::workflows::Workflow;
use crate::warning::WarningKind;
use crate::workflow::{Item, NewPublication, Publishing, ValueId, check_published_name};

impl Run {
    /// The items that tell a replay of this function which of its publications the run has.
    pub(super) fn published_items(&self, code: StepIndex) -> impl Iterator<Item = Item> {
        let names = self.facts.publications.of_function(code);
        names.map(|(name, series)| {
            let last = json!({ "seq": series.seq, "number": series.confirmed() });
            Item {
                id: ValueId::Published { name }.pack().into(),
                value: Some(Json::from_value(&last)),
                ..Item::default()
            }
        })
    }

    /// An item that asks the function of a fork to say when it reads the end of this call, if that has copies.
    pub(super) fn copies_item(&self, record: &Workflow, step: StepIndex) -> Option<Item> {
        self.copies_due_in(record.answering(step)).next()?;
        let call = &self.recorded_call(step)?.id;
        Some(Item {
            id: ValueId::Copies { call }.pack().into(),
            value: Some(Json::from_value(&json!(true))),
            ..Item::default()
        })
    }

    /// The function or the local call that a publication comes from; `None` if the run has it already, or if a later
    /// attempt of its call has begun.
    fn publisher_of_new(&self, code: StepIndex, sent: &NewPublication) -> Option<StepIndex> {
        let known = &*self.facts.publications;
        let Some(call) = &sent.by else {
            return (!known.has_of_function(code, sent)).then_some(code);
        };
        let step = self.local_call(code, &call.id)?;
        let is_known = known.has_of_step((step, call.attempt), &sent.name, sent.number);
        (self.last_attempt(step) == call.attempt && !is_known).then_some(step)
    }

    /// Checks whether the run can take a value. The problem is the same for all values that have it, so that one warning
    /// counts them.
    fn check_publication(&self, name: &str, value: &Json) -> Result<(), String> {
        check_published_name(name)
            .map_err(|rule| format!("a value of ctx.publish was dropped, since its name {rule}"))?;
        if !self.has_published(name) && self.latest_publications().count() >= PUBLISHED_NAMES {
            return Err(format!(
                "a value of ctx.publish was dropped, since it had a new name and the run already used \
                 {PUBLISHED_NAMES} names; use fewer names, and put what varies into the value"
            ));
        }
        if self.facts.publications.bytes >= WRITTEN_PUBLICATION_BYTES {
            return Err(format!(
                "the run published {} MiB, which is the limit, so all further values were discarded; call \
                 ctx.publish less often",
                WRITTEN_PUBLICATION_BYTES >> 20
            ));
        }
        let dropped =
            |problem: String| format!("a value of ctx.publish({name:?}) was dropped: {problem}");
        if value.size() > PUBLISHED_VALUE_BYTES {
            return Err(dropped(format!(
                "it has more than {} KiB; publish a part of it",
                PUBLISHED_VALUE_BYTES >> 10
            )));
        }
        check_depth("value", value).map_err(dropped)
    }
}

impl Deciding<'_, '_> {
    /// Records those of these publications that the run lacks, in their order.
    pub(super) fn take_publications<'e>(
        &mut self,
        sent: impl Iterator<Item = &'e Publishing> + Clone,
    ) -> Result<(), CutShort> {
        let name_of = |(position, it): (usize, &'e Publishing)| match it {
            Publishing::New(new) => Some((&*new.name, position)),
            Publishing::Kept(_) => None,
        };
        let last = BTreeMap::from_iter(sent.clone().enumerate().filter_map(name_of));
        let mut problems = BTreeSet::new();
        for (position, it) in sent.enumerate() {
            match it {
                // No reader could get a value that this very entry overwrites.
                Publishing::New(new)
                    if self.run.facts.publications.is_full()
                        && last.get(&*new.name) != Some(&position) => {}
                Publishing::New(new) => problems.extend(self.publish_new(new)?),
                Publishing::Kept(call) => problems.extend(self.publish_copies(call)?),
            }
        }
        self.warn_of_lost(problems)
    }

    /// Records a value unless the run has it. Returns what to warn of, if anything.
    fn publish_new(&mut self, new: &NewPublication) -> Result<Option<String>, CutShort> {
        let Some(step) = self.run.publisher_of_new(self.reply.code, new) else {
            return Ok(None);
        };
        let published = PublishedValue {
            name: new.name.clone(),
            number: new.number,
            value: new.value.clone(),
            overwrites: false,
        };
        self.publish(step, published, None)
    }

    /// In a fork: records the remaining copies of the kept call with this id. Returns what to warn of.
    fn publish_copies(&mut self, id: &str) -> Result<Vec<String>, CutShort> {
        let record = self.record()?;
        let call = record.find(id).map(|(step, _)| record.answering(step));
        let due = call.into_iter().flat_map(|it| self.run.copies_due_in(it));
        let mut problems = Vec::new();
        for (source, copy) in Vec::from_iter(due.map(|(source, copy)| (*source, copy.clone()))) {
            let kept = (self.run).added(copy.step, AddedEvent::PublicationKept { source });
            problems.extend(self.publish(copy.step, copy.published, Some(kept))?);
        }
        Ok(problems)
    }

    /// Records a value behind the fact `first`. Returns what to warn of, if anything.
    fn publish(
        &mut self,
        step: StepIndex,
        published: PublishedValue,
        first: Option<Fact>,
    ) -> Result<Option<String>, CutShort> {
        self.cx.decision.events.extend(first);
        if let Err(problem) = (self.run).check_publication(&published.name, &published.value) {
            return self.commit().map(|()| Some(problem));
        }
        let overwrites = self.run.facts.publications.is_full();
        let published = PublishedValue {
            overwrites,
            ..published
        };
        self.apply(self.run.added(step, AddedEvent::ValuePublished(published)))?;
        let has_filled = !overwrites && self.run.facts.publications.is_full();
        Ok(has_filled.then(|| {
            format!(
                "the run published {} MiB, so from now on it keeps only the latest value of each name; call \
                 ctx.publish less often, or publish only what is new",
                KEPT_PUBLICATION_BYTES >> 20
            )
        }))
    }

    fn warn_of_lost(&mut self, problems: BTreeSet<String>) -> Result<(), CutShort> {
        for problem in problems {
            let kind = WarningKind::LostPublication;
            if let Some(warning) = self.run.warning(self.reply.code, kind, &problem) {
                self.apply(warning)?;
            }
        }
        Ok(())
    }
}
