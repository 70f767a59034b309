"""Steps of plans that call the built-in tools `llm` and `agent`."""

from typing import TYPE_CHECKING, Any

from pydantic_core import from_json

from .._engine.approvals import Rule
from .._engine.options import check
from .._serialization.values import encode
from .llm import AgentInput, LlmInput, model_input
from .tool import Step

if TYPE_CHECKING:
    from typing_extensions import Unpack


def llm_step(id: str, /, *, output: Any = str, **input: "Unpack[LlmInput]") -> Step:
    """Returns a step that asks a model once. It takes the input of `ctx.llm`; strings may have expressions."""
    check(input, LlmInput, "crane.llm_step")
    return Step(id=id, tool="llm", input=model_input(input, output))


def agent_step(id: str, /, *, output: Any = str, **input: "Unpack[AgentInput]") -> Step:
    """Returns a step in which a model calls tools. It takes the input of `ctx.agent`; strings may have expressions."""
    check(input, AgentInput, "crane.agent_step")
    members: dict[str, Any] = model_input(input, output)
    if "tools" in members:
        members["tools"] = [_with_escaped_rule(entry) for entry in members["tools"]]
    return Step(id=id, tool="agent", input=members)


def _with_escaped_rule(entry: Any) -> object:
    """The expressions of an `Approve` are about the input of a call, so the plan must not fill them in from its own."""
    if isinstance(entry, str) or not isinstance(rule := entry.get("approve"), Rule):
        return entry
    return entry | {"approve": from_json(encode(rule).replace(b"${", b"$${"))}
