"""Parts that reach beyond the function's own calls: thread pools, other runs, and requests."""

import asyncio
import time
from concurrent.futures import ThreadPoolExecutor, as_completed
from typing import Any

from . import kit
from .kit import current, got, happen, step
from .parts import Here, Part, op, pick


@step()
def fill(tag: str, row: list[str]) -> str:
    row.append(happen(tag))
    return row[-1]


def _ask(tag: str) -> str:
    return kit.finish(kit.ask_model(tag))


@op
async def pool(here: Here, part: Part) -> object:
    tags, rows = [here.tag(part, number) for number in range(3)], [list[str]() for _ in range(3)]
    style = pick(part, ["map", "submit", "models", "executor", "to_thread"])
    threads = ThreadPoolExecutor(2)
    try:
        if style == "models":
            return list(threads.map(_ask, tags))
        if style == "submit":
            jobs = [threads.submit(fill, *pair) for pair in zip(tags, rows, strict=True)]
            return [sorted(job.result() for job in as_completed(jobs)), rows]
        if style == "map" or here.blocks:
            return [list(threads.map(fill, tags, rows)), rows]
        loop = asyncio.get_running_loop()
        calls = [
            loop.run_in_executor(threads, fill, *pair) if style == "executor" else asyncio.to_thread(fill, *pair)
            for pair in zip(tags, rows, strict=True)
        ]
        return [await asyncio.gather(*calls), rows]
    finally:
        threads.shutdown(wait=False)


@kit.workflow
async def inbox(tag: str) -> list[str]:
    letters: list[str] = []
    while (letter := await current().signal("letter", str)) != "end":
        letters.append(letter)
    return letters


class _Inbox:
    """What the plain way has in place of a run."""

    def __init__(self, tag: str) -> None:
        self._letters: list[str] = []
        self.status = "running"

    def signal(self, _: str, letter: str) -> None:
        self._letters.append(letter)

    def cancel(self) -> None:
        self.status = "cancelled"

    def result(self) -> list[str]:
        if self.status == "cancelled":
            raise RuntimeError
        self.status = "completed"
        return self._letters[:-1]

    def get(self) -> "_Inbox":
        return self


@op
async def other_run(here: Here, part: Part) -> object:
    start: Any = _Inbox if kit.IS_PLAIN else inbox.start if here.blocks else inbox.start_async
    handle = await got(start(here.tag(part)))
    await got(handle.signal("letter", here.last))
    was_open = (await got(handle.get())).status not in ("completed", "cancelled")
    await here.effect(here.tag(part, was_open))
    await got(handle.signal("letter", "end") if pick(part, [True, True, False]) else handle.cancel())
    try:
        return await got(handle.result())
    except Exception:
        return (await got(handle.get())).status


@op
async def request(here: Here, part: Part) -> object:
    client = kit.blocking_client if here.blocks else kit.client
    return (await got(client.post("/notify", json={"text": here.tag(part)}))).status_code


@op
async def fresh_prompt(here: Here, part: Part) -> object:
    return bool(await kit.ask_model(here.tag(part, kit.way == "replayed" and time.monotonic_ns())))


@op
async def unfit_signal(here: Here, part: Part) -> object:
    # The test sends its signals first, and during the wait an unfit one would be refused.
    await got(current().ask(part["id"], bool))
    return await got(current().signal(part["id"], str))
