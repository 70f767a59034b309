"""A worker with workflows as people write them, for what `@crane.step` promises: `written.py SETTINGS`.

Each workflow returns what it has observed. Those that wait for the signal "go" are replayed there.
"""

import asyncio
import inspect
import uuid
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import date
from typing import TYPE_CHECKING, Any

import crane

if TYPE_CHECKING:
    from workflows.apps import world
else:
    import world

worker = world.worker


def effect(target: str, text: object) -> str:
    ctx = crane.current()
    world.write(ctx.run_id, target=target, text=str(text), key=ctx.key)
    return f"{target}:{text}"


async def refusal(call: Callable[[], Awaitable[object]]) -> str:
    try:
        return f"no error, but {await call()}"
    except Exception as error:
        return f"{type(error).__name__}: {error}"


@dataclass
class Receipt:
    day: date


class Session:
    """What a framework passes to a tool."""

    def __init__(self, tool_call_id: str) -> None:
        self.tool_call_id = tool_call_id
        self.request = uuid.uuid4()


class Shop:
    def __init__(self) -> None:
        self.connection = uuid.uuid4()

    @crane.step(idempotent=False, ignore=["client"])
    async def sell(self, item: str, client: object, count: int = 1) -> str:
        return effect("sell", item)


@crane.step
async def serve(order: str, session: Session) -> str:
    return effect("serve", session.tool_call_id)


@crane.step
async def echo(value: object) -> str:
    return effect("echo", value)


@crane.step
def double(number: int) -> int:
    """Doubles a number."""
    return number * 2


@crane.step(idempotent=False)
def charge(cents: int) -> int:
    return cents


@worker.workflow(name="written_identity")
async def identity(ctx: crane.Flow) -> list[str]:
    shop = Shop()
    is_replay = world.is_open(ctx.run_id, "edited")
    sold = await (shop.sell(client=object(), count=1, item="tea") if is_replay else shop.sell("tea", uuid.uuid4()))
    members = {"b": 2, "a": 1} if is_replay else {"a": 1, "b": 2}
    await echo(members)
    served = await serve("tea", Session("call-1"))
    await ctx.signal("go")
    return [sold, served]


@worker.workflow(name="written_refusals")
async def refusals() -> dict[str, str]:
    def closure(text: str) -> Callable[[], Awaitable[str]]:
        @crane.step
        async def greet() -> str:
            await asyncio.sleep(0.01)
            return text

        return greet

    async def two_shops() -> None:
        shops = Shop(), Shop()
        for shop in shops:
            await shop.sell("tea", None)

    async def two_closures() -> None:
        await asyncio.gather(closure("one")(), closure("two")())

    @crane.step
    async def untyped(has_json_form: bool):
        return date(2027, 1, 31) if has_json_form else object()

    return {
        "argument": await refusal(lambda: echo(object())),
        "self": await refusal(two_shops),
        "closures": await refusal(two_closures),
        "result": await refusal(lambda: untyped(False)),
        "untyped": repr(await untyped(True)),
    }


@worker.workflow(name="written_results")
async def results(ctx: crane.Flow) -> dict[str, object]:
    original = Receipt(date(2027, 1, 31))

    class Unbuildable(Exception):
        def __init__(self, connection: object, *, secret: object) -> None:
            super().__init__("lost")
            self.connection = connection

    @crane.step
    async def buy() -> Receipt:
        return original

    @crane.step(retry=1)
    async def fail(how: str) -> None:
        raise ValueError("no such day") if how == "known" else Unbuildable(object(), secret=object())

    receipt = await buy()
    seen = {
        "is_rebuilt": receipt == original and receipt is not original,
        "known": await refusal(lambda: fail("known")),
        "unknown": await refusal(lambda: fail("unknown")),
    }
    world.write(ctx.run_id, note=str(seen))
    await ctx.signal("go")
    return dict(seen)


@worker.workflow(name="written_context")
async def context(ctx: crane.Flow) -> dict[str, object]:
    @crane.step
    async def inner() -> str:
        return crane.current().key

    @crane.step
    async def outer() -> list[str]:
        return [crane.current().key, await inner()]

    return {"run_id": crane.current().run_id, "labels": dict(ctx.labels), "keys": await outer()}


@worker.workflow(name="written_outside")
async def outside() -> dict[str, object]:
    loop = asyncio.get_running_loop()
    with ThreadPoolExecutor(1) as pool:
        return {
            "repeatable": await loop.run_in_executor(pool, double, 2),
            "at_most_once": await refusal(lambda: loop.run_in_executor(pool, charge, 5)),
            "function": await loop.run_in_executor(pool, charge.function, 6),
            "with_context": await asyncio.to_thread(charge, 7),
            "signature": f"{double.__name__}{inspect.signature(double)} {double.__doc__}",
        }


@worker.workflow(name="written_forgotten")
async def forgotten(ctx: crane.Flow) -> str:
    _ = ctx.approve("Send it?")
    return await echo("sent")


@worker.workflow(name="written_blocking")
async def blocking() -> str:
    @crane.step
    def rest() -> None:
        crane.sync.current().sleep("1h")

    async def block() -> None:
        rest()

    return await refusal(block)


@crane.step
def quote(shop: str) -> str:
    asyncio.run(world.passage(crane.current().run_id, shop))
    return effect("quote", shop)


@crane.step(idempotent=False)
def order(offer: str) -> str:
    return effect("order", offer)


@worker.workflow(name="written_sync")
def threaded(ctx: crane.sync.Flow) -> list[Any]:
    offers = [ctx.start(quote, shop) for shop in ("slow", "fast")]
    ordered = order(ctx.first(offers).result())
    others = [offer.result() for offer in offers]
    return [ordered, others, ctx.signal("go")]


world.serve()
