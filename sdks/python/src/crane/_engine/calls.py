"""Makes calls, and waits for them in the way that suits the calling code: by blocking, or as a coroutine."""

import asyncio
import contextvars
import functools
import sys
from collections.abc import Callable, Mapping, Sequence
from typing import Any, cast

from pydantic_core import from_json

from .._compat import cause_of, detail_of
from .._errors import NoEffect, upgrade_advice
from .._protocol.verdicts import unknown_outcome
from .._serialization import numbers
from .._serialization.frameworks import context_member, renew_interrupt
from .._serialization.shapes import dotted
from .._serialization.values import encode_plain
from .._support import frames
from . import around, bodies, borders, dispatch, drops, interrupts, publications, recorded_errors, unawaited
from .call import Call, Hidden
from .identity import Parameters, digest
from .non_finite import with_words
from .options import Form
from .recorded_outputs import Returns
from .scope import Abandoned, Scope, running_loop
from .warnings import misused, warn

_NO_ARGUMENTS: Mapping[str, Any] = {}
_capture = contextvars.ContextVar[list[Call] | None]("crane_capture", default=None)


def prepare(
    scope: Scope,
    form: Form,
    parameters: Parameters,
    given: Mapping[str, Any],
    returns: Returns,
    advice: str,
    check: Callable[[Mapping[str, Any], bytes], None] | None = None,
) -> Call:
    """A call of a function with bound arguments. `advice` is for one without JSON, and `check` gets the input."""
    # Who approves a call or looks it up has to see the defaults too, and the approver no framework's context.
    arguments = parameters.with_defaults(given) if form.undo or form.shows_input else _NO_ARGUMENTS
    input, hashed = parameters.encode(arguments if form.shows_input else given, advice)
    if form.needs_approval and any(map(context_member, arguments.values())):
        input, _ = parameters.encode({name: one for name, one in arguments.items() if not context_member(one)}, advice)
    if check:
        check(given, input)
    if form.needs_approval and form.is_local and b"null" in input:
        input = encode_plain(with_words(arguments, from_json(input)))
    if form.undo:
        form.serve_undo(scope)
        taken = {name: one for name, one in arguments.items() if name in form.undo.parameters.names}
        warn_of_change(scope, borders.input_change(f'the undo "{form.undo.name}"', taken, form.undo.hint))
    identity = digest(scope.id, form.stem, hashed)
    approve = form.question and form.question.option(scope, identity, {**parameters.defaults, **given})
    call_id_in = parameters.context_of(given) if form.names_call_id else None
    call = Call(scope, form, identity, form.members(b"input", input, arguments, call_id_in, approve), returns)
    if form.is_local:
        call.bound = parameters, given
    if form.question and approve is None:
        call.is_exempt = True
    return call if form.is_local else check_input(call, input)


def check_input(call: Call, input: bytes) -> Call:
    """Warns if the input of a call that runs elsewhere has an integer that does not arrive as one."""
    if place := numbers.long_integer(input, ("input",)):
        call.long_integer = f"{dotted(place[:2])} of {call.form.what} has {numbers.ADVICE}"
        warn(call.scope, "changed_value", f"{call.long_integer} (at {frames.users_place()})")
    return call


def warn_of_change(scope: Scope, change: str | None) -> None:
    """Gives the warning for an input that arrives changed, if `borders` has found one."""
    if change:
        warn(scope, "changed_value", f"{change} (at {frames.users_place()})")


def is_async_code(scope: Scope) -> bool:
    """Whether the caller can await. A step without `async` cannot, even on the thread of a loop."""
    loop = running_loop()
    return loop is not None and loop is not scope.outer_loop


def perform(call: Call, ways: tuple[Callable[[Call], Any], Callable[[Call], Any]] | None = None) -> Any:
    """Returns the result of a call, or a coroutine if the caller can await. `ways` replace `block` and `wait`."""
    if (taken := _capture.get()) is not None:
        return taken.append(call)
    if not is_async_code(call.scope):
        return ways[0](call) if ways else block(call)
    coroutine = ways[1](call) if ways else wait(call)
    return unawaited.Wait(call, coroutine) if call.form.is_wait else coroutine


def is_captured(call: Call) -> bool:
    """Whether `ctx.start` takes the call, so that its method must not make it."""
    if (taken := _capture.get()) is not None:
        taken.append(call)
    return taken is not None


def captured(method: Callable[[], object]) -> Call:
    """The call that a method of `ctx` or of a run's handle would make."""
    taken: list[Call] = []
    token = _capture.set(taken)
    try:
        method()
    finally:
        _capture.reset(token)
    if not taken:
        raise TypeError("ctx.start cannot start this method of ctx, which makes no call; use it directly")
    return taken[0]


async def wait(call: Call) -> Any:
    """Makes a call, and awaits its result."""
    attempt = call.scope.attempt
    host = attempt.host
    loop = asyncio.get_running_loop()
    waiter = call.waiter
    future: asyncio.Future[None] = asyncio.Future()
    waiter.future = future
    waiter.is_watched = True
    waiter.is_ordered = is_ordered = loop is host.loop
    if call.body.function:
        call.body.context = contextvars.copy_context()
    elif call.scope.holds_loop:
        raise _would_block(call)
    if call.hidden:
        check_twins(call)
    idle = host.idle
    is_last = is_ordered and idle.last_task is not None and idle.last_task is asyncio.current_task(loop)
    with host.lock:
        is_sent = dispatch.make(attempt, call, is_last)
    if is_sent:
        idle.watched.pop(attempt, None)
    elif is_ordered:
        idle.watch(attempt)
    try:
        await future
    except asyncio.CancelledError:
        if call.watch and call in attempt.calls.bodies and not call.scope.is_closed:
            call.watch.leave(call)
        with host.lock:
            drops.note(attempt, call)
            if not is_ordered:
                drops.flush(attempt)
                attempt.push()
        if is_ordered:
            host.idle.watch(attempt)
        raise
    return result(call)


def block(call: Call) -> Any:
    """Makes a call, and blocks this thread until it has its result. The body of a step runs in this thread."""
    scope = call.scope
    attempt = scope.attempt
    is_on_loop = running_loop() is attempt.host.loop
    call.waiter.is_watched = True
    call.waiter.holds_loop = is_on_loop or scope.holds_loop
    if call.waiter.holds_loop and (not call.body.function or call.body.is_async):
        raise _would_block(call)
    if call.body.function:
        # A thread cannot be interrupted, so a body with a timeout gets one that its caller can leave behind.
        call.waiter.is_inline = not call.body.is_async and call.form.timeout is None
        call.body.context = None if call.waiter.is_inline else contextvars.copy_context()
    if attempt.calls.unawaited:
        _check_waits(scope, is_on_loop)
    if call.hidden:
        check_twins(call)
    if not call.waiter.is_inline or call.form.needs_approval:
        around.resources.rest()
    attempt.host.sender.carry(attempt, dispatch.make, call)
    if not call.is_settled:
        _block_on(call)
    if is_on_loop:
        attempt.host.idle.watch(attempt)
    return result(call)


def start(call: Call) -> Call:
    """Makes a call without waiting for it."""
    if call.scope.holds_loop or running_loop() is call.scope.attempt.host.loop:
        raise _would_block(call)
    call.body.context = contextvars.copy_context()
    if call.hidden:
        check_twins(call)
    with call.scope.attempt.host.lock:
        dispatch.make(call.scope.attempt, call)
    return call


def first(calls: Sequence[Call]) -> Call:
    """Blocks until one of some started calls has ended, and returns the one that the record has first."""
    attempt = calls[0].scope.attempt
    around.resources.rest()
    with attempt.host.lock:
        if not any(call.is_settled for call in calls):
            dispatch.release_started(attempt)
        while not (settled := [call for call in calls if call.is_settled]):
            for call in calls:
                call.waiter.is_watched, call.waiter.race = True, calls
            attempt.push()
            attempt.block()
    if attempt.is_over:
        raise Abandoned
    call = min(settled, key=lambda call: call.seq or 0)
    if attempt.record.has_publications:
        publications.note_read(call)
    if call.changes and call.watch:
        call.watch.replay(call)
    return call


def cancel(call: Call) -> None:
    """Gives a started call up. That is a drop unless its caller has read the outcome."""
    attempt = call.scope.attempt
    with attempt.host.lock:
        is_drop = not (call.waiter.is_read or call.waiter.is_cancelled)
        call.waiter.is_cancelled = True
        call.output = call.error = None
        if is_drop:
            drops.note(attempt, call)
            drops.flush(attempt)
            attempt.push()


def consume(call: Call) -> None:
    """Notes that the function has read a signal, which so does not go back."""
    attempt = call.scope.attempt
    with attempt.host.lock:
        if gate := attempt.outbox.gate:
            gate.note_read(call)


def result(call: Call) -> Any:
    """What a settled call returns or raises."""
    if call.form.is_signal:
        consume(call)
    if call.scope.attempt.record.has_publications:
        publications.note_read(call)
    if call.changes and call.watch:
        call.watch.replay(call)
    if interrupts.CONFIG in sys.modules and call.origin and call.output is not None:
        interrupts.follow(call, None)
    if kept := call.body.read_back:
        call.body.read_back = None
        if kept[0] is call.output:
            return kept[1]
    if call.output is not None:
        return call.returns.take(call, call.output)
    if call.error is None:
        raise Abandoned
    if call.long_integer and call.error.get("kind") == "invalid_input":
        call.error = call.error | {"message": call.long_integer}
    elif call.form.needs_new_node and (advice := upgrade_advice(call.error.get("message", ""))):
        call.error = call.error | {"message": f"{call.form.what} is refused, because {advice}"}
    error = recorded_errors.rebuilt(call.error, call.step, call.body.raised)
    call.returns.explain(call, error)
    if _has_expired(call.form, call.error):
        raise recorded_errors.as_expired(error)
    if not (call.form.has_steps or call.error.get("type")) and cause_of(call.error) == "no_effect":
        # The verdict of a look-up names no class.
        raise recorded_errors.without_retry(NoEffect(detail_of(call.error, "no_effect")))
    if unknown := unknown_outcome(error):
        call.scope.attempt.calls.unknown_outcomes.append(unknown)
    if call.body.raised is None:
        renew_interrupt(error)
    if call.origin:
        interrupts.follow(call, error)
    if call.origin and (lost := recorded_errors.lost_class(error)):
        problem = (
            f"raised a {lost}, which its caller got as one of its base classes; "
            "catch it inside the step, or catch a base class"
        )
        warn(call.scope, "changed_value", f"{call.form.what} at {call.place} {problem}", call.step)
    elif call.origin and recorded_errors.is_cut(call.error):
        problem = (
            "raised an exception group whose members could not all be recorded; "
            "catch it in the step, and raise a smaller one"
        )
        warn(call.scope, "changed_value", f"{call.form.what} at {call.place} {problem}", call.step)
    raise error


def _has_expired(form: Form, error: dict[str, Any]) -> bool:
    """Whether the call's own wait has ended it, and neither its timeout nor a wait among its steps."""
    if error.get("kind") != "timeout" or error.get("type") or (form.has_steps and not form.question):
        return False
    return cause_of(error) == "expired"


def _block_on(call: Call) -> None:
    attempt = call.scope.attempt
    host = attempt.host
    while True:
        with host.lock:
            dispatch.release_started(attempt)
            if attempt.outbox.gate:
                attempt.push()
            while not call.is_settled and not call.waiter.due_body:
                if call.waiter.holds_loop:
                    host.blocking = call
                    host.sender.hurry()
                attempt.block()
            if host.blocking is call:
                host.blocking = None
            scope, call.waiter.due_body = call.waiter.due_body, None
        if scope:
            bodies.run(call, scope, True)
        if call.is_settled:
            return
        if scope and not isinstance(scope.outcome, bytes):
            # The next attempt may be far away.
            around.resources.rest()


def check_awaited(scope: Scope) -> None:
    """Fails the workflow if it is about to ask a model, and has gone on without awaiting a wait."""
    if scope.attempt.calls.unawaited:
        _check_waits(scope, running_loop() is scope.attempt.host.loop)


def check_twins(call: Call) -> None:
    """Refuses equal calls that differ in what the record cannot see: a replay could swap their results."""
    hidden = call.hidden = call.hidden or Hidden(None, None)
    if call.form.name is not None or hidden.is_checked:
        return
    hidden.is_checked = True
    earlier, overlapping = call.scope.twins.setdefault(call.digest, (hidden.owner, []))
    while overlapping and overlapping[-1].is_settled:
        overlapping.pop()
    beside = overlapping[-1].hidden if overlapping else None
    if earlier is not hidden.owner and not _is_equal(earlier, hidden.owner):
        difference = "on different objects"
    elif beside and not _is_equal(_captured(beside.function), _captured(hidden.function)):
        difference = "at the same time, in closures with different variables"
    else:
        if hidden.function is not None:
            overlapping.append(call)
        return
    remedy = f"pass what differs as an argument, or label each call: {call.form.target}.options(name=...)(...)"
    problem = f"is called with equal arguments {difference}, so a replay could not tell the calls apart"
    raise misused(TypeError(f"{call.form.what} {problem}; {hidden.remedy or remedy}"), call.scope)


def _captured(function: Any) -> list[object]:
    if isinstance(function, functools.partial):
        partial = cast("functools.partial[Any]", function)
        return [*partial.args, partial.keywords, *_captured(partial.func)]
    if not hasattr(function, "__code__"):
        return [function]
    captured: list[object] = [function.__code__, function.__defaults__, function.__kwdefaults__]
    for cell in function.__closure__ or ():
        try:
            captured.append(cell.cell_contents)
        except ValueError:
            captured.append(None)
    return captured


def _is_equal(one: object, other: object) -> bool:
    try:
        return bool(one == other)
    except Exception:
        return False


def _would_block(call: Call) -> RuntimeError:
    return misused(_blocking_error(call), call.scope)


def _blocking_error(call: Call) -> RuntimeError:
    outer = call.scope.call
    if not outer or not call.scope.holds_loop:
        name = call.form.target
        return RuntimeError(
            f"waiting for {call.form.what} would block the event loop; use `await ctx.call({name}, ...)`"
        )
    return recorded_errors.without_retry(
        RuntimeError(
            f"waiting for {call.form.what} would block the event loop, because {outer.form.what} has no `async` and "
            f"is called from async code; call it as `await ctx.call({outer.form.target}, ...)`, which gives it a "
            "thread, or define it with `async def`"
        )
    )


def _check_waits(scope: Scope, is_on_loop: bool) -> None:
    """Fails the workflow if it has made a wait that no task can be about to await."""
    attempt = scope.attempt
    for note in list(attempt.calls.unawaited.values()):
        if note.is_dropped or (is_on_loop and note.scheduled_at == attempt.progress.scheduled_at):
            with attempt.host.lock:
                attempt.fail(note.error())
            raise Abandoned


unawaited.watched.add(wait.__code__)
