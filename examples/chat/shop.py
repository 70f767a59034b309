"""Stands for the shop that you already have: its sign-in, its orders and its payments. It knows nothing of Crane."""

from typing import Annotated

from fastapi import Cookie, Depends, HTTPException

ORDERS: dict[str, dict[str, tuple[str, int]]] = {
    "ada": {"A-17": ("a teapot", 42), "A-18": ("green tea", 9)},
    "ben": {"B-52": ("a desk lamp", 80)},
}


def signed_in(user: Annotated[str, Cookie()] = "ada") -> str:
    """Returns the customer. Here anybody can be anybody; your own version checks a session."""
    if user not in ORDERS:
        raise HTTPException(401, "Please sign in.")
    return user


Customer = Annotated[str, Depends(signed_in)]


def orders(customer: str) -> list[dict[str, str | int]]:
    """Returns the orders of the customer."""
    return [{"order": order, "item": item, "euros": euros} for order, (item, euros) in ORDERS[customer].items()]


def refund(customer: str, order: str) -> str:
    """Pays the price of an order back."""
    if order not in ORDERS[customer]:
        return f"There is no order {order} in this account."
    item, euros = ORDERS[customer].pop(order)
    print(f"refunded {euros} EUR to {customer} for {order}", flush=True)
    return f"{euros} EUR for {item} are on their way back to you."
