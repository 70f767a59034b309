"""A worker in Python, for test_clients.py."""

import crane


@crane.step
def double(number: int) -> int:
    return 2 * number


@crane.workflow
def in_python(ctx: crane.sync.Flow, number: int) -> int:
    return double(double(number))


@crane.workflow(thread={"key": "${input.topic}"})
def chat(ctx: crane.sync.Flow, topic: str, text: str) -> str:
    ctx.set_state(text)
    return f"{ctx.tenant}: {text}"


if __name__ == "__main__":
    crane.serve()
