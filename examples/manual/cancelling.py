# prints: no offer
# prints: cart: ['tea', 'jam', 'bread']
# prints: basket: ['tea', 'jam', 'bread']
# prints: drew the harbor, and 0 machines are left
import asyncio

import crane


@crane.step(interruptible=True)
async def search(city: str) -> str:
    await asyncio.sleep(600)  # a slow request
    return f"a room in {city}"


@crane.workflow
async def offer(city: str) -> str:
    try:
        return await asyncio.wait_for(search(city), timeout=1)
    except asyncio.TimeoutError:
        return "no offer"


@crane.step
async def reserve(item: str) -> str:
    return item


@crane.workflow
async def cart(ctx: crane.Flow) -> list[str]:
    items: list[str] = []
    while True:
        add = asyncio.ensure_future(ctx.signal("add", str))
        checkout = asyncio.ensure_future(ctx.signal("checkout"))
        _, losers = await asyncio.wait([add, checkout], return_when=asyncio.FIRST_COMPLETED)
        for loser in losers:
            loser.cancel()
        if add in losers:
            return items
        items.append(await reserve(add.result()))


@crane.workflow
def basket(ctx: crane.sync.Flow) -> list[str]:
    items: list[str] = []
    checkout = ctx.start(ctx.signal, "checkout")
    while True:
        add = ctx.start(ctx.signal, "add", str)
        if ctx.first([add, checkout]) is checkout:
            checkout.result()  # reads the signal, which ctx.first does not
            return items
        items.append(add.result())


machines: set[str] = set()


@crane.step
def draw(machine: str, scene: str) -> str:
    assert machine in machines
    return f"drew the {scene}"


@crane.step
def release(key: str) -> None:
    machines.discard(key)  # also fine if there is no such machine


@crane.step(clean_up=release)
def rent() -> str:
    machines.add(name := crane.current().key)
    return name


@crane.workflow
def render(scene: str) -> str:
    return draw(rent(), scene)


crane.running()
print(offer.run("Oslo"))
for name, handle in {"cart": cart.start(), "basket": basket.start()}.items():
    for item in ("tea", "jam", "bread"):
        handle.signal("add", item)
    handle.signal("checkout")
    print(f"{name}: {handle.result()}")
print(f"{render.run('harbor')}, and {len(machines)} machines are left")
