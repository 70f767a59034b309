//! Lets a map with a changed list *take* the items that the run has, instead of being held or running them again.
//!
//! Suppose that a run has mapped `document` over `[1, 2]`, and a replay maps it over `[2, 1, 3]`. That is a new call. It
//! finds 1 and 2 by their keys in the earlier map, so only 3 is new. An earlier map gives up its items if it has the same
//! workflow, target and label, and has not given its results to this attempt:
//!
//! | the earlier map | its failed items | afterwards |
//! |---|---|---|
//! | is unreached | stay failed, or a reordered list would never end | it is replaced |
//! | was reopened by a retry, and is unreached | run again | it is replaced |
//! | has failed or was dropped, and was reached | run again | it keeps its outcome |
//! | was replaced before | stay failed | |
//! | is in a fork's source | are as the fork has copied them | |
//!
//! Each item has one owner, so it stands for one item of one map. If a replaced map is reached after all, it is a new call
//! too, and runs those items that it cannot take back.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use crate::event::{Divergence, ItemDigest, ItemNumber, ItemPage, Unmet};
use crate::ids::StepIndex;
use crate::run::state::maps::{ItemStatus, MapId};
use crate::run::state::workflows::Workflow;
use crate::run::workflow::request::Request;
use crate::run::{Run, StepStatus};
use crate::workflow::{IfChanged, ItemList};

/// What a new map takes of earlier ones. Its items are named by their indexes.
#[derive(Default)]
pub(in crate::run::workflow) struct Taking {
    pub(in crate::run::workflow) taken: BTreeMap<u32, ItemNumber>,
    /// The taken items whose failures no longer count.
    redone: BTreeMap<u32, ItemNumber>,
    /// The items that had the same keys with other inputs, and are not taken.
    outdated: BTreeMap<u32, ItemNumber>,
    /// The maps that own any of these.
    pub(super) origins: BTreeSet<MapId>,
    /// The unreached maps in whose place it is made.
    pub(in crate::run::workflow) replaced: BTreeSet<StepIndex>,
    /// Whether it stands for a map that the function has not made, and not only follows one that has failed.
    pub(in crate::run::workflow) is_successor: bool,
    /// The oldest map of the record with its target and label.
    oldest: Option<StepIndex>,
    has_new_items: bool,
}

/// An earlier map whose items a new one may take.
#[derive(Clone, Copy)]
struct Origin {
    id: MapId,
    /// Its step, if it is unreached and has not been replaced yet.
    unreached: Option<StepIndex>,
    /// Whether this attempt has made it, and got no results.
    was_tried: bool,
    redoes_failures: bool,
}

/// An earlier item with the key of one in the new list.
struct Match {
    index: u32,
    number: ItemNumber,
    origin: Origin,
    input: Option<ItemDigest>,
}

/// The maps of one entry while they choose their items.
struct Choosing<'r> {
    run: &'r Run,
    workflow: StepIndex,
    record: &'r Workflow,
    unreached: HashSet<StepIndex>,
    /// The dormant maps that the entry continues. They keep their items.
    continued: HashSet<StepIndex>,
    /// The items that other maps of the entry have chosen.
    chosen: HashSet<ItemNumber>,
}

impl Taking {
    /// Writes into a page what concerns its items, the first of which has the index `first`.
    pub(in crate::run::workflow) fn fill(&self, page: &mut ItemPage, first: u32) {
        let range = || first..first + page.count;
        let taken = self.taken.range(range());
        page.taken = taken.map(|(index, it)| (index - first, *it)).collect();
        page.redone = self.redone.range(range()).map(|(_, it)| *it).collect();
        page.outdated = self.outdated.range(range()).map(|(_, it)| *it).collect();
    }

    /// Whether it takes items of a map that this run has made, and not only of a fork's source.
    pub(in crate::run::workflow) fn takes_from_own_run(&self) -> bool {
        (self.origins.iter()).any(|origin| matches!(origin, MapId::Step(_)))
    }

    /// Whether the map would skip an unreached question. It skips none that came after the map that it stands for.
    pub(super) fn is_behind(&self, question: StepIndex) -> bool {
        !self.is_successor || self.has_new_items && self.oldest.is_none_or(|map| question < map)
    }
}

impl Run {
    /// Tells each new map among `requests` which items it takes. Returns the reason to hold the function if the input of
    /// an item has changed.
    pub(super) fn take_items(
        &self,
        workflow: StepIndex,
        unreached: &[Arc<str>],
        requests: &mut [Option<Request>],
    ) -> Option<Divergence> {
        let (record, sources) = (self.record(workflow)?, &self.facts.children.maps.sources);
        let maps = requests.iter_mut().flatten().filter(|it| it.map.is_some());
        let mut maps = Vec::from_iter(maps);
        if maps.is_empty() || record.maps.is_empty() && sources.is_empty() {
            return None;
        }
        let step_of = |id: &Arc<str>| Some(record.find(id)?.0);
        let continued = |new: &Request| step_of(&new.id).filter(|it| self.map_continues(*it));
        let mut choosing = Choosing {
            run: self,
            workflow,
            record,
            unreached: unreached.iter().filter_map(step_of).collect(),
            continued: maps.iter().filter_map(|new| continued(new)).collect(),
            chosen: HashSet::new(),
        };
        maps.retain(|new| continued(new).is_none());
        // A map that the fork's source has made unchanged chooses first.
        maps.sort_by_cached_key(|new| !sources.iter().any(|it| it.about.call == new.id));
        for new in maps {
            match choosing.choose(new) {
                Ok(taking) => new.map.as_mut()?.taking = taking,
                Err(divergence) => return Some(*divergence),
            }
        }
        None
    }

    /// The unreached calls, without the maps that these requests replace.
    pub(super) fn without_replaced_maps(
        &self,
        record: &Workflow,
        unreached: &[Arc<str>],
        requests: &[Option<Request>],
    ) -> Vec<Arc<str>> {
        let takings = requests.iter().flatten().filter_map(Request::taking);
        let replaced = BTreeSet::from_iter(takings.flat_map(|it| &it.replaced).copied());
        let stays = |id: &&Arc<str>| {
            replaced.is_empty() || (record.find(id)).is_none_or(|it| !replaced.contains(&it.0))
        };
        unreached.iter().filter(stays).cloned().collect()
    }
}

impl Choosing<'_> {
    fn choose(&mut self, new: &Request) -> Result<Taking, Box<Divergence>> {
        let (items, mut taking) = (&self.run.facts.children.maps.items, Taking::default());
        let Some(list) = new.map.as_ref().map(|map| &map.list) else {
            return Ok(taking);
        };
        let origins = self.origins(new);
        let matches = self.matches(list, &origins);
        let is_changed = |it: &Match| items[it.number].input != it.input;
        let has_work = |it: &Match| items[it.number].has_work();
        let conflicts = Vec::from_iter(matches.iter().filter(|it| is_changed(it) && has_work(it)));
        let keeps_changed = self.keeps_changed(new, list, &conflicts)?;
        for found in &matches {
            let (index, number, origin) = (found.index, found.number, found.origin);
            if is_changed(found) && !(keeps_changed && has_work(found)) {
                taking.outdated.insert(index, number);
            } else {
                taking.taken.insert(index, number);
                let is_redone =
                    origin.redoes_failures && items[number].status == ItemStatus::Failed;
                taking.redone.extend(is_redone.then_some((index, number)));
            }
            taking.origins.insert(origin.id);
            taking.is_successor |= !origin.was_tried;
        }
        let chosen: HashSet<_> = matches.iter().map(|it| it.number).collect();
        taking.replaced = self.sharing(&origins, &chosen);
        // The second try of a map stands for the first try, and so for no unreached map.
        if taking.replaced.is_empty() && (chosen.is_empty() || taking.is_successor) {
            taking.replaced.extend(self.safely_replaced(&origins, list));
        }
        taking.is_successor |= !taking.replaced.is_empty() || list.count() == 0;
        taking.oldest = self.maps_like(new).next();
        taking.is_successor = taking.is_successor || self.is_new_chunk(&origins);
        taking.has_new_items = taking.taken.len() < list.count() as usize;
        self.chosen.extend(chosen);
        Ok(taking)
    }

    /// Whether a map that shares no item with the unreached ones may go ahead as a new part of their list. That is so if a
    /// retry has repeated a call since the same code made them. It could still be their work in another form, which only
    /// later maps would show. So it may not if one of their items has made an at-most-once call.
    fn is_new_chunk(&self, origins: &[Origin]) -> bool {
        let (run, record) = (self.run, self.record);
        let mut unreached = origins.iter().filter_map(|origin| origin.unreached);
        let Some(oldest) = unreached.clone().next() else {
            return false;
        };
        let mut repeated = run.facts.redo.predecessors.range(oldest..);
        (run.call_state(oldest)).is_some_and(|made| record.versions.changed < made.added)
            && repeated.any(|(step, _)| record.calls.contains_key(step) && !run.is_map(*step))
            && !unreached.any(|step| run.items_of_map(step).any(|(_, it)| it.may_have_acted()))
    }

    /// The maps of the record with the target and label of a new one, the oldest first.
    fn maps_like(&self, new: &Request) -> impl Iterator<Item = StepIndex> {
        self.record.maps.iter().copied().filter(|step| {
            (self.run.recorded_call(*step))
                .is_some_and(|it| it.target == new.site.target && it.name == new.site.name)
        })
    }

    /// The maps whose items a new one may take, in the order in which it prefers them.
    fn origins(&self, new: &Request) -> Vec<Origin> {
        let run = self.run;
        let of_step = |step: StepIndex| {
            // A map whose id has gone to a later step is no longer among the calls.
            let is_withdrawn = run.is_replaced_map(step) || run.call_state(step).is_none();
            let is_unreached = self.unreached.contains(&step);
            let is_reopened =
                run.status_of(step) == Some(StepStatus::Pending) && run.last_attempt(step).0 > 0;
            let was_tried = !is_withdrawn && !is_unreached && run.is_unfinished(step);
            (is_withdrawn || is_unreached || was_tried).then_some(Origin {
                id: MapId::Step(step),
                unreached: (is_unreached && !is_withdrawn).then_some(step),
                was_tried,
                redoes_failures: is_reopened || was_tried || run.is_superseded(step),
            })
        };
        let steps = self.maps_like(new);
        let steps = steps.filter(|step| !self.continued.contains(step));
        let mut sources = Vec::from_iter(run.source_maps_for(self.workflow).filter(|(_, it)| {
            it.about.target == new.site.target && it.about.name == new.site.name
        }));
        sources.sort_by_key(|(_, it)| it.about.call != new.id);
        let is_unchanged = sources.first().is_some_and(|it| it.1.about.call == new.id);
        let sources = sources.into_iter().map(|(id, _)| Origin {
            id,
            unreached: None,
            was_tried: false,
            redoes_failures: false,
        });
        match is_unchanged {
            true => sources.chain(steps.filter_map(of_step)).collect(),
            false => steps.filter_map(of_step).chain(sources).collect(),
        }
    }

    /// For each item of a list, the first earlier one with its key, preferably with its input too.
    fn matches(&self, list: &ItemList, origins: &[Origin]) -> Vec<Match> {
        if origins.is_empty() {
            return Vec::new();
        }
        let maps = &self.run.facts.children.maps;
        let wanted = (0..).zip(list.digests());
        let wanted: HashMap<_, _> = wanted.map(|(at, (key, it))| (key, (at, it))).collect();
        let mut found = BTreeMap::<u32, Match>::new();
        for origin in origins.iter().copied() {
            for (_, number, item) in maps.owned_by(origin.id) {
                let wanted = wanted.get(&item.key);
                let Some(&(index, input)) = wanted.filter(|_| !self.chosen.contains(&number))
                else {
                    continue;
                };
                let is_worse = |it: &Match| maps.items[it.number].input != input;
                if (found.get(&index)).is_none_or(|it| is_worse(it) && item.input == input) {
                    let new = Match {
                        index,
                        number,
                        origin,
                        input,
                    };
                    found.insert(index, new);
                }
            }
        }
        found.into_values().collect()
    }

    /// The unreached maps that have had one of the chosen items. The new map replaces them.
    fn sharing(&self, origins: &[Origin], chosen: &HashSet<ItemNumber>) -> BTreeSet<StepIndex> {
        let unreached = origins.iter().filter_map(|origin| origin.unreached);
        let shares = |step: &StepIndex| {
            (self.run.map(*step)).is_some_and(|map| map.list.iter().any(|it| chosen.contains(it)))
        };
        unreached.filter(shares).collect()
    }

    /// The map that a list replaces if it shares no item with any unreached one. It may be the same work in another form,
    /// so it replaces the oldest one only if nothing could be done twice.
    fn safely_replaced(&self, origins: &[Origin], list: &ItemList) -> Option<StepIndex> {
        let has_work = |step| self.run.items_of_map(step).any(|(_, it)| it.has_work());
        let oldest = origins.iter().find_map(|origin| origin.unreached);
        oldest.filter(|step| list.count() == 0 || !has_work(*step))
    }

    /// Whether the items in `conflicts` stay as they are, although their inputs have changed. An error is the hold in which
    /// a person decides that.
    fn keeps_changed(
        &self,
        new: &Request,
        list: &ItemList,
        conflicts: &[&Match],
    ) -> Result<bool, Box<Divergence>> {
        let first = match (conflicts.first(), new.if_changed) {
            (None, _) | (_, Some(IfChanged::Repeat)) => return Ok(false),
            (_, Some(IfChanged::Keep)) => return Ok(true),
            (Some(first), None | Some(IfChanged::Hold)) => first,
        };
        // The answer is about exactly these changes, in whatever order a replay lists them.
        let changes = BTreeSet::from_iter(conflicts.iter().map(|it| (it.number, it.input)));
        let mut hasher = blake3::Hasher::new();
        for (number, input) in changes {
            hasher.update(&number.0.to_be_bytes());
            hasher.update(&input.unwrap_or_default().0);
        }
        let cause: Arc<str> = format!("items {:.32}", hasher.finalize().to_hex()).into();
        if self.record.holds.waived.contains(&cause) {
            return Ok(self.record.holds.kept.contains(&cause));
        }
        let (key, target) = (list.key_at(first.index), &new.site.target);
        let others = match conflicts.len() - 1 {
            0 => String::new(),
            more => format!(" (and {more} more)"),
        };
        let reason = format!(
            "on a replay of the map of {target}, the item with the key {:?}{others} got another input than when it \
             ran. Answer \"keep\" to keep the results of such items, or \"repeat\" to run them again with the new \
             input",
            key.unwrap_or_default()
        );
        let steps = conflicts.iter().filter_map(|it| match it.origin.id {
            MapId::Step(step) => Some(step),
            MapId::Source(_) => None,
        });
        let recorded = self.run.shown_calls(BTreeSet::from_iter(steps).iter());
        Err(Box::new(Divergence {
            may_keep: true,
            ..new.held_without(Unmet::Missed(cause), reason.into(), recorded)
        }))
    }
}
