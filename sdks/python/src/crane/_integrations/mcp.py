"""Each `call_tool` of the official MCP client as a step, with the delivery that the tool's hints allow."""

import functools
import sys
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

from pydantic_core import from_json

from .._engine import calls, pool_jobs
from .._engine.call import Call, Hidden
from .._engine.identity import canonical, digest
from .._engine.options import Form
from .._engine.recorded_outputs import Returns
from .._engine.scope import Scope, current
from .._errors import OutcomeUnknown, Permanent
from .._protocol import replay_worker, verdicts
from .._serialization.values import encode
from .._support.callables import signature
from .mcp_proofs import is_output_refused, rules_out_doubt

_HINTS = "_crane_hints"
_CLASS = "$class"
_MOST_PAGES = 100


class McpRefusal(Permanent):
    """The server or the tool has refused the call with an error of the protocol, which is the attribute `error`."""


class McpFailure(Exception):
    """The call has failed in a way that leaves its outcome open. The attribute `error` has the client's reason."""


def applies() -> bool:
    """Whether a call has to be recorded or refused."""
    return current.get() is not None or replay_worker.is_active()


async def call_tool(original: Any, session: Any, name: str, /, *args: Any, **kwargs: Any) -> Any:
    """The hook in a session. The other clients of that package, and those of frameworks, call it."""
    if (scope := current.get()) is None or pool_jobs.has_outlived(scope):
        replay_worker.refuse_unrecorded("a tool of an MCP server")
        return await original(session, name, *args, **kwargs)
    given = signature(original).bind(session, name, *args, **kwargs).arguments
    # A replay gets every result from the record, so it need not ask the server for hints.
    hints = {} if replay_worker.is_active() else await _hints(session, name)
    form = Form("step", name, _options(hints))
    call = _prepare(scope, form, session, given)
    call.body.function = functools.partial(_body, form, functools.partial(original, session, name, *args, **kwargs))
    try:
        return await calls.wait(call)
    except (McpRefusal, McpFailure) as failure:
        raise _as_mcp_error(failure) from None


def _prepare(scope: Scope, form: Form, session: Any, given: dict[str, Any]) -> Call:
    arguments: dict[str, Any] = given.get("arguments") or {}
    # Two servers may have tools of one name, and a call that asks for input is made again with the answers.
    server = getattr(getattr(session, "server_info", None), "name", None)
    identity = canonical([arguments, server, given.get("input_responses"), given.get("request_state")])
    members = form.members(b"input", encode(arguments), {})
    call = Call(scope, form, digest(scope.id, form.stem, identity), members, _Result(form.what, None))
    remedy = "use one session of the MCP server for both, or put each agent into a step of its own"
    call.body.is_async, call.hidden = True, Hidden(None, session, remedy)
    return call


async def _hints(session: Any, name: str) -> dict[str, Any]:
    """Without a list of the tools there are no hints, which is the careful choice."""
    known: dict[str, dict[str, Any]] = session.__dict__.setdefault(_HINTS, {})
    if name not in known:
        with suppress(Exception):
            page = await session.list_tools()
            for _ in range(_MOST_PAGES):
                listed = page.model_dump(by_alias=True, exclude_none=True)
                known.update((tool["name"], tool.get("annotations", {})) for tool in listed["tools"])
                if name in known or not listed.get("nextCursor"):
                    break
                page = await session.list_tools(params=_types().PaginatedRequestParams(cursor=listed["nextCursor"]))
    return known.get(name, {})


def _options(hints: dict[str, Any]) -> dict[str, bool]:
    return {"pure": True} if hints.get("readOnlyHint") else {"idempotent": bool(hints.get("idempotentHint"))}


async def _body(form: Form, call_tool: Callable[[], Awaitable[Any]]) -> Any:
    try:
        result = await call_tool()
    except _error_class() as raised:
        error = raised.error.model_dump(mode="json", exclude_none=True)
        is_refused = rules_out_doubt(raised, error["code"])
        if form.is_once and not is_refused:
            raise OutcomeUnknown(error["message"]) from raised
        failure = (McpRefusal if is_refused else McpFailure)(error["message"])
        vars(failure)["error"] = error
        raise failure from None
    except Exception as raised:
        if rules_out_doubt(raised, None):
            verdicts.deny_effect(raised)
        elif form.is_once:
            raise OutcomeUnknown(str(raised) or type(raised).__name__) from raised
        raise
    if form.is_once and is_output_refused(text := _error_text(result)):
        raise OutcomeUnknown(text)
    return result


def _error_text(result: Any) -> str:
    """The text of a failed result. Version 2 of the package has renamed its flag."""
    has_failed = getattr(result, "is_error", False) or getattr(result, "isError", False)
    return "\n".join(part.text for part in result.content if part.type == "text") if has_failed else ""


def _as_mcp_error(failure: Exception) -> Exception:
    """The exception that frameworks expect. Like any recorded error, it does not make a step around it try again."""
    cls = _error_class()
    data = _types().ErrorData(**vars(failure).get("error", {"code": -32603, "message": str(failure)}))
    error: Any = getattr(cls, "from_error_data", cls)(data)
    error.__dict__.update({name: value for name, value in vars(failure).items() if name != "error"})
    return error


class _Result(Returns):
    """A result in the JSON of MCP. One that is not a `CallToolResult` also names its class."""

    def write(self, value: Any) -> bytes:
        written = value.model_dump(mode="json", by_alias=True, exclude_none=True)
        if not isinstance(value, _types().CallToolResult):
            written[_CLASS] = [value.__class__.__module__, value.__class__.__name__]
        return encode(written)

    def read(self, data: bytes) -> Any:
        written = from_json(data)
        module, name = written.pop(_CLASS, ("mcp.types", "CallToolResult"))
        return getattr(sys.modules[module], name).model_validate(written)


def _types() -> Any:
    return sys.modules["mcp.types"]


def _error_class() -> Any:
    """Version 2 of the package has renamed it."""
    module: Any = sys.modules["mcp.shared.exceptions"]
    return getattr(module, "MCPError", None) or module.McpError
