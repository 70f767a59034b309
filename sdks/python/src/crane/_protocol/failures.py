"""Why an attempt has failed, from the place that decides it to the error that the node gets."""

from dataclasses import dataclass
from typing import Any

from .._compat import ReportedCause, message_with_cause
from .._serialization.values import present


@dataclass(frozen=True, slots=True)
class Failure:
    """The failure of a tool, a step or a function."""

    kind: str
    message: str
    cause: ReportedCause | None = None
    retry_after: str | None = None
    """The least pause before another attempt."""

    @staticmethod
    def caused(kind: str, cause: ReportedCause | None, detail: str, retry_after: str | None = None) -> "Failure":
        """A failure whose message names its cause before the detail."""
        return Failure(kind, message_with_cause(cause, detail), cause, retry_after)

    def members(self, accepts_cause: bool) -> dict[str, Any]:
        """The error of the protocol. The cause `none` keeps the node from looking for one in the message."""
        cause = (self.cause or "none") if accepts_cause else None
        return present(kind=self.kind, message=self.message, cause=cause, retry_after=self.retry_after)
