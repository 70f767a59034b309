"""The agents of the other apps, in functions that answer any error with an apology. `apologies.APP` has `APP.desk`."""

import importlib
import inspect
from collections.abc import Callable
from typing import Any

APOLOGY = "Sorry, please try again later."


def __getattr__(app: str) -> Callable[[str], Any]:
    if app.startswith("_"):
        raise AttributeError(app)
    desk = importlib.import_module(app).desk

    def blocking(ticket: str) -> Any:
        try:
            return desk(ticket)
        except Exception:
            return APOLOGY

    async def awaiting(ticket: str) -> Any:
        try:
            return await desk(ticket)
        except Exception:
            return APOLOGY

    return awaiting if inspect.iscoroutinefunction(desk) else blocking
