"""Workflows: functions whose calls are steps, and which run again from the top against the record of those calls.

What users touch:

    steps       `@crane.step`
    workflow    what `@worker.workflow` returns; `runs` starts and awaits its runs, and `prompts` shows their waits
    flow        `ctx`, with `sync_flow` for code without asyncio and `llm` for the inputs of models

How a call travels:

    options, identity    turn a target and its arguments into a `scope.Call`
    calls                gives it to the attempt, and blocks or awaits until it has ended
    attempt              decides, with the `record` that it has read and the `outbox` that it fills
    link                 sends the entries of all attempts, and brings the answers back
    bodies               runs a step when the node has recorded its start; `returns` writes and reads outputs

What keeps that going:

    host        the functions of one session; its clock calls `upkeep`
    turns       tells when a function on a shared event loop is idle
    embedded    the node of a program that has no server

One lock, that of the host, guards all attempts. No code of the user runs under it. Only `turns` and the code of the
user need the event loop, so a step without `async` can block that loop and still reach the node.
"""
