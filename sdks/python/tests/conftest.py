import asyncio
import os

from payouts import office, shared_office
from replays import model, way

__all__ = ["model", "office", "shared_office", "way"]

if os.environ.get("CRANE_TEST_LOOP") == "uvloop":
    import uvloop

    asyncio.set_event_loop_policy(uvloop.EventLoopPolicy())  # pyright: ignore
