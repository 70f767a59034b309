"""Keeps the arguments of a step as they were recorded, until it starts.

If other code has changed them by then, the step gets copies of what was recorded, and its changes of those are handed
back at its end. Two kinds of change are left in place, unless the step has an approval or `reconcile`: those of its
own failed attempts, and those of other steps, which share the objects as in plain code.
"""

import functools
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, cast

from .._errors import Permanent
from .._mutations.copies import Copies, Held
from .._serialization import frameworks
from .._serialization.plain import PlainSnapshot
from .call import Call
from .identity import Parameters
from .warnings import warn


class Given:
    """The recorded arguments of one call that can change."""

    def __init__(self, call: Call, arguments: Mapping[str, Any], parameters: Parameters) -> None:
        self._parameters = parameters
        self._body = cast("functools.partial[Any]", call.body.function)
        own = {
            name: value
            for name, value in arguments.items()
            if not frameworks.is_supplied(value) and name not in parameters.unhashed
        }
        self._held = Held(own, parameters.ignored_paths)
        self.copies: Copies | None = None
        """What the running attempt has got in their place."""
        self._shown = self._written(own) if call.form.shows_input else None
        self._changes = call.scope.attempt.progress.changes

    def restore(self, call: Call, is_shared: bool, present: PlainSnapshot | None = None) -> None:
        """Gives the call the body for its next attempt: one with the recorded arguments, or one that fails.

        `is_shared` tells whether a running step has some of the objects. `present` has them as they are now.
        """
        body = call.body.function = self._body
        may_stay = not self._shown and (is_shared or call.scope.attempt.progress.changes != self._changes)
        is_current = present is not None and present is self._held.snapshot
        try:
            if self._held.originals or (not may_stay and not is_current and self._has_changed()):
                copies = Copies(self._held)
                named = {name: copies.of(value) for name, value in body.keywords.items()}
                self.copies, call.body.function = (
                    copies,
                    functools.partial(body.func, *map(copies.of, body.args), **named),
                )
            lost = self._held.lost() if self.copies else None
            if self._shown and self._shown != self._written((self.copies or self._held).values):
                lost = lost or "an argument"
        except Exception:
            lost = "an argument"
        if lost:
            message = (
                f"{call.form.what} at {call.place} was not run, because {lost} changed after the step was "
                "called; pass a copy, or change it only after the step has ended"
            )
            warn(call.scope, "unrecorded_change", message, call.step)
            self.copies, call.body.function = None, functools.partial(_refuse, message)

    def hand_back(self, call: Call) -> list[str]:
        """Ends an attempt that had copies. Returns the paths at which its changes replace those of other code."""
        copies, self.copies = self.copies, None
        assert copies
        if not self._shown:
            self._body = cast("functools.partial[Any]", call.body.function)
            self._held = Held(copies.values, self._parameters.ignored_paths, dict(copies.originals))
        return copies.hand_back()

    def snapshot(self, roots: Mapping[str, Any]) -> PlainSnapshot | None:
        """A snapshot of these arguments as they are now, if they are plain. Mostly it is the one already held."""
        held = self._held
        is_held = [*map(id, held.values.values())] == [*map(id, roots.values())]
        if is_held and held.snapshot and held.snapshot.is_current():
            return held.snapshot
        return PlainSnapshot.of(roots.values())

    def note_failure(self) -> None:
        """The next attempt goes on from what this one has left."""
        if not self._shown and not self._held.originals:
            with suppress(Exception):
                self._held = Held(self._held.values, self._parameters.ignored_paths)

    def _has_changed(self) -> bool:
        try:
            return self._held.has_changed()
        except Exception:
            # Another thread is changing it.
            return True

    def _written(self, values: Mapping[str, Any]) -> bytes:
        return self._parameters.encode(values, "pass plain data")[1]


def _refuse(message: str, /, **_: object) -> None:
    raise Permanent(message)
