import crane
from shop.models import Order


@crane.step
def reserve(number: int) -> None:
    Order.objects.create(number=number)
    with open("effects.txt", "a") as effects:
        effects.write(f"reserved {number}\n")


@crane.workflow
def order(ctx: crane.sync.Flow, number: int) -> str:
    reserve(number)
    ctx.signal("paid")
    return f"v1 {number}"
