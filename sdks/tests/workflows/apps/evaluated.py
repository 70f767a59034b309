"""A worker whose workflow does what a replay worker has to prevent or to translate: `evaluated.py SETTINGS`.

The setting `does` chooses that. The journal has each body that has run under the run "any".
"""

import asyncio
from typing import TYPE_CHECKING, Any

import crane

if TYPE_CHECKING:
    from workflows.apps import world
else:
    import world

worker, flow = world.worker, world.settings["flow"]


@crane.step
def remember(text: str) -> str:
    world.write("any", target="step", text=text)
    return text


@worker.tool
def deliver(text: str) -> str:
    world.write("any", target="tool", text=text)
    return text


@worker.workflow(name=f"{flow}_other")
async def other() -> None:
    pass


@crane.step(replay="enter")
async def launch() -> None:
    await other.start_async()


@worker.workflow(name=flow, lease=world.settings["lease"])
async def main(ctx: crane.Flow) -> Any:
    match world.settings["does"]:
        case "lose the context":
            calls = (asyncio.get_running_loop().run_in_executor(None, one, "lost") for one in (remember, deliver))
            return [str(outcome) for outcome in await asyncio.gather(*calls, return_exceptions=True)]
        case "start a run":
            return await launch()
        case _:
            return await ctx.call(remember, f"{ctx.run_id} {ctx.key} {ctx.labels.get('team')}")


world.serve()
