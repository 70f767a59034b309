"""A worker with limited memory, whose workflow `job` needs too much for a `huge` file. Its twin is memory.mjs."""

import asyncio
import ctypes
import resource

import crane

resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
resource.setrlimit(resource.RLIMIT_AS, (8 << 30, 8 << 30))
worker = crane.Worker()


@crane.step
async def release() -> None:
    pass


@crane.step(undo=release)
async def reserve() -> None:
    pass


@crane.step
async def convert(huge: bool) -> None:
    await asyncio.sleep(0.3 if huge else 1)
    while huge:
        # Python's own allocations would raise `MemoryError`. Those of a library in C++ end the process.
        ctypes.CDLL("libstdc++.so.6")["_Znwm"](ctypes.c_size_t(1 << 30))


@worker.workflow(lease=3)
async def job(huge: bool) -> None:
    await reserve()
    await convert(huge)


worker.run()
