"""Crane for Python: `workflow`, `step` and `tool` make functions durable, and `Client` starts and follows runs."""

from typing import TYPE_CHECKING

from . import _lazy, sync
from ._builders import agent_step, llm_step
from ._context import Context
from ._default import configure, running, serve, tool, workflow
from ._errors import ApiError, CallFailed, Error, OutcomeUnknown, Permanent, Rejected, Transient, Unreachable
from ._files import File
from ._instrument import instrument, model_env, model_url
from ._running import Running
from ._streams import Progress
from ._text import Delta, Message
from ._tool import Step, Tool
from ._values import Approvers, Priority
from ._worker import Worker
from ._workflows.flow import Flow, current
from ._workflows.handles import RunHandle
from ._workflows.state import Interrupted
from ._workflows.steps import StepFunction, step
from ._workflows.stores import recorded
from ._workflows.thread_handles import ThreadHandle
from ._workflows.waits import Approval
from ._workflows.warnings import ReplayWarning
from ._workflows.workflow import Hook, Workflow

if TYPE_CHECKING:
    from . import models, testing
    from ._client import Client
    from .models import (
        Cap,
        ChatPass,
        Event,
        FollowLink,
        OpenWait,
        Run,
        RunSummary,
        Schedule,
        Score,
        Subscription,
        Tenant,
        Thread,
        Turn,
    )

_MODELS = (
    "Cap",
    "ChatPass",
    "Event",
    "FollowLink",
    "OpenWait",
    "Run",
    "RunSummary",
    "Schedule",
    "Score",
    "Subscription",
    "Tenant",
    "Thread",
    "Turn",
)
_lazy.export(globals(), {"Client": "_client", "testing": "testing", **dict.fromkeys(("models", *_MODELS), "models")})

__all__ = [
    "ApiError",
    "Approval",
    "Approvers",
    "CallFailed",
    "Cap",
    "ChatPass",
    "Client",
    "Context",
    "Delta",
    "Error",
    "Event",
    "File",
    "Flow",
    "FollowLink",
    "Hook",
    "Interrupted",
    "Message",
    "OpenWait",
    "OutcomeUnknown",
    "Permanent",
    "Priority",
    "Progress",
    "Rejected",
    "ReplayWarning",
    "Run",
    "RunHandle",
    "RunSummary",
    "Running",
    "Schedule",
    "Score",
    "Step",
    "StepFunction",
    "Subscription",
    "Tenant",
    "Thread",
    "ThreadHandle",
    "Tool",
    "Transient",
    "Turn",
    "Unreachable",
    "Worker",
    "Workflow",
    "agent_step",
    "configure",
    "current",
    "instrument",
    "llm_step",
    "model_env",
    "model_url",
    "models",
    "recorded",
    "running",
    "serve",
    "step",
    "sync",
    "testing",
    "tool",
    "workflow",
]
