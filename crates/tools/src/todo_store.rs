//! The `todo_store` tool: a list of todos, shared by all runs of a tenant and as durable as a run.
//!
//! ```text
//!   call ──> is a write with this key recorded? ──yes──> the recorded result
//!                 │ no
//!                 v
//!   lock of the todo ──> read its row ──> new row + result ──> one store write ──> durable
//!        └──────────────── held until here, by the write itself ──────────────────────┘
//! ```
//!
//! * A write contains the step's idempotency key and the result, so a call that is repeated after a
//!   crash or a lost response changes nothing and returns the first result.
//! * The write holds the lock of the todo, not the call: when a call is dropped before its write is
//!   done (timeout, cancellation), no other call reads the row in between.
//! * A write counts only if the todo is still as it was read, so that two nodes that change the same one
//!   lose nothing, and only as long as this node owns the run.
//! * Rows are keyed by the todo's id. Order of creation is a number in the row (`order.rs`).

mod order;
mod row;

use std::collections::BTreeMap;
use std::sync::Arc;

use crane_actors::tool::{CallContext, Outcome, Tool};
use crane_core::Json;
use crane_core::limits::TODO_TEXT_CHARS;
use crane_core::tool::{ErrorKind, ToolError, ToolSpec};
use crane_store::rows::Conflicts;
use crane_store::{Receipt, RowQuery, RowWrite, RunStore, Table, Write};
use futures_util::future::{BoxFuture, FutureExt};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::{Mutex, OwnedMutexGuard, oneshot};
use uuid::Uuid;

use order::Order;
use row::Todo;

/// The name plans use, and under which the store keeps the rows.
pub const NAME: &str = crane_store::tables::TODOS;

/// Namespace of the UUIDv5 ids that are derived from idempotency keys.
const ID_NAMESPACE: Uuid = Uuid::from_u128(0x6372_616e_652d_746f_646f_2d69_642d_7635);

/// The number of locks; a todo's lock is chosen by the hash of its id. More locks let more writes
/// share one disk sync.
const LOCKS: usize = 256;

/// The `todo_store` tool.
#[derive(Clone, Debug)]
pub struct TodoStore {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    locks: Vec<Arc<Mutex<()>>>,
    order: Order,
}

impl Default for TodoStore {
    fn default() -> Self {
        Self {
            shared: Arc::new(Shared {
                locks: (0..LOCKS).map(|_| Arc::default()).collect(),
                order: Order::default(),
            }),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Action {
    Add,
    List,
    Get,
    Complete,
    Update,
    Delete,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Input {
    action: Action,
    text: Option<String>,
    todo_id: Option<String>,
    completed: Option<bool>,
}

impl Tool for TodoStore {
    fn spec(&self) -> ToolSpec {
        ToolSpec {
            stateful: true,
            ..ToolSpec::new(
                NAME,
                "Keeps a list of todos that all runs share: add, list, get, complete, update, \
                 delete.",
                schema(),
            )
        }
    }

    fn call(
        &self,
        input: Value,
        context: CallContext,
    ) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        let shared = self.shared.clone();
        async move { shared.call(input, &context).await.map(Outcome::from) }.boxed()
    }
}

/// The conditions are `if`/`then` and not `oneOf`, so that the error is "todo_id is required" and
/// not a list of six alternatives.
fn schema() -> Value {
    let needs = |actions: &[&str], field: &str| {
        json!({
            "if": {
                "properties": { "action": { "enum": actions } },
                "required": ["action"]
            },
            "then": { "required": [field] }
        })
    };
    json!({
        "type": "object",
        "properties": {
            "action": {
                "enum": ["add", "list", "get", "complete", "update", "delete"],
                "description": "What to do. add needs text; get, complete, update and delete \
                                need todo_id; update needs text or completed as well."
            },
            "text": {
                "type": "string",
                "minLength": 1,
                "maxLength": TODO_TEXT_CHARS,
                "description": "The todo's text (add, update)."
            },
            "todo_id": {
                "type": "string",
                "description": "The todo's id, a UUID (get, complete, update, delete)."
            },
            "completed": {
                "type": "boolean",
                "description": "Whether it is done (update)."
            }
        },
        "required": ["action"],
        "additionalProperties": false,
        "allOf": [
            needs(&["add"], "text"),
            needs(&["get", "complete", "update", "delete"], "todo_id")
        ]
    })
}

/// A checked change of one todo, before it is written.
enum Change {
    Add {
        text: String,
    },
    Complete {
        id: String,
    },
    Update {
        id: String,
        text: Option<String>,
        completed: Option<bool>,
    },
    Delete {
        id: String,
    },
}

impl Input {
    fn id(&mut self) -> Result<String, ToolError> {
        self.todo_id
            .take()
            .ok_or_else(|| ToolError::invalid_input("todo_id is required"))
    }

    /// The text without outer blanks, if there is one; a blank one is an error.
    fn text(&mut self) -> Result<Option<String>, ToolError> {
        let Some(text) = self.text.take() else {
            return Ok(None);
        };
        let text = text.trim().to_owned();
        if text.is_empty() {
            return Err(ToolError::invalid_input("text cannot be empty"));
        }
        if text.chars().nth(TODO_TEXT_CHARS).is_some() {
            return Err(ToolError::invalid_input(format!(
                "text too long; the limit is {TODO_TEXT_CHARS} characters"
            )));
        }
        Ok(Some(text))
    }
}

impl Shared {
    async fn call(&self, input: Value, context: &CallContext) -> Result<Value, ToolError> {
        let mut input: Input = crate::input::read(input)?;
        let change = match input.action {
            Action::List => return list(context).await,
            Action::Get => return Ok(load(context, &input.id()?).await?.output()),
            Action::Add => Change::Add {
                text: input
                    .text()?
                    .ok_or_else(|| ToolError::invalid_input("text is required"))?,
            },
            Action::Complete => Change::Complete { id: input.id()? },
            Action::Update => {
                let id = input.id()?;
                let text = input.text()?;
                let completed = input.completed;
                if text.is_none() && completed.is_none() {
                    return Err(ToolError::invalid_input(
                        "nothing to update; give text, completed or both",
                    ));
                }
                Change::Update {
                    id,
                    text,
                    completed,
                }
            }
            Action::Delete => Change::Delete { id: input.id()? },
        };
        self.write(change, context).await
    }

    async fn write(&self, change: Change, context: &CallContext) -> Result<Value, ToolError> {
        let (store, table) = (&*context.store, table(context));
        let (key, id) = match &context.origin {
            Some(origin) => {
                let key = origin.idempotency_key();
                let id = Uuid::new_v5(&ID_NAMESPACE, key.as_bytes());
                (key, id)
            }
            None => {
                let id = random_id()?;
                (format!("dry-run/{id}"), id)
            }
        };
        let id = match &change {
            Change::Add { .. } => id.to_string(),
            Change::Complete { id } | Change::Update { id, .. } | Change::Delete { id } => {
                id.clone()
            }
        };
        let mut conflicts = Conflicts::default();
        loop {
            let guard = self.lock(&id).await;
            if context.origin.is_some()
                && let Some(result) = store.receipt(&table, &key).await.map_err(failed)?
            {
                return Ok(result.to_value());
            }
            let before = store.row(&table, &id).await.map_err(failed)?;
            let (row, result) = self.decide(&change, &id, before.as_ref(), context).await?;
            let receipt = Receipt {
                key: key.clone(),
                run: context.origin.as_ref().map(|origin| origin.run),
                result: Json::from_value(&result),
            };
            let write = RowWrite {
                receipt: Some(receipt),
                fence: context.fence,
                expected: BTreeMap::from([(id.clone(), before)]),
                ..RowWrite::new(table.clone(), BTreeMap::from([(id.clone(), row)]))
            };
            let written = commit(store, write, guard).await;
            if conflicts.check(written).map_err(failed)?.is_some() {
                return Ok(result);
            }
        }
    }

    /// The new row (`None` deletes it) and the result of the call; `before` is the row as it is.
    async fn decide(
        &self,
        change: &Change,
        id: &str,
        before: Option<&Json>,
        context: &CallContext,
    ) -> Result<(Option<Json>, Value), ToolError> {
        let todo = match change {
            Change::Add { text } => {
                let (order, created_at) = self.order.next(context).await?;
                Todo::new(id.to_owned(), text.clone(), order, created_at)
            }
            Change::Complete { .. } => {
                let mut todo = read(id, before)?;
                todo.set_completed(true, context.now);
                todo
            }
            Change::Update {
                text, completed, ..
            } => {
                let mut todo = read(id, before)?;
                if let Some(text) = text {
                    todo.text.clone_from(text);
                }
                if let Some(completed) = completed {
                    todo.set_completed(*completed, context.now);
                }
                todo
            }
            Change::Delete { .. } => {
                read(id, before)?;
                return Ok((None, json!({ "deleted": true, "todo_id": id })));
            }
        };
        Ok((Some(todo.to_row()), todo.output()))
    }

    async fn lock(&self, id: &str) -> OwnedMutexGuard<()> {
        let hash = id.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        // The upper bits of this hash (FNV-1a) are the better mixed ones.
        let index = usize::try_from(hash >> 32).unwrap_or_default() % LOCKS;
        self.locks[index].clone().lock_owned().await
    }
}

/// The todos of all runs of the caller's tenant.
fn table(context: &CallContext) -> Table {
    Table::shared(context.tenant.table(NAME))
}

async fn list(context: &CallContext) -> Result<Value, ToolError> {
    let mut todos = all(context).await?;
    todos.sort_unstable_by(|a, b| (a.order, &a.id).cmp(&(b.order, &b.id)));
    let completed = todos.iter().filter(|todo| todo.is_completed()).count();
    let total = todos.len();
    Ok(json!({
        "todos": todos.iter().map(Todo::to_value).collect::<Vec<_>>(),
        "total_count": total,
        "completed_count": completed,
        "pending_count": total - completed,
    }))
}

/// All todos, unsorted.
async fn all(context: &CallContext) -> Result<Vec<Todo>, ToolError> {
    let query = RowQuery::shared(table(context).name);
    let rows = context.store.rows(query).await.map_err(failed)?;
    rows.into_iter()
        .map(|row| Todo::from_row(row.key, &row.value))
        .collect()
}

async fn load(context: &CallContext, id: &str) -> Result<Todo, ToolError> {
    let row = context
        .store
        .row(&table(context), id)
        .await
        .map_err(failed)?;
    read(id, row.as_ref())
}

fn read(id: &str, row: Option<&Json>) -> Result<Todo, ToolError> {
    match row {
        Some(row) => Todo::from_row(id.to_owned(), row),
        None => Err(ToolError::invalid_input(format!("todo not found: {id}"))),
    }
}

/// Makes the write durable. The store releases `guard` when the write is done, even if the call was
/// dropped before.
async fn commit(
    store: &dyn RunStore,
    write: RowWrite,
    guard: OwnedMutexGuard<()>,
) -> Result<(), crane_store::Error> {
    let (sender, receiver) = oneshot::channel();
    store.submit(
        Write::Rows(write),
        Box::new(move |result| {
            drop(guard);
            // The call may have been dropped; the write is valid anyway.
            let _ = sender.send(result);
        }),
    );
    let dropped = |_| Err(crane_store::Error::Fatal("the write was dropped".into()));
    receiver.await.unwrap_or_else(dropped)
}

/// Converts an error of the store. Retrying the call is safe, since the write contains its idempotency key.
// By value, as map_err requires.
#[allow(clippy::needless_pass_by_value)]
fn failed(error: crane_store::Error) -> ToolError {
    let kind = match error {
        crane_store::Error::Corrupt { .. } => ErrorKind::Permanent,
        crane_store::Error::Limit { .. } => ErrorKind::Limit,
        _ => ErrorKind::Transient,
    };
    ToolError::new(kind, error.to_string())
}

/// A random UUID (version 4, RFC 9562), for calls without a run.
fn random_id() -> Result<Uuid, ToolError> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes)
        .map_err(|error| ToolError::transient(format!("cannot generate a random id: {error}")))?;
    Ok(uuid::Builder::from_random_bytes(bytes).into_uuid())
}

#[cfg(test)]
mod tests;
