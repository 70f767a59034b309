"""A worker in Python whose workflow starts other runs, for test_concurrency.py."""

import crane


@crane.workflow(concurrency={"key": "${input.key}"})
async def held_in_python(ctx: crane.Flow, key: str) -> None:
    await ctx.signal("go")


@crane.workflow
async def python(key: str) -> list[str]:
    plain = await held_in_python.start_async(f"{key}-plain")
    keyed = await held_in_python.options(key=key).start_async(f"{key}-keyed")
    return [plain.run_id, keyed.run_id]


if __name__ == "__main__":
    crane.serve()
