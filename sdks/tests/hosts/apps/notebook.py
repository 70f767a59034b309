"""The cells of a notebook, which begin at the lines `# %%`."""

# %%
import crane


@crane.step
def reserve(number: int) -> str:
    with open("effects.txt", "a") as effects:
        effects.write(f"reserved {number}\n")
    return "reserved"


# %%
@crane.workflow
def order(ctx: crane.sync.Flow, number: int, is_paid: bool = True) -> str:
    reserve(number)
    if not is_paid:
        ctx.signal("paid")
    return f"v1 {number}"


# %%
crane.running()
handle = order.start(7, is_paid=False)
