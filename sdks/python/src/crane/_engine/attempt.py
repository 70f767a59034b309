"""One run of a function from the top: which calls it makes, in which order it gets their results, and when it ends.

    made ──> fresh ──(idle)──> outbox ──> sent ──> body ──> ended ──(idle, lowest seq)──> settled
      └── the record has its end ─────────────────────────────^

Only calls that are awaited on the worker's loop wait for idleness; all others go straight on. Unless a method says
that it takes the host's lock, its caller holds it.
"""

import functools
import heapq
import threading
import time
import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from pydantic_core import from_json, to_json

from .._compat import accepts_cause, accepts_drop
from .._errors import Permanent
from .._protocol.late_results import Completed
from .._serialization.values import encode
from . import arrivals, drops, origins
from .attempt_parts import Calls, Exchange, Progress, Timers
from .call import Call
from .order import Arrival, Order, value_id
from .outbox import Outbox, Result
from .record import RULES, RULES_WITHOUT_DROPS, Item, Record
from .scope import Abandoned, Scope
from .signal_gate import SignalGate
from .times import Times
from .traffic import Traffic
from .turn import Turn
from .warnings import warn

if TYPE_CHECKING:
    from .host import Definition, Host

# A larger output is more likely to be stored in another form, which would start the function over.
_AHEAD_BYTES = 256 * 1024


class Attempt:
    """The state of one function. A task has another attempt after the status `replay`, and in the testing kit."""

    def __init__(self, host: "Host", task: dict[str, Any], n: int = 0) -> None:
        self.host = host
        self.task = task
        self.definition: Definition = host.hosting.workflows[task["tool"]]
        self.has_rules: bool = "rules" in task["workflow"]
        """Whether the node takes warnings and changes."""
        self.has_drops = accepts_drop(task)
        """Whether the node takes drops, and gives the function its signals one at a time."""
        self.state = Turn(thread) if (thread := task["workflow"].get("thread")) else None
        self.record = Record()
        self.outbox = Outbox(task["task"], self.record, n, self.has_drops)
        self.exchange = Exchange()
        self.root = Scope(self, None, task)
        self.calls = Calls()
        self.progress = Progress()
        self.timers = Timers()
        self.orders: dict[Order, None] = {}
        self.traffic: Traffic | None = None
        self.is_over = False
        self._end: bytes | None = None
        self._woken: threading.Condition | None = None

    @property
    def is_replaying(self) -> bool:
        """Whether the function is passing code that an earlier attempt has passed."""
        return not self.progress.is_live and bool(self.record.unreached or self.calls.ended)

    @property
    def takes_overdue(self) -> bool:
        """Whether entries may name the bodies that go on after their timeouts."""
        return "overdue" in self.task.get("accepts", ())

    @property
    def accepts_cause(self) -> bool:
        """Whether the errors in entries have the member `cause`."""
        return accepts_cause(self.task)

    def open_record(self) -> None:
        """Takes note of a record that is complete, before the function runs."""
        if not self.record.read_rules():
            version = RULES if self.has_drops else RULES_WITHOUT_DROPS
            self.outbox.remembered.append(
                b'{"id":"rules","value":{"version":%d,"older":%d}}' % (version, self.record.older)
            )
        if self.record.unreached:
            self.record.passed = []
        if self.record.has_notes:
            self.order_of(self.root)

    def order_of(self, scope: Scope) -> Order:
        """The order of arrivals in an open scope, which is made at the first need."""
        if not scope.order:
            scope.order = Order(scope, self.record)
            self.orders[scope.order] = None
        return scope.order

    def make(self, call: Call, is_last: bool = False) -> bool:
        """Gives a call its id, and answers it from the record or has it sent. Raises `Abandoned`.

        It `is_last` if the function is idle once it awaits the call. Returns whether nothing is left to `advance`.
        """
        scope = call.scope
        if self.is_over or (scope.is_closed and scope.call):
            if self.is_over:
                self.host.sender.skipped.note(self, call)
            raise Abandoned
        if call.form.needs_drops and not self.has_drops:
            raise Permanent(
                f"{call.form.what} has {call.form.needs_drops}, which this node is too old for; upgrade the node"
            )
        if scope.call and scope.call.form.transaction:
            raise Permanent(
                f'{call.form.what} is called inside the transaction "{scope.call.form.target}", which could not roll '
                "it back; call it before or after"
            )
        record, origin = self.record, call.origin
        if origin and len(origin.namesakes) > 1:
            call.id = id = origins.free_id(self, call, origin)
            origins.note(self, call, origin)
            self.outbox.unguarded = functools.partial(origins.without_namesakes, weakref.proxy(self))
        else:
            id = scope.next_id(call.digest)
            # A call with `keep` may have taken the place of this one.
            while id in record.reached:
                id = scope.next_id(call.digest)
            if origin and record.values.get(origin.key) != origin.text:
                call.id = id
                origins.note(self, call, origin)
        if record.older and not scope.id:
            record.made += 1
        if call.form.may_wait:
            Times.of(scope).wait(call, id)
            if call.form.is_signal and self.has_drops:
                self._gate().add(call)
        self.calls.open[call] = scope.open[call] = None
        if record.unreached:
            if not self._claim(call, id):
                self._send_later(call)
            return False
        call.id, self.calls.by_id[id] = id, call
        record.reached.add(id)
        if (
            not is_last
            or self.calls.fresh
            or self.calls.ended
            or self.orders
            or self.calls.unawaited
            or scope.is_closed
        ):
            self._send_later(call)
            return False
        self._send(call)
        if self.outbox.gate:
            self.outbox.gate.is_idle = True
        self.push()
        return True

    def wait_again(self, call: Call) -> None:
        """Makes a new wait under the id of one whose signal has gone back, since the function reads it after all."""
        call.seq = call.output = None
        call.is_settled, call.is_sent = False, True
        self.calls.by_id[call.id] = call
        self.calls.open[call] = call.scope.open[call] = None
        self._gate().add(call)
        self._send_later(call)

    def remember(self, scope: Scope, id: str, value: object) -> Any:
        """Returns the value with this id, and records this one if there is none."""
        if id not in self.record.values and not (self.is_over or scope.is_closed):
            self.record.values[id] = value
            parent = {"parent": scope.id} if scope.id else {}
            self.outbox.values.append(to_json({"id": id, "value": value, **parent}))
        return self.record.values.get(id, value)

    def value(self, read: Callable[[], Any]) -> Any:
        """Returns what `read` gets from `remember`. Takes the lock."""
        with self.host.lock:
            known = len(self.outbox.values)
            drawn = read()
            is_new = len(self.outbox.values) > known
            durable = self.traffic.durable(self, True) if is_new and self.traffic and self.traffic.is_exposed else None
        # A request that the SDK does not see could take the value to a model at any moment.
        if durable:
            durable.result()
        return drawn

    def advance(self) -> None:
        """Moves an idle function on, on the loop's thread, and has it watched if it has work again. Takes the lock."""
        if self.calls.ending:
            return self._let_scopes_end()
        with self.host.lock:
            gate = self.outbox.gate
            due = self._next_due() if self.calls.ended or self.orders else None
            if not due:
                if gate:
                    gate.is_idle = True
                self.release()
                due = self._next_due() if self.calls.ended else None
            if not due:
                return
            if gate:
                gate.is_idle = False
            self.host.idle.watched[self] = 0
            is_awaited = isinstance(due, Call) and not due.is_settled
            if is_awaited and isinstance(due, Call):
                self._forget(due)
                due.scope.last = due
        if isinstance(due, Arrival):
            due.deliver()
        elif is_awaited and due.waiter.future and not due.waiter.future.done():
            due.waiter.future.set_result(None)
        elif due.watch:
            due.watch.replay(due)

    def release(self) -> None:
        """Sends the fresh calls, unless one of them can keep a recorded result that the function has to see first."""
        if self.calls.dropped:
            drops.flush(self)
        fresh, self.calls.fresh = self.calls.fresh, []
        if self.record.unreached:
            fresh = [call for call in fresh if not call.is_settled and not self._keep(call)]
        if self.calls.ended or (self.orders and arrivals.hold_calls(self)):
            self.calls.fresh = fresh
            return
        if self.orders:
            arrivals.flush(self, is_needed=False)
        if self.calls.unawaited and fresh:
            # Waits may be made first and then awaited one after the other.
            has_effect = any(not call.form.is_wait and not call.is_settled for call in fresh)
            if note := next(
                (note for note in list(self.calls.unawaited.values()) if has_effect or note.is_dropped), None
            ):
                self.fail(note.error())
        for call in fresh:
            self._send(call)
        self.push()

    def release_started(self) -> None:
        """Sends what `ctx.start` has made in a replay. That waits until its thread blocks, or a moment has passed."""
        if self.calls.fresh and not any(call.waiter.is_ordered for call in self.calls.fresh):
            self.release()

    def block(self) -> None:
        """Blocks this thread until any call of a thread is settled or has a body to run."""
        self._woken = self._woken or threading.Condition(self.host.lock)
        self._woken.wait()

    def withdraw(self, call: Call) -> None:
        """Ends a call that nothing awaits any more, unless it has started. Unread messages and signals go back."""
        if call in self.calls.unread:
            del self.calls.unread[call]
            if call.seq is not None:
                self.outbox.cancels[call.id] = None
        if call.is_settled:
            return
        if call.form.is_once and (call.body.written or call.output):
            _warn_of_abandoned(call)
        call.output = call.error = None
        self._settle(call)
        if call in self.outbox.calls:
            del self.outbox.calls[call]
            self.outbox.doubted = None
        if call.is_sent and call.seq is None and call not in self.calls.bodies:
            is_on_its_way = self.exchange.entry and call in self.exchange.entry.calls
            # A lost transaction starts once more, to find out whether it has committed.
            if call.form.transaction and call.id in self.record.due and not (call.scope.id or is_on_its_way):
                self.outbox.calls[call] = None
            else:
                self.outbox.cancels[call.id] = None

    def push(self) -> None:
        """Has the next entry sent, if there is anything to send."""
        if self.exchange.entry:
            self.exchange.is_urgent = True
        elif (self.outbox.results or not self.outbox.is_empty) and not self.is_over:
            self.host.sender.push(self)

    def observe(self, item: Item) -> None:
        """Applies an item of an answer."""
        call = self.calls.by_id.get(item["id"])
        if not item.get("same"):
            self.record.update(item)
        elif call and call.is_ahead and "seq" in item and not (call.watch or self.record.inside):
            # The function has gone on with it, and has left nothing to clear up.
            del self.calls.by_id[call.id]
            call.seq = item["seq"]
            self.progress.ends += 1
            self.progress.result_bytes += len(call.body.written or b"")
            return
        elif call and call.scope.id:
            self.record.add(
                call,
                seq=item["seq"],
                written=call.body.written,
                changes=call.body.changed and from_json(call.body.changed),
            )
        if not call:
            return
        if "seq" in item and not (self.record.returned and self._is_taken_back(call, item)):
            self._ended(call, item)
        elif "seq" in item or (item.get("again") and not call.form.is_local):
            self.resend(call)

    def resend(self, call: Call) -> None:
        """Sends a call again that the node does not work on, if it is still awaited."""
        if not call.is_settled and call not in self.calls.bodies and call not in self.outbox.calls:
            self._send_later(call)
            if call.waiter.is_ordered:
                self.host.watch(self)

    def start(self, call: Call, start: dict[str, Any]) -> None:
        """Has the body of a step run, whose start the node has recorded."""
        scope = self.calls.bodies[call] = Scope(self, call, start)
        call.step = scope.step
        call.scope.running += 1
        outbox, record = self.outbox, self.record
        outbox.end = None
        if outbox.calls or outbox.cancels:
            outbox.calls.pop(call, None)
            outbox.cancels.pop(call.id, None)
        if record.starts:
            scope.facts = record.starts.pop(call.id, {})
        if record.inside:
            record.reopen(call.id)
        if record.has_notes and value_id(call.id, 1) in record.values:
            self.order_of(scope)
        if call.form.timeout is not None and not call.form.transaction:
            scope.deadline = time.monotonic() + call.form.timeout
        if call.is_settled and call.form.only_waits:
            drops.stop_waiting(self, call)
        elif call.waiter.is_inline and not call.is_settled:
            call.waiter.due_body = scope
            self._wake_threads()
        else:
            self.host.run_body(call, scope)

    def finish(self, scope: Scope, outcome: bytes | dict[str, Any], is_with_caller: bool = False) -> bool:
        """Reports the end of a body. Returns whether its caller, which runs in this thread, can go on with it."""
        call = scope.call
        if scope.is_closed or not call:
            if call:
                self.keep_late(Result(call, scope.number, outcome))
            self.host.returned(scope)
            return False
        scope.outcome = outcome
        call.body.changed = scope.changes
        if isinstance(outcome, bytes):
            call.body.written = outcome
            if call.is_settled and call.form.is_once:
                _warn_of_abandoned(call)
            if is_with_caller and len(outcome) < _AHEAD_BYTES and self._may_run_ahead(call):
                self._run_ahead(call, scope, outcome)
                return True
        else:
            call.body.written = None
            if call.watch:
                call.watch.given.note_failure()
        self._close(scope)
        self.push()
        return False

    def stop_body(self, scope: Scope) -> None:
        """Tells a body that its result no longer counts, and goes on without it. Its `outcome` is sent in its place."""
        scope.is_closed = True
        self.host.interrupt(scope)
        self._close(scope)

    def conclude(self, end: bytes) -> None:
        """Ends the workflow with an encoded output or error, once its running bodies have ended."""
        if not self.root.is_closed:
            self._end = self.root.outcome = end
            self._close(self.root)
            self.push()

    def fail(self, error: Exception) -> None:
        """Ends the workflow with an error that its function cannot catch."""
        if not self.root.is_closed:
            self.conclude(b'{"error":%b}' % encode(self.host.failure(self, error)))

    def refuse(self, call: Call, kind: str, message: str) -> None:
        """Fails a call that the node will not record."""
        if not call.is_settled:
            call.error = {"kind": kind, "message": message}
            self._settle(call)

    def keep_late(self, result: Result, may_be_recorded: bool = False) -> None:
        """Has the node keep what no entry can bring: the end of an at-most-once step, or an output for an undo."""
        call, outcome, task = result.call, result.outcome, self.task
        is_once, step = call.form.is_once, call.step or call.form.target
        completed = Completed(task["task"], task["run_id"], step, is_once, call.id, result.attempt, may_be_recorded)
        if isinstance(outcome, bytes) and call.form.undo and self.has_drops:
            self.host.keep_for_undo(completed, outcome)
        elif is_once and outcome and (isinstance(outcome, bytes) or outcome["kind"] != "timeout"):
            self.host.late.keep(completed, outcome if isinstance(outcome, bytes) else outcome["message"])

    def abandon(self) -> None:
        """Unwinds the function and its bodies. Nothing that they do from here on counts."""
        self.is_over = True
        for result in self.exchange.entry.results if self.exchange.entry else ():
            self.keep_late(result, may_be_recorded=True)
        ended = [
            Result(call, scope.number, scope.outcome) for call, scope in self.calls.bodies.items() if scope.outcome
        ]
        for result in self.outbox.results + ended:
            self.keep_late(result)
        for call in list(self.calls.open):
            call.output = call.error = None
            self._settle(call)
        for scope in (*self.calls.bodies.values(), self.root):
            if not scope.is_closed:
                scope.is_closed = True
                self.host.interrupt(scope)
        if self.traffic:
            self.traffic.abandon()
        for order in list(self.orders):
            arrivals.close(self, order)
        # These would keep the attempt alive until the collector looks for cycles.
        self.calls.clear()
        self.outbox.gate = None
        self.timers.of_user.clear()
        self.timers.of_packages.clear()
        self.root.twins.clear()
        self.root.task = self.root.last = None
        self.root = Scope(weakref.proxy(self), None, self.task)
        self.root.is_closed = True

    def _claim(self, call: Call, id: str) -> bool:
        """Gives the call this id. Returns whether the node has its end or works on it."""
        call.id = id
        self.calls.by_id[id] = call
        item = self.record.claim(id)
        if not item:
            return False
        call.step, call.changes = item.get("step"), item.get("changes")
        if "seq" in item and not (self.record.returned and self._is_taken_back(call, item)):
            self._ended(call, item)
        else:
            call.is_sent = True
            if id in self.outbox.cancels:
                del self.outbox.cancels[id]
            if call.scope.is_closed:
                self.withdraw(call)
            elif item.get("again") or "seq" in item:
                return False
        if self.outbox.doubted is not None and not call.waiter.is_ordered:
            self.push()
        return True

    def _is_taken_back(self, call: Call, item: Item) -> bool:
        """Whether a caller would read a signal that has gone back. `ctx.first` may still see its wait end."""
        return call.waiter.is_watched and not call.waiter.race and self.record.returned.get(call.id) == item["seq"]

    def _gate(self) -> SignalGate:
        self.outbox.gate = self.outbox.gate or SignalGate(self.calls, self.exchange)
        return self.outbox.gate

    def _let_scopes_end(self) -> None:
        """Takes the lock."""
        with self.host.lock:
            ending, self.calls.ending = self.calls.ending, []
            self.host.idle.watched[self] = 0
        for future in ending:
            if not future.done():
                future.set_result(None)

    def _keep(self, call: Call) -> bool:
        id = None if call.is_sent else self.record.substitute(call)
        if not id:
            return False
        del self.calls.by_id[call.id]
        if call.scope.times and call.form.may_wait:
            call.scope.times.wait(call, id)
        return self._claim(call, id)

    def _send_later(self, call: Call) -> None:
        if call.scope.is_closed or (call.scope.is_ending and not call.waiter.is_ordered):
            self.withdraw(call)
        elif call.waiter.is_ordered or (not call.waiter.is_watched and self.record.unreached):
            self.calls.fresh.append(call)
        elif not (self.record.unreached and self._keep(call)):
            self._send(call)
            self.push()

    def _send(self, call: Call) -> None:
        if call.is_settled or call.seq is not None or call in self.calls.bodies:
            return
        # A worker needs its loop to stop.
        if self.host.is_draining and not call.scope.id and not call.waiter.holds_loop:
            self.exchange.has_withheld = True
        else:
            self.progress.is_live = self.progress.is_live or not call.is_sent
            self.outbox.calls[call] = None
            if self.calls.dropped:
                drops.flush(self)
            if self.outbox.remembered:
                self.outbox.values += self.outbox.remembered
                self.outbox.remembered.clear()
            if self.orders:
                arrivals.flush(self)

    def _ended(self, call: Call, item: Item) -> None:
        del self.calls.by_id[call.id]
        self.outbox.calls.pop(call, None)
        self.progress.ends += not call.scope.id
        call.seq = seq = item["seq"]
        call.step = item.get("step") or call.step
        if scope := self.calls.bodies.get(call):
            # The node has ended it, because it is interruptible, or the budget of a step around it is used up.
            if scope.outcome:
                self.keep_late(Result(call, scope.number, scope.outcome))
            scope.outcome = None
            self.stop_body(scope)
            # An undo must not overtake a body that goes on.
            self.outbox.wants_news |= scope.is_working and self.takes_overdue
        self.record.finish(call)
        if times := call.scope.times:
            times.follow_end(call.scope, seq)
        if self.record.passed is not None and call.form.may_wait:
            self.record.passed.append(call.id)
            if self.traffic and self.traffic.is_exposed:
                self.outbox.tell_passed()
                self.push()
        if call.watch:
            call.changes = item.get("changes")
        if call.is_settled:
            self.progress.result_bytes += len(call.body.written or b"")
            return
        if "error" in item:
            call.error = item["error"]
        else:
            call.output = call.body.written if item.get("same") else item.get("written") or to_json(item.get("output"))
            self.progress.result_bytes += len(call.output or b"")
        if call.waiter.is_ordered:
            heapq.heappush(self.calls.ended, (seq, call.id, id(call), call))
        else:
            self._settle(call)

    def _next_due(self) -> Call | Arrival | None:
        """A call that nothing awaits any more still has its changes made."""
        while self.calls.ended:
            seq, _, _, call = self.calls.ended[0]
            if call.is_settled and not (call.changes and call.watch):
                heapq.heappop(self.calls.ended)
            elif not call.scope.order or call.scope.order.lets_pass(seq):
                return heapq.heappop(self.calls.ended)[-1]
            else:
                return arrivals.take(self, call)
        return arrivals.take(self, None) if self.orders else None

    def _may_run_ahead(self, call: Call) -> bool:
        scope, host = call.scope, self.host
        # Inside a step, the status `replay` would have to abandon that step too.
        if call.form.is_once or scope.id or host.replays or call.is_settled:
            return False
        if (self.traffic and self.traffic.is_exposed) or (scope.order and scope.order.is_replaying):
            return False
        # In a replay, it would get this output only when it is idle.
        calls = self.calls
        # Closing the scope of the body may have to send something for these.
        if calls.unread or calls.dropped:
            return False
        return len(calls.open) == len(calls.bodies) == 1 and not (call.waiter.is_ordered and self in host.idle.watched)

    def _run_ahead(self, call: Call, scope: Scope, output: bytes) -> None:
        """Gives the only open call its output. Its result waits for the next entry."""
        call.is_ahead = call.is_settled = scope.is_closed = True
        call.output, around = output, call.scope
        del self.calls.open[call], around.open[call], self.calls.bodies[call]
        around.running -= 1
        if call.waiter.is_ordered:
            around.last = call
        if scope.order:
            arrivals.close(self, scope.order)
        self.outbox.results.append(Result(call, scope.number, output, scope.changes))
        self.outbox.end = self._end

    def _close(self, scope: Scope) -> None:
        """Ends what is open in a scope whose code has returned, and reports each body that has nothing left inside."""
        if scope.open or scope.running or self.calls.dropped:
            drops.close(self, scope)
        scope.is_closed = True
        if scope.order:
            arrivals.close(self, scope.order)
        for call in list(self.calls.unread) if self.calls.unread else ():
            if call.scope is scope and call.seq is not None:
                self.withdraw(call)
        for call in list(scope.open) if scope.open else ():
            if call.seq is None or scope.call:
                self.withdraw(call)
        while (call := scope.call) and scope.is_closed and not scope.running and self.calls.bodies.get(call) is scope:
            del self.calls.bodies[call]
            if scope.outcome is not None:
                self.outbox.results.append(Result(call, scope.number, scope.outcome, scope.changes))
                if call.is_settled and call.body.written is None:
                    self.outbox.cancels[call.id] = None
            scope = call.scope
            scope.running -= 1
        if not self.calls.bodies:
            self.outbox.end = self._end

    def _forget(self, call: Call) -> None:
        call.is_settled = True
        del self.calls.open[call], call.scope.open[call]

    def _settle(self, call: Call) -> None:
        self._forget(call)
        if call.waiter.future:
            self.host.resolve(call.waiter.future)
        else:
            # The thread no longer counts as blocked, although it has yet to wake up.
            for rival in call.waiter.race:
                rival.waiter.is_watched, rival.waiter.race = False, ()
            self._wake_threads()

    def _wake_threads(self) -> None:
        if self._woken:
            self._woken.notify_all()


def _warn_of_abandoned(call: Call) -> None:
    """The node gets no cancellation of a call whose body has begun, so it cannot give this warning itself."""
    problem = "has had its effect, but its caller has given it up and does not know that"
    advice = "wait for its result, and give its approval a timeout in place of a race"
    warn(call.scope, "abandoned_effect", f"{call.form.what} {problem}; {advice}", call.step)
