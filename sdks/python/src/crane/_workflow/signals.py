"""Waits for a signal, and again after one that fails a check which only its type knows, such as a validator."""

import math
from contextlib import suppress
from typing import Any

from .._engine import calls, dispatch
from .._engine.call import Call
from .._engine.identity import digest
from .._engine.recorded_outputs import Unfit
from .._engine.warnings import warn


async def wait(call: Call) -> Any:
    """Like `calls.wait`, until a signal fits."""
    while True:
        try:
            return await calls.wait(call)
        except Unfit as error:
            call = successor(call, error)


def block(call: Call) -> Any:
    """Like `calls.block`, until a signal fits."""
    while True:
        try:
            return calls.block(call)
        except Unfit as error:
            call = successor(call, error)


def restarted(call: Call) -> Call | None:
    """Starts the next wait if this call, which `ctx.start` has made, has ended with such a signal."""
    if call.form.is_signal and call.output and not call.body.read_back:
        try:
            call.body.read_back = (call.output, call.returns.take(call, call.output))
        except Unfit as error:
            calls.consume(call)
            with suppress(Unfit):
                return calls.start(successor(call, error))
        except Exception:
            # It belongs to the handle's `result`, and not to `ctx.first`.
            pass
    return None


def waits_again(call: Call) -> bool:
    """Makes a started wait anew if the function is about to read a signal that another attempt has left unread."""
    attempt = call.scope.attempt
    if call.seq is None or attempt.record.returned.get(call.id) != call.seq or call.waiter.is_cancelled:
        return False
    with attempt.host.lock:
        dispatch.wait_again(attempt, call)
    return True


def successor(call: Call, error: Unfit) -> Call:
    """The next wait. Raises the error if the record shows that the function has got it from an earlier release."""
    scope, attempt = call.scope, call.scope.attempt
    hashed = digest(scope.id, call.form.stem, call.id.encode())
    with attempt.host.lock:
        later = [id for id, item in attempt.record.unreached.items() if item.get("seq", math.inf) > (call.seq or 0)]
    if later and not any(id.startswith(hashed) for id in later):
        raise error
    name, problem = call.form.target.removeprefix("signal:"), error.advice.rpartition(", so ")[0]
    message = f"the wait for {name} discarded a signal that {problem}, and is still waiting; send one that fits"
    warn(scope, "unfit_signal", message, call.step)
    return Call(scope, call.form, hashed, call.members, call.returns)
