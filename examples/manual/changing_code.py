# prints: to ada: Thank you for order
import crane


@crane.step(idempotent=False)
def charge(customer: str, cents: int) -> None:
    print(f"charged {customer} {cents}")


@crane.step
def mail(customer: str, text: str) -> None:
    print(f"to {customer}: {text}")


@crane.workflow
def order(ctx: crane.sync.Flow, customer: str) -> None:
    number = ctx.uuid()  # the same in every replay
    charge(customer, 4200)  # another amount holds the runs that have paid
    mail.options(if_changed="keep")(customer, f"Thank you for order {number}")  # free to reword
    ctx.signal("delivered")


handle = order.start("ada")
handle.signal("delivered")
handle.result()
