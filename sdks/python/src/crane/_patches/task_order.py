"""Gives `asyncio.wait` and `asyncio.as_completed` an order that each replay repeats.

Both put their arguments into sets, which iterate by memory address. The hooks are in what those two functions use, and
not in front of them, so they also work for a program that has imported the functions by name.
"""

import asyncio
import itertools
import math
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import Any

from .._support import frames

_RANK = "_crane_rank"
_ranks = itertools.count()


def rank(future: object) -> None:
    """Places a task or a future behind all that a workflow has made or waited for so far."""
    setattr(future, _RANK, next(_ranks))


def _rank_of(member: object) -> float:
    return getattr(member, _RANK, math.inf)


def _keeping_order(method: Callable[..., Any]) -> Callable[..., Any]:
    def ranked(self: Any, *others: Any) -> Any:
        result = method(self, *others)
        return result if result is NotImplemented else RankedSet(result)

    return ranked


class RankedSet(set[Any]):
    """A set of tasks that iterates in the order in which they were made."""

    __slots__ = ("_to_pop",)

    def __init__(self, members: Iterable[Any] = ()) -> None:
        super().__init__(members)
        self._to_pop: list[Any] = []

    def __iter__(self) -> Iterator[Any]:
        return iter(sorted(super().__iter__(), key=_rank_of))

    def pop(self) -> Any:
        """Removes the oldest task. One sorting serves many calls, so a task that is added meanwhile comes last."""
        while self:
            self._to_pop = self._to_pop or list(self)[::-1]
            if (oldest := self._to_pop.pop()) in self:
                self.remove(oldest)
                return oldest
        return super().pop()

    copy = _keeping_order(set[Any].copy)
    union = _keeping_order(set[Any].union)
    intersection = _keeping_order(set[Any].intersection)
    difference = _keeping_order(set[Any].difference)
    symmetric_difference = _keeping_order(set[Any].symmetric_difference)
    __or__ = __ror__ = _keeping_order(set[Any].__or__)
    __and__ = __rand__ = _keeping_order(set[Any].__and__)
    __xor__ = __rxor__ = _keeping_order(set[Any].__xor__)
    __sub__ = _keeping_order(set[Any].__sub__)
    __rsub__ = _keeping_order(vars(set)["__rsub__"])


class _Arguments(set[Any]):
    """What asyncio has been given, in a fixed order. It only reads this set."""

    def __init__(self, members: list[Any]) -> None:
        super().__init__(members)
        self._members = members

    def __iter__(self) -> Iterator[Any]:
        return iter(self._members)


def make_set(original: Any, /, *args: Any) -> Any:
    """The hook in the name `set`, as the module `asyncio.tasks` sees it."""
    match frames.caller(2).f_code.co_name, args:
        case "_wait", ():
            return RankedSet()
        case "wait", (given,):
            return _Arguments(_in_order(given))
        case "as_completed", (given,):
            # Up to Python 3.12, it yields only results, so nobody can tell a future from its echo.
            return _Arguments([_echo(one) if one.done() else one for one in _started(given)])
        case _:
            return original(*args)


def init_as_completed(original: Any, iterator: Any, aws: Any, /, *args: Any, **kwargs: Any) -> None:
    """The hook in what `as_completed` returns from Python 3.13 on."""
    futures = _started(aws)
    original(iterator, [one for one in futures if not one.done()], *args, **kwargs)
    for one in futures:
        if one.done():
            iterator._done.put_nowait(one)
            iterator._todo_left += 1


def _in_order(given: Iterable[Any]) -> list[Any]:
    """The distinct awaitables in the order in which they are given, or those of a set by their ranks."""
    members = sorted(given, key=_rank_of) if isinstance(given, set | frozenset) else list(dict.fromkeys(given))
    for one in members:
        if asyncio.isfuture(one) and not hasattr(one, _RANK):
            with suppress(AttributeError):
                rank(one)
    return members


def _started(given: Iterable[Any]) -> "list[asyncio.Future[Any]]":
    return [asyncio.ensure_future(one) for one in _in_order(given)]


def _echo(done: "asyncio.Future[Any]") -> "asyncio.Future[Any]":
    """A future that ends in the same way in the loop's next turn. Those that are done would come in a set's order."""
    echo = done.get_loop().create_future()

    def end(_: object) -> None:
        if done.cancelled():
            echo.cancel()
        elif (error := done.exception()) is not None:
            echo.set_exception(error)
        else:
            echo.set_result(done.result())

    done.add_done_callback(end)
    return echo
