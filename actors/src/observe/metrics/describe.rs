//! What each metric of this crate means, for the recorder.
//!
//! The help of every crate's metrics also makes `docs/metrics.md`. It ends with "Labels: ..." if the metric has any.

use metrics::{Unit, describe_counter, describe_gauge, describe_histogram};

/// Counters with their help.
const COUNTERS: &[(&str, &str)] = &[
    (
        "crane_cap_permits_total",
        "Calls and starts of runs that have passed their caps.",
    ),
    (
        "crane_cap_permits_expired_total",
        "Grants that expired before a call used them.",
    ),
    (
        "crane_cap_reports_total",
        "Messages from this node to the owner of the caps.",
    ),
    (
        "crane_tasks_total",
        "Tasks that ended, late results, and tasks delivered again; each attempt of a workflow's \
         function is a task. Labels: tool, outcome (completed, failed, timeout, cancelled, lost, \
         released, stale, given_again, suspended, diverged).",
    ),
    (
        "crane_workflow_entries_total",
        "Entries that workers have sent for the functions of this node's workflows. Labels: \
         status (ok, diverges, replay, later, over).",
    ),
    (
        "crane_run_warnings_total",
        "Warnings that runs have recorded, with their repeats. Labels: kind (that of the warning, \
         or other).",
    ),
    (
        "crane_schedule_skipped_total",
        "Ticks that started no run. Labels: reason (overlap, missed, refused).",
    ),
    (
        "crane_hooks_accepted_total",
        "Webhooks accepted. Labels: outcome (started, duplicate, ignored, challenge).",
    ),
    (
        "crane_hooks_refused_total",
        "Webhooks refused. Labels: reason.",
    ),
    (
        "crane_deliveries_total",
        "Deliveries that ended. Labels: outcome (completed, failed, cancelled).",
    ),
    (
        "crane_delivery_attempts_total",
        "Attempts to post a message; `put_off`: its subscription had too many requests in \
         progress. Labels: outcome (delivered, failed, put_off).",
    ),
    (
        "crane_deliveries_overdue_total",
        "Failed attempts, from the third of each delivery on.",
    ),
    ("crane_runs_submitted_total", "Runs accepted."),
    (
        "crane_run_digest_misses_total",
        "Long ended runs whose events a list or search had to read.",
    ),
    (
        "crane_runs_reopened_total",
        "Ended runs that a retry reopened.",
    ),
    (
        "crane_unknown_outcomes_total",
        "Calls that ended with an unknown outcome; `step` is a step of a workflow, and `tool` \
         includes the calls of agents. Labels: kind (step, tool, undo).",
    ),
    (
        "crane_undos_failed_total",
        "Undos that failed after all attempts.",
    ),
    (
        "crane_signals_total",
        "Signals, approvals and answers received.",
    ),
    (
        "crane_budget_exhausted_total",
        "Calls that did not fit into a budget. Labels: kind.",
    ),
    (
        "crane_runs_finished_total",
        "Runs that ended; a retried run counts again. Labels: outcome (completed, failed, \
         cancelled).",
    ),
    (
        "crane_runs_rejected_total",
        "New runs refused; `unplaced`: no owner was reachable; `occupied`: their concurrency key \
         or schedule had no room. Labels: reason (invalid, key_reused, too_many_runs, draining, \
         disk_reserve, store, lost, unplaced, occupied).",
    ),
    (
        "crane_runs_erased_total",
        "Runs that jobs on this node have erased.",
    ),
    (
        "crane_runs_deduplicated_total",
        "Requests with the `Idempotency-Key` of an existing run.",
    ),
    (
        "crane_steps_total",
        "Steps that ended; the tool is `unknown` if this node lacks it, and `workflow:step` for \
         the steps that run inside a workflow's process. Labels: tool, outcome (completed, \
         failed, skipped, cancelled).",
    ),
    (
        "crane_step_retries_total",
        "Attempts to be repeated; `lost` in a crash, `interrupted` by a drain. Labels: reason \
         (transient, timeout, tool_unavailable, panic, lost, interrupted, rate_limited, other).",
    ),
    ("crane_step_timeouts_total", "Attempts that timed out."),
    ("crane_actor_spawns_total", "Actors started. Labels: kind."),
    (
        "crane_actor_restarts_total",
        "Restarts after a failure, or after the store refused a write. Labels: kind, reason \
         (failed, store).",
    ),
    (
        "crane_actor_failures_total",
        "Panics and errors; for `step`, panics of tools, and for `task`, those of background \
         tasks. Labels: kind.",
    ),
    (
        "crane_restart_budget_exhausted_total",
        "Actors that failed too often: a run is poisoned, a tool restarts after a minute, and a \
         shard ends the node. Labels: kind.",
    ),
    (
        "crane_model_calls_total",
        "Requests sent to a model. Labels: model, outcome (success, cancelled, or the kind of \
         failure).",
    ),
    (
        "crane_model_tokens_total",
        "Reported tokens; `input` includes `cached`, and `output` includes `reasoning`. Labels: \
         model, kind (input, cached, output, reasoning).",
    ),
    (
        "crane_planner_plans_total",
        "Plans made from prompts. Labels: source (rules, model, cache).",
    ),
    (
        "crane_tool_calls_total",
        "Calls that ended, including test calls. Labels: tool, outcome (success, failure, \
         cancelled).",
    ),
    (
        "crane_tool_breaker_transitions_total",
        "Changes of a breaker's state. Labels: tool, to (closed, half_open, open).",
    ),
    (
        "crane_tool_usage_total",
        "Usage of tools that report it, such as `http`. Labels: tool, unit (request_bytes, \
         response_bytes).",
    ),
    (
        "crane_tool_rejected_total",
        "Calls refused before they reached the tool. Labels: tool, reason (invalid_input, \
         breaker_open, queue_full, waited_too_long).",
    ),
];

/// Gauges with their help.
const GAUGES: &[(&str, &str)] = &[
    (
        "crane_store_unavailable_seconds",
        "For how long the store has failed or not answered the probe that each scrape sends, or 0.",
    ),
    (
        "crane_subscriptions",
        "Subscriptions; all nodes of a cluster report the same ones. Labels: state (active, \
         paused).",
    ),
    (
        "crane_caps_waiting",
        "Pairs of a tool, model or host and a tenant whose calls wait for a cap on this node.",
    ),
    (
        "crane_caps_without_owner",
        "1 while calls have waited over a second for the node that owns the caps.",
    ),
    (
        "crane_model_cost_usd_total",
        "Cost of the reported tokens in US dollars, if the model has a price. Labels: model.",
    ),
    (
        "crane_memory_held_bytes",
        "The part of `limits.memory_bytes` that is in use or reserved for large values.",
    ),
    (
        "crane_memory_waiters",
        "Operations that wait for memory for a large value.",
    ),
    (
        "crane_tenants_waiting",
        "Tenants with a run or a call in a queue of this node; 0 without `[tenants]`.",
    ),
    (
        "crane_tenant_oldest_wait_seconds",
        "The longest wait of a tenant's run or call in a queue of this node.",
    ),
    (
        "crane_workers",
        "Worker sessions in the whole cluster. Labels: state (idle, busy, closing).",
    ),
    (
        "crane_worker_slots",
        "Slots that are free in the whole cluster, or busy with this node's tasks. Labels: tool, \
         state (free, busy).",
    ),
    (
        "crane_tasks_waiting",
        "Tasks that no worker has taken; beyond 200 tools, the label is `other`. Labels: tool.",
    ),
    (
        "crane_tasks_oldest_seconds",
        "Age of the oldest task that no worker has taken, or 0. Labels: tool.",
    ),
    (
        "crane_runs_active",
        "Unfinished runs in the store; all nodes of a cluster report the same runs. Labels: state \
         (pending, running, waiting).",
    ),
    (
        "crane_store_rewound",
        "1 from a rewind of the store until it is cleared. Labels: extent (possible, certain).",
    ),
    (
        "crane_waits",
        "Open waits in the store, and held workflows; timers are not counted. Labels: kind \
         (signal, approval, ask, diverged, outcome).",
    ),
    (
        "crane_wait_oldest_seconds",
        "Age of the oldest open wait, or 0. Labels: kind.",
    ),
    (
        "crane_actors",
        "Actors alive. Labels: kind (node, journal, tool_supervisor, tool, shard, run, step).",
    ),
    ("crane_mailbox_depth", "Queued messages. Labels: kind."),
    (
        "crane_tool_breaker_state",
        "State of the breaker: 0 closed, 1 half-open, 2 open. Labels: tool.",
    ),
    ("crane_tool_inflight", "Calls in progress. Labels: tool."),
    (
        "crane_tool_limit",
        "Calls allowed at once; for `http`, per host. Labels: tool.",
    ),
    (
        "crane_tool_oldest_call_seconds",
        "Age of the oldest call in progress; always 0 for a workflow. Labels: tool.",
    ),
    (
        "crane_tool_waiting",
        "Calls queued for a permit, a rate limit or a breaker, without steps that sleep through a \
         long outage. Labels: tool.",
    ),
];

/// Histograms, all in seconds, with their help.
const HISTOGRAMS: &[(&str, &str)] = &[
    (
        "crane_model_first_token_seconds",
        "Time until the first text, or until an answer without text. Labels: model.",
    ),
    (
        "crane_task_wait_seconds",
        "Time until a worker took a task. Labels: tool.",
    ),
    (
        "crane_run_duration_seconds",
        "Time from acceptance to the end. Labels: outcome.",
    ),
    (
        "crane_run_queue_wait_seconds",
        "Time that a run waited for a slot; 0 if it got one at once.",
    ),
    (
        "crane_step_duration_seconds",
        "Time that an attempt spent in its tool. Labels: tool.",
    ),
    (
        "crane_step_schedule_to_start_seconds",
        "Time that an attempt waited for a permit.",
    ),
    (
        "crane_message_handle_seconds",
        "Time to handle a message; run actors sample one in 16. Labels: kind.",
    ),
];

/// Describes them to the recorder; a recorder keeps the first description of a name.
pub fn describe() {
    for (name, help) in COUNTERS {
        describe_counter!(*name, *help);
    }
    for (name, help) in GAUGES {
        describe_gauge!(*name, *help);
    }
    for (name, help) in HISTOGRAMS {
        describe_histogram!(*name, Unit::Seconds, *help);
    }
}
