"""Timers, approvals, questions, signals and the inbox as calls. Only the time, the text or the name identifies one."""

from collections.abc import Iterable, Mapping
from datetime import date, datetime
from typing import Any, cast

from pydantic_core import from_json

from .._engine import borders
from .._engine.call import Call
from .._engine.identity import canonical, digest
from .._engine.options import Form, checked_approvers
from .._engine.recorded_outputs import Returns, Unfit, output_of, typed
from .._engine.scope import Scope
from .._engine.turn import state_of
from .._engine.warnings import warn
from .._protocol.call_facts import Approval
from .._serialization.declared import declared
from .._serialization.values import Approvers, Duration, duration, encode, present, seconds

NO_DEFAULT: Any = ...


class _WithDefault(Returns):
    """The default need not have the type of an answer."""

    def __init__(self, answer: Returns, default: object) -> None:
        self._answer = answer
        self._default = default

    def read(self, data: bytes) -> Any:
        return self._default if from_json(data) == from_json(encode(self._default)) else self._answer.read(data)


class _OrNone(Returns):
    """A signal without data, or with `None`, travels as an empty object."""

    def __init__(self, answer: Returns) -> None:
        self._answer = answer

    def read(self, data: bytes) -> Any:
        try:
            return self._answer.read(data)
        except Unfit:
            if from_json(data) != {}:
                raise
            return None


class _Ambiguous(Returns):
    """The sender does not know the type, so it is the receiver who notices that two classes fit."""

    def __init__(self, what: str, answer: Returns, hint: Any, default: object) -> None:
        self.what = what
        self._answer = answer
        self._hint = hint
        self._default = default

    def read(self, data: bytes) -> Any:
        return self._answer.read(data)

    def take(self, call: Call, data: bytes) -> Any:
        value = self.read(data)
        if value is not self._default and (problem := borders.ambiguity(self.what, value, data, self._hint)):
            warn(call.scope, "changed_value", problem, call.step)
        return value


class _Messages(Returns):
    def take(self, call: Call, data: bytes) -> Any:
        with call.scope.attempt.host.lock:
            call.scope.attempt.calls.unread.pop(call, None)
        return [message["input"] for message in from_json(data)]


def sleep(scope: Scope, time: Duration | datetime, name: str | None) -> Call:
    """A timer. An edit of its time does not make a running one start over."""
    if type(cast(object, time)) is date:
        raise TypeError(f"cannot sleep until {time}, which has no time of day; use a datetime with a time zone")
    if not isinstance(time, datetime):
        wait = {"for": f"{round(seconds(time) * 1000)}ms"}
    elif time.utcoffset() is None:
        raise ValueError(f"cannot sleep until {time}, which has no time zone; add one, or start from ctx.now()")
    else:
        wait = {"until": time.isoformat()}
    return _call(scope, "sleep", wait, wait, typed("a timer", Any), {"name": name, "if_changed": "keep"})


def with_files(text: str, files: Iterable[object]) -> str:
    """The console and the page of a link show the files whose values stand in a question."""
    shown = [encode(file).decode() for file in files]
    return " ".join([text, *shown]) if shown else text


def approval(
    scope: Scope, text: str, timeout: Duration | None, default: bool | None, name: str | None, by: Approvers | None
) -> Call:
    """A question for yes or no."""
    if default is not None and not isinstance(cast(object, default), bool):
        raise TypeError(f"invalid default {default!r} of an approval; use True or False")
    _check(text, "approval", timeout, default is not None)
    wait = present(approval=text, default=None if default is None else {"approved": default})
    if by is not None:
        wait["approvers"] = checked_approvers(by, f'the approval "{text}"')
    return _call(scope, "approval", wait, text, typed("an approval", Approval), {"name": name, "timeout": timeout})


def answer(scope: Scope, kind: str, text: str, hint: Any, default: object, options: Mapping[str, Any]) -> Call:
    """A wait for data: `kind` is `ask` with a question, or `signal` with a name."""
    _check(text, kind, options["timeout"], default is not NO_DEFAULT)
    wait: dict[str, Any] = present(
        **{kind: text}, schema=None if hint is Any else output_of(hint).adapter.json_schema()
    )
    returns = typed(f'{kind} "{text}"', hint)
    if kind == "signal" and wait.get("schema") == {"type": "null"}:
        wait["schema"] = {"anyOf": [wait["schema"]]}
    if kind == "signal" and {"type": "null"} in (choices := wait.get("schema", {}).get("anyOf", ())):
        choices.append({"const": {}})
        returns = _OrNone(returns)
    if default is not NO_DEFAULT:
        wait["default"], returns = default, _WithDefault(returns, default)
    if hint is not Any and declared(hint).may_be_ambiguous:
        returns = _Ambiguous(f'{kind} "{text}"', returns, hint, default)
    return _call(scope, kind if kind == "ask" else f"signal:{text}", wait, text, returns, options)


def inbox(scope: Scope, quiet: Duration | None, within: Duration | None, limit: int | None) -> Call:
    """A call that takes waiting messages. It is the same call after an edit of its options."""
    state_of(scope.attempt, "ctx.inbox")
    if quiet is not None and within is None:
        raise ValueError("ctx.inbox has quiet but no within, so steady messages would keep it waiting; add within=")
    if limit is not None and (type(limit) is not int or limit < 1):
        raise ValueError(f"invalid limit {limit!r} of ctx.inbox; use a whole number from 1")
    times = {name: duration(time) for name, time in {"quiet": quiet, "within": within}.items() if time is not None}
    call = _call(scope, "inbox", {"inbox": present(**times, limit=limit)}, None, _Messages("the inbox", None), {})
    with scope.attempt.host.lock:
        scope.attempt.calls.unread[call] = None
    return call


def _check(text: object, kind: str, timeout: object, has_default: bool) -> None:
    if not isinstance(text, str):
        raise TypeError(f"invalid {'name' if kind == 'signal' else 'text'} {text!r} of the {kind}; use a string")
    if has_default and timeout is None:
        raise ValueError(f'the {kind} "{text}" has a default but no timeout, after which it would apply; add timeout=')


def _call(scope: Scope, target: str, wait: object, identity: object, returns: Returns, options: Any) -> Call:
    form = Form("wait", target, options)
    members = form.members(b"wait", encode(wait), {})
    return Call(scope, form, digest(scope.id, form.stem, canonical(identity)), members, returns)
