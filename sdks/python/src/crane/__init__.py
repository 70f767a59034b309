"""Crane for Python: `Worker` serves your functions as tools, `Client` starts and follows runs."""

from . import models, sync, testing
from ._client import Client, Progress
from ._context import Context
from ._errors import ApiError, Error, OutcomeUnknown, Permanent, Transient, Unreachable
from ._text import Delta, Message
from ._tool import Step, Tool
from ._worker import Worker
from .models import Event, OpenWait, Run, RunSummary, Schedule

__all__ = [
    "ApiError",
    "Client",
    "Context",
    "Delta",
    "Error",
    "Event",
    "Message",
    "OpenWait",
    "OutcomeUnknown",
    "Permanent",
    "Progress",
    "Run",
    "RunSummary",
    "Schedule",
    "Step",
    "Tool",
    "Transient",
    "Unreachable",
    "Worker",
    "models",
    "sync",
    "testing",
]
