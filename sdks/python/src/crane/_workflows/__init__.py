"""Workflows: functions whose calls are steps, and which run again from the top against the record of those calls.

What users touch:

    steps       `@crane.step`
    workflow    what `@crane.workflow` returns; `runs` starts its runs, and `handles` refer to them
    outcomes    awaits a run, while `serving` serves the worker and `prompts` shows what the run waits for
    flow        `ctx`, with `sync_flow` for code without asyncio and `context` for what both have
    state       what a turn of a thread gets and hands on; `thread_handles` refer to threads

How a call travels:

    options, identity    turn a target and its arguments into a `scope.Call`, for `steps`, `remote`, `waits` and `llm`
    calls                gives it to the attempt, and blocks or awaits until it has ended
    attempt              decides, with the `record` that it has read and the `outbox` that it fills
    link, lanes          send the entries of all attempts, and `answers` applies what comes back
    bodies               runs a step when the node has recorded its start; `returns` and `results` keep its output
    traffic              the requests to the model proxy, which `crane._instrument` makes beside the entries

What makes a replay the first attempt again, or gives `warnings`:

    changes              what a step changes in its arguments, by `shots`, as `assignments` with `packing`
    order, arrivals      the place of `timers` and of the answers of models among the ends of calls
    origins              two functions with one step name
    others, stores       requests about other runs, and the methods of a framework's store, as calls
    threads, unawaited   calls in thread pools, and calls that lack their `await`
    frameworks, frames   what the objects of other frameworks are, and whose code runs

What keeps that going:

    host        the functions of one session; its clock calls `upkeep`
    overdue     bodies that go on after their timeouts, and keep their places under caps
    turns       tells when a function on a shared event loop is idle, and runs its tasks at once if it is
    embedded    the node of a program that has no server; `unserved` warns of runs there that no process serves

One lock, that of the host, guards all attempts. No code of the user runs under it. Only `turns` and the code of the
user depend on the event loop, so a step without `async` can block that loop and still reach the node.
"""
