"""Bodies that go on after a timeout or the end of their task. Until they return, they keep their places under caps.

The entries of a function name them. Once its task has ended, the session keeps naming that task instead. The caller
holds the host's lock. An undo waits for such a body, so one also counts while its late output is on its way.
"""

from collections.abc import Hashable


class Overdue:
    """The overdue bodies of one session."""

    def __init__(self) -> None:
        self.tasks: dict[str, dict[Hashable, str]] = {}
        """The id of the call of each body.

        A task is here from its first overdue body until it has ended and has none. Any thread may copy the keys.
        """

    def add(self, task: str, body: Hashable, id: str) -> None:
        """Notes a scope that is closed while its code runs, or a late output."""
        self.tasks.setdefault(task, {})[body] = id

    def remove(self, task: str, body: Hashable) -> bool:
        """Notes that a body has returned, or that the node has its output. Returns whether it was overdue."""
        return self.tasks.get(task, {}).pop(body, None) is not None

    def ids(self, task: str) -> list[str]:
        """The id of the call of each overdue body."""
        return list(self.tasks.get(task, {}).values())

    def forget(self, task: str) -> bool:
        """Drops a task that has ended, unless it still has a body. Returns whether the node may keep places for it."""
        if self.tasks.get(task, True):
            return False
        del self.tasks[task]
        return True
