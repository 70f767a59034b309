//! Starts a node's Raft replica: the node opens its existing log, joins a cluster that it finds through its seed
//! addresses, or founds a new cluster. A *survey* is one round of greeting all seeds.
//!
//! Two founders would make two clusters that both accept runs. So a node founds a cluster only when all of its seeds
//! respond, none is a member, and all have the same seeds; then they all choose the same founder.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crane_consensus::{ClusterId, DAMAGED_LOG, FileDisk, Identity, MemberId, Members, Replica};

use super::Options;
use super::directory::{self, NodeFile};
use super::inbox::Input;
use super::links::{self, Survey};
use super::machine::Machine;
use super::protocol::Hello;
use super::shared::Shared;
use crate::embedded::layout::remove_all;
use crate::embedded::{is_store, lock};
use crate::{Error, RunStore as _};
use crane_system::boot_time;

/// How long a node without other seeds listens before it founds a cluster. If it is a former member that lost its disk,
/// the other members contact it within this time, unless they are down or cut off.
const LISTENING: Duration = Duration::from_secs(3);
const ALONE: &str = "founding a cluster of one, unless an existing cluster calls within 3s";
/// The pause between two surveys of the seeds.
const PAUSE: Duration = Duration::from_millis(100);
/// How long a node waits without telling the operator why.
pub(super) const QUIET_WAIT: Duration = Duration::from_secs(2);

/// What a node without a log does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Join(ClusterId),
    /// Found a cluster that expects this many nodes.
    Found(usize),
    Wait(String),
    Refuse(String),
}

/// Opens or creates the replica of this node; `None` if the store is closed meanwhile.
pub(super) fn start(shared: &Arc<Shared>) -> Result<Option<Replica<FileDisk, Machine>>, Error> {
    let (options, root) = (&shared.options, &shared.options.local.dir);
    let machine = || {
        Machine::new(
            shared.local()?,
            Arc::clone(&shared.ownership),
            options.is_fenced(),
        )
    };
    let before = NodeFile::read(root)?;
    if before.is_recovering {
        let problem = format!(
            "the recovery of {0} was interrupted; run again: crane store recover --data {0} --accept-loss",
            root.display()
        );
        return Err(Error::Unsuitable(problem.into()));
    }
    let settings = directory::log_options(options.log_bytes)?;
    let opened = Replica::open(directory::open_disk(root)?, machine()?, settings.clone());
    let has_log = !matches!(opened, Err(crane_consensus::Error::Missing));
    if has_log && before.starts == 0 {
        return Err(NodeFile::lost(root));
    }
    let file = NodeFile {
        name: options.node.to_string(),
        starts: before.starts + 1,
        is_caught_up: has_log && before.is_caught_up,
        ..before
    };
    if !has_log {
        // Write this file before the log, so that a log without it always means that the file was lost.
        file.write(root)?;
    }
    let created = if has_log {
        Some(opened?)
    } else {
        create(shared, machine()?, settings)?
    };
    let Some(mut replica) = created else {
        return Ok(None);
    };
    let member = replica.identity().member;
    check_name(&replica, options)?;
    if file.is_caught_up {
        check_end_of_log(&replica, root)?;
    }
    file.write(root)?;
    replica
        .machine_mut()
        .session
        .begin(member.get(), file.starts);
    let mut hello = lock(&shared.hello);
    (hello.cluster, hello.member) = (Some(replica.identity().cluster.0), member.get());
    drop(hello);
    if has_log {
        links::listen(shared);
    }
    Ok(Some(replica))
}

/// Refuses a log that lost its last entries. In the log itself, that looks like a write torn by a power loss. But a
/// command is synced before it is applied, so the store reveals the loss, as far as its journal has been written.
fn check_end_of_log(replica: &Replica<FileDisk, Machine>, root: &Path) -> Result<(), Error> {
    let (last, applied) = (replica.status().last_index, replica.machine().index());
    if applied <= last {
        return Ok(());
    }
    let problem = format!(
        "{DAMAGED_LOG} in {0}: it ends at entry {last}, but this node has applied entry {applied}. Start the \
         other members. When they have a leader, move this directory aside, and the node copies their runs. If they \
         cannot get a majority, run: crane store recover --data {0}",
        root.display()
    );
    Err(Error::Unsuitable(problem.into()))
}

/// Refuses the directory of another node.
fn check_name(replica: &Replica<FileDisk, Machine>, options: &Options) -> Result<(), Error> {
    let member = replica.members().get(replica.identity().member);
    match member.map(|member| directory::name_and_address(member).0) {
        Some(name) if name != options.node.as_str() => {
            let problem = format!(
                "{} belongs to the member {name}, and this node is called {}; set node.name to {name}",
                options.local.dir.display(),
                options.node
            );
            Err(Error::Unsuitable(problem.into()))
        }
        Some(_) | None => Ok(()),
    }
}

fn create(
    shared: &Arc<Shared>,
    mut machine: Machine,
    settings: crane_consensus::Options,
) -> Result<Option<Replica<FileDisk, Machine>>, Error> {
    let (options, member) = (&shared.options, directory::new_member()?);
    let Some(decision) = discover(shared, member) else {
        return Ok(None);
    };
    let disk = directory::open_disk(&options.local.dir)?;
    match decision {
        Decision::Join(cluster) => {
            keep_rows(shared, &machine)?;
            machine.start_over(false)?;
            Ok(Some(Replica::join(
                disk,
                machine,
                settings,
                Identity { cluster, member },
            )?))
        }
        Decision::Found(founders) => {
            shared.founders.store(founders, Ordering::Relaxed);
            let label = directory::label(options.node.as_str(), &options.address);
            let members = Members::of_voters([(member, label)])
                .map_err(|refusal| Error::Unsuitable(refusal.to_string().into()))?;
            let identity = Identity {
                cluster: directory::new_cluster()?,
                member,
            };
            machine.start_over(true)?;
            tracing::info!(cluster = %identity.cluster, founders, "founded a cluster");
            Ok(Some(Replica::create(
                disk, machine, settings, identity, members,
            )?))
        }
        Decision::Wait(problem) | Decision::Refuse(problem) => {
            Err(Error::Unsuitable(problem.into()))
        }
    }
}

/// Backs up a store that has no runs but stored plans or other rows, since the cluster's store replaces it.
fn keep_rows(shared: &Shared, machine: &Machine) -> Result<(), Error> {
    let to = machine.local.root().join("before-join");
    if machine.local.has_rows() && !is_store(&to) {
        remove_all(&to)?;
        shared.engine.block_on(machine.local.backup(to.clone()))?;
        shared.notify(&format!(
            "the cluster's plans and tools replace those of this node, which stay in {}",
            to.display()
        ));
    }
    Ok(())
}

/// Waits until there is a decision other than to wait; `None` if the store is closed meanwhile.
fn discover(shared: &Arc<Shared>, member: MemberId) -> Option<Decision> {
    lock(&shared.hello).member = member.get();
    links::listen(shared);
    let (begun, mut inputs) = (boot_time(), Vec::new());
    let (mut next_survey, mut caller) = (Some(begun), None);
    loop {
        if next_survey.take_if(|due| *due <= boot_time()).is_some() {
            links::survey(shared, shared.options.seeds.clone());
        }
        shared.inbox.take(&mut inputs, PAUSE);
        if inputs
            .iter()
            .any(|input| matches!(input, Input::Close | Input::Abandon))
        {
            return None;
        }
        for input in inputs.drain(..) {
            let decision = match input {
                Input::Met(hello) if hello.cluster.is_some() => {
                    let decision = meet(&lock(&shared.hello), &hello);
                    caller = Some(boot_time());
                    Some(decision)
                }
                Input::Surveyed(survey) => {
                    next_survey = Some(boot_time() + PAUSE);
                    // A member without a leader keeps contacting this node, so forget it only after it stops.
                    caller.take_if(|called| boot_time().saturating_sub(*called) > LISTENING);
                    caller
                        .is_none()
                        .then(|| decide(&mut lock(&shared.hello), &survey))
                }
                _ => None,
            };
            let waited = boot_time().saturating_sub(begun);
            match decision {
                Some(Decision::Wait(reason)) if waited >= QUIET_WAIT => shared.notify(&reason),
                Some(Decision::Found(1)) if waited < LISTENING => shared.notify(ALONE),
                Some(Decision::Wait(_)) | None => {}
                Some(decision) => return Some(decision),
            }
        }
    }
}

/// The decision after meeting a member of a cluster.
fn meet(me: &Hello, member: &Hello) -> Decision {
    match member.cluster.filter(|_| member.leader.is_some()) {
        None => Decision::Wait(
            "waiting for the cluster to have a majority; if most of its disks are lost for good, run crane store \
             recover on a node that has kept its disk"
                .to_owned(),
        ),
        Some(_) if me.has_runs => Decision::Refuse(format!(
            "this node has runs of its own, and cannot join the cluster of {}, which has others. {MOVE}",
            member.node
        )),
        Some(cluster) => Decision::Join(ClusterId(cluster)),
    }
}

const MOVE: &str = "Stores cannot be merged. If you have restored a backup here, stop all other nodes and move \
    their data directories aside. Otherwise move this node's directory aside and start it with an empty one; its \
    runs can finish there with crane serve --data DIR, without cluster settings.";

/// The decision if no seed is a member. Notes in `me` with which nodes it would found a cluster.
pub(super) fn decide(me: &mut Hello, survey: &Survey) -> Decision {
    me.founders.clear();
    if !survey.silent.is_empty() {
        let silent: Vec<String> = survey
            .silent
            .iter()
            .map(|(address, error)| format!("{address} ({error})"))
            .collect();
        return Decision::Wait(format!(
            "waiting for {}: no member of a cluster responds, and a new cluster needs all of cluster.seeds",
            silent.join(", ")
        ));
    }
    let mut others: Vec<&Hello> = survey
        .hellos
        .iter()
        .map(Arc::as_ref)
        .filter(|other| other.member != me.member)
        .collect();
    others.sort_by_key(|other| other.member);
    others.dedup_by_key(|other| other.member);
    me.founders = others
        .iter()
        .map(|other| other.member)
        .chain([me.member])
        .collect();
    me.founders.sort_unstable();
    if let Some(other) = others.iter().find(|other| other.node == me.node) {
        return Decision::Refuse(format!(
            "the node at {} is called {} too; give each node its own node.name",
            other.address, me.node
        ));
    }
    if let Some(other) = others.iter().find(|other| other.founders != me.founders) {
        return Decision::Wait(format!(
            "waiting for {} to found a cluster; if it waits too, give all nodes the same cluster.seeds",
            other.node
        ));
    }
    let rank = |node: &&Hello| (!node.has_runs, !node.has_rows, node.node.clone());
    match others.iter().copied().chain([&*me]).min_by_key(rank) {
        // A node with runs of its own is refused once the founder's cluster is there.
        Some(founder) if founder.member != me.member => {
            Decision::Wait(format!("waiting for {} to found the cluster", founder.node))
        }
        Some(_) | None => {
            Decision::Found(1 + others.iter().filter(|other| !other.has_runs).count())
        }
    }
}
