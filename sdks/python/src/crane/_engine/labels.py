"""Warns of code that changes `ctx.labels`, which changes no label of the run.

They stay a plain dictionary that may be changed, as in earlier releases. So the change is found by a comparison, when
the code next makes a call or ends.
"""

from .._support import frames
from .scope import Scope
from .warnings import warn


class ReadLabels:
    """The labels that the code of an attempt has got."""

    def __init__(self, labels: dict[str, str]) -> None:
        # The runs that the code starts take their tenant from the original.
        self._labels = dict(labels)
        self._before = dict(labels)
        self._place = ""

    def lend(self, scope: Scope) -> dict[str, str]:
        """Returns them, and notes the place for a warning."""
        self.check(scope)
        self._place = frames.users_place()
        return self._labels

    def check(self, scope: Scope) -> None:
        """Warns if they have changed since the last check."""
        if self._labels != self._before:
            self._before = dict(self._labels)
            problem = f"ctx.labels, read at {self._place}, was changed, but a run keeps the labels that it started with"
            advice = "set them when you start the run, with .options(labels=...), or change a copy"
            warn(scope, "unrecorded_change", f"{problem}; {advice}")
