"""Exceptions on their way into the record of a workflow, and back. Nothing is imported or unpickled for that."""

import builtins
import functools
import sys
import traceback
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from types import TracebackType
from typing import Any, TypeVar, cast

from pydantic_core import from_json

from .._compat import Cause, cause_of
from .._errors import CallFailed, Error, Expired, ItemsFailed, OutcomeUnknown, Permanent, Rejected
from .._protocol.failures import Failure
from .._protocol.verdicts import RECORDED, describe, members
from .._serialization import frameworks, packing
from .._serialization.failed import Failed
from .._serialization.values import encode
from .._support import frames
from .._support.redaction import hidden
from .._support.stored_names import stored_module
from .recorded_outputs import not_plain

E = TypeVar("E", bound=BaseException)

_DATA_BYTES = 4000
_TEXT_CHARACTERS = 600
_MESSAGE_CHARACTERS = 4000
_CAUSE_BYTES = 1500
_TEXT = "__crane_text__"
_BY_KIND: dict[str, type[CallFailed]] = {"outcome_unknown": OutcomeUnknown, "rejected": Rejected}


class RecordedTraceback(Exception):
    """The cause of an exception that was raised in another attempt or process. Its text is the traceback there."""


class _StandIn(CallFailed):
    """The base of a `CallFailed` that is also of the original class, so that `except` with that class catches it."""

    def __str__(self) -> str:
        return vars(self).get(_TEXT) or BaseException.__str__(self)

    def __repr__(self) -> str:
        return BaseException.__repr__(self)

    def __getattr__(self, name: str) -> Any:
        raise AttributeError(
            f'the {vars(self).get("type")} of step {vars(self).get("step")} has no "{name}" here, because Crane '
            "saves only small attributes that are data; catch it inside the step, and return or raise what you need"
        )


def recorded(error: BaseException, failure: Failure, accepts_cause: bool) -> dict[str, Any]:
    """An error of the protocol, with what `rebuilt` needs."""
    sendable = replace(failure, message=hidden(failure.message)[:_MESSAGE_CHARACTERS])
    return sendable.members(accepts_cause) | details(error)


def details(error: BaseException) -> dict[str, Any]:
    """The members `type` and `data` of an error."""
    data = _with_cause(error, _data(error, _DATA_BYTES - 100), _DATA_BYTES - 100)
    if b"/proxy/" in (written := encode(data)):
        data = from_json(hidden(written.decode()))
    if type(error) is Expired:
        data["expired"] = True
    text = formatted(error)[-_DATA_BYTES:]
    while text and len(encode(data | {"traceback": text})) > _DATA_BYTES:
        text = text[len(text) // 4 + 1 :].partition("\n")[2]
    return {"type": _name(type(error)), "data": data | {"traceback": text}}


def formatted(error: BaseException) -> str:
    """The traceback as Python prints it, without the frames of the SDK."""
    return hidden("".join(traceback.format_exception(type(error), error, own_traceback(error))))


def rebuilt(error: dict[str, Any], step: str | None, original: BaseException | None = None) -> Exception:
    """The exception for a recorded error. The `original`, if this process has raised it, only lends its traceback."""
    kind, name, message = error.get("kind", "permanent"), error.get("type"), error.get("message", "")
    data = cast(dict[str, Any], error["data"]) if isinstance(error.get("data"), dict) else {}
    if original is not None and _name(type(original)) != name:
        original = None
    built = None if not name or kind in _BY_KIND else _nearest(name, data, message, step, original)
    if isinstance(built, _StandIn):
        vars(built).update(kind=kind, type=name, step=step)
    cause: BaseException | None = None
    if original is None:
        cause = RecordedTraceback(f"in step {step}\n{data['traceback']}".rstrip()) if data.get("traceback") else None
        cause = _causes(data, step, cause)
    elif built is None:
        cause = original.with_traceback(own_traceback(original))
    else:
        cause = original.__cause__ or (None if original.__suppress_context__ else original.__context__)
        built.with_traceback(own_traceback(original))
    if built is None:
        built = _BY_KIND.get(kind, CallFailed)(message, kind=kind, type=name, step=step)
    # A frozen dataclass refuses an assignment.
    BaseException.__setattr__(built, "__cause__", cause)
    # An error inside of another one is recorded without a kind, but a `CallFailed` has its own.
    own_kind = built.kind if isinstance(built, CallFailed) else None
    return without_retry(built, cause_of({"kind": own_kind, **error}))


def as_expired(error: Exception) -> Exception:
    """An error from `rebuilt` as that of a wait which nobody has answered."""
    if type(error) is CallFailed:
        error.__class__ = Expired
    return error


def lost_class(error: Exception) -> str | None:
    """The name of the original class, if an exception from `rebuilt` is not an instance of it."""
    name = vars(error).get("type") if isinstance(error, CallFailed) and error.kind not in _BY_KIND else None
    is_lost = (
        name and name not in map(_name, type(error).__mro__) and not name.endswith((".CancelledError", ".Abandoned"))
    )
    return name if is_lost else None


def is_cut(error: dict[str, Any]) -> bool:
    """Whether a recorded error is a group that has lost members."""
    data: dict[str, Any] = error.get("data") or {}
    inside: list[dict[str, Any]] = data.get("members", [])
    return ("members" in data and data.get("count", 0) > len(inside)) or any(map(is_cut, inside))


def without_retry(error: E, cause: Cause | None = None) -> E:
    """Marks an error that another attempt of the code around it would only meet again, with its recorded cause."""
    vars(error)[RECORDED] = cause
    return error


def hide_frames(error: BaseException) -> None:
    """Leaves an error of `run` the frames of the program, and takes away those that only wait for the run."""
    entry = own_traceback(error)
    is_expected = isinstance(error, KeyboardInterrupt | Error) or RECORDED in vars(error)
    error.with_traceback(None if is_expected and entry is error.__traceback__ else entry)


def own_traceback(error: BaseException) -> TracebackType | None:
    """The traceback without the frames of the SDK. An error of the SDK itself keeps all of them."""
    kept: list[TracebackType] = []
    entry = error.__traceback__
    while entry:
        if not frames.is_sdk(entry.tb_frame):
            kept.append(entry)
        entry = entry.tb_next
    for one in reversed(kept):
        entry = TracebackType(entry, one.tb_frame, one.tb_lasti, one.tb_lineno)
    return entry or error.__traceback__


def _own_class(cls: type[BaseException]) -> type[BaseException]:
    # Whoever has called the function that lets it pass may have had effects, and must not take it for a wait's.
    if cls is Expired:
        return CallFailed
    return cls.__bases__[-1] if _StandIn in cls.__bases__ else cls


def _name(cls: type[BaseException]) -> str:
    cls = _own_class(cls)
    module = frames.PACKAGE if cls.__module__ == CallFailed.__module__ else stored_module(cls)
    return f"{module}.{cls.__qualname__}"


def _with_cause(error: BaseException, data: dict[str, Any], room: int) -> dict[str, Any]:
    """Adds the chain of `raise ... from`, as far as it fits. A large cause loses its details first."""
    cause, room = error.__cause__, min(room - len(encode(data)) - 20, _CAUSE_BYTES)
    if not isinstance(cause, Exception) or isinstance(cause, RecordedTraceback) or room <= 0:
        return data
    head = {"type": _name(type(cause)), "message": describe(cause)[:200]}
    room -= len(encode(head)) + 10
    for own in (_data(cause, room), {}):
        if len(encode(own)) <= room:
            return data | {"cause": head | {"data": _with_cause(cause, own, room)}}
    return data


def _causes(data: dict[str, Any], step: str | None, last: BaseException | None) -> BaseException | None:
    """The recorded chain of causes, which ends with `last`."""
    cause: Any = data.get("cause")
    # The SDK for TypeScript has another form.
    if not hasattr(cause, "keys") or "type" not in cause:
        return last
    built = rebuilt(cause | {"data": cause["data"] | {"cause": None}}, step)
    BaseException.__setattr__(built, "__cause__", _causes(cause["data"], step, last))
    return built


def _data(error: BaseException, room: int) -> dict[str, Any]:
    """What an exception is built from again. Unless that is all of it, it names the bases to fall back on."""
    if inside := members(error):
        return _group(error, inside, room)
    if type(error) is ItemsFailed:
        return _failed_items(error, room // 2)
    state = _state(error) or _packed(error) or _remains(error)
    if "args" in state or "packed" in state:
        return state
    bases = [_name(cls) for cls in _own_class(type(error)).__mro__[1:] if issubclass(cls, Exception)][:-1]
    return state | {"bases": bases[:8]} if bases else state


def _group(error: BaseException, inside: list[BaseException], room: int) -> dict[str, Any]:
    """If not all members fit, one of each class comes first, and they lose their details."""
    firsts = {type(one): one for one in reversed(inside)}
    title = str(getattr(error, "message", ""))[:200]
    # Members may be one object many times.
    inside = [*{id(one): one for one in inside}.values()] if len(inside) > 100 else inside
    written: dict[int, dict[str, Any]] = {}
    for is_whole in (True, False):
        written, left = {}, room - len(encode(title)) - 100
        for one in [*firsts.values(), *inside[:100]]:
            member = {"type": _name(type(one)), "message": describe(one)[: _TEXT_CHARACTERS if is_whole else 80]}
            member["data"] = _data(one, left // 2) if is_whole or members(one) else {}  # pyright: ignore[reportArgumentType]
            if id(one) not in written and (left := left - len(encode(member)) - 1) >= 0:
                written[id(one)] = member
        if len(written) == len({id(one) for one in inside}):
            break
    kept = [written[id(one)] for one in inside if id(one) in written]
    return {"title": title, "members": kept, "count": len(members(error))}


def _failed_items(error: ItemsFailed, room: int) -> dict[str, Any]:
    """The form in which the node reports it, with as many errors as fit. The SDK for TypeScript has the same."""
    errors: list[Failed] = []
    for one in error.errors:
        short = replace(one, message=hidden(one.message)[:_TEXT_CHARACTERS], item=None)
        if (room := room - len(encode(short)) - 1) < 0:
            break
        errors.append(short)
    return {"count": error.count, "total": error.total, "errors": errors}


def _packed(error: BaseException) -> dict[str, Any] | None:
    """A framework reads the arguments of the exceptions that steer it."""
    with suppress(packing.Unpackable):
        if frameworks.is_signal(error):
            attributes = {name: one for name, one in vars(error).items() if name != RECORDED}
            state = {"packed": packing.pack({"args": list(error.args), "attributes": attributes}, ("error",))}
            return state if len(encode(state)) <= _DATA_BYTES - 100 else None
    return None


def _nearest(
    name: str, data: dict[str, Any], message: str, step: str | None, original: BaseException | None
) -> Exception | None:
    """An instance of the class, or of its nearest base that is loaded and can be built."""
    own = _find(name) if original is None else _own_class(type(original))
    if own and not issubclass(own, Exception):
        return None
    if own is ItemsFailed:
        errors = [*map(Failed.read, data.get("errors", ()))]
        return ItemsFailed(message, count=data.get("count", 0), total=data.get("total", 0), errors=errors, step=step)
    if "members" in data:
        inside = [rebuilt(member, step) for member in data["members"]]
        data = {"members": [data["title"], inside]}
    elif own and (built := _build(own, data, message)):
        return built
    else:
        data = {name: data[name] for name in ("attributes", "packed_attributes", "bases") if name in data}
    for cls in (
        own.__mro__ if own else map(_find, data.get("bases") or ["builtins.ExceptionGroup"] * ("members" in data))
    ):
        if cls and cls is not Exception and issubclass(cls, Exception) and (built := _build(cls, data, message)):
            return built
    return None


def _state(error: BaseException) -> dict[str, Any] | None:
    """The arguments and attributes of an exception, if they are all that it consists of, and are plain JSON."""
    # An `OSError` keeps its file names beside its arguments.
    args = list(cast(Any, OSError.__reduce__(error))[1] if isinstance(error, OSError) else error.args)
    attributes = {name: value for name, value in vars(error).items() if name != RECORDED}
    state: dict[str, Any] = {"args": args, "attributes": attributes}
    if isinstance(error, _StandIn) or not_plain(state, ()):
        return None
    with suppress(Exception):
        if str(_instance(type(error), state)) != str(error):
            return None
        if len(encode(state)) > _DATA_BYTES - 100:
            state["args"] = [one[:_TEXT_CHARACTERS] if isinstance(one, str) else one for one in args]
        return state if len(encode(state)) <= _DATA_BYTES - 100 else None
    return None


def _remains(error: BaseException) -> dict[str, Any]:
    """The small and plain attributes of an exception that cannot be recorded whole, such as a status code."""
    kept = {name: one for name, one in vars(error).items() if name != RECORDED and not not_plain(one, ())}
    small = {name: one for name, one in kept.items() if len(encode(one)) <= _TEXT_CHARACTERS}
    state: dict[str, Any] = {"attributes": small} if len(encode(small)) <= _DATA_BYTES // 2 else {}
    if others := _packed_attributes(error, _DATA_BYTES // 2 - len(encode(state))):
        state["packed_attributes"] = others
    with suppress(Exception):
        if not_plain(list(error.args), ()):
            given = {"packed_args": packing.pack(list(error.args), ()), "text": str(error)}
            return state | given if len(encode(given)) <= _DATA_BYTES // 4 else state
    return state


def _packed_attributes(error: BaseException, room: int) -> dict[str, Any]:
    """The small attributes that need their classes, such as an amount, an enum or a date."""
    kept: dict[str, Any] = {}
    for name, one in vars(error).items():
        with suppress(Exception):
            if not name.startswith("_") and not_plain(one, ()):
                size = len(encode({name: (packed := packing.pack(one, ()))}))
                if size <= min(room, _TEXT_CHARACTERS):
                    kept[name], room = packed, room - size
    return kept


def _build(cls: type[Exception], data: dict[str, Any], message: str) -> Exception | None:
    with suppress(Exception):
        if "members" in data:
            return _instance(_stand_in(cls), {"args": data["members"]})
        state = from_json(encode(data))
        if "packed" in state:
            return _instance(cls, packing.unpack(state["packed"]))
        if "args" in state:
            return _instance(cls, state)
        cls = cls if issubclass(cls, Permanent) else _stand_in(cls)
        if "packed_args" not in state:
            return _instance(cls, state | {"args": [message]})
        error = _instance(cls, state | {"args": packing.unpack(state["packed_args"])})
        vars(error)[_TEXT] = state["text"]
        return error
    return None


@functools.lru_cache(maxsize=256)
def _stand_in(cls: type[Exception]) -> type[Exception]:
    """Raises `TypeError` for a class that allows no such subclass."""
    return type(CallFailed.__name__, (_StandIn, cls), {"__module__": frames.PACKAGE})


def _instance(cls: type[E], state: dict[str, Any]) -> E:
    """Leaves out the constructors of the class, whose parameters need not be its arguments."""
    error = cls.__new__(cls, *state["args"])
    base: Any = next(base for base in cls.__mro__ if base.__module__ == builtins.__name__)
    base.__init__(error, *state["args"])
    vars(error).update(state.get("attributes", {}))
    for name, packed in state.get("packed_attributes", {}).items():
        # Its class need not be loaded here.
        with suppress(Exception):
            vars(error)[name] = packing.unpack(packed)
    return error


def _find(name: str) -> type[BaseException] | None:
    """A class that the program has loaded."""
    module, _, last = name.rpartition(".")
    found = getattr(sys.modules.get(module), "__dict__", {}).get(last)
    if isinstance(found, type) and issubclass(found, BaseException):
        return found
    # A class inside a function exists once for each call of that; the newest belongs to the running attempt.
    if same := [cls for cls in _subclasses(Exception) if cls.__name__ == last and _name(cls) == name]:
        return same[-1]
    # The module of a script has another name when it is imported, and a worker in another language has none.
    alike = {cls for cls in _subclasses(Exception if module == "__main__" else Permanent) if cls.__name__ == last}
    return alike.pop() if len(alike) == 1 else None


def _subclasses(cls: type[BaseException]) -> Iterator[type[BaseException]]:
    if not issubclass(cls, _StandIn):
        yield cls
        for subclass in type.__subclasses__(cls):
            yield from _subclasses(subclass)
