"""What a turn of a thread has beside its calls: the state that it got, the one that it sets, and open messages."""

import functools
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING, Any

from pydantic_core import from_json

from .._compat import cut_off_note
from .._serialization import dropped, numbers
from .._serialization.defaults import copy_of
from .._serialization.outputs import Unwritable
from .._serialization.packing import fields
from .._serialization.plain import nests_deeper, round_trip
from .._serialization.shapes import Path, dotted
from .._serialization.values import encode, encode_plain
from . import lenient_outputs
from .recorded_errors import without_retry
from .recorded_outputs import Unfit, not_plain, output_of
from .scope import Scope
from .warnings import misused, warn

if TYPE_CHECKING:
    from .attempt import Attempt

_MOST_BYTES = 16 * 2**20
_MOST_LEVELS = 64
_MOST_WATCHED = 8
_MOST_NAMED = 8
_PLAIN = (dict, list, str, int, float, bool, type(None))
_BOTH_WAYS = (
    "cannot use ctx.set_state beside continue_=ctx.thread, which keeps the conversation in the state; "
    "use one of the two"
)


@dataclass(frozen=True)
class ThreadName:
    """The thread of the running turn."""

    name: str
    key: str


@dataclass(frozen=True)
class PastCall:
    """A call of a turn that has not completed. One whose outcome is unknown has no `output`."""

    step: str
    """Its address."""
    name: str
    """The name of its step or tool."""
    input: Any
    """Like `output`, it is `None` if it was too large to keep."""
    output: Any
    undone: bool


@dataclass(frozen=True)
class Interrupted:
    """A message that no completed turn has dealt with."""

    run_id: str
    workflow: str | None
    input: dict[str, Any]
    status: str
    error: str | None
    joined: str | None
    """The turn that had taken it from the inbox."""
    created_at: datetime
    steps: list[PastCall]
    """The calls that it has finished."""
    unknown: list[PastCall]
    """The calls that may or may not have had their effect."""


class Turn:
    """The state of a thread, as one attempt of a turn sees it."""

    def __init__(self, thread: dict[str, Any]) -> None:
        self.thread = ThreadName(thread["name"], thread["key"])
        self.new: bytes | None = None
        """What the turn has set last."""
        self._given = thread
        self._what = f'the state of thread "{self.thread.name}"'
        self._hint: Any = None
        """The type with which it was read last, if it was read."""
        self._watched: list[tuple[object, bytes | None]] = []
        """The values that the function may take for the state, each with its JSON at that time."""
        self._is_conversation = False
        self._dropped: set[Path] = set()
        """The fields of the stored state that a typed read has left out, with 0 for every index."""

    @functools.cached_property
    def _recorded(self) -> bytes:
        return encode_plain(self._given.get("state"))

    def interrupted(self, attempt: "Attempt") -> list[Interrupted]:
        """A copy of the recorded list."""
        self._leave_cut_off(attempt, to_agents=False)
        return [_interrupted(one) for one in from_json(encode_plain(self._given.get("interrupted") or []))]

    def read(self, default: object, hint: Any) -> Any:
        """A new copy of the state. Without a `hint`, a default that is not plain JSON gives the type."""
        self._hint = hint if hint is not None else Any if type(default) in _PLAIN else type(default)
        data = self.new or self._recorded
        try:
            value = copy_of(default) if data == b"null" else self._returns(self._hint).read(data)
        except TypeError as error:
            problem = str(error).removeprefix("the output of ").replace(": output", ": state").partition(". It was")[0]
            advice = "give new fields a default, or read it without a type and convert it"
            raise without_retry(TypeError(f"{problem}; {advice}")) from None
        self._watched = [*self._watched[1 - _MOST_WATCHED :], (value, seen := _json(value))]
        if self._hint is not Any and not self.new and data not in (b"null", seen):
            with suppress(Exception):
                places = dropped.missing(self._given["state"], from_json(self._returns(self._hint).write(value)))
                self._dropped |= {tuple(0 if isinstance(part, int) else part for part in path) for path in places}
        return value

    def write(self, scope: Scope, value: object, hint: Any) -> None:
        """Replaces the state. Without a `hint`, it has the type with which it was read, or else its own class."""
        if scope.call:
            problem = f"cannot set the state inside {scope.call.form.what}, which a replay does not run"
            error = RuntimeError(f"{problem}; return the value, and set it in the workflow")
            raise misused(without_retry(error), scope)
        if self._is_conversation:
            raise misused(RuntimeError(_BOTH_WAYS), scope)
        hint = self._hint if hint is None else hint
        data, change = self._written(scope, value, type(value) if hint is None and fields(value) is not None else hint)
        if len(data) > _MOST_BYTES:
            problem = f"the state has {len(data)} bytes, and a thread keeps at most 16 MiB"
            raise ValueError(f"{problem}; trim it, or put large parts into files")
        if nests_deeper(data, _MOST_LEVELS):
            raise ValueError(f"the state nests deeper than {_MOST_LEVELS} levels; flatten it, or keep it as a string")
        if change:
            warn(scope, "changed_value", change)
        self.new, self._watched = data, [(value, _json(value))]

    def leave_to_agent(self, scope: Scope) -> None:
        """Notes that the node keeps an agent's conversation in the state."""
        if self.new:
            raise misused(without_retry(RuntimeError(_BOTH_WAYS)), scope)
        self._is_conversation = True
        self._leave_cut_off(scope.attempt, to_agents=True)

    def last_member(self, root: Scope) -> bytes:
        """What the end of a turn that completes says about the state."""
        if any(_json(value) != before for value, before in self._watched):
            problem = "the state was changed in place and never set, so the next turn will not see that"
            warn(root, "unrecorded_change", f"{problem}; call ctx.set_state(...) after the last change")
        if self._dropped and self.new and self.new != b"null":
            report_dropped(root, self._dropped, from_json(self.new))
        if not self.new:
            self._leave_cut_off(root.attempt, to_agents=True)
        return b',"state":' + self.new if self.new else b""

    def _leave_cut_off(self, attempt: "Attempt", *, to_agents: bool) -> None:
        """Records who deals with what agents had in interrupted turns. Only the first decision of a turn counts."""
        if self._given.get("cut_off"):
            with attempt.host.lock:
                attempt.remember(attempt.root, *cut_off_note(to_agents))

    def _returns(self, hint: Any) -> lenient_outputs.Lenient:
        return lenient_outputs.Lenient(self._what, None if hint is Any else output_of(hint))

    def _written(self, scope: Scope, value: object, hint: Any) -> tuple[bytes, str | None]:
        """The JSON, and how it differs from the value. A state that cannot be read would fail all later turns."""
        try:
            if value is None or hint is None or hint is Any:
                return _untyped(value)
            returns = self._returns(hint)
            back = returns.read(data := numbers.as_stored(returns.write(value)))
        except (TypeError, ValueError) as error:
            problem = error.advice.partition(", so its")[0] if isinstance(error, Unfit) else f"cannot be kept: {error}"
            advice = "set a value of the type that ctx.state has, or name another: ctx.set_state(value, TYPE)"
            raise misused(TypeError(f"{self._what} {problem.replace('(output', '(state')}; {advice}"), scope) from None
        place = lenient_outputs.changed_place(value, back, ("state",))
        if place and (problem := returns.validated_again(value, data, ("state",))):
            return data, f"{self._what} {problem}"
        return data, place and f"{place} comes back changed; give ctx.state a type that describes it exactly"


def report_dropped(scope: Scope, places: set[Path], state: object) -> None:
    """Warns of the fields that a typed read has dropped, unless the new state has them all the same."""
    if names := sorted(dotted(("state", *one)).replace("[0]", "[]") for one in places if not dropped.has(state, one)):
        listed = ", ".join(names[:_MOST_NAMED]) + (" and more" if len(names) > _MOST_NAMED else "")
        problem = f"the turn erased {listed}, because the type given to ctx.state lacks those fields"
        warn(scope, "dropped_fields", f'{problem}; use pydantic models with extra="allow", which keep unknown fields')


def _untyped(value: object) -> tuple[bytes, str | None]:
    if both := round_trip(value):
        return both[0], None
    if not (found := not_plain(value, ("state",))):
        return encode_plain(value), None
    problem = f"has a {found[1]} at {lenient_outputs.general(found[0])}"
    if not (data := lenient_outputs.json_form(value)):
        raise Unwritable(f"it {problem}")
    advice = "use plain data there, or name its type in ctx.state or ctx.set_state"
    return numbers.as_stored(data), f"the state {problem}, which the next turn gets as JSON; {advice}"


def state_of(attempt: "Attempt", user: str) -> Turn:
    """The state of the running turn. `user` names what needs it."""
    if not attempt.state:
        name = attempt.definition.name
        if attempt.definition.has_thread:
            problem = f'{user} needs a thread, which workflow "{name}" did not have when this run began'
            raise misused(without_retry(RuntimeError(f"{problem}; send its input again as a new run")))
        problem = f'{user} needs a thread, which workflow "{name}" does not have'
        advice = 'add thread={"key": "${input.NAME}"} to the workflow, so that runs with the same key form a thread'
        raise misused(without_retry(RuntimeError(f"{problem}; {advice}")))
    return attempt.state


def _json(value: object) -> bytes | None:
    try:
        return encode(value)
    except Exception:
        return None


def _interrupted(message: dict[str, Any]) -> Interrupted:
    def calls(member: str) -> list[PastCall]:
        listed: list[dict[str, Any]] = message.get(member) or []
        return [
            PastCall(one["step"], one["name"], one.get("input"), one.get("output"), bool(one.get("undone")))
            for one in listed
        ]

    return Interrupted(
        run_id=message["run_id"],
        workflow=message.get("workflow"),
        input=message.get("input") or {},
        status=message["status"],
        error=message.get("error"),
        joined=message.get("joined"),
        created_at=output_of(datetime).adapter.validate_python(message["created_at"]),
        steps=calls("steps"),
        unknown=calls("unknown"),
    )
