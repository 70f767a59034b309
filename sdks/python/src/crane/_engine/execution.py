"""The task of a workflow, across the attempts of its function."""

from typing import TYPE_CHECKING, Any

from . import bodies
from .attempt import Attempt
from .stays import Stay

if TYPE_CHECKING:
    from .host import Host


class Execution:
    """The task of a workflow, with its current attempt and what the clock remembers about that."""

    def __init__(self, host: "Host", task: dict[str, Any]) -> None:
        self.attempt = Attempt(host, task)
        self.has_begun = False
        self.pages: list[dict[str, Any]] = []
        """Answers that are held back until the record is complete."""
        self.replayed_ends = 0
        self.activity: object = None
        self.quiet_since = self.doubted_since = 0.0
        self.doubted: object = None
        self.lingering = -1
        self.stay: Stay | None = None
        """Set once it has been decided how long the function stays for its present wait."""

    def read(self) -> None:
        """Asks for what is new in the record."""
        self.attempt.outbox.wants_news = True
        self.attempt.push()

    def begin(self) -> None:
        """Runs the function from the top."""
        self.has_begun = True
        self.attempt.open_record()
        bodies.begin(self.attempt)

    def restart(self) -> None:
        """Abandons the attempt, and begins another when the whole record has been read."""
        old = self.attempt
        old.abandon()
        self.attempt = Attempt(old.host, old.task, old.outbox.n)
        self.has_begun, self.pages = False, []
        self.read()
