"""Which errors prove that an MCP tool did not start or has answered. After any other, an at-most-once call is in doubt.

The node and the TypeScript SDK have the same table, and sdks/tests/frameworks/mcp_errors.json has the cases for all
three. This client hides most statuses of HTTP behind the code -32603, which proves nothing.
"""

import traceback

from pydantic import ValidationError

# A server or a gateway turns a request away with these. It may send any other after passing it on, even 408 and 503.
_REFUSING_STATUSES = (400, 401, 402, 403, 404, 405, 406, 413, 415, 429)
# An unknown method, invalid arguments, wrong headers, a missing capability, an unsupported version, and a sign-in that
# has to come first. Clients make up -32600 and -32700 for responses that they cannot read.
_REFUSING_CODES = (-32601, -32602, -32020, -32021, -32022, -32042)
# The SDKs of MCP reject what a tool has returned with these words, and with the code for invalid arguments.
_OUTPUT_REFUSED = (
    "Output validation error",
    "Invalid tools/call result",
    "Structured content does not match",
    "Failed to validate structured content",
)
# The client's classes for no connection, no authorization, and the status 404 for a session.
_UNSENT = {"ConnectError", "ConnectTimeout", "PoolTimeout", "PerRequestError", "SessionNotFoundError"}
_ASKS_FOR_INPUT = "Server returned InputRequiredResult"


def rules_out_doubt(error: Exception, code: int | None) -> bool:
    """Whether an error of `call_tool` proves that. `code` is set for an error of the protocol."""
    # To check a result, the client may list the tools. An error of that request says nothing about the call.
    functions = (frame.f_code.co_name for frame, _ in traceback.walk_tb(error.__traceback__))
    if is_output_refused(str(error)) or any(name.endswith("validate_tool_result") for name in functions):
        return False
    if any(cls.__name__ in _UNSENT for one in (error, error.__cause__) for cls in type(one).__mro__):
        return True
    if isinstance(error, ValidationError):
        return error.title == "CallToolRequestParams"
    return str(error).startswith(_ASKS_FOR_INPUT) if code is None else _is_refusing_code(code)


def is_output_refused(message: str) -> bool:
    """Whether an error's message, or the text of a failed result, says that the tool has run and its output is lost."""
    return message.removeprefix("MCP error -32602: ").startswith(_OUTPUT_REFUSED)


def _is_refusing_code(code: int) -> bool:
    """A code outside of JSON-RPC's own range is the tool's answer.

    But servers use 0 for any exception, and gateways use statuses as codes.
    """
    if -32768 <= code <= -32000:
        return code in _REFUSING_CODES
    return code in _REFUSING_STATUSES if 400 <= code <= 599 else code != 0
