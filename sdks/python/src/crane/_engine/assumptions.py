"""Checks the result that a person assumes for a call in doubt, before the node completes the call with it.

The function names the type of each call that may come to be in doubt, and the question shows that type. An assumed
result comes as a value of the record, and the function says whether it fits. Callers hold the host's lock.
"""

import contextvars
from typing import TYPE_CHECKING

from .._protocol import replay_worker
from .._serialization.values import encode, present
from .call import Call

if TYPE_CHECKING:
    from .attempt import Attempt

_PROBLEM_CHARACTERS = 1000


def name_type(attempt: "Attempt", call: Call) -> None:
    """Has the type of a call's result sent with the next entry, once for each target."""
    form, outbox = call.form, attempt.outbox
    if form.target in outbox.types.named or not attempt.has_drops or replay_worker.is_active():
        return
    if schema := call.returns.schema():
        outbox.types.named.add(form.target)
        outbox.types.unsent.append(encode({"target": form.target, "tool": not form.is_local, "schema": schema}))


def check(attempt: "Attempt", call: Call) -> None:
    """Tells the node whether the result that is assumed for this call fits, if there is one."""
    if assumed := attempt.record.assumed.pop(call.id, None):
        # In a function's context, a validator that reads the clock would wait for the lock.
        problem = contextvars.Context().run(call.returns.misfit, encode(assumed["output"]))
        checked = present(id=call.id, seq=assumed["seq"], problem=problem and problem[:_PROBLEM_CHARACTERS])
        attempt.outbox.types.checked.append(encode(checked))
        attempt.push()
