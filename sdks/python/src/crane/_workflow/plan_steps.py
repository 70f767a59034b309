"""Steps of plans that call the built-in tools `llm` and `agent`."""

from typing import TYPE_CHECKING, Any

from .._engine.options import check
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
    return Step(id=id, tool="agent", input=model_input(input, output))
