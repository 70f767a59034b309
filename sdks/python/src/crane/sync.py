"""For code without asyncio: `ctx` of workflows, and a client that needs no event loop and that threads may share."""

from typing import TYPE_CHECKING

from ._client.thread_handles import SyncThreadHandle as ThreadHandle
from ._support import lazy as _lazy
from ._worker.run_handles import SyncRunHandle as RunHandle
from ._workflow.sync_flow import CallHandle, Flow, current

if TYPE_CHECKING:
    from ._client.sync_client import Client

__all__ = ["CallHandle", "Client", "Flow", "RunHandle", "ThreadHandle", "current"]

_lazy.export(globals(), {"Client": "_client.sync_client"})
