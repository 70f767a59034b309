import crane
from shop.stock import reserve


@crane.workflow
def order(part: str) -> str:
    return reserve(part)
