"""Workflows whose approvals exclude the people who have asked for them, for test_approvers.py."""

import crane

FOUR_EYES = {"groups": ["finance"], "not_submitter": True}


@crane.workflow
async def payout(ctx: crane.Flow) -> None:
    await ctx.approve("Pay?", approvers=FOUR_EYES)


@crane.workflow
async def claim(key: str) -> list[str]:
    plain = await payout.options(on_behalf_of="dora").start_async()
    keyed = await payout.options(key=key).start_async()
    return [plain.run_id, keyed.run_id]


@crane.workflow(thread={"key": "${input.key}"})
async def chat(ctx: crane.Flow, key: str, text: str) -> int:
    await ctx.signal("go")
    messages = await ctx.inbox()
    await ctx.approve("Pay?", approvers=FOUR_EYES)
    return len(messages)


@crane.step
async def pay(cents: int, payee: dict, receipt: crane.File) -> int:
    return cents


@crane.workflow
async def expense(receipt: crane.File, contract: crane.File, groups: list[str] | None = None) -> int:
    approve = crane.Approve(text="Pay 700 EUR?", groups=groups)
    return await pay.options(approve=approve)(70_000, {"name": "<b>Ada</b>", "tags": ["new"]}, receipt)


if __name__ == "__main__":
    crane.serve()
