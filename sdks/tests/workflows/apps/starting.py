"""A worker whose workflow, step and tool start other runs: `starting.py SETTINGS`."""

from typing import TYPE_CHECKING, Any

import crane

if TYPE_CHECKING:
    from workflows.apps import world
else:
    import world

worker = world.worker


@worker.workflow
def starting_other() -> None:
    pass


def begin(ctx: Any, how: str, options: dict[str, Any]) -> str:
    """With `retried`, a test takes the part of an earlier release in the first attempt."""
    if how == "retried" and ctx.attempt == 1:
        raise crane.Transient("once more")
    if how == "start":
        return starting_other.options(**options).start().run_id
    with crane.sync.Client() as client:
        if how == "stored":
            return client.run_plan("stored", **options).run_id
        return client.submit(workflow="starting_other", **options).run_id


@crane.step
def in_step(how: str, options: dict[str, Any]) -> str:
    return begin(crane.current(), how, options)


@worker.tool
def in_tool(ctx: crane.Context, how: str, options: dict[str, Any]) -> str:
    return begin(ctx, how, options)


@worker.workflow
def starting(ctx: crane.sync.Flow, where: str, how: str, options: dict[str, Any]) -> str:
    if where == "tool":
        return ctx.call("in_tool", how=how, options=options)
    return in_step(how, options) if where == "step" else begin(ctx, how, options)


world.serve()
