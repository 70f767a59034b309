"""Runs the code of the user, functions and steps alike, and turns what it returns or raises into an outcome."""

import asyncio
import contextvars
import logging
import sys
from concurrent.futures import Future
from dataclasses import replace
from typing import Any

from pydantic_core import from_json

from .._errors import Error, NoEffect, Transient
from .._http.endpoint import path
from .._protocol import verdicts
from .._protocol.failures import Failure
from .._protocol.tool_context import is_in_tool
from .._protocol.traces import trace
from .._serialization import frameworks
from .._serialization.outputs import Unwritable
from .._serialization.values import encode_plain
from .._support.detached import detached
from . import around, borders, drops, recorded_errors, recorded_inputs, running_steps, unless
from .attempt import Attempt
from .call import Call
from .changes import check_variables
from .identity import refuse_coroutine
from .scope import Abandoned, Scope, current, running_loop
from .warnings import standing, warn

log = logging.getLogger("crane")

_Outcome = bytes | dict[str, Any]
_HAS_EAGER_TASKS = sys.version_info >= (3, 12)


def begin(attempt: Attempt) -> None:
    """Starts the function of a workflow. The caller holds the lock."""
    host = attempt.host
    if "input" not in attempt.task:
        host.pool.submit(_fetch_input, attempt)
    elif attempt.state and (burst := host.hosting.burst()):
        burst.add_done_callback(lambda _: host.pool.submit(host.batch, begin, attempt))
    elif attempt.definition.is_async:
        host.defer(_start_function, attempt)
    else:
        host.pool.submit(detached, _run_function, attempt)


def _fetch_input(attempt: Attempt) -> None:
    host, task = attempt.host, attempt.task
    try:
        data = host.nodes.request("GET", path("work", task["task"], "input"), b"", lambda: attempt.is_over)
    except Error as error:
        advice = "check the worker's token and its connection to the node"
        _conclude(attempt, None, Transient(f"cannot fetch the input of the workflow: {error}; {advice}"))
        return
    task["input"] = from_json(data)
    with host.lock:
        begin(attempt)


def _start_function(attempt: Attempt) -> None:
    if not attempt.is_over:
        task = attempt.host.idle.at_once(True, _create_task, attempt)
        # It may have ended in another thread before it had a task to cancel.
        if attempt.is_over:
            task.cancel()


def _create_task(attempt: Attempt) -> "asyncio.Task[None]":
    attempt.root.task = task = detached(attempt.host.loop.create_task, _await_function(attempt))
    return task


def _invoke(attempt: Attempt) -> Any:
    if attempt.is_over:
        raise Abandoned
    current.set(attempt.root)
    is_in_tool.set(True)
    for message in standing:
        warn(attempt.root, "unrecorded_io", message)
    return attempt.definition.enter(attempt)


async def _await_function(attempt: Attempt) -> None:
    try:
        try:
            value = await around.call_async(None, lambda: _invoke(attempt))
        finally:
            if sent := _unsent_text(attempt.root):
                await asyncio.wrap_future(sent)
            if attempt.root.open or attempt.calls.dropped:
                await drops.await_cancels(attempt.root)
    except (KeyboardInterrupt, GeneratorExit):
        raise
    except BaseException as error:
        _conclude(attempt, None, error)
    else:
        _conclude(attempt, value, None)
    finally:
        attempt.root.task = None


def _run_function(attempt: Attempt) -> None:
    try:
        try:
            value = around.call(None, lambda: _invoke(attempt))
        finally:
            if sent := _unsent_text(attempt.root):
                sent.result()
    except BaseException as error:
        _conclude(attempt, None, error)
    else:
        _conclude(attempt, value, None)


def _unsent_text(scope: Scope) -> Future[None] | None:
    """Streamed text has to reach the node before the result that ends its attempt. That wait has no timeout."""
    scope.deadline = None
    return scope.text.sent if scope.text and not scope.is_closed else None


def _conclude(attempt: Attempt, value: object, error: BaseException | None) -> None:
    if attempt.is_over or attempt.root.is_closed:
        return
    if attempt.read_labels:
        attempt.read_labels.check(attempt.root)
    end = b""
    if error is None and attempt.calls.unawaited:
        error = next(iter(attempt.calls.unawaited.values())).error()
    if error is None:
        definition = attempt.definition
        try:
            refuse_coroutine(value, "it", TypeError)
            output = _output(attempt, value)
            end = b'{"output":%b%b}' % (output, attempt.state.last_member(attempt.root) if attempt.state else b"")
        except Exception as unwritable:
            error = TypeError(f'cannot record the output of workflow "{definition.name}": {unwritable}')
    if error is not None:
        end = function_failure(attempt, error)
    if attempt.definition.is_async:
        with attempt.host.lock:
            # A function that is cancelled from outside is tried again, and then awaits its calls anew.
            if isinstance(error, asyncio.CancelledError):
                attempt.calls.dropped.clear()
            attempt.conclude(end)
    else:
        attempt.host.sender.carry(attempt, Attempt.conclude, end)


def _output(attempt: Attempt, value: object) -> bytes:
    returns = attempt.definition.returns
    # Other text may have surrogates.
    if type(value) in returns.exact and (not isinstance(value, str) or value.isascii()):
        return encode_plain(value)
    output = attempt.definition.output
    data = output.write(output.fitted(value))
    if change := borders.change(returns.what, ("output",), value, output, data, must_fit=True):
        warn(attempt.root, "changed_value", change)
    return data


def function_failure(attempt: Attempt, error: BaseException) -> dict[str, Any]:
    """The error of a function. Running it again helps only if it asks for that, or was cancelled from outside."""
    run_id, address = attempt.task["run_id"], attempt.root.step.removesuffix(":code")
    on_failure = attempt.host.hosting.on_failure
    if not (on_failure and on_failure(run_id, address, error)) and not verdicts.is_deliberate(error):
        details = (type(error), error, recorded_errors.own_traceback(error))
        log.warning("workflow %s of run %s failed", address, run_id, exc_info=details)
    is_transient = isinstance(error, Transient | asyncio.CancelledError) and not verdicts.is_recorded(error)
    pause = (getattr(error, "retry_after", None) or None) if is_transient else None
    failure = Failure("transient" if is_transient else "permanent", verdicts.describe(error), retry_after=pause)
    return _sent(attempt.root, error, failure)


def _sent(scope: Scope, error: BaseException, failure: Failure) -> dict[str, Any]:
    """The error of the protocol for an exception that has ended a function or a step."""
    attempt = scope.attempt
    failure = verdicts.with_inner_cause(failure, error, attempt.calls.unknown_outcomes)
    traced = trace(attempt.task, recorded_errors.formatted(error), scope.logged)
    return recorded_errors.recorded(error, failure, attempt.accepts_cause) | traced


def start_task(call: Call, scope: Scope) -> None:
    """Starts an async body on the running loop. It has a task of its own, so that it outlives a cancelled caller."""
    if scope.is_closed or call.body.context is None:
        return
    host = scope.attempt.host
    loop = host.loop if call.waiter.is_ordered else asyncio.get_running_loop()
    new_task: Any = asyncio.Task
    task: Any
    if _HAS_EAGER_TASKS:
        task = new_task(_await_body(call, scope), loop=loop, context=call.body.context.copy(), eager_start=True)
    elif loop is host.loop:
        in_context: Any = call.body.context.run
        task = host.idle.at_once(False, in_context, new_task, _await_body(call, scope))
    else:
        task = call.body.context.run(new_task, _await_body(call, scope))
    if not task.done():
        scope.task = task
        if scope.is_closed:
            task.cancel()
    elif call.is_ahead and call.waiter.future and not call.waiter.future.done():
        host.idle.resume(scope.attempt, call.waiter.future)


async def _await_body(call: Call, scope: Scope) -> None:
    if not _begin_work(scope):
        return
    current.set(scope)
    attempt, variables = scope.attempt, contextvars.copy_context()
    if call.watch:
        call.watch.begin(call)
    if call.body.unrecorded:
        call.body.unrecorded.begin(call)
    try:
        body = call.body.function
        assert body
        if scope.facts and not call.form.transaction:
            body = recorded_inputs.restore(scope, body)
        if call.form.is_once:
            _check_lease(call, scope)
        try:
            value = await around.call_async(attempt.host.hosting.around_step(), body)
        finally:
            if scope.text and (sent := _unsent_text(scope)):
                await asyncio.wrap_future(sent)
            if scope.open or attempt.calls.dropped:
                await drops.await_cancels(scope)
        outcome = scope.committed or _written(call, value)
    except (KeyboardInterrupt, GeneratorExit):
        raise
    except BaseException as error:
        outcome = _failure(call, scope, error)
    has_awaited, scope.task = scope.task is not None, None
    _look_back(call, scope, variables)
    with attempt.host.lock:
        scope.is_working = False
        is_ahead = running_steps.finish(attempt, scope, outcome, call.waiter.is_ordered)
    # Otherwise `start_task` wakes the caller, which cannot run inside this task.
    if is_ahead and has_awaited and call.waiter.future and not call.waiter.future.done():
        call.waiter.future.set_result(None)
        attempt.host.idle.watch(attempt)


def run_in_thread(call: Call, scope: Scope) -> None:
    """Runs a body without `async` in a thread of the pool."""
    (call.body.context or contextvars.Context()).copy().run(run, call, scope, False)


def run(call: Call, scope: Scope, is_with_caller: bool) -> None:
    """Runs a body without `async` in this thread."""
    if not _begin_work(scope):
        return
    scope.outer_loop = running_loop()
    token, variables = current.set(scope), contextvars.copy_context()
    if call.watch:
        call.watch.begin(call)
    if call.body.unrecorded:
        call.body.unrecorded.begin(call)
    try:
        body = call.body.function
        assert body
        if scope.facts and not call.form.transaction:
            body = recorded_inputs.restore(scope, body)
        if call.form.is_once:
            _check_lease(call, scope)
        try:
            value = around.call(scope.attempt.host.hosting.around_step(), body)
        finally:
            if scope.text and (sent := _unsent_text(scope)):
                sent.result()
        outcome = scope.committed or _written(call, value)
    except KeyboardInterrupt:
        scope.is_working = False
        raise
    except BaseException as error:
        outcome = _failure(call, scope, error)
    finally:
        _look_back(call, scope, variables)
        current.reset(token)
    with scope.attempt.host.lock:
        scope.is_working = False
        running_steps.finish(scope.attempt, scope, outcome, is_with_caller)


def _begin_work(scope: Scope) -> bool:
    """Whether a body may still begin. Whoever closes its scope either keeps it from that, or sees that it works."""
    scope.is_working = True
    if not scope.is_closed:
        return True
    scope.is_working = False
    with scope.attempt.host.lock:
        scope.attempt.host.returned(scope)
    return False


def _check_lease(call: Call, scope: Scope) -> None:
    """The lease was good when the start arrived, but the body may have waited since, as for a blocked loop."""
    if not scope.attempt.host.lease.covers(scope.asked_at):
        raise NoEffect(
            f"{call.form.what} did not begin, because its worker was paused or disconnected for too long; "
            "it had no effect, so if the run fails, continue it with `crane runs retry`"
        )


def _look_back(call: Call, scope: Scope, variables: contextvars.Context) -> None:
    """Finds what a body has changed."""
    if scope.attempt.read_labels:
        scope.attempt.read_labels.check(scope)
    if call.watch and not scope.is_closed:
        call.watch.end(scope)
    elif call.watch and scope.outcome is not None and not call.body.is_async:
        call.watch.outlive(call)
    if call.body.unrecorded and not scope.is_closed:
        call.body.unrecorded.end(call)
    try:
        # Contexts that nothing has touched are equal without a look at their values.
        if variables == contextvars.copy_context():
            return
    except Exception:
        pass
    check_variables(call, variables)


def _written(call: Call, value: object) -> _Outcome:
    try:
        return call.returns.keep(call, value)
    except Exception as problem:
        reason = str(problem) if isinstance(problem, Unwritable) else verdicts.describe(problem)
    call.body.raised = error = TypeError(f"cannot record the output of {call.form.what}: {reason}")
    accepts_cause = call.scope.attempt.accepts_cause
    if call.form.is_once:
        detail = f"{call.form.what} ran, but its output was lost: {reason}"
        return Failure.caused("permanent", "outcome_unknown", detail).members(accepts_cause)
    return recorded_errors.recorded(error, Failure("permanent", str(error)), accepts_cause)


def _failure(call: Call, scope: Scope, error: BaseException) -> _Outcome:
    if scope.is_closed:
        # The route for late results takes only the message.
        return Failure("permanent", verdicts.describe(error)).members(False) if isinstance(error, Exception) else {}
    if isinstance(error, Abandoned) and scope.attempt.root.is_closed and not call.form.is_once:
        return Failure("permanent", "the workflow has ended").members(scope.attempt.accepts_cause)
    call.body.raised = error
    failure = verdicts.judge(error, call.form.is_once, call.form.reconciles)
    if is_signal := frameworks.is_signal(error):
        failure = replace(failure, kind=verdicts.final_kind(error, call.form.is_once))
    if isinstance(error, asyncio.CancelledError) and call.form.is_once and not isinstance(error, Abandoned):
        failure = Failure.caused(failure.kind, "outcome_unknown", failure.message, failure.retry_after)
    if not (is_signal or verdicts.is_deliberate(error) or verdicts.is_recorded(error)):
        run_id = scope.attempt.task["run_id"]
        message = "attempt %d of step %s in run %s failed: %s; run `crane runs show %s` to see whether it is retried"
        log.warning(message, scope.number, scope.step, run_id, failure.message, run_id)
    sent = _sent(scope, error, failure)
    if failure.kind == "transient" and unless.names(call.form.unless, error):
        sent["final"] = True
    if is_signal and not sent["data"].keys() & {"args", "packed"}:
        problem = (
            f"raised a {type(error).__name__} whose content could not be recorded; put only small, plain data into it"
        )
        warn(call.scope, "changed_value", f"{call.form.what} at {call.place} {problem}", scope.step)
    return sent
