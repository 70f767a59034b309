"""What the SDK knows of the objects of other frameworks. It goes by their names, and imports none of them."""

import sys
from abc import ABC, abstractmethod
from collections.abc import Iterator
from contextlib import suppress
from typing import Annotated, Any, cast, get_args, get_origin

from pydantic import BaseModel

from .._support.blocking import finish

_PACKAGES = (
    "agents.",
    "anthropic.",
    "autogen_agentchat.",
    "autogen_core.",
    "crewai.",
    "dspy.",
    "google.adk.",
    "google.genai.",
    "langchain.",
    "langchain_core.",
    "langgraph.",
    "litellm.",
    "llama_index.",
    "openai.",
    "pydantic_ai.",
    "smolagents.",
    "workflows.context.",
)
_STATE = ("context", "deps", "state", "actions")
_CONTEXTS = {"agents.run_context.RunContextWrapper", "langgraph.runtime.Runtime"}
_PYDANTIC_CONTEXT = "pydantic_ai._run_context.RunContext"
_LLAMA_CONTEXT = "workflows.context.context.Context"
# The agents of LlamaIndex keep these beside the user's state.
_LLAMA_KEYS = {"memory", "scratchpad", "current_reasoning"}
_VALUE_CLASSES = {"langgraph.types.Send", "langgraph.store.base.Item", "langgraph.store.base.SearchItem"}
_SIGNALS = {"langgraph.errors.GraphBubbleUp"} | {
    f"pydantic_ai.exceptions.{name}" for name in ("ModelRetry", "ApprovalRequired", "CallDeferred")
}
SESSION_METHODS = (("get_items",), ("add_items", "pop_item", "clear_session"))
"""The reads and the writes of a session of OpenAI Agents."""


class Supplied:
    """Stands among the arguments of a call for a context that was recognized by its caller, and not by a name."""

    def __init__(self, context: object) -> None:
        self.context = context


class Keyed(ABC):
    """State that is not a dictionary, but has members by name. `holder` is the object that has them."""

    def __init__(self, holder: Any) -> None:
        self.holder = holder

    @abstractmethod
    def members(self) -> dict[Any, Any]:
        """All of them."""

    def holders(self) -> list[object]:
        """The objects whose attributes they are."""
        return [self.holder]

    def holder_of(self, key: Any) -> object:
        """The one of those that has a member."""
        return self.holder

    def get(self, key: Any) -> Any:
        """The object under a key, in order to change it."""
        return self.members()[key]

    @abstractmethod
    def put(self, key: Any, value: Any) -> None:
        """Assigns a member."""

    def remove(self, key: Any) -> None:
        """Removes a member."""
        raise LookupError(f"{key} cannot be removed")


class _Attributes(Keyed):
    """An object of any class that the user has given a framework as its context."""

    def members(self) -> dict[Any, Any]:
        return {name: value for name, value in attributes(self.holder).items() if not name.startswith("_")}

    def put(self, key: Any, value: Any) -> None:
        object.__setattr__(self.holder, key, value)

    def remove(self, key: Any) -> None:
        with suppress(AttributeError):
            object.__delattr__(self.holder, key)


class _AdkState(Keyed):
    """It stores only what has passed through its methods."""

    def __init__(self, state: Any) -> None:
        super().__init__(getattr(state, "_value", state))
        self._state = state

    def members(self) -> dict[Any, Any]:
        return {key: value for key, value in self._state.to_dict().items() if not key.startswith("_")}

    def get(self, key: Any) -> Any:
        return self._state[key]

    def put(self, key: Any, value: Any) -> None:
        self._state[key] = value


class _LlamaStore(Keyed):
    """A store in memory, whose coroutines do not wait."""

    def members(self) -> dict[Any, Any]:
        state: Any = finish(self.holder.get_state())
        members: dict[Any, Any] = {**vars(state), **getattr(state, "_data", {})}
        return {key: value for key, value in members.items() if key not in _LLAMA_KEYS}

    def get(self, key: Any) -> Any:
        return finish(self.holder.get(key))

    def put(self, key: Any, value: Any) -> None:
        finish(self.holder.set(key, value))


def context_member(value: object) -> str | None:
    """If the value is the context that a framework passes to a tool, the attribute with the id of the model's call."""
    if isinstance(value, BaseModel):
        return None
    return next((name for name in ("tool_call_id", "function_call_id") if hasattr(value, name)), None)


def is_theirs(value: object) -> bool:
    """Whether the value's class, or a base, is of a tested framework."""
    return any(name.startswith(_PACKAGES) for name in _classes(value))


def is_supplied(value: object) -> bool:
    """Whether an argument that has no JSON form comes from a framework, and so says nothing about the call."""
    if isinstance(value, dict):
        return {"configurable", "callbacks"} <= cast("dict[object, object]", value).keys()
    if isinstance(value, Supplied):
        return True
    return is_context(value) or any(name.endswith((".CancellationToken", ".BaseStore")) for name in _classes(value))


def is_whole_state(hint: Any) -> bool:
    """Whether LangGraph passes all of its state to a parameter. Its messages have new ids in each attempt."""
    marks = get_args(hint)[1:] if get_origin(hint) is Annotated else ()
    names = [(getattr(mark, "__name__", type(mark).__name__), getattr(mark, "field", None)) for mark in marks]
    return ("InjectedState", None) in names


def is_context(value: object) -> bool:
    """Whether a framework has wrapped the user's state in this object."""
    return bool(context_member(value)) or any(name in _CONTEXTS or name == _LLAMA_CONTEXT for name in _classes(value))


def state_of(context: Any) -> Iterator[tuple[str, object]]:
    """The user's state in a framework's context, by the names of its attributes."""
    if _LLAMA_CONTEXT in _classes(context):
        yield "store", _LlamaStore(context.store)
        return
    # Pydantic AI holds this against its limits, and a tool may lend it to another agent.
    for name in (*_STATE, "usage") if _PYDANTIC_CONTEXT in _classes(context) else _STATE:
        state: Any = getattr(context, name, None)
        if hasattr(state, "has_delta"):
            yield name, _AdkState(state)
        elif isinstance(state, dict | list | set | BaseModel):
            yield name, cast(object, state)
        elif attributes(state):
            yield name, _Attributes(state)


def is_derived(holder: object, name: object) -> bool:
    """Whether a framework fills this attribute from changes that are recorded elsewhere."""
    return name == "state_delta" and is_theirs(holder)


def is_value_class(cls: type) -> bool:
    """Whether it is one of a framework's values that is neither a model nor a dataclass."""
    return f"{cls.__module__}.{cls.__qualname__}" in _VALUE_CLASSES


def is_signal(error: BaseException) -> bool:
    """Whether a tool raises this to steer its framework, so that another attempt would be wrong."""
    return not _SIGNALS.isdisjoint(_classes(error))


def renew_interrupt(error: Exception) -> None:
    """Does to the calling node of LangGraph what the step behind a recorded interrupt did: it takes the answers to
    earlier questions. The interrupt gets its present id, since that is made from the time of a checkpoint.
    """
    if "langgraph.errors.GraphInterrupt" not in _classes(error) or not error.args or len(error.args[0]) != 1:
        return
    [question] = error.args[0]
    try:
        while True:
            sys.modules["langgraph.types"].interrupt(question.value)
    except Exception as raised:
        # Outside of a graph it is another error.
        if type(raised) is type(error):
            question.id = raised.args[0][0].id


def attributes(value: object) -> dict[str, Any]:
    """The attributes that an object holds itself, also in slots."""
    own: dict[str, Any] = dict(getattr(value, "__dict__", {}))
    for cls in type(value).__mro__:
        slots: Any = vars(cls).get("__slots__", ())
        for name in [slots] if isinstance(slots, str) else slots:
            if not name.startswith("__") and hasattr(value, name):
                own[name] = getattr(value, name)
    return own


def _classes(value: object) -> list[str]:
    return [f"{cls.__module__}.{cls.__qualname__}" for cls in type(value).__mro__]
