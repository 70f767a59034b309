import crane


@crane.workflow
def reserve(part: str) -> str:
    return f"reserved a {part}"
