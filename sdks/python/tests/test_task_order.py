"""In a workflow, `asyncio.as_completed` and the sets of `asyncio.wait` have an order that each replay repeats."""

import asyncio
import sys
from asyncio import as_completed, wait
from typing import Any

import pytest
from replays import Way, effect

import crane
from crane._patches import task_order

pytestmark = pytest.mark.interpreter

# A set of so many objects is never in their order by chance.
MANY = list(range(40))


async def same(number: int) -> int:
    return number


def test_as_completed_starts_coroutines_in_their_order(way: Way):
    async def program(_: crane.Flow):
        async def one(page: int) -> str:
            async with place:
                return await effect(str(page))

        place = asyncio.Semaphore(1)
        return [await job for job in as_completed([one(page) for page in range(8)])]

    way.check(program, list("01234567"), *"01234567")


@pytest.mark.parametrize("kind", [list, set])
def test_as_completed_gives_tasks_that_are_done_in_their_order(way: Way, kind: Any):
    async def program(_: crane.Flow):
        await asyncio.gather(*(tasks := [asyncio.create_task(same(number)) for number in MANY]))
        if sys.version_info >= (3, 13):
            assert [task async for task in as_completed(kind(tasks))] == tasks
        return [await one for one in as_completed(kind(tasks))]

    assert way.run(program).result == MANY


def test_the_sets_of_wait_iterate_in_the_order_of_their_tasks(way: Way):
    async def program(_: crane.Flow):
        tasks = [asyncio.create_task(same(number)) for number in MANY]
        futures = [asyncio.get_running_loop().create_future() for _ in MANY]
        done, pending = await wait([*tasks, *futures], return_when=asyncio.FIRST_COMPLETED)
        again = (await wait(set(tasks)))[0]
        assert list(pending) == futures and list(again | pending) == [*tasks, *futures]
        assert list(done - {tasks[0]}) == tasks[1:] and again.pop() is tasks[0]
        return [task.result() for task in done]

    assert way.run(program).result == MANY


def test_emptying_such_a_set_looks_at_each_rank_once():
    class Task:
        def __init__(self, rank: int) -> None:
            self.rank = rank

        @property
        def _crane_rank(self) -> int:
            looks.append(self)
            return self.rank

    looks, tasks = list[Task](), [Task(rank) for rank in MANY]
    ranked = task_order.RankedSet(tasks[:-1])
    assert ranked.pop() is tasks[0]
    ranked.remove(tasks[1])
    ranked.add(tasks[-1])
    assert [ranked.pop() for _ in tasks[2:]] == tasks[2:] and len(looks) == len(tasks)
    with pytest.raises(KeyError):
        ranked.pop()


def test_outside_of_workflows_they_are_plain_sets(way: Way):
    async def main() -> list[type]:
        return list(map(type, await wait([asyncio.create_task(same(1))])))

    assert asyncio.run(main()) == [set, set]
