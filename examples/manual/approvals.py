# prints: Refund 80 EUR?
# prints: refunded 80 EUR
import crane


@crane.step(reconcile="ask")
async def pay(euros: int) -> str:
    return f"refunded {euros} EUR"


@crane.workflow
async def refund(ctx: crane.Flow, euros: int) -> str:
    await ctx.signal("returned")  # the warehouse has the parcel
    try:
        await ctx.approve(f"Refund {euros} EUR?", timeout="3d")
    except crane.Rejected:
        return "no refund"
    except crane.Expired:
        return "nobody has answered"
    return await pay(euros)


handle = refund.start(80)
handle.signal("returned")
with crane.sync.Client() as client:
    for _ in handle.stream():
        for wait in client.waits(kind="approval"):
            print(wait.text)
            client.approve(wait, wait.step, comment="checked the invoice")
print(handle.result())
