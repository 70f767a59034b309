"""What runs on Windows' Python. app.mjs does the same on Node."""

import asyncio
import sys
from pathlib import Path

import crane

assert sys.platform == "win32"


@crane.step(idempotent=False)
def charge(customer: str) -> str:
    with Path("charges").open("a", encoding="utf-8") as charges:
        charges.write(customer + "\n")
    return f"{customer} paid"


@crane.step
async def double(number: int) -> int:
    await asyncio.sleep(0.01)
    return 2 * number


@crane.tool
def shout(letter: crane.File) -> crane.File:
    return crane.File.from_bytes(letter.read().upper(), "loud.txt")


@crane.workflow
def order(ctx: crane.sync.Flow, customer: str) -> str:
    receipt = charge(customer)
    ctx.approve("Ship it?")
    return receipt


@crane.workflow
async def doubles(ctx: crane.Flow, count: int) -> int:
    await ctx.sleep("10ms")
    return sum(await asyncio.gather(*map(double, range(count))))


@crane.workflow
def publish(letter: crane.File) -> crane.File:
    return shout(letter)


if __name__ == "__main__":
    if sys.argv[1] == "serve":
        crane.configure(name="windows")
        crane.serve()
    else:
        total = doubles.run(20)
        publish.run(crane.File.from_path("letter.txt")).save("loud.txt")
        Path("total").write_text(str(total))
