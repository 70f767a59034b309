"""Bodies that go on after a timeout or the end of their task. Until they return, they keep their places under caps.

The entries of a function name them. Once its task has ended, the session keeps naming that task, and reports them as
its progress. The caller holds the host's lock. An undo waits for such a body, so one also counts while its late output
is on its way.
"""

from collections.abc import Hashable, Sequence


class Overdue:
    """The overdue bodies of one session."""

    def __init__(self) -> None:
        self.tasks: dict[str, dict[Hashable, Sequence[str]]] = {}
        """For each body, the id of its call, and then those of the steps around it.

        A task is here from its first overdue body until it has ended and has none. Any thread may copy the keys.
        """
        self._ended: set[str] = set()
        """The tasks that have ended, so that no further call of theirs becomes overdue."""

    def add(self, task: str, body: Hashable, id: str, around: Sequence[str] = ()) -> None:
        """Notes a scope that is closed while its code runs, or a late output."""
        self.tasks.setdefault(task, {})[body] = (id, *around)

    def remove(self, task: str, body: Hashable) -> bool:
        """Notes that a body has returned, or that the node has its output. Returns whether it was overdue."""
        return self.tasks.get(task, {}).pop(body, None) is not None

    def ids(self, task: str) -> list[str]:
        """The id of the call of each overdue body."""
        return [ids[0] for ids in self.tasks.get(task, {}).values()]

    def going_on(self) -> dict[str, list[str]]:
        """By ended task, the ids of its overdue calls and of the steps around them. Any thread may ask."""
        bodies = {task: self.tasks.get(task, {}).copy() for task in self._ended.copy()}
        return {task: sorted({id for ids in its.values() for id in ids if id}) for task, its in bodies.items()}

    def forget(self, task: str) -> bool:
        """Drops a task that has ended, unless it still has a body. Returns whether the node may keep places for it."""
        if self.tasks.get(task):
            self._ended.add(task)
            return False
        self._ended.discard(task)
        return self.tasks.pop(task, None) is not None
