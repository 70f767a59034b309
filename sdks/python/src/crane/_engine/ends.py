"""What a recorded end means for its call, whether an answer has just brought it or a replay finds it.

A caller on the worker's loop gets the outcome later, from `handover`. Any other is woken at once. Callers hold the
host's lock.
"""

import heapq
from typing import TYPE_CHECKING

from pydantic_core import to_json

from .call import Call
from .outbox import Result
from .record import Item

if TYPE_CHECKING:
    from .attempt import Attempt


def is_taken_back(attempt: "Attempt", call: Call, item: Item) -> bool:
    """Whether a caller would read a signal that has gone back. `ctx.first` may still see its wait end."""
    return call.waiter.is_watched and not call.waiter.race and attempt.record.returned.get(call.id) == item["seq"]


def apply(attempt: "Attempt", call: Call, item: Item) -> None:
    """Gives a call the end that an item has."""
    del attempt.calls.by_id[call.id]
    attempt.outbox.calls.pop(call, None)
    attempt.progress.ends += not call.scope.id
    call.seq = seq = item["seq"]
    call.step = item.get("step") or call.step
    if scope := attempt.calls.bodies.get(call):
        # The node has ended it, because it is interruptible, or the budget of a step around it is used up.
        if scope.outcome:
            attempt.keep_late(Result(call, scope.number, scope.outcome))
        scope.outcome = None
        attempt.stop_body(scope)
        # An undo must not overtake a body that goes on.
        attempt.outbox.wants_news |= scope.is_working and attempt.takes_overdue
    attempt.record.finish(call)
    if times := call.scope.times:
        times.follow_end(call.scope, seq)
    if attempt.record.passed is not None and call.form.may_wait:
        attempt.record.passed.append(call.id)
        if attempt.traffic and attempt.traffic.is_exposed:
            attempt.outbox.tell_passed()
            attempt.push()
    if call.watch:
        call.changes = item.get("changes")
    if call.is_settled:
        attempt.progress.result_bytes += len(call.body.written or b"")
        return
    if "error" in item:
        call.error = item["error"]
    else:
        call.output = call.body.written if item.get("same") else item.get("written") or to_json(item.get("output"))
        attempt.progress.result_bytes += len(call.output or b"")
    if call.waiter.is_ordered:
        heapq.heappush(attempt.calls.ended, (seq, call.id, id(call), call))
    else:
        attempt.settle(call)
