//! Bounds of tenants and approvers.

use std::time::Duration;

/// Limit: the weight of a tenant.
pub const TENANT_WEIGHT: u32 = 1_000;
/// Most tenants with another weight than 1. Every node has them all in memory.
pub const WEIGHTED_TENANTS: usize = 100_000;
/// Tenants in a list unless the request asks for another number.
pub const LISTED_TENANTS: usize = 1_000;
/// Most tenants in a list.
pub const MOST_LISTED_TENANTS: usize = 100_000;
/// Runs whose tenants a node remembers.
pub const KNOWN_RUN_TENANTS: usize = 16_384;
/// How long a node collects the costs of tenants before it adds them to the store.
pub const TENANT_COSTS_FLUSH: Duration = Duration::from_secs(10);
/// Tenants whose costs are written at the same time.
pub const TENANT_COST_WRITES: usize = 16;
/// How often a worker's request for a file looks for the run of its task, whose first event may not be durable yet.
pub const TASK_RUN_TRIES: usize = 20;
/// Pause between two of these.
pub const TASK_RUN_PAUSE: Duration = Duration::from_millis(50);
/// How often the command of a bound caller is checked and sent while its run changes in between.
pub const PRECONDITION_TRIES: usize = 3;

/// Limit: groups of approvers of one approval.
pub const APPROVER_GROUPS: usize = 32;
/// Longest name of a group, in characters.
pub const GROUP_CHARS: usize = 64;
/// Longest value of `on_behalf_of`, in characters.
pub const PERSON_CHARS: usize = 256;
/// Limit: people whom a run inherits for `not_submitter`.
pub const EXCLUDED_PEOPLE: usize = 10_000;
/// How many of them a wait names.
pub const SHOWN_PEOPLE: usize = 100;
/// For how many runs a node remembers them.
pub const KEPT_ORIGINS: usize = 256;
/// Most open approvals in the list of one run.
pub const LISTED_APPROVALS: usize = 1_000;
/// How many runs are listed at once in a search for the approvals of some groups.
pub const INBOX_PAGE: usize = 100;
/// For how many runs a node remembers which groups they ask.
pub const KEPT_ASKING_RUNS: usize = 100_000;
