"""`ctx.llm` and `ctx.agent` as calls of the built-in tools of those names."""

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, Literal, TypedDict, cast

from pydantic_core import from_json

from .._engine.call import Call
from .._engine.options import RemoteOptions, check, with_durations
from .._engine.recorded_outputs import Returns, output_of
from .._engine.scope import Scope
from .._engine.turn import ThreadName, state_of
from .._serialization.values import present
from .remote import named, only_started
from .step import StepFunction, step_of
from .step_tools import agent_entry
from .tool import Tool, with_approval

if TYPE_CHECKING:
    from .files import File

AgentTool = StepFunction[..., Any] | Tool[..., Any] | str | Mapping[str, Any]
"""A step, a tool, the name of any tool, a pattern such as "orders.*", or an entry from `for_agent`."""


class LlmInput(TypedDict, total=False):
    """What a model is asked."""

    prompt: object
    """The question. A value that is not a string is sent as JSON."""
    instructions: str
    """The system prompt, which tells the model its role and its rules."""
    messages: Sequence[str | Mapping[str, Any]]
    """The conversation so far, which comes before the prompt or takes its place. Each message is a string from the
    user, or a dictionary such as `{"role": "assistant", "content": "Hello."}`."""
    model: str | Sequence[str]
    """The name of a model in crane.toml. With a list, Crane asks the next model when one fails. Default: the node's
    default model."""
    max_output: int
    """The longest answer, in tokens. A text that is cut off there still counts as the answer. Default: the model's
    setting, or 4,096."""
    files: "Sequence[File | Mapping[str, Any] | str]"
    """Images, PDFs and texts that go with the prompt, as `crane.File`, binary outputs of `http` or `data:` URLs."""
    temperature: float
    """How much the answers vary, from 0 (least) to 2. By default the provider decides."""
    reasoning: Literal["off", "low", "medium", "high"]
    """How much the model thinks before it answers, which takes time and tokens. By default the provider decides."""


class LlmOptions(LlmInput, RemoteOptions, total=False):
    """The input and the options of `ctx.llm`."""


class AgentInput(LlmInput, total=False):
    """What an agent is asked, and what it may use."""

    tools: Sequence[AgentTool]
    """What the model may call: steps, tools, names of tools, patterns such as `"orders.*"`, and entries from
    `for_agent`."""
    max_turns: int
    """How many answers the model may give. The agent fails if the last one still calls tools. Default: 50."""
    continue_: ThreadName | Mapping[str, str] | str | None
    """The conversation to continue: that in the state of `ctx.thread`, or `{"run": ID, "step": ADDRESS}`."""
    steer: bool
    """Whether it takes the thread's waiting messages before each further request to the model."""


class AgentOptions(AgentInput, RemoteOptions, total=False):
    """The input and the options of `ctx.agent`."""


class _Text(Returns):
    def read(self, data: bytes) -> Any:
        return from_json(data)["text"]


def model_call(scope: Scope, tool: str, name: str, output: Any, given: Mapping[str, Any]) -> Call:
    """A call of `llm` or `agent`, whose answer has the type `output`."""
    check(given, LlmOptions if tool == "llm" else AgentOptions, f"ctx.{tool}")
    if given.get("prompt") is None and not given.get("messages"):
        raise TypeError(f'ctx.{tool} has no prompt; its first argument names the call: ctx.{tool}("NAME", prompt=...)')
    options = {key: value for key, value in given.items() if key not in AgentInput.__annotations__}
    input = model_input(given, output, scope)
    if "steer" in input:
        state_of(scope.attempt, "steer=True")
    if input.get("continue") == "thread":
        state_of(scope.attempt, "continue_=ctx.thread").leave_to_agent(scope)
    # As for any call of a step, an edit of its `retry` holds no run.
    compared = input | {"tools": [*map(_without_retry, cast(Any, input["tools"]))]} if "tools" in input else None
    call = named(scope, "tool", tool, input, output, options | {"name": name}, compared)
    if output is str:
        call.returns = _Text(call.form.what, None)
    return call


def model_input(given: Mapping[str, Any], output: Any, scope: Scope | None = None) -> dict[str, object]:
    """The input of `llm` or `agent`, from keywords that may also have options."""
    input = present(**{key.rstrip("_"): value for key, value in given.items() if key in AgentInput.__annotations__})
    if isinstance(input.get("continue"), ThreadName):
        input["continue"] = "thread"
    if not input.get("steer", True):
        del input["steer"]
    if "tools" in input:
        input["tools"] = [_entry(one, scope) for one in given["tools"]]
    if output is not str:
        input["schema"] = output_of(output).adapter.json_schema()
    return input


def _without_retry(entry: Any) -> object:
    if isinstance(entry, str) or "retry" not in entry:
        return entry
    return _shortest({name: value for name, value in entry.items() if name != "retry"})


def _shortest(entry: dict[str, Any]) -> object:
    return entry["name"] if entry.keys() == {"name"} else entry


def _entry(tool: object, scope: Scope | None) -> object:
    if isinstance(tool, str):
        return tool
    settings: dict[str, Any] = dict(cast(Any, tool)) if isinstance(tool, Mapping) else {"name": tool}
    if step := step_of(settings.pop("name", None)):
        if not scope:
            raise TypeError(f"the agent of a plan cannot call {step.source.what}; decorate it with @crane.tool instead")
        return _shortest(agent_entry(step, settings, scope))
    if isinstance(tool, Mapping):
        entry = with_durations(cast(Mapping[str, Any], tool), "timeout", "approve_timeout")
        return with_approval(entry | {"name": entry["name"].name} if isinstance(entry.get("name"), Tool) else entry)
    if not isinstance(tool, Tool):
        if (remote := getattr(tool, "remote", None)) and remote.has_thread:
            raise only_started(remote.form.target)
        if remote or not callable(tool):
            shown = remote.form.what if remote else repr(tool)
            raise TypeError(f"invalid tool {shown} of an agent; use a step, a tool or the name of a tool")
        name = getattr(tool, "__name__", tool)
        raise TypeError(f'invalid tool "{name}" of an agent; make @crane.step or @crane.tool its outermost decorator')
    options = tool.remote.options
    # In the tool's decorator, `interruptible` is for the calls that a workflow makes itself.
    if unknown := options.keys() - {
        "approve",
        "approvers",
        "timeout",
        "delivery",
        *(tool.settings.keys() & {"interruptible"}),
    }:
        raise TypeError(f'an agent cannot call "{tool.name}" with "{min(unknown)}"; use {tool.name}.for_agent(...)')
    entry = {name: value for name, value in tool.remote.form.written.items() if name != "interruptible"}
    if tool.remote.form.question:
        return with_approval({"name": tool.name, **entry, "approve": options["approve"]})
    if "approve" in options or "approve" in entry:
        entry["approve"] = "always" if "approve" in entry else "never"
    return {"name": tool.name, **entry} if entry else tool.name
