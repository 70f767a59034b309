"""The warning of a tool or a look-up whose result arrives changed. It has a request of its own, before the result."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from .._engine import borders
from .._engine.warnings import log
from .._errors import Error
from .._http.endpoint import path
from .._http.nodes import Nodes
from .._serialization.values import encode
from .._support.redaction import hidden
from .._workflow.tool import Tool

_SECONDS = 5


def of_tool(tool: Tool[..., Any], task: Mapping[str, Any], value: object, data: bytes) -> str | None:
    """The message for what a tool has returned. Only a workflow reads that by the tool's own type."""
    what, returns = f'tool "{tool.name}"', tool.remote.returns
    if "called_by" in task:
        return borders.change(what, ("output",), value, tool.output, data)
    if tool.output.restorer and (problem := returns.validated_again(value, data)):
        return f"the output of {what} {problem}"
    return borders.change(what, ("output",), value, borders.UNKNOWN, data)


def report(nodes: Nodes, task: Mapping[str, Any], message: str) -> None:
    """Logs the warning, and tries once to send it. A node of an earlier release refuses it. It blocks."""
    message = hidden(message)
    log.warning("run %s has the warning changed_value: %s", task["run_id"], message)
    with suppress(Error):
        target = path("work", task["task"], "changed-value")
        nodes.request("POST", target, encode({"message": message}), lambda: True, _SECONDS)
