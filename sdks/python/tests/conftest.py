import asyncio
import os

from replays import model, way

__all__ = ["model", "way"]

if os.environ.get("CRANE_TEST_LOOP") == "uvloop":
    import uvloop

    asyncio.set_event_loop_policy(uvloop.EventLoopPolicy())  # pyright: ignore
