//! What each metric of this crate means, for the recorder.

use metrics::{Unit, describe_counter, describe_gauge, describe_histogram};

/// Counters with their help.
const COUNTERS: &[(&str, &str)] = &[
    (
        "crane_cap_permits_total",
        "Calls and runs that have passed their caps.",
    ),
    (
        "crane_cap_permits_expired_total",
        "Grants of caps that expired before a call used them.",
    ),
    (
        "crane_cap_reports_total",
        "Reports of this node to another one that owns the caps.",
    ),
    (
        "crane_tasks_total",
        "Tasks of workers, by tool and outcome.",
    ),
    (
        "crane_workflow_entries_total",
        "Entries of the functions of workflows, by the status of their answers.",
    ),
    (
        "crane_run_warnings_total",
        "Warnings that runs have recorded, with their repeats, by kind.",
    ),
    (
        "crane_schedule_skipped_total",
        "Ticks of schedules that got no run, by reason.",
    ),
    (
        "crane_hooks_accepted_total",
        "Webhooks that were accepted, by outcome.",
    ),
    (
        "crane_hooks_refused_total",
        "Webhooks that were refused, by reason.",
    ),
    (
        "crane_deliveries_total",
        "Deliveries of subscriptions that ended, by outcome.",
    ),
    (
        "crane_delivery_attempts_total",
        "Attempts to deliver a message, by outcome.",
    ),
    (
        "crane_deliveries_overdue_total",
        "Failed attempts of deliveries, from the third of each on.",
    ),
    ("crane_runs_submitted_total", "Runs accepted."),
    (
        "crane_runs_reopened_total",
        "Ended runs that were opened again by a retry.",
    ),
    (
        "crane_undos_failed_total",
        "Undos that have failed after all their attempts.",
    ),
    (
        "crane_signals_total",
        "Signals, approvals and answers that runs have received.",
    ),
    (
        "crane_budget_exhausted_total",
        "Calls that did not fit into a budget, by the kind of limit.",
    ),
    ("crane_runs_finished_total", "Runs that ended, by outcome."),
    (
        "crane_runs_rejected_total",
        "Submissions refused, by reason.",
    ),
    (
        "crane_runs_erased_total",
        "Runs that jobs on this node have erased.",
    ),
    (
        "crane_runs_deduplicated_total",
        "Submissions answered with the run that their key had created.",
    ),
    (
        "crane_steps_total",
        "Steps that ended, by tool and outcome.",
    ),
    (
        "crane_step_retries_total",
        "Attempts that failed and will be repeated, by reason.",
    ),
    (
        "crane_step_timeouts_total",
        "Attempts that ran into their timeout.",
    ),
    ("crane_actor_spawns_total", "Actors spawned, by kind."),
    (
        "crane_actor_restarts_total",
        "Actors restarted, by kind and reason.",
    ),
    (
        "crane_actor_failures_total",
        "Actors that panicked or failed, by kind.",
    ),
    (
        "crane_restart_budget_exhausted_total",
        "Supervisors that gave an actor up, by kind.",
    ),
    (
        "crane_model_calls_total",
        "Requests sent to a model, by model and outcome.",
    ),
    (
        "crane_model_tokens_total",
        "Tokens that providers report, by model and kind; cached is part of input, reasoning of output.",
    ),
    (
        "crane_planner_plans_total",
        "Plans made of prompts, by source: rules, model, cache.",
    ),
    (
        "crane_tool_calls_total",
        "Calls that reached their tool and ended, by tool and outcome.",
    ),
    (
        "crane_tool_breaker_transitions_total",
        "Breaker transitions, by new state.",
    ),
    (
        "crane_tool_usage_total",
        "What calls have used up, by tool and unit.",
    ),
    (
        "crane_tool_rejected_total",
        "Calls refused before the tool was called, by reason.",
    ),
];

/// Gauges with their help.
const GAUGES: &[(&str, &str)] = &[
    ("crane_subscriptions", "Subscriptions, by state."),
    (
        "crane_caps_waiting",
        "Pairs of a resource and a tenant whose calls wait for a cap.",
    ),
    (
        "crane_caps_without_owner",
        "1 while calls have waited over a second for the node that owns the caps.",
    ),
    (
        "crane_model_cost_usd_total",
        "Cost of the reported tokens in US dollars, by model.",
    ),
    (
        "crane_memory_held_bytes",
        "Bytes that are taken or reserved for large values, of limits.memory_bytes.",
    ),
    (
        "crane_memory_waiters",
        "Downloads, runs, steps and requests that wait for room for a large value.",
    ),
    (
        "crane_tenants_waiting",
        "Tenants that have a run or a call in a queue of this node.",
    ),
    (
        "crane_tenant_oldest_wait_seconds",
        "The longest wait of a tenant's run or call in a queue of this node.",
    ),
    (
        "crane_workers",
        "Sessions of workers in the cluster, by state: idle, busy, closing.",
    ),
    (
        "crane_worker_slots",
        "Slots of workers, by tool and state: free, or busy with tasks of this node.",
    ),
    (
        "crane_tasks_waiting",
        "Tasks that no worker has taken, by tool.",
    ),
    (
        "crane_tasks_oldest_seconds",
        "How long the oldest of these tasks has waited, by tool; 0 without any.",
    ),
    (
        "crane_runs_active",
        "Unfinished runs by status: pending, running, waiting.",
    ),
    (
        "crane_waits",
        "Steps that wait for a signal, an approval or an answer, by kind.",
    ),
    (
        "crane_wait_oldest_seconds",
        "How long the oldest of these steps has waited, by kind; 0 without any.",
    ),
    ("crane_actors", "Actors alive, by kind."),
    (
        "crane_mailbox_depth",
        "Messages sent and not yet handled, by kind of receiver.",
    ),
    (
        "crane_tool_breaker_state",
        "Breaker state: 0 closed, 1 half-open, 2 open.",
    ),
    ("crane_tool_inflight", "Calls in progress, by tool."),
    (
        "crane_tool_limit",
        "Calls that may run at once, by tool; of http, to each host.",
    ),
    (
        "crane_tool_oldest_call_seconds",
        "How long the oldest call in progress has been running, by tool.",
    ),
    (
        "crane_tool_waiting",
        "Calls that wait for a permit, the rate or the breaker, by tool.",
    ),
];

/// Histograms, all in seconds, with their help.
const HISTOGRAMS: &[(&str, &str)] = &[
    (
        "crane_model_first_token_seconds",
        "Time from a request to its first text, or to an answer without text, by model.",
    ),
    (
        "crane_task_wait_seconds",
        "Time a task waited until a worker took it, by tool.",
    ),
    (
        "crane_run_duration_seconds",
        "Time from acceptance to the end of a run.",
    ),
    (
        "crane_run_queue_wait_seconds",
        "Time a run waited for a slot; 0 for one that got it at once.",
    ),
    (
        "crane_step_duration_seconds",
        "Time of an attempt inside its tool, by tool.",
    ),
    (
        "crane_step_schedule_to_start_seconds",
        "Time an attempt waited for a permit of its tool.",
    ),
    (
        "crane_message_handle_seconds",
        "Time of handling one message, by kind; of messages to run actors, one in 16.",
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
