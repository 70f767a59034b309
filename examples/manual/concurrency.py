# prints: ['charged ada', 'charged ada', 'charged bob']
import asyncio

import crane


@crane.step
async def charge(customer: str) -> str:
    return f"charged {customer}"


@crane.workflow(concurrency={"key": "billing/${input.customer}"})
async def bill(customer: str) -> str:
    return await charge(customer)


async def main() -> None:
    async with crane.running(), crane.Client() as client:
        await client.put_cap("bank", on=charge, parallel=20, rate="90/1s", burst=10)
        print(await asyncio.gather(*map(bill.run_async, ["ada", "ada", "bob"])))


asyncio.run(main())
