"""What follows when the code of a step reads its `reference`.

The node learns of it with the next entry, since such a step probably pays, and another call of it would pay again. If
the step may be a recorded payment under a new name, the node withholds the reference, and the step is stopped instead.
"""

from .._compat import accepts_referenced
from . import running_steps
from .outbox import STOPPED
from .scope import Abandoned, Scope


def read(scope: Scope) -> str:
    """The reference for the user's own code. Takes the lock, and raises `Abandoned` if the reference is withheld."""
    attempt, call = scope.attempt, scope.call
    # A further attempt keeps the options of the first, which earlier code may have made without a safeguard.
    if not call or (call.form.is_once and scope.number == 1) or not accepts_referenced(attempt.task):
        return scope.reference
    with attempt.host.lock:
        if scope.facts.get("withhold_reference"):
            if not scope.is_closed:
                running_steps.cut_off(attempt, scope, STOPPED)
            raise Abandoned
        attempt.outbox.referenced[call.id] = None
    return scope.reference
