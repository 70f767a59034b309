# prints: This is a test
import asyncio
from typing import Any

import crane


@crane.step
def alert(text: str) -> None:
    print(text)


@crane.workflow
def on_failure(type: str, timestamp: str, data: dict[str, Any]) -> None:
    alert(f"Run {data['run_id']} has failed: {data['text']}")


async def main() -> None:
    async with crane.running(), crane.Client() as client:
        await client.put_subscription("failures", plan="on_failure", events=["run.failed"])
        await client.test_subscription("failures")


asyncio.run(main())
