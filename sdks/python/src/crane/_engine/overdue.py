"""Bodies that go on after a timeout or the end of their task. Until they return, they keep their places under caps.

The entries of a function name them. Once its task has ended, the session keeps naming that task instead. The caller
holds the host's lock.
"""

from .scope import Scope


class Overdue:
    """The overdue bodies of one session."""

    def __init__(self) -> None:
        self.tasks: dict[str, set[Scope]] = {}
        """A task is here from its first overdue body until it has ended and has none. Any thread may copy the keys."""

    def add(self, scope: Scope) -> None:
        """Notes a scope that is closed while its code runs."""
        self.tasks.setdefault(scope.attempt.task["task"], set()).add(scope)

    def remove(self, scope: Scope) -> bool:
        """Notes that a body has returned. Returns whether it was overdue."""
        scopes = self.tasks.get(scope.attempt.task["task"], set())
        was_overdue = scope in scopes
        scopes.discard(scope)
        return was_overdue

    def ids(self, task: str) -> list[str]:
        """The id of the call of each overdue body."""
        return [scope.id for scope in self.tasks.get(task, ())]

    def forget(self, task: str) -> bool:
        """Drops a task that has ended, unless it still has a body. Returns whether the node may keep places for it."""
        if self.tasks.get(task, True):
            return False
        del self.tasks[task]
        return True
