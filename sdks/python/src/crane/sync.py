"""For code without asyncio: `ctx` of workflows, and a client that needs no event loop and that threads may share."""

from typing import TYPE_CHECKING

from . import _lazy
from ._workflows.handles import SyncRunHandle as RunHandle
from ._workflows.sync_flow import CallHandle, Flow, current
from ._workflows.thread_handles import SyncThreadHandle as ThreadHandle

if TYPE_CHECKING:
    from ._sync_client import Client

__all__ = ["CallHandle", "Client", "Flow", "RunHandle", "ThreadHandle", "current"]

_lazy.export(globals(), {"Client": "_sync_client"})
