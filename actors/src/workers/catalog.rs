//! The catalog of tools and workflows that workers declare. It validates a declaration, stores it, and installs it in
//! the node's registry and task queues.
//!
//! A tool has the row `NAME/` and a row `NAME/HASH` for each of its schemas, in a shared table. One write changes them
//! all, if the first is still as it was read.
//!
//! *Safeguards* are options such as `approve` and `reconcile`. A node of an earlier release would call the tool without
//! them. So the first row of a tool with safeguards has a form that such a node cannot read, and it can then neither
//! start nor declare the tool again. A workflow's option `outage` (how long to wait for a model provider that is down)
//! keeps the plain form, since a node that ignores it only ends a run as it would without the option.

mod starting;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crane_core::concurrency::thread::ThreadSpec;
use crane_core::plan::Finding;
use crane_core::{Json, Timestamp, ToolName, limits};
use crane_store::tables::TOOLS;
use crane_store::{ClusterFeature, Error, RowQuery, RowWrite, rows};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::ports::tool::Tool as _;
use crate::support::error::finding;
use crate::tasks::declaration::DeclareError;
use crate::tasks::definition::{CatalogRecord, DeclaredTool, ToolDefinition};
use crate::tools::entry::ToolEntry;
use crate::tools::plans::ParsedPlan;
use crate::tools::schema::Schema;
use crate::triggers::schedules::state::is_name;
use crate::triggers::services::Services;

/// Names that stay free for tools of Crane.
const RESERVED: [&str; 2] = ["llm", "agent"];

/// The first row of a tool.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Head {
    Plain(CatalogRecord),
    Safeguarded { safeguarded: CatalogRecord },
}

/// Why a new option cannot be used yet, if a node of the cluster would not follow it.
pub(crate) async fn refusal_of_option(
    services: &Services,
    option: &str,
) -> Result<Option<Finding>, Error> {
    let is_known = services.store.supports(ClusterFeature::Additions).await?;
    Ok((!is_known).then(|| finding(option, super::upgrades::OPTION_TOO_NEW)))
}

/// Declares a tool; the same declaration again writes nothing.
pub(super) async fn declare(
    services: &Services,
    name: &ToolName,
    definition: &ToolDefinition,
    schema: &Value,
) -> Result<Option<CatalogRecord>, DeclareError> {
    let hash = check(services, name, definition, schema).await?;
    starting::check_thread_key(definition.workflow.as_ref(), schema)?;
    let next = |stored: Option<&CatalogRecord>| {
        let schemas = with_schema(services, stored, 0, &hash, schema);
        revised(services, stored, name, definition, schemas)
    };
    let schedule = definition
        .workflow
        .as_ref()
        .and_then(|workflow| workflow.schedule.as_ref());
    if schedule.is_none() {
        end_schedule(services, name).await?;
    }
    let record = change(services, name, next).await?;
    if schedule.is_some() {
        starting::keep_schedule(services, name, schedule).await?;
    }
    Ok(record)
}

/// Declares a tool for a worker that takes no new runs, and returns the hash of its schema. The schema is added as an
/// older one. The definition is used only if the tool is not declared at all, and then without its schedule and hook.
pub(super) async fn declare_older(
    services: &Services,
    name: &ToolName,
    definition: &ToolDefinition,
    schema: &Value,
) -> Result<(Arc<str>, Option<CatalogRecord>), DeclareError> {
    let mut definition = definition.clone();
    if let Some(workflow) = &mut definition.workflow {
        (workflow.schedule, workflow.hook) = (None, None);
    }
    let hash = check(services, name, &definition, schema).await?;
    let next = |stored: Option<&CatalogRecord>| {
        let in_use = stored.filter(|stored| !stored.is_deleted);
        let newest = in_use.and_then(|record| record.schemas.first());
        let place = usize::from(newest.is_some_and(|(newest, _)| *newest != hash));
        let schemas = with_schema(services, stored, place, &hash, schema);
        let definition = in_use.map_or(&definition, |record| &record.definition);
        revised(services, stored, name, definition, schemas)
    };
    let record = change(services, name, next).await?;
    Ok((hash, record))
}

/// Checks a declaration, and returns the hash of its schema.
async fn check(
    services: &Services,
    name: &ToolName,
    definition: &ToolDefinition,
    schema: &Value,
) -> Result<Arc<str>, DeclareError> {
    check_name(services, name)?;
    check_schema("input_schema", schema, limits::ROW_BYTES)?;
    if let Some(schema) = &definition.output_schema {
        check_schema("output_schema", schema, limits::ROW_BYTES / 2)?;
    }
    let safeguards = &definition.safeguards;
    safeguards.compile().map_err(DeclareError::Invalid)?;
    if let Some(option) = safeguards.first_option()
        && let Some(refusal) = refusal_of_option(services, option).await?
    {
        return Err(DeclareError::Invalid(refusal));
    }
    if let Some(workflow) = &definition.workflow {
        starting::check(services, workflow, name, schema).await?;
    }
    let records = services.tasks.lock().records();
    let others = records
        .iter()
        .filter(|record| !record.is_deleted && record.name != *name);
    if others.count() >= limits::DECLARED_TOOLS {
        return Err(DeclareError::TooMany);
    }
    let mut sorted = schema.clone();
    sorted.sort_all_objects();
    Ok(format!("{:032x}", Json::from_value(&sorted).fingerprint()).into())
}

/// The stored schemas, with this one inserted at the index `place`. Old schemas are dropped only when a new one is
/// added, and then those that no worker serves.
fn with_schema(
    services: &Services,
    stored: Option<&CatalogRecord>,
    place: usize,
    hash: &Arc<str>,
    schema: &Value,
) -> Vec<(Arc<str>, Value)> {
    let own = (hash.clone(), schema.clone());
    let Some(stored) = stored else {
        return vec![own];
    };
    let others = stored.schemas.iter().filter(|(known, _)| known != hash);
    let mut schemas = Vec::from_iter(others.cloned());
    schemas.insert(place, own);
    if schemas.len() > stored.schemas.len().max(limits::KEPT_SCHEMAS) {
        let (older, now) = (
            schemas.split_off(limits::KEPT_SCHEMAS),
            services.clock.now(),
        );
        let queues = services.tasks.lock();
        let older = older.into_iter();
        schemas.extend(older.filter(|(hash, _)| queues.is_schema_served(&stored.name, hash, now)));
        schemas.truncate(limits::SERVED_SCHEMAS);
    }
    schemas
}

/// The next revision of a tool, unless the stored one is the same.
fn revised(
    services: &Services,
    stored: Option<&CatalogRecord>,
    name: &ToolName,
    definition: &ToolDefinition,
    schemas: Vec<(Arc<str>, Value)>,
) -> Option<CatalogRecord> {
    let mut record = CatalogRecord {
        name: name.clone(),
        revision: stored.map_or(0, |stored| stored.revision),
        is_deleted: false,
        definition: definition.replacing(stored),
        schemas,
    };
    if stored == Some(&record) {
        return None;
    }
    record.revision = next_revision(services, &record);
    Some(record)
}

/// Deletes a tool; `None` if it was never declared.
pub(super) async fn delete(
    services: &Services,
    name: &ToolName,
) -> Result<Option<CatalogRecord>, DeclareError> {
    check_name(services, name)?;
    end_schedule(services, name).await?;
    let next = |stored: Option<&CatalogRecord>| {
        stored
            .filter(|stored| !stored.is_deleted)
            .map(|stored| CatalogRecord {
                revision: next_revision(services, stored),
                is_deleted: true,
                ..stored.clone()
            })
    };
    Ok(change(services, name, next).await?)
}

/// Removes the schedule of a workflow. That precedes the change of its declaration, so that a request which fails in
/// between finds the schedule again when it is repeated.
async fn end_schedule(services: &Services, name: &ToolName) -> Result<(), DeclareError> {
    if is_scheduled(services, name) {
        starting::keep_schedule(services, name, None).await?;
    }
    Ok(())
}

/// Whether a workflow with a schedule has this name.
pub(crate) fn is_scheduled(services: &Services, name: &ToolName) -> bool {
    services.tasks.workflow(name).is_some_and(|tool| {
        let workflow = tool.record.definition.workflow.as_ref();
        workflow.is_some_and(|workflow| workflow.schedule.is_some())
    })
}

/// Accepts the record of another node if it is newer than the stored one.
pub(crate) async fn merge(services: &Services, record: &CatalogRecord) -> Result<(), Error> {
    let next = |stored: Option<&CatalogRecord>| {
        let is_newer = stored.is_none_or(|stored| stored.revision < record.revision);
        is_newer.then(|| record.clone())
    };
    change(services, &record.name, next).await.map(drop)
}

/// Brings a stored declaration into use, or all of them.
pub(crate) async fn restore(services: &Services, name: Option<&ToolName>) -> Result<(), Error> {
    for record in records(&read(services, name).await?)? {
        install(services, record);
    }
    Ok(())
}

/// Reads the declarations of those tools that this node does not know: another one may have stored them just now.
pub(crate) async fn learn(services: &Services, names: &[&str]) -> Result<(), Error> {
    let unknown: BTreeSet<&str> = (names.iter().copied())
        .filter(|name| services.tools.get(name).is_none() && is_name(name))
        .collect();
    match Vec::from_iter(unknown).as_slice() {
        [] => Ok(()),
        [name] => Box::pin(restore(services, Some(&ToolName::new(*name)))).await,
        _ => Box::pin(restore(services, None)).await,
    }
}

/// Reads the stored declarations, or that of one tool, because a check has refused something: another node may have
/// added or changed one just now. Returns whether the check has to be repeated.
pub(crate) async fn catch_up(services: &Services, name: Option<&str>) -> Result<bool, Error> {
    let may_be_behind = services.lease.is_some() && name.is_none_or(is_name);
    if may_be_behind {
        Box::pin(restore(services, name.map(ToolName::new).as_ref())).await?;
    }
    Ok(may_be_behind)
}

/// Makes sure that the next check of a plan does not fail for a declaration that this node has missed.
pub(crate) async fn learn_for(services: &Services, plan: &Value) -> Result<(), Error> {
    if services.lease.is_some() && services.check_plan(plan).is_err() {
        catch_up(services, None).await?;
    }
    Ok(())
}

/// Revisions follow the wall clock, so that they also increase after a restore from a backup.
fn next_revision(services: &Services, record: &CatalogRecord) -> i64 {
    services.clock.now().0.max(record.revision + 1)
}

fn check_name(services: &Services, name: &ToolName) -> Result<(), DeclareError> {
    if services.tools.current().is_in_group(name.as_str()) {
        return Err(DeclareError::OfServer(name.clone()));
    }
    let is_built_in =
        services.tools.get(name.as_str()).is_some() && services.tasks.tool(name).is_none();
    match is_built_in || RESERVED.contains(&name.as_str()) {
        true => Err(DeclareError::Reserved(name.clone())),
        false => Ok(()),
    }
}

fn check_schema(path: &str, schema: &Value, limit: usize) -> Result<(), DeclareError> {
    let invalid = |message| {
        DeclareError::Invalid(Finding {
            path: path.to_owned(),
            message,
        })
    };
    let size = Json::from_value(schema).size();
    if size > limit {
        return Err(invalid(format!(
            "is {size} bytes of JSON: the limit is {limit} bytes"
        )));
    }
    let compiled = Schema::compile(schema).map(drop);
    compiled.map_err(|detail| invalid(format!("is not a valid JSON Schema: {detail}")))
}

/// Stores what `next` makes of the stored record, if anything, and returns the record that is in use then.
async fn change(
    services: &Services,
    name: &ToolName,
    next: impl Fn(Option<&CatalogRecord>) -> Option<CatalogRecord>,
) -> Result<Option<CatalogRecord>, Error> {
    let (head, next) = (&format!("{name}/"), &next);
    let stage = |mut write: RowWrite| async move {
        let mut before = read(services, Some(name)).await?;
        let current = records(&before)?.pop();
        let Some(record) = next(current.as_ref()) else {
            return Ok::<_, Error>((write, current));
        };
        write.rows = before.keys().map(|key| (key.clone(), None)).collect();
        let mut bare = record.clone();
        for (hash, schema) in &mut bare.schemas {
            let schema = Json::from_value(&schema.take());
            write.rows.insert(format!("{head}{hash}"), Some(schema));
        }
        let bare = match bare.is_deleted || bare.definition.safeguards.first_option().is_none() {
            true => Head::Plain(bare),
            false => Head::Safeguarded { safeguarded: bare },
        };
        let bare = Json::from_value(&serde_json::to_value(bare).unwrap_or_default());
        write.rows.insert(head.clone(), Some(bare));
        write.expected.insert(head.clone(), before.remove(head));
        Ok((write, Some(record)))
    };
    let current = rows::update(services.store.as_ref(), TOOLS, stage).await?;
    Ok(current.inspect(|record| install(services, record.clone())))
}

async fn read(
    services: &Services,
    name: Option<&ToolName>,
) -> Result<BTreeMap<String, Json>, Error> {
    let query = RowQuery {
        prefix: name.map_or_else(String::new, |name| format!("{name}/")),
        ..RowQuery::shared(TOOLS)
    };
    let rows = services.store.rows(query).await?.into_iter();
    Ok(rows.map(|row| (row.key, row.value)).collect())
}

fn records(rows: &BTreeMap<String, Json>) -> Result<Vec<CatalogRecord>, Error> {
    let record = |(key, row): (&String, &Json)| {
        let unknown = || Error::Schema(format!("the stored tool {key} has an unknown form"));
        let (Head::Plain(mut record)
        | Head::Safeguarded {
            safeguarded: mut record,
        }) = serde_json::from_str(row.as_str()).map_err(|_| unknown())?;
        for (hash, schema) in &mut record.schemas {
            *schema = rows
                .get(&format!("{key}{hash}"))
                .ok_or_else(unknown)?
                .to_value();
        }
        Ok(record)
    };
    rows.iter()
        .filter(|(key, _)| key.ends_with('/'))
        .map(record)
        .collect()
}

/// Brings a record into use, unless the same or a newer one is.
fn install(services: &Services, record: CatalogRecord) {
    let is_as_new = |known: &Arc<DeclaredTool>| known.record.revision >= record.revision;
    if (services.tasks.tool(&record.name).as_ref()).is_some_and(is_as_new) {
        return;
    }
    let (name, spec) = (record.name.clone(), record.spec());
    let (Ok(()), Ok(newest), Ok(rules)) = (
        check_name(services, &name),
        Schema::compile(&spec.input_schema),
        record.definition.safeguards.compile(),
    ) else {
        tracing::warn!(tool = %name, "a declaration is ignored: this version refuses its name, schema or safeguards");
        return;
    };
    let compile =
        |(hash, schema): &(Arc<str>, Value)| Some((hash.clone(), Schema::compile(schema).ok()?));
    let schemas = record.schemas.iter().filter_map(compile).collect();
    let workflow = record.definition.workflow.as_ref();
    let plan = workflow.map(|workflow| ParsedPlan::own(workflow.plan(&name)));
    let thread = workflow.and_then(|workflow| workflow.thread.as_ref());
    let Ok(thread) = thread
        .map(|written| ThreadSpec::read(name.as_str(), written))
        .transpose()
    else {
        tracing::warn!(tool = %name, "a declaration is ignored: this version refuses its thread");
        return;
    };
    let constant = workflow.and_then(|workflow| workflow.constant_key(&spec.input_schema));
    let shown = Arc::new(record.clone().into());
    let record = Arc::new(record);
    services.tasks.begin_use();
    // Under one lock, so that queues and registry get changes in the same order.
    let mut queues = services.tasks.lock();
    let queue = queues.queue(&name);
    if queue
        .tool
        .as_ref()
        .is_some_and(|known| known.record.revision >= record.revision)
    {
        return;
    }
    let mut entry = ToolEntry::labeled(spec, newest, record.clone(), &queue.metrics.label);
    entry.delivery_since = delivery_since(&record, queue.tool.as_deref(), services.clock.now());
    entry.key_warning = constant.map(|key| key.problem);
    let entry = Arc::new(entry);
    // A deploy must not close a breaker, least of all one that an operator has opened, nor refill the rate.
    if let Some(old) = &queue.tool {
        let now = services.clock.now();
        let view = old.entry.gates.view(&None, now);
        entry
            .gates
            .restore(&None, &view.breaker, view.last_error, view.throttle, now);
        entry.gates.inherit_rate(&old.entry.gates, now);
    }
    services.tools.set_rules(name.as_str(), rules);
    match record.is_deleted {
        true => drop(services.tools.remove(name.as_str())),
        false => services.tools.replace(entry.clone()),
    }
    queue.tool = Some(Arc::new(DeclaredTool {
        record,
        shown,
        entry,
        schemas,
        plan,
        thread,
    }));
    queues.wake_sessions();
}

/// Since when this node has given out the tool's tasks with its current delivery guarantee. A change counts from when
/// the node learns of it, which may be long after its revision.
fn delivery_since(
    new: &CatalogRecord,
    old: Option<&DeclaredTool>,
    now: Timestamp,
) -> Option<Timestamp> {
    match old {
        Some(old) if old.record.definition.idempotent == new.definition.idempotent => {
            old.entry.delivery_since
        }
        Some(_) => Some(now.max(Timestamp(new.revision))),
        None => Some(Timestamp(new.revision)),
    }
}
