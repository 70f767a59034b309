"""A serverless function, with the arguments of AWS Lambda."""

from shop.orders import order


def handler(event: dict[str, str], context: object) -> dict[str, str]:
    handle = order.options(key=event["id"]).start(event["part"])
    return {"run_id": handle.run_id}
