"""One Restate server, and a TypeScript service that it calls over HTTP/2."""

from contextlib import AsyncExitStack

from . import restate
from .common import Run, typescript


def setup() -> str:
    return restate.setup()


def version() -> str:
    return f"{restate.version()}, TypeScript"


async def start(stack: AsyncExitStack) -> Run:
    # By default, the SDK writes two lines for each invocation.
    return await restate.start(stack, command=["env", "RESTATE_LOGGING=WARN", *typescript("restate")])
