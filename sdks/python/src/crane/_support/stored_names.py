"""The module names under which records and pickles have the SDK's own classes and steps. They must never change."""

import sys
from types import ModuleType
from typing import Any

from . import lazy
from .frames import PACKAGE

# By the module that has them: their stored module, and their names.
_MOVED = {
    "_client.client": ("_client", "Client"),
    "_client.streams": ("_streams", "Progress"),
    "_client.sync_client": ("_sync_client", "Client"),
    "_client.text": ("_text", "Delta Message ToolCall"),
    "_client.thread_handles": ("_workflows.thread_handles", "SyncThreadHandle ThreadHandle"),
    "_engine.recorded_errors": ("_exceptions", "RecordedTraceback"),
    "_engine.recorded_outputs": ("_workflows.returns", "Unfit"),
    "_engine.scope": ("_workflows.scope", "Abandoned"),
    "_engine.turn": ("_workflows.state", "Interrupted PastCall ThreadName"),
    "_engine.warnings": ("_workflows.warnings", "ReplayWarning"),
    "_integrations.mcp": ("_instrument.mcp", "McpFailure McpRefusal"),
    "_patches.isolation": ("_isolation", "Exited"),
    "_protocol.call_facts": ("_workflows.waits", "Approval"),
    "_protocol.tool_context": ("_context", "Context"),
    "_serialization.inputs": ("_inputs", "Misnamed"),
    "_serialization.outputs": ("_outputs", "Unwritable"),
    "_serialization.packing": ("_workflows.packing", "Unpackable"),
    "_serialization.values": ("_values", "Approvers"),
    "_worker.run_handles": ("_workflows.handles", "RunHandle SyncRunHandle"),
    "_worker.running": ("_running", "Running"),
    "_worker.worker": ("_worker", "Worker"),
    "_worker.workflow": ("_workflows.workflow", "Workflow"),
    "_workflow.definition": ("_workflows.workflow", "Hook"),
    "_workflow.files": ("_files", "File"),
    "_workflow.flow": ("_workflows.flow", "Flow"),
    "_workflow.step": ("_workflows.steps", "StepFunction"),
    "_workflow.sync_flow": ("_workflows.sync_flow", "CallHandle Flow"),
    "_workflow.tool": ("_tool", "Step Tool"),
}
_STORED = {f"{PACKAGE}.{home}": f"{PACKAGE}.{stored}" for home, (stored, _) in _MOVED.items()}


def stored_module(named: Any) -> str:
    """The module that a record names for a class or a function."""
    return _STORED.get(named.__module__) or named.__module__


def register() -> None:
    """Makes the classes importable from their stored modules."""
    for home, (stored, names) in _MOVED.items():
        members = vars(_module(f"{PACKAGE}.{stored}"))
        if loaded := sys.modules.get(f"{PACKAGE}.{home}"):
            members.update({name: getattr(loaded, name) for name in names.split()})
        else:
            lazy.export(members, dict.fromkeys(names.split(), home))


def _module(name: str) -> ModuleType:
    if name not in sys.modules:
        parent, _, last = name.rpartition(".")
        setattr(_module(parent), last, sys.modules.setdefault(name, ModuleType(name)))
    return sys.modules[name]
