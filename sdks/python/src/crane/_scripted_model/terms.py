"""What a test writes into a script, and what it reads of a request."""

from dataclasses import dataclass, field
from typing import Any, Literal, cast


@dataclass(init=False)
class ToolCall:
    """An answer that calls a tool with these arguments. A list of them, which may also have text, is one answer."""

    name: str
    arguments: dict[str, Any]

    def __init__(self, name: str, /, **arguments: object) -> None:
        if not isinstance(cast(object, name), str) or not name:
            raise TypeError(f'invalid tool {name!r} of ToolCall; pass its name, as in ToolCall("refund", order="A-17")')
        self.name, self.arguments = name, arguments


class ProviderError(Exception):
    """In place of an answer, the provider refuses one request with this HTTP status. A function may also raise it."""

    def __init__(self, status: int = 500, message: str = "the test has scripted this error") -> None:
        if type(status) is not int or not 400 <= status <= 599:
            raise ValueError(f"invalid status {status!r} of ProviderError; use a number from 400 to 599")
        super().__init__(status, message)
        self.status, self.message = status, message


class Billed:
    """An answer for which the provider reports these tokens, instead of one for every four characters."""

    def __init__(self, answer: object, /, *, input_tokens: int | None = None, output_tokens: int | None = None) -> None:
        for name, count in (("input_tokens", input_tokens), ("output_tokens", output_tokens)):
            # The node takes a count of zero for a missing report.
            if count is not None and (type(count) is not int or count < 1):
                raise ValueError(f"invalid {name} {count!r} of Billed; use a whole number from 1")
        self.answer, self.input_tokens, self.output_tokens = answer, input_tokens, output_tokens


@dataclass
class ModelMessage:
    """A message of a request. Files and reasoning are left out."""

    role: Literal["user", "assistant", "tool"]
    text: str
    """What the user or the model has said, or what a tool has returned."""
    calls: list[ToolCall] = field(default_factory=list[ToolCall])
    """The tools that the model has called."""


@dataclass
class ModelRequest:
    """A request to a model, in the same form for all protocols."""

    model: str
    """The name by which the program has asked for it."""
    instructions: str
    """The system prompt."""
    messages: list[ModelMessage]
    tools: list[str]
    """The names of the tools that the model may call."""
    body: dict[str, Any] = field(repr=False)
    """The JSON that the provider has received."""
    run_id: str = ""
    step: str = ""
    """The address of the step that has made the request."""

    @property
    def prompt(self) -> str:
        """The text of the user's last message."""
        return next((one.text for one in reversed(self.messages) if one.role == "user"), "")
