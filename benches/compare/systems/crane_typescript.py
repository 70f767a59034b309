"""Crane with its own store, and a TypeScript worker."""

from contextlib import AsyncExitStack

from . import crane
from .common import Run, typescript


def setup() -> str:
    return crane.setup()


def version() -> str:
    return f"{crane.version()}, TypeScript"


async def start(stack: AsyncExitStack) -> Run:
    return await crane.start(stack, command=typescript("crane"))
