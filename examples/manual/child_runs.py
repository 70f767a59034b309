# prints: 2664667000
# prints: the fork returns 5205208750
import asyncio

import crane


@crane.workflow
async def part(first: int) -> int:
    return sum(number**2 for number in range(first, first + 500))


@crane.workflow
async def total(count: int) -> int:
    child = part.options(child=True)
    return sum(await asyncio.gather(*(child(first) for first in range(0, count, 500))))


async def main() -> None:
    async with crane.running(), crane.Client() as client:
        source = await total.start_async(2000)
        print(await source.result())

        fork = await client.fork(source, input={"count": 2500}, refuse_unknown_outcomes=True)
        print("the fork returns", await total.handle_async(fork.run_id).result())


asyncio.run(main())
